//! Raft's calls to one peer (`RaftNetworkV2`).
//!
//! AppendEntries uses one pipelined stream for as long as Raft keeps it open. Answers come in order. Heartbeats use a stream on another
//! connection.
//!
//! Single calls have no short time-out. Keep-alive probes detect a dead peer and end all calls to it at once. Cancelling single calls
//! would reset their streams one by one, and a peer that returns to many resets closes the connection.

use std::future::Future;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use parking_lot::Mutex;
use quartet_broker::{LogIndex, NodeId};
use quartet_raft_log::{LogId, MemberRecord, RaftLog, TypeConfig, Vote};
use quartet_replica_core::Input;
use tonic::{Code, Status};

use super::channels::{PeerChannels, Peers};
use super::pre_votes::{OpenVotes, others_may_be_syncing};
use super::pulse::PULSE_KEY;
use super::snapshot_sender::SnapshotSender;
use super::{proto, vitals, wire};
use crate::disk::checkpoint::CheckpointData;
use crate::proposing::handle::MemberHandle;

/// Interval between two attempts to reach a peer, so that it catches up soon after its return.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A peer with a live connection that has not answered within this time never will. It is longer than a stalled disk and any network
/// delay.
const ANSWER: Duration = Duration::from_secs(30);

type Rpc<T> = Result<T, RPCError<TypeConfig>>;

/// Creates a client for each peer that Raft calls.
pub(crate) struct PeerNetworkFactory {
    pub(crate) peers: Arc<Peers>,
    pub(crate) own: Arc<MemberHandle>,
    pub(crate) log: RaftLog,
    pub(crate) open_votes: Arc<Mutex<OpenVotes>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Replicate,
    Heartbeat,
}

/// Raft's client for one peer.
pub(crate) struct PeerNetwork {
    peers: Arc<Peers>,
    own: Arc<MemberHandle>,
    node: NodeId,
    /// The member as it was when Raft created this client.
    member: MemberRecord,
    /// The log id of the applied membership when this client was created. If that changes, the peer's address is looked up again.
    since: Option<LogId>,
    purpose: Purpose,
    /// Set if the peer is new or rejected the last stream. It is then probed with an empty stream first, so that rejected entries do not
    /// waste a slow link.
    may_refuse: bool,
    /// The last entry that the peer has confirmed to this client.
    confirmed: Option<LogId>,
    /// Whether the peer has since reported that it lacks a confirmed entry.
    is_stale: bool,
    /// When this node last synced its vote. The value is up to date, because Raft creates a new client for each vote or pre-vote request.
    last_vote_sync: Option<Range<Instant>>,
    open_votes: Arc<Mutex<OpenVotes>>,
}

impl PeerNetworkFactory {
    fn client(&self, target: u64, member: &MemberRecord, purpose: Purpose) -> PeerNetwork {
        let (peers, member) = (Arc::clone(&self.peers), member.clone());
        let since = peers.membership_at();
        PeerNetwork {
            may_refuse: peers.member(NodeId(target)).is_none(),
            peers,
            own: Arc::clone(&self.own),
            node: NodeId(target),
            member,
            since,
            purpose,
            confirmed: None,
            is_stale: false,
            last_vote_sync: self.log.last_vote_sync(),
            open_votes: Arc::clone(&self.open_votes),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetworkFactory {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: u64, node: &MemberRecord) -> PeerNetwork {
        self.client(target, node, Purpose::Replicate)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MemberRecord) -> PeerNetwork {
        self.client(target, node, Purpose::Heartbeat)
    }
}

impl PeerNetwork {
    fn channels(&self) -> Result<Arc<PeerChannels>, Status> {
        // Raft keeps this client while it leads, even if the address of the node changes.
        let changed = self.peers.membership_at() != self.since;
        let now = if changed { self.peers.member(self.node) } else { None };
        self.peers.channels(self.node, now.as_ref().unwrap_or(&self.member))
    }

    /// Fails if `result` shows that the peer has lost an entry that it had confirmed. openraft does not allow for such an answer.
    fn check_log(&mut self, result: AppendResult<TypeConfig>) -> Result<AppendResult<TypeConfig>, Status> {
        match result {
            Ok(flushed) => self.confirmed = self.confirmed.max(flushed),
            Err(AppendError::Conflict { log_id, .. }) if Some(log_id) <= self.confirmed => {
                if !std::mem::replace(&mut self.is_stale, true) {
                    let name = &self.member.name;
                    tracing::error!(
                        "{name} lacks entry {}, which it has confirmed: its disk is an old copy; stop it, empty its data directory, \
                         start it, and run: quartet cluster replace {name}",
                        log_id.index
                    );
                }
                return Err(Status::unavailable("the peer's disk is stale"));
            }
            Err(_) => {}
        }
        Ok(result)
    }

    #[expect(clippy::result_large_err, reason = "openraft chooses the type")]
    async fn ask_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let ask = async {
            self.peers.disk_judge.check_election(request.last_log_id).await?;
            let mut client = self.channels()?.control.clone();
            let request = self.peers.request(self.node, wire::put_vote_request(&request, pre_vote));
            let response = self.peers.answer(self.node, client.vote(request).await)?;
            wire::vote_response(&response)
        };
        within(ask).await.map_err(rpc_error)
    }
}

impl RaftNetworkV2<TypeConfig> for PeerNetwork {
    type SnapshotData = CheckpointData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let mut answers = self.stream_append(futures::stream::iter([rpc]), option).await?;
        match answers.next().await {
            Some(answer) => answer,
            None => Err(rpc_error(Status::unavailable("the peer ended the stream without an answer"))),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let open = async {
                let channels = self.channels()?;
                let mut client = match self.purpose {
                    Purpose::Replicate => channels.log.clone(),
                    Purpose::Heartbeat => channels.control.clone(),
                };
                if self.may_refuse && self.purpose == Purpose::Replicate {
                    let probe = self.peers.request(self.node, futures::stream::empty());
                    // Read the response to its end, so that the peer does not get an HTTP/2 stream reset.
                    self.peers.answer(self.node, client.append(probe).await)?.message().await?;
                }
                let mut request =
                    self.peers.request(self.node, without_overtaken_notices(input).map(wire::put_append));
                if self.purpose == Purpose::Heartbeat {
                    vitals::tell(&self.own, self.node, request.metadata_mut());
                } else {
                    request.metadata_mut().insert(PULSE_KEY, 1.into());
                }
                let response = client.append(request).await;
                let told = response.as_ref().ok().and_then(|response| vitals::read(response.metadata()));
                let answers = self.peers.answer(self.node, response)?;
                told.into_iter().for_each(|told| _ = self.own.tell(Input::Heard(self.node, told)));
                Ok(answers)
            };
            let opened = within(open).await;
            self.may_refuse = opened.is_err();
            let answers = opened.map_err(rpc_error)?;
            let answers = answers.filter(|answer| {
                std::future::ready(!answer.as_ref().is_ok_and(|answer| answer.outcome.is_none()))
            });
            #[expect(clippy::result_large_err, reason = "openraft chooses the type")]
            let results = answers.map(move |answer| {
                answer
                    .and_then(wire::append_result)
                    .and_then(|result| self.check_log(result))
                    .map_err(rpc_error)
            });
            Ok(results.boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let _open = self.open_votes.lock().open(self.node);
        self.ask_vote(rpc, false).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let is_early =
            self.last_vote_sync.as_ref().is_some_and(|during| others_may_be_syncing(during, Instant::now()));
        if is_early || self.open_votes.lock().awaits(self.node) {
            return Err(rpc_error(Status::unavailable("the last election may still wait for a disk")));
        }
        self.peers.check_pre_vote(&self.own).map_err(rpc_error)?;
        self.ask_vote(rpc, true).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, CheckpointData>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let send = async {
            let CheckpointData::Own(database) = snapshot.snapshot else {
                return Err(Status::internal("a snapshot that is not this node's own"));
            };
            let expected = LogIndex(snapshot.meta.last_log_id.map_or(0, |last| last.index));
            let sender =
                SnapshotSender { peers: &self.peers, node: self.node, channels: &|| self.channels() };
            sender.send(database, expected, &vote).await.map(SnapshotResponse::new)
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send => sent.map_err(|status| rpc_error(status).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        let ask = async {
            let mut client = self.channels()?.control.clone();
            let request = self.peers.request(
                self.node,
                proto::TransferLeaderRequest {
                    vote: wire::put_vote(req.from_leader()),
                    to: *req.to_node_id(),
                    last: wire::put_log_id(req.last_log_id()),
                },
            );
            let response = self.peers.answer(self.node, client.transfer_leader(request).await)?;
            if response.refusal.is_empty() {
                Ok(())
            } else {
                Err(Status::failed_precondition(response.refusal))
            }
        };
        within(ask).await.map(Ok).map_err(rpc_error)
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_INTERVAL)))
    }
}

/// Drops an empty AppendEntries (a commit notice) if the next request is ready right after yielding. The next request has the same previous
/// entry, and the same or a later commit position. This is common, because a busy leader proposes a new entry right after each commit.
fn without_overtaken_notices(
    requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> {
    futures::stream::unfold(requests.enumerate().fuse(), |mut requests| async {
        let (number, mut request) = requests.next().await?;
        // Never drop the first request, which may be a heartbeat or a probe.
        if number > 0 && request.entries.is_empty() {
            tokio::task::yield_now().await;
            if let Some(Some((_, next))) = requests.next().now_or_never() {
                request = next;
            }
        }
        Some((request, requests))
    })
}

pub(super) async fn within<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    match tokio::time::timeout(ANSWER, call).await {
        Ok(result) => result,
        Err(_) => Err(Status::deadline_exceeded("the peer did not answer in time")),
    }
}

/// Converts a gRPC status into Raft's error. After `Unreachable`, Raft backs off before retrying; after other errors it retries at once.
fn rpc_error(status: Status) -> RPCError<TypeConfig> {
    match status.code() {
        Code::Unavailable | Code::PermissionDenied | Code::DeadlineExceeded => {
            RPCError::Unreachable(Unreachable::new(&status))
        }
        _ => RPCError::Network(NetworkError::new(&status)),
    }
}

#[cfg(test)]
mod tests {
    use quartet_raft_log::{Entry, EntryPayload};

    use super::*;

    #[tokio::test]
    async fn empty_append_is_dropped_only_if_another_request_follows_at_once() {
        let id = |index| LogId::new_term_index(1, index);
        let request = |(commit, entries)| AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new(1, 1),
            prev_log_id: None,
            entries: vec![Entry { log_id: id(0), payload: EntryPayload::Blank }; entries],
            leader_commit: Some(id(commit)),
        };
        let requests = futures::stream::iter((0..).zip([0, 1, 0, 1, 1, 0]).map(request))
            .chain(futures::stream::pending());
        let sent = without_overtaken_notices(requests)
            .take(5)
            .map(|request| request.leader_commit)
            .collect::<Vec<_>>();
        let sent = tokio::time::timeout(ANSWER, sent).await.expect("the last notice does not wait");
        assert_eq!(sent, [0, 1, 3, 4, 5].map(|index| Some(id(index))));
    }
}
