//! The counters of this node. `operators/scrape.rs` joins them with the figures of the replicated state.
//!
//! Every limit has a counter of how often it was reached. The counters never affect the broker's behaviour. Names begin with `quartet_` and
//! end in their base unit, or in `_total` for counters. docs/metrics.md lists all metrics, and a test checks that list.

pub mod authentication;
pub mod cluster_port;
mod edge;
pub mod handshakes;
pub mod http;
pub mod label;
pub mod limits_reached;
pub mod process_memory;
mod times;
mod traffic;

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, LabelValueEncoder};
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use quartet_broker::CloseReason;
use quartet_connection::{ConnectRefusal, DisconnectReason, DropReason, Error, StopReason};
use quartet_packet::ReasonCode;

use crate::limits_reached::limit;
use crate::traffic::TrafficShards;
pub(crate) use cluster_port::ClusterPortMetrics;
pub use edge::{EdgeMetrics, ProxyRefused, TlsHandshakeFailure, TlsHandshakeKind};
use handshakes::HandshakeTimes;
use label::Always;
pub use times::Histogram;

/// A gauge for counts.
pub type CountGauge = Gauge<u64, AtomicU64>;

/// The counters of connections and clients.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Open client sockets, by protocol.
    connections: Family<OfProtocol, CountGauge>,
    /// Open client sockets that have not sent a CONNECT.
    pub half_open: CountGauge,
    /// The anonymous memory of this process, in bytes.
    pub memory_used: CountGauge,
    /// Payload bytes that connections hold.
    pub payload_memory: CountGauge,
    /// The number of large messages that wait for a memory reservation before they are sent.
    pub payloads_waiting: CountGauge,
    /// The memory use, in bytes, above which only clients that resume a session are accepted.
    pub memory_mark: CountGauge,
    /// Client sockets that were accepted.
    pub accepted: Counter,
    /// Failed accepts, for example without file descriptors.
    pub accept_failures: Counter,
    /// HTTP requests that were not upgraded to a WebSocket, by status.
    upgrades_refused: Family<OfStatus, Counter>,
    ended: Family<OfDisconnect, Counter>,
    messages_dropped: Family<OfDrop, Counter>,
    /// How often a connection's mailbox (its queue of outgoing items) exceeded its bound. This indicates a bug in the broker.
    pub mailbox_overflows: Counter,
    /// Sessions whose connection was already gone when its CONNACK was ready, and that could not be disconnected at once.
    pub orphaned_sessions_dropped: Counter,
    /// Bytes read from clients.
    pub bytes_read: Counter,
    /// Bytes written to clients.
    pub bytes_written: Counter,
    /// Socket reads that had to wait for space in the proposal window, which limits this node's unapplied commands.
    pub room_waits: Counter,
    /// The number of connected clients that have been sent their CONNACK.
    clients: CountGauge,
    /// How often each limit of this node was reached.
    limits_reached: Family<OfLimit, Counter>,
    /// The free disk space in bytes. 0 if the disk is not monitored.
    pub disk_room: CountGauge,
    /// The disk space to keep free (`storage.disk_reserve`), in bytes.
    pub disk_reserve: CountGauge,
    /// Connections with a refused subscription under `$SYS`.
    pub system_denied: Counter,
    /// Stored messages that were dropped at their delivery, because their receiver had lost its right meanwhile.
    pub stored_messages_denied: Counter,
    /// Stored messages that were dropped at their delivery, because their receiver's token does not allow them. Only the status shows it.
    pub stored_messages_beyond_token: Counter,
    /// Stored messages that the new definition of their link has left out.
    pub stored_messages_filtered: Counter,
    /// Stored messages that it is going to leave out, as counted by the plan of the change. Only the status shows it, as a warning ahead.
    pub stored_messages_to_be_filtered: Counter,
    /// Results of authentication.
    pub authentication: authentication::AuthenticationMetrics,
    /// Actions that the ACL or the ownership of a session denied, by action.
    access_denied: Family<OfAction, Counter>,
    /// The packet and payload counts of all connections.
    pub traffic: TrafficShards,
    /// The metrics of PROXY headers, TLS handshakes and certificates.
    pub edge: EdgeMetrics,
    /// How long the steps of QoS 1 and 2 handshakes take.
    pub handshakes: Arc<HandshakeTimes>,
    /// The metrics of publishing over HTTP.
    pub http: http::HttpMetrics,
    /// The metrics of the port for peers and operators.
    pub cluster_port: ClusterPortMetrics,
}

/// The label of denied actions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfAction {
    action: DeniedAction,
}

/// The kind of action that a client was not allowed to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeniedAction {
    /// Connecting to another user's session, or with a will that is not allowed.
    Connect,
    /// Publishing a message.
    Publish,
    /// Subscribing to a topic filter.
    Subscribe,
    /// Receiving a message that has QoS 0, or was published under an earlier version of the ACL.
    Receive,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfLimit {
    limit: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfProtocol {
    protocol: ProtocolLabel,
}

/// The protocol of a listener, as a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProtocolLabel {
    /// MQTT over the plain stream.
    Mqtt,
    /// MQTT in WebSocket messages.
    WebSocket,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfStatus {
    status: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfDisconnect {
    reason: EndReason,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfDrop {
    reason: MessageDropped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum EndReason {
    Disconnect,
    PeerClosed,
    ClientError,
    TakenOver,
    ClosedByState,
    ConnectNotServing,
    ConnectRate,
    AddressFull,
    Stopping,
    NotServing,
    BootEnded,
    SnapshotInstalled,
    SlowPeer,
    HalfOpen,
    SlowUpload,
    Administrative,
    ConnectMemory,
    LoginNotChecked,
    NeverFits,
    BlocksPublishers,
    WaitedTooLong,
    WillsPileUp,
}

/// Why this node dropped a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageDropped {
    /// A QoS 0 message did not fit in the subscriber's mailbox (its connection's queue of outgoing items).
    MailboxFull,
    /// A QoS 0 message arrived while memory use was far above `limits.memory_mark`.
    Memory,
    /// A QoS 0 message or a will was addressed to a reserved `$` topic.
    DollarTopic,
    /// The topic is under `$SYS`, and the subscriber may not read `$SYS`.
    SystemTopic,
    /// The credentials or the ACL of the client do not allow the topic.
    NotAuthorized,
    /// A QoS 0 message's payload is marked as UTF-8, but is not.
    PayloadFormat,
    /// A QoS 0 message's properties exceed `maximum_properties_size`.
    PropertiesTooLarge,
    /// A QoS 0 message was beyond a quota of its tenant.
    TenantQuota,
    /// The message was sent before CONNACK, and its connection was not accepted.
    NotConnected,
    /// The topic or a property has a character that would make many subscribers close their connection.
    DisallowedCharacter,
    /// The stored message was damaged, and could not be read during a recovery.
    Damaged,
    /// The message is larger than the subscriber's maximum packet size.
    TooLargeForClient,
}

impl MessageDropped {
    const ALL: [Self; 12] = [
        Self::MailboxFull,
        Self::Memory,
        Self::DollarTopic,
        Self::SystemTopic,
        Self::NotAuthorized,
        Self::PayloadFormat,
        Self::PropertiesTooLarge,
        Self::TenantQuota,
        Self::NotConnected,
        Self::DisallowedCharacter,
        Self::Damaged,
        Self::TooLargeForClient,
    ];
}

impl EncodeLabelValue for ProtocolLabel {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        // Spell the labels out, because the automatic snake case would give `web_socket`.
        encoder.write_str(match self {
            Self::Mqtt => "mqtt",
            Self::WebSocket => "websocket",
        })
    }
}

impl EncodeLabelValue for EndReason {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl EncodeLabelValue for DeniedAction {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl EncodeLabelValue for MessageDropped {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl From<DropReason> for MessageDropped {
    fn from(dropped: DropReason) -> Self {
        match dropped {
            DropReason::DollarTopic => Self::DollarTopic,
            DropReason::SystemTopic => Self::SystemTopic,
            DropReason::NotAuthorized => Self::NotAuthorized,
            DropReason::PayloadFormat => Self::PayloadFormat,
            DropReason::TenantQuota => Self::TenantQuota,
            DropReason::PropertiesTooLarge => Self::PropertiesTooLarge,
            DropReason::DisallowedCharacter => Self::DisallowedCharacter,
            DropReason::NotConnected => Self::NotConnected,
            DropReason::Damaged => Self::Damaged,
            DropReason::TooLargeForClient => Self::TooLargeForClient,
        }
    }
}

impl From<DisconnectReason> for EndReason {
    fn from(disconnect_reason: DisconnectReason) -> Self {
        match disconnect_reason {
            DisconnectReason::Disconnected(_) => Self::Disconnect,
            DisconnectReason::PeerClosed => Self::PeerClosed,
            DisconnectReason::Broken(Error::Authentication(
                ReasonCode::ServerBusy | ReasonCode::ServerUnavailable,
            )) => Self::LoginNotChecked,
            DisconnectReason::Broken(Error::WaitedUnheard) => Self::WaitedTooLong,
            DisconnectReason::Broken(_) => Self::ClientError,
            DisconnectReason::Closed(CloseReason::NeverFits(_)) => Self::NeverFits,
            DisconnectReason::Closed(CloseReason::BlocksPublishers(_)) => Self::BlocksPublishers,
            DisconnectReason::Closed(CloseReason::WillsPileUp(_)) => Self::WillsPileUp,
            DisconnectReason::Closed(CloseReason::SessionTakenOver) => Self::TakenOver,
            DisconnectReason::Closed(CloseReason::AdministrativeAction | CloseReason::Revoked(_)) => {
                Self::Administrative
            }
            DisconnectReason::Closed(_) => Self::ClosedByState,
            DisconnectReason::Refused(ConnectRefusal::NotServing) => Self::ConnectNotServing,
            DisconnectReason::Refused(
                ConnectRefusal::ConnectionRateExceeded
                | ConnectRefusal::TakenOverTooOften
                | ConnectRefusal::AddressRateExceeded
                | ConnectRefusal::NodeRateExceeded,
            ) => Self::ConnectRate,
            DisconnectReason::Refused(ConnectRefusal::AddressFull) => Self::AddressFull,
            DisconnectReason::Stopped(StopReason::ServerStopping) => Self::Stopping,
            DisconnectReason::Stopped(StopReason::NotServing | StopReason::Sick) => Self::NotServing,
            DisconnectReason::Stopped(StopReason::BootEnded) => Self::BootEnded,
            DisconnectReason::Stopped(StopReason::SnapshotInstalled) => Self::SnapshotInstalled,
            DisconnectReason::Stopped(StopReason::SlowPeer) => Self::SlowPeer,
            DisconnectReason::Stopped(StopReason::HalfOpen) => Self::HalfOpen,
            DisconnectReason::Stopped(StopReason::SlowUpload) => Self::SlowUpload,
            DisconnectReason::Stopped(StopReason::Administrative | StopReason::Revoked) => {
                Self::Administrative
            }
            DisconnectReason::Refused(ConnectRefusal::Memory) => Self::ConnectMemory,
        }
    }
}

impl Metrics {
    /// Counts a new socket.
    pub fn opened(&self, protocol: ProtocolLabel) {
        self.accepted.inc();
        self.connections.get_or_create(&OfProtocol { protocol }).inc();
    }

    /// Counts a closed socket. `disconnect_reason` is `None` if the task was dropped.
    pub fn closed(&self, protocol: ProtocolLabel, disconnect_reason: Option<DisconnectReason>) {
        self.connections.get_or_create(&OfProtocol { protocol }).dec();
        if let Some(disconnect_reason) = disconnect_reason {
            self.ended.get_or_create(&OfDisconnect { reason: disconnect_reason.into() }).inc();
            limit(disconnect_reason).into_iter().for_each(|limit| self.limit_reached(limit));
        }
    }

    /// Counts that the limit with this name was reached.
    pub fn limit_reached(&self, limit: &'static str) {
        self.limits_reached.get_or_create(&OfLimit { limit }).inc();
    }

    /// Counts a dropped message.
    pub fn dropped(&self, reason: MessageDropped) {
        if reason == MessageDropped::PropertiesTooLarge {
            self.limit_reached("maximum_properties_size");
        }
        self.dropped_many(reason, 1);
    }

    /// Counts messages that were dropped together.
    pub fn dropped_many(&self, reason: MessageDropped, count: u64) {
        self.messages_dropped.get_or_create(&OfDrop { reason }).inc_by(count);
    }

    /// Counts denials by the ACL.
    pub fn denied(&self, action: DeniedAction, count: u64) {
        if count > 0 {
            self.access_denied.get_or_create(&OfAction { action }).inc_by(count);
        }
    }

    /// The number of open client connections.
    pub fn connections(&self) -> u64 {
        let of = |protocol| self.connections.get_or_create(&OfProtocol { protocol }).get();
        of(ProtocolLabel::Mqtt) + of(ProtocolLabel::WebSocket)
    }

    /// Counts an HTTP request that was not upgraded to a WebSocket.
    pub fn upgrade_refused(&self, status: u16) {
        self.upgrades_refused.get_or_create(&OfStatus { status: status.into() }).inc();
    }

    /// Counts a client that received its CONNACK.
    pub fn client_accepted(&self) {
        self.clients.inc();
    }

    /// Decrements the number of connected clients, when one that had received its CONNACK disconnects.
    pub fn client_gone(&self) {
        self.clients.dec();
    }

    /// The number of connected clients that have been sent their CONNACK.
    pub fn clients(&self) -> u64 {
        self.clients.get()
    }

    /// The messages that this node has dropped, by the `reason` of `quartet_messages_dropped_total`.
    pub fn dropped_by_reason(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for reason in MessageDropped::ALL {
            let count = self.messages_dropped.get(&OfDrop { reason }).map_or(0, |dropped| dropped.get());
            let mut name = String::new();
            if count > 0 && label::word(&reason, &mut name).is_ok() {
                counts.insert(name, count);
            }
        }
        counts
    }

    /// Messages dropped for subscribers that did not keep up.
    pub fn fell_behind(&self) -> u64 {
        self.messages_dropped.get_or_create(&OfDrop { reason: MessageDropped::MailboxFull }).get()
    }

    /// The number of QoS 0 messages dropped because memory use was far above `limits.memory_mark`.
    pub fn dropped_for_memory(&self) -> u64 {
        self.messages_dropped
            .get(&OfDrop { reason: MessageDropped::Memory })
            .map_or(0, |dropped| dropped.get())
    }

    /// Adds the counters to the registry of one scrape.
    pub fn register(&self, registry: &mut Registry) {
        // This call creates the series of both protocols, so that they are shown even before the first client connects.
        self.connections();
        registry.register("connections", "Client sockets open now, by protocol", self.connections.clone());
        registry.register(
            "websocket_upgrades_refused",
            "HTTP requests that were not upgraded to a WebSocket, by status",
            Always(self.upgrades_refused.clone()),
        );
        let resident = ConstGauge::new(process_memory::resident().0);
        registry.register("resident_memory_bytes", "Resident memory of this process", resident);
        registry.register(
            "half_open",
            "Client connections that are open and have not sent CONNECT yet",
            self.half_open.clone(),
        );
        registry.register(
            "memory_used_bytes",
            "Memory that this process uses, without cached files; in a container it includes socket buffers",
            self.memory_used.clone(),
        );
        registry.register(
            "payload_memory_bytes",
            "Bytes of memory used by payloads that are being received from clients or sent to them",
            self.payload_memory.clone(),
        );
        registry.register(
            "payloads_waiting",
            "Large messages that wait for memory before they are sent",
            self.payloads_waiting.clone(),
        );
        registry.register(
            "memory_mark_bytes",
            "The memory high watermark (limits.memory_mark), above which the node accepts only clients that resume a session",
            self.memory_mark.clone(),
        );
        registry.register("disk_room_bytes", "Free bytes on the disk with the data", self.disk_room.clone());
        registry.register(
            "disk_reserve_bytes",
            "Disk space that the node must leave free (storage.disk_reserve)",
            self.disk_reserve.clone(),
        );
        registry.register(
            "limits_reached",
            "Times that a limit of this node was reached, by limit",
            Always(self.limits_reached.clone()),
        );
        registry.register("connections_accepted", "Client sockets accepted", self.accepted.clone());
        registry.register(
            "accept_failures",
            "Failed attempts to accept a client socket",
            self.accept_failures.clone(),
        );
        registry.register(
            "connections_ended",
            "Client connections that ended, by reason",
            Always(self.ended.clone()),
        );
        registry.register(
            "messages_dropped",
            "Messages dropped by this node, by reason",
            Always(self.messages_dropped.clone()),
        );
        registry.register(
            "mailbox_overflows",
            "Times that the internal send queue of a client connection exceeded its limit; indicates a bug",
            self.mailbox_overflows.clone(),
        );
        registry.register(
            "strays_dropped",
            "Sessions that were still marked as connected after their connection had gone, and could not be marked offline at once",
            self.orphaned_sessions_dropped.clone(),
        );
        registry.register("read_bytes", "Bytes read from clients", self.bytes_read.clone());
        registry.register("written_bytes", "Bytes written to clients", self.bytes_written.clone());
        registry.register("clients", "Clients connected to this node", self.clients.clone());
        registry.register(
            "system_denied",
            "Connections that were refused a subscription under $SYS",
            self.system_denied.clone(),
        );
        registry.register(
            "stored_messages_denied",
            "Queued messages that were not sent because the ACL or a group had changed, and their subscriber may no longer receive them",
            self.stored_messages_denied.clone(),
        );
        registry.register(
            "stored_messages_filtered",
            "Queued messages that a link dropped because its definition had changed, and now filters them out",
            self.stored_messages_filtered.clone(),
        );
        self.edge.register(registry);
        self.authentication.register(registry);
        registry.register(
            "access_denied",
            "Actions of clients that were denied, by action",
            Always(self.access_denied.clone()),
        );
        self.cluster_port.register(registry);
        self.http.register(registry);
        self.register_traffic(registry);
        registry.register(
            "reads_waited",
            "Times that the node paused reading from a client because its proposal window was full",
            self.room_waits.clone(),
        );
        registry.register(
            "handshake_seconds",
            "Time from a packet to its response, by step (sampled)",
            handshakes::HandshakeHistogram(Arc::clone(&self.handshakes)),
        );
    }
}

impl Metrics {
    fn register_traffic(&self, registry: &mut Registry) {
        let traffic = self.traffic.sum();
        let mut counter = |name: &str, help: &str, value: u64| {
            registry.register(name, help, ConstCounter::new(value));
        };
        counter("packets_received", "Packets received from clients", traffic.packets_received);
        counter("packets_sent", "Packets sent to clients", traffic.packets_sent);
        counter(
            "publishes_received",
            "PUBLISH packets received from clients, and messages over HTTP",
            traffic.publishes_received,
        );
        counter("publishes_sent", "PUBLISH packets sent to clients", traffic.publishes_sent);
        counter(
            "payload_received_bytes",
            "Payload bytes of the messages received from clients",
            traffic.payload_received,
        );
        counter("payload_sent_bytes", "Payload bytes of the messages sent to clients", traffic.payload_sent);
        counter("connects_received", "CONNECT packets received", traffic.connects);
        counter(
            "qos2_duplicates_suppressed",
            "QoS 2 PUBLISH packets that a client resent before its PUBREL, which were acknowledged but not delivered again",
            traffic.duplicates,
        );
    }
}
