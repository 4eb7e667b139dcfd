//! One client connection: its socket, and the loop that drives its [`Connection`].
//!
//! ```text
//!   mailbox   ──► items ───┐                      ┌─► propose (permit taken before the read)
//!   transport ──► buffer ──┼─► Connection::handle ┼─► QoS 0 routes
//!   alarm     ─────────────┘                      └─► outgoing ──► one vectored write ──► transport
//! ```
//! `event_loop.rs` has the loop, and each other module handles one of its events.
//! The transport is plain TCP, or what the listener adds: PROXY header, TLS, WebSocket (`transport_setup.rs`).
//!
//! Backpressure bounds the memory. The socket is read only with a permit, which reserves space among this node's uncommitted proposals.
//! While much output waits for the client, no packet is taken from the mailbox (the connection's queue of outgoing packets), but the socket
//! is still read. So a slow leader slows publishers down, and a slow subscriber affects only itself.

mod admitting;
mod arrival;
mod authenticating;
mod connect_wait;
mod connecting;
mod counting_topics;
mod delivering;
mod disconnecting;
mod downloading;
mod event_loop;
mod fetching;
mod handshakes;
mod large_packets;
mod log_lines;
pub mod over_http;
mod proposing;
mod reading;
mod remembering;
mod rights;
mod routing;
mod stall;
mod transport_setup;
mod unanswered_connect;
mod upgrading;
mod uploading;
mod waiting;
mod writing;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{ConnectionId, LogIndex, SessionSlot};
use quartet_connection::{Config, Connection, DisconnectReason, Input, MonotonicTime, Output};
use quartet_edge::limits::connects::AddressSlot;
use quartet_edge::limits::half_open::HalfOpenSocket;
use quartet_edge::listener::{OpenListener, Protocol};
use quartet_edge::transport::{ClientSocket, Plain};
use quartet_packet::{ReasonCode, Topic};
use quartet_replica::{ProposalPermit, SentQoS0};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::cluster_overrides::with_cluster_overrides;
use crate::context::ClientContext;
use crate::disconnects::RefusedRequest;
use crate::mailbox::Mailbox;
use crate::reloadable::ReloadableConfig;
use crate::topic_tree::sampler::TopicSampler;
use crate::trace::packet_text;
use arrival::Arrival;
use authenticating::Authenticating;
use connecting::PendingConnect;
use delivering::Taken;
use handshakes::HandshakeTiming;
use reading::Incoming;
use remembering::OpenSubscribes;
use rights::Rights;
use unanswered_connect::UnansweredConnect;
pub use unanswered_connect::disconnect;
use writing::Outgoing;

/// How long a closing socket's input is still read and discarded. Closing with unread data sends a TCP reset, and the client would lose the
/// last packet, which holds the disconnect reason.
const LINGER: Duration = Duration::from_secs(1);

/// Timeout for sending the last bytes before a close. A client that has stopped reading does not receive the disconnect reason.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Spawns the task that serves an accepted socket. `permit` is its slot under the node's connection limit. `arrived_after` is a log index
/// that this node had applied before the client connected.
pub(crate) fn spawn(
    context: &Arc<ClientContext>,
    entrance: Arc<OpenListener>,
    socket: ClientSocket,
    address: SocketAddr,
    permit: OwnedSemaphorePermit,
    arrived_after: LogIndex,
) {
    let listener = &entrance.listener;
    let reloadable = context.reloadable();
    let config = Arc::clone(reloadable.connection(listener));
    let mut task =
        Task::new(Arc::clone(context), reloadable, &config, Arrival::at_listener(listener, address));
    task.connection.set_applied_index_at_arrival(arrived_after);
    task.half_open = Some(context.half_open.enter(address.ip()));
    let over = move |orphan: Option<UnansweredConnect>| {
        drop(permit);
        if let Some(orphan) = orphan {
            // Spawned outside the task tracker, so shutdown does not wait for it: the cluster detaches the session anyway when this process
            // ends.
            tokio::spawn(orphan.wait());
        }
    };
    let serial = task.id.serial;
    match &listener.protocol {
        Protocol::Mqtt if listener.tls.is_none() && listener.proxies.is_none() => {
            let serving = async move {
                let _open = entrance.refusals.admit();
                over(task.run(Plain::new(socket)).await);
            };
            context.spare_core.spawn_connection(serial, context.tasks.track_future(serving));
        }
        Protocol::Mqtt | Protocol::WebSocket(_) => {
            let serving = async move { over(task.enter(socket, entrance).await) };
            context.spare_core.spawn_connection(serial, context.tasks.track_future(serving));
        }
    }
}

/// Which metrics gauges currently count a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CountedAs {
    Socket,
    /// Counted both as an open socket and as a connected client, because it has received its CONNACK.
    Client,
    Closed,
}

/// All state of one client connection except its socket.
struct Task {
    context: Arc<ClientContext>,
    /// The configuration in force when the connection was accepted.
    reloadable: Arc<ReloadableConfig>,
    id: ConnectionId,
    arrival: Arrival,
    connection: Connection,
    mailbox: Arc<Mailbox>,
    taken: Taken,
    incoming: Incoming,
    outgoing: Outgoing,
    /// What the connection has asked for, and the task has not done yet.
    outputs: Vec<Output>,
    /// When the connection wants to be woken.
    alarm: Option<Instant>,
    /// The state of the client's authentication.
    authenticating: Authenticating,
    /// When the first check of the client's credentials began.
    checked_since: std::time::Instant,
    /// The permit for Raft proposals that no socket read causes: the disconnect, and reports of discarded messages.
    end_permit: ProposalPermit,
    /// The client's CONNECT, until CONNACK.
    connecting: Option<Box<PendingConnect>>,
    /// The socket's slot among those that have not sent CONNECT yet. `None` once CONNECT is read.
    half_open: Option<HalfOpenSocket>,
    /// The connection's slot under the limit of connections per IP address, if there is such a limit.
    place: Option<AddressSlot>,
    counted: CountedAs,
    /// The client's permissions by the ACL.
    rights: Rights,
    /// The session given by CONNACK, until it is released or taken over.
    session: Option<SessionSlot>,
    /// The topic of the client's will message, if it has one.
    will_topic: Option<Topic>,
    /// The QoS 0 messages that went directly to peers, and that no command has waited for yet.
    sent_directly: SentQoS0,
    timing: HandshakeTiming,
    topic_sampler: TopicSampler,
    open_subscribes: OpenSubscribes,
    /// The time under which the node's list of waits has this connection.
    waits_since: Option<MonotonicTime>,
}

/// Removes the connection's mailbox and detaches its session, however the task ends, even by a panic.
impl Drop for Task {
    fn drop(&mut self) {
        self.context.mailboxes.remove(self.id.serial);
        self.mailbox.finish.end();
        if let Some(session) = self.session.take() {
            disconnect(&self.context, self.id, session);
        }
        self.closed();
    }
}

impl Task {
    /// Creates the task's state. It is boxed, because each `async fn` that takes it by value would otherwise reserve space for its own
    /// copy.
    fn new(
        context: Arc<ClientContext>,
        reloadable: Arc<ReloadableConfig>,
        config: &Arc<Config>,
        arrival: Arrival,
    ) -> Box<Self> {
        let id = context.next_id();
        let config = with_cluster_overrides(config, &context.replica);
        let incoming = Incoming::new(config.maximum_packet_size);
        let mailbox = Arc::new(Mailbox::new(&config));
        context.mailboxes.insert(id.serial, Arc::clone(&mailbox));
        context.metrics.opened(arrival.protocol);
        let mut outputs = Vec::new();
        let now = context.instant(Instant::now());
        let login = arrival.http_login.as_ref();
        let assigned = login.map_or_else(|| context.assigned_client_id(), |login| login.client_id.clone());
        let mut connection = Connection::new(id, assigned, config, now, &mut outputs);
        connection.set_held_account(Arc::clone(&context.held_messages));
        let end_permit = context.replica.permit_for_end();
        let rights = Rights::new(&context.replica, login.is_some_and(|login| login.reads_only));
        let mut task = Self {
            context,
            reloadable,
            id,
            arrival,
            connection,
            mailbox,
            taken: Taken::default(),
            incoming,
            outgoing: Outgoing::default(),
            outputs,
            alarm: None,
            authenticating: Authenticating::default(),
            checked_since: std::time::Instant::now(),
            end_permit,
            connecting: None,
            half_open: None,
            place: None,
            counted: CountedAs::Socket,
            rights,
            session: None,
            will_topic: None,
            sent_directly: SentQoS0::default(),
            timing: HandshakeTiming::default(),
            topic_sampler: TopicSampler::default(),
            open_subscribes: OpenSubscribes::default(),
            waits_since: None,
        };
        task.carry_out(None);
        Box::new(task)
    }

    /// Updates the metrics and the log for the closed socket. Later calls do nothing.
    fn closed(&mut self) {
        match std::mem::replace(&mut self.counted, CountedAs::Closed) {
            CountedAs::Socket => {}
            CountedAs::Client => self.context.metrics.client_gone(),
            CountedAs::Closed => return,
        }
        if let Some(client_id) = self.connection.client_id().filter(|_| self.connection.has_ended_normally())
        {
            self.context.connect_limiter.ended_in_order(client_id.as_bytes(), std::time::Instant::now());
        }
        self.place = None;
        self.end_wait();
        if let Some(DisconnectReason::Closed(reason)) = self.connection.disconnect_reason()
            && let Some(client_id) = self.connection.client_id()
        {
            self.context.waits.count_closed(client_id, reason);
        }
        self.context.metrics.closed(self.arrival.protocol, self.connection.disconnect_reason());
        self.context.rejections.ended(self.connection.disconnect_reason());
        self.trace(|| {
            let why = self.connection.disconnect_reason().map_or_else(
                || "its task was dropped".to_owned(),
                |disconnect_reason| disconnect_reason.to_string(),
            );
            format!("· connection {} ended: {why}", self.id.serial)
        });
        self.log_ended();
        self.remember_end();
    }

    /// Passes an input to the connection without taking a proposal permit. The input may only cause proposals of the disconnect, or of
    /// discarded messages.
    fn input(&mut self, input: Input<'_>) {
        self.input_at(Instant::now(), input);
    }

    fn input_at(&mut self, now: Instant, input: Input<'_>) {
        self.connection.handle(self.context.instant(now), input, &mut self.outputs);
        self.carry_out(None);
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn carry_out(&mut self, mut permit: Option<&mut ProposalPermit>) {
        let mut outputs = std::mem::take(&mut self.outputs);
        let mut verdict = None;
        let mut remaining = outputs.drain(..);
        while let Some(output) = remaining.next() {
            self.find_next_message(&output, remaining.as_slice());
            match output {
                Output::Propose(command) => {
                    verdict = self.propose(command, permit.as_deref_mut()).or(verdict)
                }
                Output::Route { session, messages } => {
                    let next_topic = counting_topics::first_topic(remaining.as_slice());
                    self.route(session, messages, next_topic, permit.as_deref_mut());
                }
                Output::Authenticate(step) => verdict = self.authenticate(step),
                Output::Identify(credentials) => verdict = self.identify(credentials),
                Output::Write(bytes) => self.outgoing.push(bytes),
                Output::WakeAt(instant) => self.alarm = Some(self.context.at(instant)),
                Output::Dropped(dropped) => {
                    self.context.metrics.dropped(dropped.into());
                    self.trace(|| packet_text::of_dropped(dropped));
                    if let Some(refused) = RefusedRequest::of_dropped(dropped) {
                        self.report_refused(refused, None);
                    }
                }
                Output::SystemDenied => self.log_system_denied(),
                Output::FiltersUnread => {
                    self.context.metrics.limit_reached("filters_in_a_packet");
                    self.report_refused(RefusedRequest::Filters(ReasonCode::QuotaExceeded), None);
                }
                Output::Slowed => self.context.metrics.limit_reached("publishes_per_second"),
                // Nothing to do here: the loop in `run` checks `disconnect_reason()` itself.
                Output::Close(_) => {}
            }
        }
        drop(remaining);
        self.outputs = outputs;
        if self.connection.client_id().is_some() {
            self.half_open = None;
        }
        let traffic = self.connection.take_traffic();
        self.context.metrics.traffic.add(self.id.serial, traffic);
        self.mailbox.traffic.add(&traffic);
        self.context.replica.report_faults(self.id, &self.connection.take_faults());
        self.count_client();
        if let Some(verdict) = verdict {
            self.input(verdict);
        }
    }

    /// Reports an event to operators who trace this client.
    fn trace(&self, text: impl FnOnce() -> String) {
        self.context.traces.tell(self.connection.client_id(), text);
    }

    /// Updates the gauge of connected clients after this client has received its CONNACK or has disconnected.
    fn count_client(&mut self) {
        match (self.counted, self.connection.client_id().filter(|_| self.connection.is_connected())) {
            (CountedAs::Socket, Some(client_id)) => {
                self.counted = CountedAs::Client;
                self.mailbox.client.get_or_init(|| {
                    (client_id.clone(), self.arrival.peer.address, std::time::Instant::now())
                });
                self.context.metrics.client_accepted();
            }
            (CountedAs::Client, None) => {
                self.counted = CountedAs::Socket;
                self.context.metrics.client_gone();
            }
            _ => {}
        }
    }

    /// Logs a denied `$SYS` subscription, so that the operator learns why a dashboard stays empty. It is a warning, so that the rate limit
    /// for repeated log lines applies.
    fn log_system_denied(&self) {
        self.context.metrics.system_denied.inc();
        tracing::warn!(
            client_id = self.connection.client_id().map_or("", |id| id.as_str()),
            "refused a subscription under $SYS: its listener does not allow it"
        );
    }
}
