//! Sends a checkpoint to a follower, and resumes the transfer if the connection breaks.
//!
//! ```text
//!   a thread holds one checkpoint ─► OfferSnapshot: what do you have? ─► Snapshot: the rest ─► Raft's answer
//!                                          ▲────────────── it broke ◄────────┘
//! ```

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quartet_broker::{LogIndex, NodeId};
use quartet_host::thread::{block_on, spawn_blocking};
use quartet_raft_log::Vote;
use quartet_raft_log::codec::encode_stored_membership;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::channels::{PeerChannels, Peers};
use super::client::within;
use super::{proto, pulse, wire};
use crate::Error;
use crate::counters::Counters;
use crate::disk::checkpoint::{Database, OutgoingCheckpoint, RowFamily, SnapshotPart, StreamPosition};

/// A transfer is given up if it has not advanced for this long after a break. Until then the disk keeps its checkpoint and the log.
const PATIENCE: Duration = Duration::from_secs(30);

/// The pause before the next attempt.
const PAUSE: Duration = Duration::from_millis(200);

/// The pause after a snapshot that could not be read, or was refused. Each new transfer costs the follower a new database.
const AFTER_DAMAGE: Duration = Duration::from_secs(1);

/// How many chunks are buffered between the reading thread and the connection.
const WAITING: usize = 4;

/// Sends a snapshot to one follower.
pub(super) struct SnapshotSender<'a> {
    pub(super) peers: &'a Peers,
    pub(super) node: NodeId,
    /// Returns the connections to the peer. They change with the peer's address.
    pub(super) channels: &'a (dyn Fn() -> Result<Arc<PeerChannels>, Status> + Sync),
}

/// A request to the reading thread to stream the checkpoint once, starting after `from`.
struct Job {
    from: StreamPosition,
    transfer: u64,
    parts: mpsc::Sender<proto::SnapshotRequest>,
}

impl SnapshotSender<'_> {
    /// Sends the newest checkpoint, and returns the follower's vote. The checkpoint may be newer than `expected`, the index from which Raft
    /// continues replicating.
    pub(super) async fn send(
        &self,
        database: Arc<Database>,
        expected: LogIndex,
        vote: &Vote,
    ) -> Result<Vote, Status> {
        let (jobs, taken) = mpsc::channel(1);
        let (tell, told) = oneshot::channel();
        let (vote, counters) = (wire::put_vote(vote), Arc::clone(&self.peers.counters));
        let mut reading = spawn_blocking(move || read(&database, tell, taken, &vote, &counters));
        let attempts = async {
            match told.await {
                Ok(offer) => self.attempts(offer, expected, &jobs).await,
                // The reading thread has failed. The `select!` below reports its error.
                Err(_) => std::future::pending().await,
            }
        };
        let sent = tokio::select! {
            sent = attempts => sent,
            ended = &mut reading => {
                let why = ended.map_or_else(|error| error.to_string(), |read| read.err().unwrap_or(Error::Stopped).to_string());
                Err(Status::data_loss(format!("the checkpoint to send cannot be read: {why}")))
            }
        };
        drop(jobs);
        if sent.as_ref().is_err_and(|status| status.code() == Code::DataLoss) {
            tokio::time::sleep(AFTER_DAMAGE).await;
        }
        sent
    }

    async fn attempts(
        &self,
        offer: proto::OfferSnapshotRequest,
        expected: LogIndex,
        jobs: &mpsc::Sender<Job>,
    ) -> Result<Vote, Status> {
        // Keep the log from now on. A follower may take seconds to answer the offer, and would need a second snapshot if the entries after
        // this one were purged meanwhile.
        let transfer = self.peers.transfers.begin(self.node, expected);
        let mut from = self.offer(offer.clone()).await.inspect_err(|_| transfer.cancel())?;
        let mut advanced = None;
        loop {
            let mut broke = match self.attempt(from.clone(), offer.transfer, jobs).await {
                // Retry, unless the follower has rejected the data or this node.
                Err(status) if !matches!(status.code(), Code::DataLoss | Code::PermissionDenied) => status,
                ended => return ended,
            };
            tracing::info!(
                "the snapshot for {} broke off, and goes on where it was: {}",
                self.peers.name_of(self.node),
                broke.message()
            );
            let (since, broke_at) = (*advanced.get_or_insert_with(Instant::now), Instant::now());
            let next = loop {
                tokio::time::sleep(PAUSE).await;
                match self.offer(offer.clone()).await {
                    Ok(next) if next != from => {
                        advanced = None;
                        break next;
                    }
                    Ok(next) if since.elapsed() < PATIENCE => break next,
                    Err(status) if broke_at.elapsed() < PATIENCE => broke = status,
                    Ok(_) | Err(_) => return Err(broke),
                }
            };
            from = next;
            self.peers.counters.snapshots_resumed.one();
        }
    }

    /// Offers the snapshot to the follower, and returns how much of it the follower already has.
    async fn offer(&self, offer: proto::OfferSnapshotRequest) -> Result<StreamPosition, Status> {
        let mut client = (self.channels)()?.snapshot.clone();
        let ask = async {
            self.peers.answer(self.node, client.offer_snapshot(self.peers.request(self.node, offer)).await)
        };
        let proto::OfferSnapshotResponse { family, key, backlog_below, at_least } = within(ask).await?;
        if at_least > 0 {
            self.peers.transfers.ask_for_checkpoint();
            return Err(Status::unavailable(format!(
                "the follower needs a checkpoint with entry {at_least}"
            )));
        }
        let family = u8::try_from(family).ok().and_then(RowFamily::of_number);
        Ok(StreamPosition { row: family.map(|family| (family, key.to_vec())), backlog_below })
    }

    async fn attempt(
        &self,
        from: StreamPosition,
        transfer: u64,
        jobs: &mpsc::Sender<Job>,
    ) -> Result<Vote, Status> {
        let mut client = (self.channels)()?.snapshot.clone();
        let (parts, requests) = mpsc::channel(WAITING);
        // Sending fails only if the reading thread has ended. The stream is then empty, and `send` reports the thread's error.
        jobs.send(Job { from, transfer, parts }).await.ok();
        let request = self.peers.request(self.node, ReceiverStream::new(requests));
        let response = pulse::beside(self.peers, self.node, client.clone(), client.snapshot(request)).await;
        let response = self.peers.answer(self.node, response)?;
        self.peers.counters.snapshots_sent.one();
        wire::vote(&response.vote)
    }
}

/// Holds the newest checkpoint, and reads it for each job until there are no more. Blocks.
fn read(
    database: &Database,
    tell: oneshot::Sender<proto::OfferSnapshotRequest>,
    mut jobs: mpsc::Receiver<Job>,
    vote: &Bytes,
    counters: &Counters,
) -> Result<(), Error> {
    let outgoing = OutgoingCheckpoint::of(database)?;
    let (transfer, index) = (rand::random::<u64>().max(1), outgoing.head.index());
    let dead = outgoing.dead().iter().flat_map(|range| [*range.start(), *range.end()]).collect();
    tell.send(proto::OfferSnapshotRequest { transfer, index, has_backlog: outgoing.has_backlog(), dead })
        .ok();
    while let Some(Job { from, transfer, parts }) = block_on(jobs.recv()) {
        let sent = outgoing
            .send(&from, |part| block_on(parts.send(snapshot_part(part, vote, transfer, counters))).is_ok());
        if !parts.is_closed() {
            sent?;
        }
    }
    Ok(())
}

/// Converts a part of a checkpoint to a message.
pub(crate) fn snapshot_part(
    part: SnapshotPart,
    vote: &Bytes,
    transfer: u64,
    counters: &Counters,
) -> proto::SnapshotRequest {
    use proto::snapshot_request::Part as Sent;
    let part = match part {
        SnapshotPart::Head(head, length) => {
            let mut membership = Vec::new();
            encode_stored_membership(&head.membership, &mut membership);
            let last = wire::put_log_id(head.last_log_id.as_ref());
            Sent::Head(proto::SnapshotHead {
                vote: vote.clone(),
                last,
                membership: membership.into(),
                length,
                transfer,
            })
        }
        SnapshotPart::Chunk(bytes) => {
            counters.snapshot_bytes_sent.add(bytes.len() as u64);
            Sent::Chunk(bytes)
        }
    };
    proto::SnapshotRequest { part: Some(part) }
}
