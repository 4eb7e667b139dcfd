//! The state shared by all client connections of this node.

mod open_tenants;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use quartet_broker::{Boot, ConnectionId, NodeId, Origin};
use quartet_connection::{HeldAccount, MonotonicTime, NodeFacts};
use quartet_packet::Utf8String;
use quartet_replica::{Replica, Serving};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::TaskTracker;

use crate::client_events::ClientEventMemory;
use crate::connect_lines::ConnectLines;
use crate::context::open_tenants::OpenTenantPublishers;
use crate::denied_clients::DeniedClients;
use crate::disk_reserve::DiskReserve;
use crate::finish::RecentConnections;
use crate::loans::Loans;
use crate::mailboxes::Mailboxes;
use crate::places::Places;
use crate::qos0::Qos0Router;
use crate::refusal_events::RefusalEvents;
use crate::rejections::Rejections;
use crate::reloadable::ReloadableConfig;
use crate::spare_core::{SpareCore, busy_time};
use crate::tenant_rates::TenantRates;
use crate::topic_tree::TopicTree;
use crate::trace::Traces;
use crate::waits::Waits;
use quartet_authentication::Authentication;
use quartet_configuration::for_node::NodeConfig;
use quartet_edge::limits::Limits;
use quartet_edge::limits::connects::ConnectLimiter;
use quartet_edge::limits::half_open::HalfOpenSockets;
use quartet_edge::limits::memory::MemoryMark;
use quartet_edge::system::usable_cores;
use quartet_metrics::Metrics;

/// Maximum number of CONNECTs that wait for this node to be able to accept them. Each holds a socket, a task and up to 64 KiB of pipelined
/// data, and all resume at the same moment. Further clients are disconnected and must retry.
const HELD: usize = 1024;

/// Maximum number of concurrent disk reads of messages for clients. Each takes a thread, and more would not make the disk faster.
const DISK_READS: usize = 16;

/// The services and limits shared by all listeners and connection tasks.
pub struct ClientContext {
    /// This node's Raft replica, for proposing commands and reading the replicated state.
    pub replica: Replica,
    /// The mailbox (queue of outgoing packets) of each connection.
    pub mailboxes: Arc<Mailboxes>,
    pub(crate) qos0: Arc<Qos0Router>,
    /// The node's counters.
    pub metrics: Arc<Metrics>,
    /// Only tests set this: a SUBSCRIBE with this packet identifier makes its connection task panic.
    pub panics_at: std::sync::OnceLock<quartet_packet::PacketId>,
    pub(crate) limits: Limits,
    reloadable: ArcSwap<ReloadableConfig>,
    /// Checks the credentials of clients.
    pub authentication: Arc<Authentication>,
    /// Limits the number of connections.
    pub places: Places,
    pub(crate) connect_limiter: Arc<ConnectLimiter>,
    pub(crate) half_open: Arc<HalfOpenSockets>,
    pub(crate) recent: RecentConnections,
    pub(crate) connect_lines: Arc<ConnectLines>,
    pub(crate) loans: Arc<Loans>,
    /// Limits the concurrent disk reads of messages to `DISK_READS`.
    pub(crate) disk_reads: Semaphore,
    pub(super) refusal_events: RefusalEvents,
    /// Counts the clients that this node could not admit.
    pub rejections: Rejections,
    /// Each tenant's publish rate on this node, for enforcing its quota.
    pub tenant_rates: TenantRates,
    /// Who publishes into tenants without the right to do so.
    pub open_tenant_publishers: OpenTenantPublishers,
    /// The account of the messages that wait for room on this node.
    pub held_messages: Arc<HeldAccount>,
    /// The clients whose messages those are, for operators.
    pub waits: Waits,
    /// The MQTT 3.x clients that were closed for a denied message.
    pub denied_clients: DeniedClients,
    /// The traffic by topic, for operators.
    pub(crate) topics: Mutex<TopicTree>,
    /// Recent disconnects and refusals, for operators.
    pub client_events: Mutex<ClientEventMemory>,
    /// Limits how many CONNECTs may wait for this node to be able to accept them (`HELD`).
    pub(crate) held: Arc<Semaphore>,
    /// Tracks the node's memory use against its limit (`limits.memory_mark`).
    pub memory: Arc<MemoryMark>,
    /// The clients that operators trace.
    pub traces: Arc<Traces>,
    /// Tracks whether free disk space is below the configured reserve.
    pub disk: Arc<DiskReserve>,
    /// Tracks all connection tasks, so that shutdown can wait for them.
    pub tasks: TaskTracker,
    pub(crate) spare_core: Arc<SpareCore>,
    origin: watch::Receiver<Option<Origin>>,
    serving: watch::Receiver<Serving>,
    /// The instant from which the connections' `MonotonicTime` counts.
    started: tokio::time::Instant,
    /// The serial number of the newest connection. It only grows, so serials are unique within this process.
    serials: AtomicU64,
}

impl ClientContext {
    /// Creates the context from the node's configuration and its shared services. The clients will run on the caller's runtime.
    pub fn new(
        replica: Replica,
        mailboxes: Arc<Mailboxes>,
        qos0: Arc<Qos0Router>,
        metrics: Arc<Metrics>,
        config: &NodeConfig,
        memory: Arc<MemoryMark>,
        authentication: Arc<Authentication>,
    ) -> Self {
        let limits = config.limits.clone();
        let directory = config.replica.data_dir.clone();
        let disk = Arc::new(DiskReserve::new(directory, limits.disk_reserve, Arc::clone(&metrics)));
        let places = Places::new(&limits);
        let most_half_open = limits.maximum_half_open.min((places.all() / 2).max(1));
        let half_open = Arc::new(HalfOpenSockets::new(most_half_open, metrics.half_open.clone()));
        let connect_limiter = Arc::new(ConnectLimiter::new(limits.connects, places.capacity));
        let raft = replica.clone();
        // A long entry is applied beside Raft's runtime, which then looks idle.
        let raft_time = move || busy_time(&raft.runtime()) + raft.apply_time();
        let spare_core = SpareCore::new(Handle::current(), usable_cores(), raft_time);
        Self {
            origin: replica.origin(),
            serving: replica.serving(),
            replica,
            mailboxes,
            qos0,
            metrics,
            panics_at: std::sync::OnceLock::new(),
            limits,
            reloadable: ArcSwap::from_pointee(ReloadableConfig::new(config)),
            authentication,
            places,
            connect_limiter,
            half_open,
            recent: RecentConnections::default(),
            connect_lines: Arc::default(),
            loans: Arc::default(),
            disk_reads: Semaphore::new(DISK_READS),
            refusal_events: RefusalEvents::default(),
            rejections: Rejections::default(),
            tenant_rates: TenantRates::default(),
            open_tenant_publishers: OpenTenantPublishers::default(),
            held_messages: Arc::new(HeldAccount::new(memory.payloads.limit_of_held())),
            waits: Waits::default(),
            denied_clients: DeniedClients::default(),
            topics: Mutex::default(),
            client_events: Mutex::new(ClientEventMemory::new(std::time::Instant::now())),
            held: Arc::new(Semaphore::new(HELD)),
            memory,
            traces: Arc::default(),
            disk,
            tasks: TaskTracker::new(),
            spare_core,
            started: tokio::time::Instant::now(),
            serials: AtomicU64::new(0),
        }
    }

    /// The configuration for connections that are accepted now.
    pub fn reloadable(&self) -> Arc<ReloadableConfig> {
        self.reloadable.load_full()
    }

    /// Locks the topic tree for an operator, after deleting the topics of removed tenants.
    pub fn topic_tree(&self) -> MutexGuard<'_, TopicTree> {
        let mut removed = self.topics.lock().tenants();
        self.replica.read(|broker| removed.retain(|id| !broker.registry().tenants().is_live(*id)));
        let mut tree = self.lock_topics();
        tree.forget(&removed);
        tree
    }

    /// Locks the topic tree, after deleting the values from before the last erasure.
    pub(crate) fn lock_topics(&self) -> MutexGuard<'_, TopicTree> {
        let mut tree = self.topics.lock();
        tree.follow_erasures(self.replica.erasures_begun());
        tree
    }

    /// Applies a reloaded configuration.
    pub fn renew(&self, config: &NodeConfig) {
        self.reloadable.store(Arc::new(ReloadableConfig::new(config)));
    }

    /// Allocates the id of a new connection. Its node and boot (the number of this process run) may still be 0; they are set when the
    /// CONNECT is proposed.
    pub(crate) fn next_id(&self) -> ConnectionId {
        let serial = self.serials.fetch_add(1, Ordering::Relaxed) + 1;
        let none = Origin { node: NodeId(0), boot: Boot(0) };
        let Origin { node, boot } = self.origin().unwrap_or(none);
        ConnectionId { node, boot, serial }
    }

    /// This node's id and its boot (the number of this process run). `None` while the cluster has no live boot registered for it.
    pub fn origin(&self) -> Option<Origin> {
        *self.origin.borrow()
    }

    /// Whether this node can acknowledge a CONNECT: the cluster has registered this process run, and the node is in contact with a leader
    /// (invariant 10).
    pub fn serves(&self) -> bool {
        self.serving.borrow().is_yes() && self.origin().is_some()
    }

    /// What connections must know about this node and its cluster now.
    pub(crate) fn facts(&self) -> NodeFacts {
        NodeFacts {
            cluster_version: self.replica.cluster_version(),
            uses_keys: self.replica.uses_keys(),
            is_short_of_disk: self.disk.cluster_is_short(),
            is_short_of_memory: self.memory.slows_publishers(),
        }
    }

    /// An id for a client that sent none [MQTT-3.1.3-6]: 128 random bits are unique without asking other nodes.
    pub(crate) fn assigned_client_id(&self) -> Utf8String {
        let text = format!("auto-{:032x}", rand::random::<u128>());
        Utf8String::try_from(text).unwrap_or_default()
    }

    /// Converts a tokio instant to `MonotonicTime`, the milliseconds since this context was created.
    pub fn instant(&self, at: tokio::time::Instant) -> MonotonicTime {
        let since = at.saturating_duration_since(self.started);
        MonotonicTime(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    /// Converts a connection's `MonotonicTime` to a tokio instant.
    pub(crate) fn at(&self, instant: MonotonicTime) -> tokio::time::Instant {
        // Cap the time at one year from now, which is as good as never and cannot overflow `Instant`.
        let milliseconds =
            instant.0.min(self.instant(tokio::time::Instant::now()).0.saturating_add(31_536_000_000));
        self.started + std::time::Duration::from_millis(milliseconds)
    }
}
