//! Rebuilds the state of a node that differs from the majority's, from a peer and under the same node id.
//!
//! ```text
//!   found by votes ─► marked in the log's directory ─► the process stops
//!   next start: marked? ─► state set aside (the last one is kept) ─► a peer's checkpoint fetched and checked ─► mark removed ─► Raft
//! ```
//!
//! Only the computed state of such a node is wrong. Its log and its vote are intact: they have checksums and a durable mark, and they
//! contain everything that it has promised to its peers. So it can keep its id, and the quorum stays as large as before. It fetches the
//! state before it starts Raft, so it neither votes nor serves clients without one. The fetched checkpoint must reach to the start of the
//! node's own log, from which the node continues.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{DigestVerdict, NodeId};
use quartet_raft_log::{MemberRecord, RaftLog};

use crate::Error;
use crate::disk::blocking;
use crate::disk::checkpoint::{Checkpoints, Meta};
use crate::disk::data_directory::DIVERGED_SLOT;
use crate::disk::divergence::DivergenceMark;
use crate::peers::channels::Peers;
use crate::peers::{proto, wire};
use crate::state::Applier;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl DivergenceMark {
    /// Fetches the state of a peer that agrees with the majority, makes it this node's checkpoint, and removes the mark. Tries until a
    /// peer provides it.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] and [`Error::Log`] if this node's disk fails.
    pub(crate) async fn rebuild(
        &self,
        log: &RaftLog,
        peers: &Peers,
        checkpoints: &Arc<Checkpoints>,
        own: NodeId,
        purged: u64,
    ) -> Result<Applier, Error> {
        tracing::warn!(
            "the state of this node differed from the majority's after entry {}: it is rebuilt from a peer's",
            self.index.0
        );
        let members = self.membership.membership().nodes();
        let members: Vec<_> = members.filter(|(node, _)| **node != own.0).collect();
        loop {
            for (node, member) in &members {
                match fetch(peers, checkpoints, NodeId(**node), member, purged).await? {
                    Ok((meta, applier)) if agrees(&applier, NodeId(**node)) => {
                        log.save_slot(DIVERGED_SLOT, &[]).await?;
                        let index = meta.last_log_id.map_or(0, |last| last.index);
                        peers.counters.states_rebuilt.one();
                        tracing::warn!("rebuilt from {member} up to entry {index}");
                        return Ok(applier);
                    }
                    Ok(_) => tracing::warn!("the state of {member} differs from the majority too"),
                    Err(why) => tracing::warn!("waiting for a peer's state: {member} sends none: {why}"),
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Whether the peer `from` can be trusted: false if the last decided digest vote in its state found it to differ from the majority.
fn agrees(applier: &Applier, from: NodeId) -> bool {
    let voters = applier.voters();
    let verdicts = applier.broker.voted().map(|voted| applier.broker.digest_verdict(voted, &voters));
    match verdicts.filter(|verdict| *verdict != DigestVerdict::Waiting).last() {
        Some(DigestVerdict::Minority { differing, .. }) => !differing.contains(&from),
        Some(DigestVerdict::Agreed(_) | DigestVerdict::Split | DigestVerdict::Waiting) | None => true,
    }
}

/// Receives a peer's newest checkpoint and adopts it. The inner error is the reason why the peer did not send it.
async fn fetch(
    peers: &Peers,
    checkpoints: &Arc<Checkpoints>,
    node: NodeId,
    member: &MemberRecord,
    purged: u64,
) -> Result<Result<(Meta, Applier), tonic::Status>, Error> {
    let call = async {
        let mut client = peers.channels(node, member)?.snapshot.clone();
        peers.answer(
            node,
            client.fetch_state(peers.request(node, proto::FetchStateRequest { at_least: purged })).await,
        )
    };
    match call.await {
        Ok(parts) => receive(parts, checkpoints).await,
        Err(status) => Ok(Err(status)),
    }
}

/// Receives a checkpoint from the stream `parts` and puts it in use. The inner error says why the transfer failed.
pub(crate) async fn receive(
    mut parts: tonic::Streaming<proto::SnapshotRequest>,
    checkpoints: &Arc<Checkpoints>,
) -> Result<Result<(Meta, Applier), tonic::Status>, Error> {
    use proto::snapshot_request::Part;
    let head = async {
        let Some(proto::SnapshotRequest { part: Some(Part::Head(head)) }) = parts.message().await? else {
            return Err(wire::malformed("a state without a head"));
        };
        Ok((parts, wire::snapshot_meta(&head)?))
    };
    let (mut parts, meta) = match head.await {
        Ok(head) => head,
        Err(status) => return Ok(Err(status)),
    };
    let receiving = Arc::clone(checkpoints);
    let mut incoming = blocking(move || receiving.receive()).await??;
    loop {
        match parts.message().await {
            Ok(Some(proto::SnapshotRequest { part: Some(Part::Chunk(chunk)) })) => {
                incoming = match blocking(move || incoming.write(&chunk).map(|()| incoming)).await? {
                    Ok(incoming) => incoming,
                    Err(error @ Error::SnapshotTransfer { .. }) => return Ok(Err(damaged_copy(&error))),
                    Err(error) => return Err(error),
                };
            }
            Ok(Some(_)) => return Ok(Err(wire::malformed("a second head in a state"))),
            Ok(None) => break,
            Err(status) => return Ok(Err(status)),
        }
    }
    let adopting = Arc::clone(checkpoints);
    let adopt = move || incoming.finish().and_then(|received| Ok((adopting.adopt(&meta, &received)?, meta)));
    match blocking(adopt).await? {
        Ok((applier, meta)) => Ok(Ok((meta, applier))),
        Err(error) => Ok(Err(damaged_copy(&error))),
    }
}

/// A copy that the peer or the network has damaged does not stop this node, because the next transfer may succeed.
fn damaged_copy(error: &Error) -> tonic::Status {
    tonic::Status::data_loss(error.to_string())
}
