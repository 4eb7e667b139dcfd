//! The gRPC service for peers. The server runs it beside its own services.
//!
//! Until this node is formatted, only Hello and Format are answered.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use openraft::raft::{AppendError, TransferLeaderRequest};
use openraft::storage::Snapshot;
use quartet_broker::{Boot, ConnectionId, NodeId};
use quartet_host::thread::{block_on, spawn_blocking};
use quartet_raft_log::codec::{decode_lineage, decode_predecessor};
use quartet_raft_log::{Identity, Vote};
use quartet_replica_core::Input;
use quartet_replica_core::own_disk::Evidence;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::config::Config;
use crate::dial::{CertifiedNodes, Unproved};
use crate::disk::checkpoint::{self, CheckpointData, Meta, OfferAnswer, SnapshotOffer};
use crate::disk::judge::entry_id;
use crate::error::Fence;
use crate::formed::{Formed, LIVENESS};
use crate::maintenance::repair;
use crate::members::change::MemberAddresses;
use crate::members::formation::{Formation, Terms};
use crate::members::{announce, committed, fence, leader_check, leader_gone, others_led};
use crate::peers::joined_appends::joined;
use crate::peers::peer_identity::{PeerIdentity, original};
use crate::peers::proto::peer_server::{Peer, PeerServer};
use crate::peers::pulse::{PULSE_KEY, with_pulses};
use crate::peers::snapshot_sender::snapshot_part;
use crate::peers::{admission, proto, qos0, route_sync, vitals, wire};
use crate::raft_rules::install_snapshot;
use crate::tick::tick;

/// How long the first call of a starting node waits for the call back. That is half of the time that the caller waits for the answer.
const CALL_BACK: Duration = Duration::from_secs(1);

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Answers the calls of peers.
#[derive(Clone)]
pub struct PeerService {
    formation: Arc<Formation>,
}

/// The service for a tonic server.
pub type PeerServiceServer = PeerServer<PeerService>;

impl PeerService {
    pub(crate) fn server(config: &Config, formation: Arc<Formation>) -> PeerServiceServer {
        let limit = config.limits.grpc_message;
        PeerServer::new(Self { formation }).max_decoding_message_size(limit).max_encoding_message_size(limit)
    }

    fn formed(&self) -> Result<Arc<Formed>, Status> {
        if self.formation.shutdown.is_over() {
            return Err(Status::unavailable("this node is stopping"));
        }
        self.formation.formed().ok_or_else(|| self.formation.refuse_call())
    }

    /// Checks that the caller is a member of this node's cluster, and means this node. Returns the running replica and the caller.
    fn enter<T>(
        &self,
        request: &Request<T>,
    ) -> BoxFuture<'static, Result<(Arc<Formed>, PeerIdentity), Status>> {
        let begun = self
            .formed()
            .and_then(|formed| Ok((admission::begin_admission(&formed.peers, request)?, formed)));
        Box::pin(async {
            let (admitting, formed) = begun?;
            Ok((formed, admitting.await?))
        })
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    type AppendStream = Answers<proto::AppendResponse>;
    type FetchStateStream = Answers<proto::SnapshotRequest>;
    type CopyStateStream = Answers<proto::SnapshotRequest>;
    type PulseStream = Answers<proto::PulseResponse>;
    type FetchBacklogStream = Answers<proto::BacklogBlock>;
    type QoS0Stream = Answers<proto::QoS0Receipt>;
    type AppliedStream = Answers<proto::AppliedEntry>;
    type ProposeStream = Answers<proto::ProposeResponse>;

    async fn hello(
        &self,
        request: Request<proto::HelloRequest>,
    ) -> Result<Response<proto::HelloResponse>, Status> {
        let is_unproved = request.extensions().get::<Unproved>().is_some();
        let name = request.into_inner().name;
        tracing::debug!("hello from {name}");
        let mut answer = self.formation.hello(&name);
        if is_unproved && let Some(key) = &self.formation.config.shared_key {
            answer.missing_key = key.place_for_a_copy().display().to_string();
        }
        Ok(Response::new(answer))
    }

    async fn format(
        &self,
        request: Request<proto::FormatRequest>,
    ) -> Result<Response<proto::FormatResponse>, Status> {
        let proto::FormatRequest { cluster_id, node_id, name, access_list, is_port_closed, first_rules } =
            request.into_inner();
        let cluster_id = <[u8; 16]>::try_from(&cluster_id[..])
            .map_err(|_| wire::malformed("a cluster id of other than 16 bytes"))?;
        let identity = Identity { cluster_id: u128::from_be_bytes(cluster_id), node_id, name };
        let terms = Terms { access_list, is_port_closed, first_rules };
        self.formation.format(identity, terms).await.map_err(Status::failed_precondition)?;
        Ok(Response::new(proto::FormatResponse {}))
    }

    async fn announce(
        &self,
        request: Request<proto::AnnounceRequest>,
    ) -> Result<Response<proto::AnnounceResponse>, Status> {
        let (formed, PeerIdentity { node, .. }) = self.enter(&request).await?;
        let proto::AnnounceRequest { peer_address, client_address, placement } = request.into_inner();
        let answer = announce::heard(
            &formed,
            node,
            MemberAddresses { peer_address, client_address, placement: placement.map(wire::placement) },
        );
        Ok(formed.peers.peer_check.answer(answer))
    }

    async fn fence(
        &self,
        request: Request<proto::FenceRequest>,
    ) -> Result<Response<proto::FenceResponse>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let proto::FenceRequest { predecessor, successor } = request.into_inner();
        let told = Fence {
            by: decode_lineage(&successor).map_err(wire::malformed)?,
            cut: decode_predecessor(&predecessor).map_err(wire::malformed)?,
            is_lasting: true,
        };
        fence::handle_fence_notice(&formed, told);
        Ok(formed.peers.peer_check.answer(proto::FenceResponse {}))
    }

    async fn append(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let (formed, PeerIdentity { node: leader, .. }) = self.enter(&request).await?;
        let heartbeat = vitals::read(request.metadata());
        let wants_pulses = request.metadata().contains_key(PULSE_KEY);
        let mut inflow = None;
        if let Some(told) = heartbeat {
            formed.member.tell(Input::Heard(leader, told));
        } else {
            formed.contact.check_room()?;
            inflow = Some(formed.peers.inflows.begin(leader, request.extensions().get()));
        }
        // A broken request ends the stream and its answers. The leader then opens another one.
        let contact = Arc::clone(&formed.contact);
        let requests = request.into_inner().scan((), move |(), request| {
            if let Some(inflow) = &inflow {
                inflow.note_whole_message();
            }
            let decoded = request.and_then(wire::append).inspect_err(|error| {
                tracing::debug!("a stream of appended entries ends: {error}");
                contact.suspected.notify_one();
            });
            if let Some(committed) = decoded.as_ref().ok().and_then(|request| request.leader_commit) {
                contact.committed.fetch_max(committed.index, Ordering::Relaxed);
            }
            std::future::ready(
                decoded.ok().filter(|request| request.entries.is_empty() || contact.check_room().is_ok()),
            )
        });
        let (refuse, mut refusals) = mpsc::channel(1);
        let follower = Arc::clone(&formed);
        let requests = requests.take_while(move |request| {
            let (formed, refuse) = (Arc::clone(&follower), refuse.clone());
            let named = request
                .entries
                .iter()
                .map(|entry| entry.log_id)
                .chain(request.prev_log_id)
                .chain(request.leader_commit);
            let (vote, commit, contradicts_log) =
                (request.vote, request.leader_commit, leader_check::contradicts_log(&formed, named));
            async move {
                leader_check::check_leader(&formed, vote, commit, contradicts_log)
                    .await
                    .map_err(|refusal| refuse.try_send(refusal).ok())
                    .is_ok()
            }
        });
        let contact = Arc::clone(&formed.contact);
        let (disk_judge, shutdown) = (formed.peers.disk_judge.clone(), formed.shutdown.clone());
        let answers = formed.raft.stream_append(joined(requests.boxed())).map(move |result| match result {
            // A heartbeat names the last entry that this node has confirmed to this leader.
            Ok(Err(AppendError::Conflict { log_id, .. })) if heartbeat.is_some() => {
                if let Some(stale) = disk_judge.weigh(Evidence::ConfirmedEntryMissing(entry_id(Some(log_id))))
                {
                    shutdown.fail(stale);
                }
                Err(Status::unavailable("this node's disk is stale"))
            }
            Ok(result) => {
                if result.is_ok() && !heartbeat.is_some_and(|leader| leader.lacks_majority) {
                    contact.hear();
                }
                Ok(wire::put_append_result(result))
            }
            Err(fatal) => Err(Status::unavailable(fatal.to_string())),
        });
        // Drop an answer that repeats the previous one. Most entries are followed by a request that only commits them, and its answer would
        // wake the leader for nothing.
        let mut last = None;
        let answers = answers.filter(move |answer| {
            let is_repeated =
                answer.as_ref().is_ok_and(|answer| last.replace(answer.clone()).as_ref() == Some(answer));
            std::future::ready(!is_repeated)
        });
        // Only an error makes a refused leader pause before it calls again.
        let answers = answers
            .chain(futures::stream::iter(std::iter::from_fn(move || refusals.try_recv().ok().map(Err))));
        let answers = if wants_pulses { with_pulses(answers.boxed()).boxed() } else { answers.boxed() };
        let mut response = formed.peers.peer_check.answer(answers);
        if heartbeat.is_some() {
            vitals::tell(&formed.member, leader, response.metadata_mut());
        }
        Ok(response)
    }

    async fn vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let request = request.into_inner();
        let vote = wire::vote_request(&request)?;
        if request.pre_vote && !formed.leadership.borrow().own {
            formed.peers.check_pre_vote(&formed.member)?;
        }
        // If this node has the better log, Raft refuses the candidate itself, and tells it why.
        formed
            .peers
            .disk_judge
            .check_election(vote.last_log_id.max(leader_gone::last_log_id(&formed)))
            .await?;
        let answer =
            if request.pre_vote { formed.raft.pre_vote(vote).await } else { formed.raft.vote(vote).await };
        let answer = answer.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(formed.peers.peer_check.answer(wire::put_vote_response(&answer)))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::TransferLeaderResponse>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let proto::TransferLeaderRequest { vote, to, last } = request.into_inner();
        let request = TransferLeaderRequest::new(wire::vote(&vote)?, to, wire::log_id(&last)?);
        let answer = formed.raft.handle_transfer_leader(request).await;
        let answer = answer.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        let refusal = answer.err().map(|refusal| refusal.to_string()).unwrap_or_default();
        Ok(formed.peers.peer_check.answer(proto::TransferLeaderResponse { refusal }))
    }

    async fn leader_gone(
        &self,
        request: Request<proto::LeaderGoneRequest>,
    ) -> Result<Response<proto::LeaderGoneResponse>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let proto::LeaderGoneRequest { term, leader } = request.into_inner();
        // The node with the most complete log must start the election, so this node checks the leader too.
        formed.contact.suspected.notify_one();
        let gone = leader_gone::probe_whether_leader_gone(&formed, term, NodeId(leader)).await;
        let last = wire::put_log_id(leader_gone::last_log_id(&formed).as_ref());
        Ok(formed.peers.peer_check.answer(proto::LeaderGoneResponse { gone, last }))
    }

    async fn is_led(
        &self,
        request: Request<proto::IsLedRequest>,
    ) -> Result<Response<proto::IsLedResponse>, Status> {
        let formed = self.formed()?;
        // A starting node needs this answer to find out whether its disk is stale, even if it is not accepted yet. But then it is not
        // believed.
        match tokio::time::timeout(CALL_BACK, admission::begin_admission(&formed.peers, &request)?).await {
            Ok(Ok(_)) => committed::hear(&formed, request.into_inner().commits).await,
            Ok(Err(refusal)) if original(&refusal).is_some() => return Err(refusal),
            Ok(Err(_)) | Err(_) => {}
        }
        let (is_led, commits) = (others_led::hears_leader(&formed), committed::known(&formed));
        Ok(formed.peers.peer_check.answer(proto::IsLedResponse { is_led, commits }))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotRequest>>,
    ) -> Result<Response<proto::SnapshotResponse>, Status> {
        use proto::snapshot_request::Part;
        let (formed, _) = self.enter(&request).await?;
        let mut parts = request.into_inner();
        let Some(proto::SnapshotRequest { part: Some(Part::Head(head)) }) = parts.message().await? else {
            return Err(wire::malformed("a snapshot without a head"));
        };
        let vote = wire::vote(&head.vote)?;
        let meta = wire::snapshot_meta(&head)?;
        leader_check::check_leader(
            &formed,
            vote,
            meta.last_log_id,
            leader_check::contradicts_log(&formed, meta.last_log_id),
        )
        .await?;
        // The status `DataLoss` tells the leader not to resume this transfer.
        let failed = |error: crate::Error| Status::data_loss(error.to_string());
        tracing::info!("receiving a snapshot of about {} bytes", head.length);
        let checkpoints = Arc::clone(&formed.checkpoints);
        let attempt = blocking(move || checkpoints.begin_stream(head.transfer)).await?.map_err(failed)?;
        while let Some(request) = parts.message().await? {
            let Some(Part::Chunk(chunk)) = request.part else {
                return Err(wire::malformed("a second head in a snapshot"));
            };
            formed.contact.check_room()?;
            formed.counters.snapshot_bytes_received.add(chunk.len() as u64);
            // On a blocking thread: a slow disk must not delay heartbeats.
            let checkpoints = Arc::clone(&formed.checkpoints);
            blocking(move || checkpoints.write_stream(attempt, &chunk)).await?.map_err(failed)?;
            formed.contact.hear();
        }
        // Check the snapshot before passing it to Raft, which would stop this node if it were damaged. After a rejection here, the leader
        // sends it again.
        let checkpoints = Arc::clone(&formed.checkpoints);
        let received = blocking(move || checkpoints.finish_stream(attempt)).await?.map_err(|error| {
            if matches!(error, crate::Error::Outdated { .. }) {
                formed.shutdown.fail(error.clone());
            }
            tracing::warn!("a snapshot is refused: {error}");
            failed(error)
        })?;
        let snapshot = CheckpointData::Received(received);
        let answer = install_snapshot(&formed.raft, vote, Snapshot { meta, snapshot }).await;
        let answer = answer.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        Ok(formed.peers.peer_check.answer(proto::SnapshotResponse { vote: wire::put_vote(&answer.vote) }))
    }

    async fn offer_snapshot(
        &self,
        request: Request<proto::OfferSnapshotRequest>,
    ) -> Result<Response<proto::OfferSnapshotResponse>, Status> {
        let (formed, _) = self.enter(&request).await?;
        formed.contact.check_room()?;
        let proto::OfferSnapshotRequest { transfer, index, has_backlog, dead } = request.into_inner();
        let dead = dead.as_chunks().0.iter().map(|[first, last]| *first..=*last).collect();
        let checkpoints = Arc::clone(&formed.checkpoints);
        let answer =
            blocking(move || checkpoints.position(SnapshotOffer { transfer, index, has_backlog, dead }))
                .await?;
        let answer = match answer.map_err(|error| Status::unavailable(error.to_string()))? {
            OfferAnswer::AtLeast(at_least) => proto::OfferSnapshotResponse { at_least, ..Default::default() },
            OfferAnswer::From(position) => {
                let (family, key) = position
                    .row
                    .map(|(family, key)| (family.number().into(), key.into()))
                    .unwrap_or_default();
                proto::OfferSnapshotResponse {
                    family,
                    key,
                    backlog_below: position.backlog_below,
                    at_least: 0,
                }
            }
        };
        Ok(formed.peers.peer_check.answer(answer))
    }

    async fn fetch_backlog(
        &self,
        request: Request<proto::FetchBacklogRequest>,
    ) -> Result<Response<Self::FetchBacklogStream>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let proto::FetchBacklogRequest { first, last } = request.into_inner();
        let blocks = repair::supply(&formed, first..=last).await?;
        Ok(formed.peers.peer_check.answer(ReceiverStream::new(blocks).boxed()))
    }

    async fn fetch_state(
        &self,
        request: Request<proto::FetchStateRequest>,
    ) -> Result<Response<Self::FetchStateStream>, Status> {
        let (formed, PeerIdentity { node, .. }) = self.enter(&request).await?;
        let proto::FetchStateRequest { at_least } = request.into_inner();
        tracing::info!("{} rebuilds its state from this node's", formed.view.name_of(node));
        send_state(&formed, at_least).await
    }

    async fn copy_state(
        &self,
        request: Request<proto::CopyStateRequest>,
    ) -> Result<Response<Self::CopyStateStream>, Status> {
        let (formed, name) = (self.formed()?, &request.get_ref().name);
        formed.peers.check_callee(request.metadata())?;
        let is_certified =
            request.extensions().get::<CertifiedNodes>().is_none_or(|certified| certified.include(name));
        if !is_certified || formed.view.roster.read().free_id(name).is_none() {
            return Err(Status::permission_denied(format!(
                "the caller is not {name:?}, or that is no new member of this cluster"
            )));
        }
        send_state(&formed, 0).await
    }

    async fn pulse(
        &self,
        request: Request<proto::PulseRequest>,
    ) -> Result<Response<Self::PulseStream>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let nothing =
            futures::stream::pending().take_until(formed.shutdown.stopping.clone().cancelled_owned());
        Ok(formed.peers.peer_check.answer(with_pulses(nothing.boxed()).boxed()))
    }

    async fn propose(
        &self,
        request: Request<Streaming<proto::ProposeRequest>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        let (formed, PeerIdentity { node, .. }) = self.enter(&request).await?;
        let term = formed.leadership.borrow().own_term().ok_or_else(not_leading)?;
        let (answers, told) = mpsc::channel(2);
        let inflow = formed.peers.inflows.begin(node, request.extensions().get());
        let requests = request.into_inner().inspect(move |_| inflow.note_whole_message());
        tokio::spawn(take_proposals(Arc::clone(&formed), node, term, requests, answers));
        Ok(formed.peers.peer_check.answer(ReceiverStream::new(told).boxed()))
    }

    async fn finish(
        &self,
        request: Request<proto::FinishRequest>,
    ) -> Result<Response<proto::FinishResponse>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let proto::FinishRequest { boot, serial } = request.into_inner();
        let connection = ConnectionId { node: formed.node(), boot: Boot(boot), serial };
        let mut finished =
            std::pin::pin!(formed.member.wait(|ticket| Input::DrainConnection(ticket, connection)));
        // Check for a "still busy" answer after a sixth of the peer's time-out, because a loaded node may be late by a second.
        let mut is_busy = false;
        while !is_busy
            && tokio::time::timeout(quartet_replica_core::DRAIN_TIMEOUT / 6, &mut finished).await.is_err()
        {
            is_busy = formed.member.is_finishing(serial);
        }
        Ok(formed
            .peers
            .peer_check
            .answer(proto::FinishResponse { applied: formed.view.applied().0, is_busy }))
    }

    async fn qo_s0(
        &self,
        request: Request<Streaming<proto::QoS0Batch>>,
    ) -> Result<Response<Self::QoS0Stream>, Status> {
        let (formed, from) = self.enter(&request).await?;
        let receipts = qos0::receive::start(Arc::clone(&formed.qos0_receiver), from, request.into_inner());
        Ok(formed.peers.peer_check.answer(with_pulses(receipts.map(Ok).boxed()).boxed()))
    }

    async fn applied(
        &self,
        request: Request<Streaming<proto::AppliedEntry>>,
    ) -> Result<Response<Self::AppliedStream>, Status> {
        let (formed, _) = self.enter(&request).await?;
        let answers = route_sync::answer_when_applied(Arc::clone(&formed.view), request.into_inner());
        let stopping = formed.shutdown.stopping.clone().cancelled_owned();
        Ok(formed.peers.peer_check.answer(answers.take_until(stopping).boxed()))
    }
}

/// Accepts the commands of one node while this node leads in `term`. The stream ends when this node does not lead any more, when the
/// other node opens a later stream, or when an entry was refused. The other node then opens a new stream and sends its unapplied commands
/// again.
async fn take_proposals(
    formed: Arc<Formed>,
    node: NodeId,
    term: u64,
    mut requests: impl Stream<Item = Result<proto::ProposeRequest, Status>> + Unpin,
    answers: mpsc::Sender<Result<proto::ProposeResponse, Status>>,
) {
    let member = &formed.member;
    let mut ends = member.peer_streams_end.subscribe();
    let stream = member.open_peer_stream(node);
    let mut alive = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
    let ended = loop {
        let next = async {
            if member.wait_for_room(stream).await { requests.next().await } else { Some(Err(not_leading())) }
        };
        tokio::select! {
            request = next => match request.map(|request| wire::proposals(node, request?)) {
                Some(Ok(proposals)) => drop(member.tell(Input::PeerSent(stream, proposals))),
                Some(Err(error)) => break error,
                None => return,
            },
            () = &mut alive => {
                alive.set(tick(LIVENESS));
                // A full channel is harmless: the peer then has unread answers, which already show that this leader is alive.
                if let Err(mpsc::error::TrySendError::Closed(_)) = answers.try_send(Ok(proto::ProposeResponse { term })) {
                    return;
                }
            }
            _ = ends.changed() => break Status::aborted("this node does not lead, or an entry was refused: send again"),
            () = formed.shutdown.stopping.cancelled() => break Status::unavailable("this node is stopping"),
        }
    };
    tracing::debug!("the stream of node {} ends: {ended}", node.0);
    answers.send(Err(ended)).await.ok();
}

/// Streams a checkpoint that includes log index `at_least` to a peer, writing a new checkpoint first if necessary.
async fn send_state(
    formed: &Formed,
    at_least: u64,
) -> Result<Response<Answers<proto::SnapshotRequest>>, Status> {
    let newest = || {
        let reaches = |(meta, _): &(Meta, _)| meta.last_log_id.is_some_and(|last| last.index >= at_least);
        formed.checkpoints.newest().filter(reaches)
    };
    let mut found = newest();
    if found.is_none() {
        let made = formed.checkpoint().await;
        made.map_err(|error| Status::unavailable(error.to_string()))?;
        found = newest();
    }
    let Some((_, CheckpointData::Own(database))) = found else {
        return Err(Status::unavailable(format!("this node has not applied entry {at_least} yet")));
    };

    let (parts, sent) = mpsc::channel(4);
    let vote = wire::put_vote(&Vote::new(0, formed.identity.node_id));
    let counters = Arc::clone(&formed.counters);
    spawn_blocking(move || {
        let give = |part| block_on(parts.send(snapshot_part(part, &vote, 0, &counters))).is_ok();
        if let Err(error) = checkpoint::send(&database, give) {
            // The stream ends early, and the peer detects that.
            tracing::warn!("a peer did not receive this node's state: {error}");
        }
    });
    formed.counters.snapshots_sent.one();
    Ok(formed.peers.peer_check.answer(ReceiverStream::new(sent).map(Ok).boxed()))
}

fn not_leading() -> Status {
    Status::failed_precondition("this node does not lead")
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Status> {
    spawn_blocking(work).await.map_err(|error| Status::internal(error.to_string()))
}
