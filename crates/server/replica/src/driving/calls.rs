//! The RPCs to peers that the `Member` state machine requests.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use openraft::async_runtime::WatchReceiver;
use quartet_broker::{ConnectionId, LogIndex, NodeId};
use quartet_replica_core::{DRAIN_TIMEOUT, PeerAnswer};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::formed::Formed;
use crate::peers::{proto, wire};
use crate::tick;

/// The stream is given up after this time without an answer. The leader answers every second.
const SILENCE: Duration = Duration::from_secs(4);

/// A leader that gives way does not stand for so many election timeouts. With its longer log it would often win again.
const ABSTINENCE: u32 = 6;

/// Streams proposals to the leader, whose answers only show that it is alive. Returns the reason why the stream ended.
pub(super) async fn propose(
    formed: &Formed,
    leader: NodeId,
    requests: mpsc::Receiver<proto::ProposeRequest>,
) -> Status {
    let call = async {
        // The NodeUp of a copy would condemn its original.
        formed.peers.disk_judge.wait_until_members_are_asked().await;
        let record = formed.leadership.borrow().leader.clone().filter(|(node, _)| *node == leader);
        let (_, record) = record.ok_or_else(|| Status::unavailable("there is another leader"))?;
        let mut client = formed.peers.channels(leader, &record)?.proposals.clone();
        let request = formed.peers.request(leader, ReceiverStream::new(requests));
        let mut answers = formed.peers.answer(leader, client.propose(request).await)?;
        let silent = |_| Status::deadline_exceeded("the leader does not answer");
        while timeout(SILENCE, answers.next()).await.map_err(silent)?.transpose()?.is_some() {
            *formed.contact.answered.lock() = tick::now();
        }
        Ok(Status::unavailable("the leader ended the stream"))
    };
    call.await.unwrap_or_else(|status| status)
}

/// Before a session takeover, asks the node of the old connection `owner` to read and propose everything that the client has sent there.
pub(super) async fn finish(formed: &Formed, owner: ConnectionId) -> PeerAnswer {
    let peers = &formed.peers;
    let answer = async {
        let member = peers.member(owner.node).ok_or_else(|| Status::not_found("no member"))?;
        let mut client = peers.channels(owner.node, &member)?.proposals.clone();
        let request =
            peers.request(owner.node, proto::FinishRequest { boot: owner.boot.0, serial: owner.serial });
        peers.answer(owner.node, client.finish(request).await)
    };
    match timeout(DRAIN_TIMEOUT, answer).await {
        Ok(Ok(proto::FinishResponse { is_busy: true, .. })) => PeerAnswer::Busy,
        Ok(Ok(proto::FinishResponse { applied, .. })) => PeerAnswer::Applied(LogIndex(applied)),
        Ok(Err(_)) => PeerAnswer::Failed,
        Err(_) => PeerAnswer::Late,
    }
}

/// Keeps a leader that has failed out of the next election. A `successor` starts that at once.
pub(super) async fn give_way(formed: Arc<Formed>, successor: Option<NodeId>) {
    formed.raft.runtime_config().elect(false);
    if let Some(successor) = successor {
        timeout(SILENCE, ask_to_stand(&formed, successor)).await.ok();
    }
    tokio::time::sleep(formed.config.timing.election_max * ABSTINENCE).await;
    formed.raft.runtime_config().elect(true);
}

/// Asks a voter to start an election now. Raft's own transfer would wait until that voter has all entries of this leader.
///
/// That is as safe as any election: a voter wins only with all committed entries, and the other commands are proposed again.
async fn ask_to_stand(formed: &Formed, to: NodeId) -> Option<proto::TransferLeaderResponse> {
    let (peers, vote) = (&formed.peers, formed.raft.server_metrics().borrow_watched().vote);
    if vote.leader_id.voted_for != formed.node().0 {
        return None;
    }
    let mut client = peers.channels(to, &peers.member(to)?).ok()?.control.clone();
    let request =
        proto::TransferLeaderRequest { vote: wire::put_vote(&vote), to: to.0, last: wire::put_log_id(None) };
    peers.answer(to, client.transfer_leader(peers.request(to, request)).await).ok()
}
