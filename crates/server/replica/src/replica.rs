//! [`Replica`]: the server's handle to this node's member of the cluster.

pub(crate) mod access;
pub(crate) mod backup;
mod barrier;
mod lifetime;
mod qos0;
mod read_messages;
mod read_state;
mod read_status;
mod removal;
mod sites;
#[cfg(test)]
mod tests;
mod time;
mod token_keys;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::RwLock;
use quartet_broker::{
    Broker, ClusterCommand, ConnectionCommand, ConnectionId, Faults, LogIndex, Message, MessageHandle,
    NodeId, Origin, Routes,
};
use quartet_host::thread::spawn_blocking;
use quartet_packet::{Topic, Utf8String};
use quartet_replica_core::apply::MessageLocation;
use quartet_replica_core::backlog::{BacklogRead, BacklogReadResult};
use quartet_replica_core::{Input, Serving, Urgency};
use tokio::sync::watch;

use crate::config::Config;
use crate::disk::blocking;
use crate::disk::{copy_mark, data_directory, fenced, stale};
use crate::formed::Formed;
use crate::members::closed_port::stage_of;
use crate::members::formation::Formation;
use crate::members::upgrade::{self, UpgradeOutcome};
use crate::members::{MajorityRule, MembershipChange, change, membership_view::furthest_voter};
use crate::members::{leader_gone, seeds};
use crate::proposing::permit::ProposalPermit;
use crate::service::{PeerService, PeerServiceServer};
use crate::shared_key::{NodeKey, Stage};
use crate::sink::Sink;
use crate::start::{self, Parts};
use crate::status::{BacklogFiles, Status};
use crate::{Error, Shortage};
use backup::Backup;
use lifetime::Lifetime;

/// This node's member of the cluster. Cloning it is cheap.
///
/// The replica runs on its own threads until [`shutdown`](Self::shutdown) or [`abort`](Self::abort). Dropping the last clone is like
/// `abort`.
#[derive(Clone)]
pub struct Replica {
    parts: Arc<Parts>,
    formation: Arc<Formation>,
    lifetime: Arc<Lifetime>,
    /// Allows one backup at a time: each keeps a snapshot of the database open.
    backing_up: Arc<tokio::sync::Mutex<()>>,
}

impl Replica {
    /// Opens the data directory, loads the checkpoint, and starts. It returns before the end of the log is replayed and before a cluster
    /// is formed: wait for [`serving`](Self::serving). Blocks while it reads the disk.
    ///
    /// The caller must serve [`peer_service`](Self::peer_service) at this node's peer address, on [`peer_runtime`](Self::peer_runtime).
    /// Without it the node hears neither the leader nor the seeds.
    ///
    /// # Errors
    /// [`Error::Config`], [`Error::Threads`], and every error that makes the disk unusable.
    pub fn start(config: Config, sink: Arc<dyn Sink>) -> Result<Self, Error> {
        config.check()?;
        let held = data_directory::hold(&config.data_dir)?;
        let parts = Parts::new(config);
        let Parts { config, shutdown, gates, disk_judge, .. } = parts.clone();
        let disk = data_directory::open(&config, &parts.counters)?;
        let lifetime = Arc::new(Lifetime::begin(config.peer_threads, shutdown.stopping.clone(), held)?);
        if let Some(key) = &config.shared_key {
            let stage = disk.as_ref().map_or(Ok(Stage::Empty), stage_of)?;
            key.load(stage)?;
            key.enter(stage);
            lifetime
                .runtime()
                .spawn(shutdown.stopping.clone().run_until_cancelled_owned(Arc::clone(key).follow()));
        }
        let formation = Arc::new(Formation::new(config, shutdown, gates, disk_judge, disk.as_ref()));
        let peer_runtime = lifetime.peer_runtime().clone();
        lifetime.runtime().spawn(start::run(parts.clone(), sink, Arc::clone(&formation), disk, peer_runtime));
        Ok(Self { parts: Arc::new(parts), formation, lifetime, backing_up: Arc::default() })
    }

    /// Whether the data directory belongs to a cluster. If so, [`Serving::Forming`] only means that its data is being loaded.
    #[must_use]
    pub fn is_formatted(&self) -> bool {
        self.formation.is_formatted()
    }

    /// The key that callers prove if the cluster port has no TLS.
    #[must_use]
    pub fn shared_key(&self) -> Option<Arc<NodeKey>> {
        self.parts.config.shared_key.clone()
    }

    /// The gRPC service for peers. Serve it with TCP_NODELAY and keep its message limits.
    #[must_use]
    pub fn peer_service(&self) -> PeerServiceServer {
        PeerService::server(&self.parts.config, Arc::clone(&self.formation))
    }

    /// The runtime of Raft and `apply`. Its one thread limits the whole cluster, so run nothing else on it.
    #[must_use]
    pub fn runtime(&self) -> tokio::runtime::Handle {
        self.lifetime.runtime().clone()
    }

    /// How long applying entries has taken so far.
    #[must_use]
    pub fn apply_time(&self) -> std::time::Duration {
        self.parts.counters.apply_times.read().sum
    }

    /// The runtime of the connections to peers, which is Raft's on a small machine. The gRPC server for peers belongs here: on the runtime
    /// of the clients, many clients would delay heartbeats. Do not run anything slow on it.
    #[must_use]
    pub fn peer_runtime(&self) -> tokio::runtime::Handle {
        self.lifetime.peer_runtime().clone()
    }

    /// Waits for a permit to propose the commands that result from `bytes` of a client's packets. Take it before reading that much from the
    /// socket. A packet larger than the read needs another permit for the rest. Unused bytes are returned when the permit is dropped.
    pub async fn permit(&self, bytes: usize) -> ProposalPermit {
        self.parts.inlet.permit(bytes).await
    }

    /// The permit for the `Disconnect` at the end of a connection. It never waits. Each connection takes one when it begins, and keeps
    /// it.
    #[must_use]
    pub fn permit_for_end(&self) -> ProposalPermit {
        self.parts.inlet.permit_for_end()
    }

    /// Proposes a command of a connection. It is encoded and numbered before this returns, and it is applied exactly once unless this
    /// node's boot ends first. The commands of one connection are applied in their order. A command of a connection from an earlier
    /// boot is dropped and counted: it could change nothing.
    pub fn propose(&self, permit: &mut ProposalPermit, command: &ConnectionCommand) {
        self.propose_as(Urgency::Urgent, permit, command, None);
    }

    /// Like [`propose`](Self::propose), for a command that may be less urgent. `will` is the topic of the connection's will: for fair
    /// queueing, ending the connection counts like a PUBLISH to that topic.
    pub fn propose_as(
        &self,
        urgency: Urgency,
        permit: &mut ProposalPermit,
        command: &ConnectionCommand,
        will: Option<&Topic>,
    ) {
        let receivers = self.parts.view.receivers(command, will);
        self.parts.inlet.propose(permit, command, receivers, urgency);
    }

    /// Waits until fair queueing holds back at most `bytes` of this connection's commands. Only held-back commands can be overtaken by
    /// later commands of other connections.
    pub async fn wait_for_turns(&self, serial: u64, bytes: usize) {
        self.parts.inlet.wait_for_turns(serial, bytes).await;
    }

    /// The replicated setting [`maximum_inflight`](quartet_broker::Settings::maximum_inflight). It does not wait for `apply`.
    #[must_use]
    pub fn maximum_inflight(&self) -> u16 {
        self.parts.view.numbers.maximum_inflight.load(Ordering::Relaxed)
    }

    /// The replicated setting [`events`](quartet_broker::Settings::events). It does not wait for `apply`.
    #[must_use]
    pub fn has_events(&self) -> bool {
        self.parts.view.numbers.events.load(Ordering::Relaxed)
    }

    /// Whether [`when_will_denied`](quartet_broker::Settings::when_will_denied) is `drop`. It does not wait for `apply`.
    #[must_use]
    pub fn drops_denied_wills(&self) -> bool {
        self.parts.view.numbers.drops_denied_wills.load(Ordering::Relaxed)
    }

    /// The current era: the first part of every message id. It does not wait for `apply`.
    #[must_use]
    pub fn era(&self) -> Option<quartet_broker::Era> {
        std::num::NonZeroU64::new(self.parts.view.numbers.era.load(Ordering::Relaxed))
            .map(quartet_broker::Era)
    }

    /// Whether MQTT clients have idempotency keys. It does not wait for `apply`.
    #[must_use]
    pub fn uses_keys(&self) -> bool {
        self.parts.view.numbers.uses_keys.load(Ordering::Relaxed)
    }

    /// Returns a watch on whether the cluster has any links (bridges to other systems).
    #[must_use]
    pub fn watch_for_links(&self) -> watch::Receiver<bool> {
        self.parts.view.has_links.subscribe()
    }

    /// Proposes a cluster command repeatedly, until `is_decided` returns true for the local state. There is no time-out, so the caller must
    /// add one.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the replica stops first.
    pub async fn propose_until(
        &self,
        command: &ClusterCommand,
        is_decided: impl Fn(&Broker) -> bool,
    ) -> Result<(), Error> {
        let mut formed = self.formation.formed.subscribe();
        let formed = async { formed.wait_for(Option::is_some).await.ok()?.clone() };
        let formed = self.parts.shutdown.stopping.run_until_cancelled(formed).await.flatten();
        formed.ok_or(Error::Stopped)?.propose_until(command, is_decided).await
    }

    /// Proposes a command of the cluster (new settings, an upgrade) once, without a number. It may be lost: the caller looks at the state
    /// and proposes it again if needed.
    pub fn propose_cluster(&self, command: &ClusterCommand) {
        if let Some(formed) = self.formation.formed() {
            formed.member.tell(Input::Cluster(command));
        }
    }

    /// Counts and logs inconsistencies that a connection found in its own bookkeeping, as is done for the replicated state.
    pub fn report_faults(&self, connection: ConnectionId, faults: &Faults) {
        self.parts.counters.faults.add(faults, || format!("on connection {}", connection.serial));
    }

    /// The last entry applied here. CONNECT carries it as the index at which it was read.
    #[must_use]
    pub fn applied(&self) -> LogIndex {
        self.parts.view.applied()
    }

    /// Waits until an entry is applied here and its effects are delivered.
    pub async fn wait_until_applied(&self, index: LogIndex) {
        self.parts.view.wait_until_performed(index).await;
    }

    /// Waits until an entry after `index` may have begun or ended a session.
    pub async fn wait_for_change_of_owner(&self, index: LogIndex) {
        self.parts.view.owner_changed.subscribe().wait_for(|changed| *changed > index).await.ok();
    }

    /// The connection that owns the session of this client, as far as this node knows.
    #[must_use]
    pub fn owner_of(&self, client_id: &Utf8String) -> Option<ConnectionId> {
        self.parts.applier.lock().broker.inspect().owner_of(client_id)
    }

    /// Whether this client has a session that outlives its connection, as far as this node knows.
    #[must_use]
    pub fn has_lasting_session(&self, client_id: &Utf8String) -> bool {
        self.parts.applier.lock().broker.inspect().has_lasting_session(client_id)
    }

    /// Asks another node to read everything that the client has sent on this connection, and waits until it is applied here. The wait is
    /// bounded: a node that does not answer is not waited for. Returns whether that node is [still finishing](Self::is_finishing).
    pub async fn finish_connection(&self, owner: ConnectionId) -> bool {
        let Some(formed) = self.formation.formed().filter(|formed| formed.node() != owner.node) else {
            return false;
        };
        // If that node is dead, the CONNACK should not wait for it a second time.
        formed.view.known_routes.ask(formed.view.applied());
        formed.member.wait(|ticket| Input::AwaitTakeoverDrain(ticket, owner)).await
    }

    /// Whether fair queueing is still holding back the last commands of a local connection.
    #[must_use]
    pub fn is_finishing(&self, serial: u64) -> bool {
        self.formation.formed().is_some_and(|formed| formed.member.is_finishing(serial))
    }

    /// Returns a watch on this node's id and current boot (incarnation), which are part of every connection id. `None` until the boot's
    /// start is applied.
    #[must_use]
    pub fn origin(&self) -> watch::Receiver<Option<Origin>> {
        self.parts.view.origin.subscribe()
    }

    /// Whether this node serves clients.
    #[must_use]
    pub fn serving(&self) -> watch::Receiver<Serving> {
        self.parts.view.serving.subscribe()
    }

    /// Reports this node's shortage of disk or memory. Returns true if it affects the whole cluster, because there is no healthy majority
    /// without this node. Otherwise a node with a shortage stops serving clients.
    pub fn set_shortage(&self, shortage: Shortage) -> bool {
        *self.parts.gates.shortage.lock() = shortage;
        self.formation.formed().is_some_and(|formed| {
            !formed.stands_by() && formed.member.read(quartet_replica_core::Member::is_needed)
        })
    }

    /// Waits until this replica has failed for good. The process should then print the error and exit.
    pub async fn failed(&self) -> Error {
        let error = self.parts.shutdown.failure().await;
        if let Some(formed) = self.formation.formed() {
            copy_mark::note(&formed.identity, &error);
            let notes = futures::future::join(
                stale::mark_if_stale(&formed.log, &error),
                fenced::note(&formed.log, &error),
            );
            tokio::time::timeout(self.parts.config.timing.shutdown, notes).await.ok();
        }
        error
    }

    /// The subscriptions and the connections of sessions, for matching QoS 0 messages and for inspection.
    #[must_use]
    pub fn routes(&self) -> Arc<RwLock<Routes>> {
        Arc::clone(&self.parts.view.routes)
    }

    /// A message of the state, from memory or from disk; `None` if it was released in the meantime. Blocks.
    #[must_use]
    pub fn message(&self, handle: MessageHandle) -> Option<Arc<Message>> {
        self.find_messages(&[handle]).pop()?
    }

    /// Like [`read_messages`](Self::read_messages), for messages that may be in memory too.
    #[must_use]
    pub fn find_messages(&self, handles: &[MessageHandle]) -> Vec<Option<Arc<Message>>> {
        let mut applier = self.parts.applier.lock();
        let locations = Vec::from_iter(handles.iter().map(|handle| applier.messages.share(*handle)));
        drop(applier);
        let mut messages = self.read_at(&locations);
        for ((message, location), handle) in messages.iter_mut().zip(&locations).zip(handles) {
            // A checkpoint may have written a backlog's copy meanwhile, and deleted its original.
            if message.is_none() && matches!(location, MessageLocation::Disk(original) if original != handle)
            {
                *message = self.read_messages(&[*handle]).pop().flatten();
            }
        }
        messages
    }

    fn read_at(&self, locations: &[MessageLocation]) -> Vec<Option<Arc<Message>>> {
        let Some(formed) = self.formation.formed() else { return vec![None; locations.len()] };
        read_messages::read(&formed, locations)
    }

    /// Reads messages from disk that were delivered as [`DeliveryContent::OnDisk`](crate::DeliveryContent::OnDisk), in the given order:
    /// at least the first one, and a few MiB at most. Blocks.
    ///
    /// An element is `None` if the message was released in the meantime, which happens when the log has already ended the connection. It is
    /// also `None` for a damaged message that no peer has supplied within some seconds. The caller should then end the connection; the
    /// message stays in its session.
    #[must_use]
    pub fn read_messages(&self, handles: &[MessageHandle]) -> Vec<Option<Arc<Message>>> {
        self.read_at(&Vec::from_iter(handles.iter().copied().map(MessageLocation::Disk)))
    }

    /// Reads the first of the requested backlog items (queued deliveries) that this node still has, from memory or from disk.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the items cannot be read from disk.
    pub async fn read_items(
        &self,
        request: quartet_broker::RefillRequest,
    ) -> Result<Vec<quartet_broker::Delivery>, Error> {
        let replica = self.clone();
        blocking(move || replica.items(request)).await?
    }

    /// Like [`read_items`](Self::read_items), but blocks.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the items cannot be read from disk.
    pub fn items(
        &self,
        request: quartet_broker::RefillRequest,
    ) -> Result<Vec<quartet_broker::Delivery>, Error> {
        let Some(formed) = self.formation.formed() else { return Ok(Vec::new()) };
        Ok(
            match crate::driving::backlog::read_now(
                &formed.applier,
                &formed.checkpoints,
                BacklogRead::Items(vec![request]),
            )? {
                BacklogReadResult::Items(refill) => {
                    refill.parts.into_iter().flat_map(|part| part.items).collect()
                }
                BacklogReadResult::History(..) | BacklogReadResult::Due(_) => Vec::new(),
            },
        )
    }

    /// The entry that has last changed the limits of a user or a session.
    #[must_use]
    pub fn rules_changed_at(&self) -> LogIndex {
        LogIndex(self.parts.view.numbers.rules_changed_at.load(Ordering::Acquire))
    }

    /// The messages per second that an operator has set for this client or its user.
    #[must_use]
    pub fn rate_of(&self, user: &Utf8String, client_id: &Utf8String) -> Option<u32> {
        self.parts.view.queue_rules.read().rate_of(user, client_id)
    }

    /// How far this node has come in erasing deleted messages. It reads a small file.
    #[must_use]
    pub fn erasure(&self) -> crate::ErasureStatus {
        self.formation.formed().map(|formed| crate::maintenance::erasure::status(&formed)).unwrap_or_default()
    }

    /// The count of erasures in the state. Takes no lock.
    #[must_use]
    pub fn erasures_begun(&self) -> u32 {
        self.parts.view.numbers.erasures.load(Ordering::Relaxed)
    }

    /// Statistics about this node's files of backlog messages.
    #[must_use]
    pub fn backlog_files(&self) -> BacklogFiles {
        let Some(formed) = self.formation.formed() else { return BacklogFiles::default() };
        let database = formed.checkpoints.database();
        let files = database.as_ref().map(|database| &database.files);
        BacklogFiles {
            bytes: files.map_or(0, |files| files.size().1),
            measure: *formed.backlog_measure.lock(),
            repaired: formed.counters.backlog_files_repaired.get(),
            damaged: files.map_or(0, |files| files.damage.unsupplied().len() as u64),
        }
    }

    /// The cluster version in force. It does not wait for `apply`.
    #[must_use]
    pub fn cluster_version(&self) -> u16 {
        self.parts.view.numbers.cluster_version.load(Ordering::Relaxed)
    }

    /// QoS 0 messages dropped on the way to peers.
    #[must_use]
    pub fn qos0_dropped(&self) -> u64 {
        self.parts.counters.read().qos0_dropped
    }

    /// The current status of the replica.
    #[must_use]
    pub fn status(&self) -> Status {
        read_status::read(&self.parts, self.formation.formed().as_deref())
    }

    /// Makes a checkpoint and waits until it is complete.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the node does not belong to a cluster yet, [`Error::Raft`].
    pub async fn checkpoint(&self) -> Result<(), Error> {
        let formed = self.formation.formed().ok_or(Error::Stopped)?;
        formed.checkpoint().await
    }

    /// Starts a backup of the state. It contains everything that any node acknowledged before this call. `apply` continues.
    ///
    /// # Errors
    /// [`Error::Backup`]: this node is making another backup, or it does not belong to a cluster yet.
    pub fn backup(&self) -> Result<Backup, Error> {
        backup::begin(self.formation.formed(), &self.backing_up, &self.runtime())
    }

    /// Records a completed backup in the metrics. This is a separate call because only the backup's receiver knows whether it was stored.
    pub fn count_backup(&self) {
        self.parts.counters.backups_made.one();
        self.parts.counters.last_backup.raise(crate::wall_clock().0 / 1000);
    }

    /// Transfers the leadership to the voter with the most complete log if this node leads, and waits until another node leads. Returns
    /// whether this node has stopped leading.
    pub async fn transfer_leadership(&self) -> bool {
        let Some(formed) = self.formation.formed() else { return true };
        let mut leadership = formed.leadership.subscribe();
        let Some(term) = leadership.borrow().own_term() else { return true };
        let Some(successor) = furthest_voter(&formed) else { return false };
        if formed.raft.trigger().transfer_leader(successor.0).await.is_err() {
            return true;
        }
        let gone = leadership.wait_for(|now| now.own_term() != Some(term) && now.leader.is_some());
        tokio::time::timeout(self.parts.config.timing.shutdown, gone).await.is_ok()
    }

    /// Adds a node that waits with an empty disk at `peer_address` as a learner. It becomes a voter once it has caught up, unless it is
    /// to stay a learner. Only the leader can do this. A repeated call continues an unfinished one.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] if the change is rejected or not completed.
    pub async fn add_member(
        &self,
        name: &str,
        peer_address: &str,
        stays_learner: bool,
    ) -> Result<MembershipChange, Error> {
        change::add(&*self.formed()?, name, peer_address, stays_learner).await
    }

    /// Removes a member for good: its Raft id is never used again and its disk is refused. Without force it is refused if `rule`
    /// objects. Only the leader can do this, and it cannot remove itself.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] if the change is rejected or not completed.
    pub async fn remove_member(&self, name: &str, rule: &MajorityRule) -> Result<MembershipChange, Error> {
        change::remove(&*self.formed()?, name, rule).await
    }

    /// Gives a member that lost its disk, and waits with an empty one, a new Raft id in place of the old one. `peer_address` is its new
    /// address, if it has changed. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] if the change is rejected or not completed.
    pub async fn replace_member(
        &self,
        name: &str,
        peer_address: Option<&str>,
        rule: &MajorityRule,
    ) -> Result<MembershipChange, Error> {
        change::replace(&*self.formed()?, name, peer_address, rule).await
    }

    /// Transfers the leadership to the member `name`, or to the voter with the most complete log, and waits until that node leads.
    /// Returns the id of the new leader. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] if the chosen node cannot take over.
    pub async fn transfer_leadership_to(&self, name: Option<&str>) -> Result<NodeId, Error> {
        let formed = self.formed()?;
        change::transfer(&formed, name).await
    }

    /// Puts the newest cluster version of the replicated state that all members know in force now. After that no member can go back to a
    /// release that does not know it. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] naming the members that do not support the version, or, unless
    /// `is_forced`, the limits that have dropped messages lately.
    pub async fn upgrade(&self, is_forced: bool) -> Result<UpgradeOutcome, Error> {
        let formed = self.formed()?;
        upgrade::at_once(&formed, is_forced).await
    }

    fn formed(&self) -> Result<Arc<Formed>, Error> {
        self.formation.formed().ok_or(Error::NotLeader { leader: None })
    }

    /// Stops in an orderly way: transfers the leadership, ends its boot in the log, makes a checkpoint, closes the log. Close the
    /// connections of clients first. Each step may take [`Timing::shutdown`](crate::Timing::shutdown). The other nodes or the next start
    /// make up for a step that did not finish.
    pub async fn shutdown(&self) {
        let step = self.parts.config.timing.shutdown;
        self.parts.view.set_serving(Serving::Stopping);
        if let Some(formed) = self.formation.formed().filter(|_| !self.parts.shutdown.has_failed()) {
            tokio::select! {
                () = self.leave(&formed) => {}
                () = leader_gone::wait_until_majority_is_gone(&formed) => {
                    tracing::info!("most voters have stopped, so the cluster learns of this stop later");
                }
            }
            match tokio::time::timeout(step, self.checkpoint()).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(
                    "no checkpoint was written before the stop, so the next start replays more of the log: {error}"
                ),
                Err(_) => {
                    tracing::warn!("the last checkpoint was not complete in time; the log has everything")
                }
            }
        }
        self.stop().await;
    }

    /// Waits until most voters refuse connections, as when a whole cluster stops. No wait for a commit can succeed then.
    pub async fn wait_until_majority_is_gone(&self) {
        match self.formation.formed() {
            Some(formed) => leader_gone::wait_until_majority_is_gone(&formed).await,
            None => std::future::pending().await,
        }
    }

    /// Takes note of the seeds of a reloaded configuration, and returns whether they need no restart.
    pub fn note_reloaded_seeds(&self, seeds: &[crate::Seed]) -> bool {
        self.formation.formed().is_some_and(|formed| seeds::note_reloaded(&formed, seeds))
    }

    /// Hands over the leadership, and ends this boot in the log.
    async fn leave(&self, formed: &Formed) {
        let step = self.parts.config.timing.shutdown;
        // A node that is cut off waits for both in vain. In turn they would leave no time for its checkpoint.
        let (has_handed_over, ended) =
            tokio::join!(self.transfer_leadership(), tokio::time::timeout(step, Self::end_boot(formed)));
        if !has_handed_over && furthest_voter(formed).is_some() {
            tracing::warn!("no other node took over the leadership");
        }
        if ended.is_err() {
            tracing::warn!(
                "the cluster has not confirmed the stop of this node in time: the leader declares it down after cluster.node_down_after"
            );
        }
    }

    /// Declares this node down in the log, once its clients' last commands are applied.
    async fn end_boot(formed: &Formed) {
        formed.member.inlet.end_turns();
        formed.member.empty_inlet();
        formed.member.tell(Input::Retire);
        formed.view.origin.subscribe().wait_for(Option::is_none).await.ok();
    }

    /// Stops at once, like a crash of the process: no leadership is transferred and no checkpoint is written.
    pub async fn abort(&self) {
        self.stop().await;
    }

    async fn stop(&self) {
        self.parts.shutdown.stopping.cancel();
        // Raft keeps the log open, and the next start must be able to lock it.
        let formed = self.formation.take_formed();
        if let Some(formed) = &formed {
            let step = self.parts.config.timing.shutdown;
            if tokio::time::timeout(step, formed.raft.shutdown()).await.is_err() {
                tracing::warn!("raft did not stop in time: its threads are stopped");
            }
        }
        // Close the databases on a blocking thread. That may wait for a slow disk, which in an async task would delay time-outs too.
        spawn_blocking(move || drop(formed)).await.ok();
        self.lifetime.end().await;
    }
}
