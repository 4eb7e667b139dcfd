//! One client connection: its socket, and the loop that drives its [`Connection`].
//!
//! ```text
//!   mailbox   ──► items ───┐                      ┌─► propose (permit taken before the read)
//!   transport ──► buffer ──┼─► Connection::handle ┼─► QoS 0 routes
//!   alarm     ─────────────┘                      └─► outgoing ──► one vectored write ──► transport
//! ```
//! The transport is plain TCP, or what the listener adds: PROXY header, TLS, WebSocket (`transport_setup.rs`).
//!
//! Backpressure bounds the memory. The socket is read only with a permit, which reserves space among this node's uncommitted proposals.
//! While much output waits for the client, no packet is taken from the mailbox (the connection's queue of outgoing packets), but the socket
//! is still read. So a slow leader slows publishers down, and a slow subscriber affects only itself.

mod admitting;
mod authenticating;
mod connecting;
mod counting_topics;
mod delivering;
mod disconnecting;
mod downloading;
mod fetching;
mod handshakes;
mod large_packets;
mod log_lines;
pub mod operator;
mod reading;
mod remembering;
mod rights;
mod routing;
mod stall;
mod transport_setup;
mod unanswered_connect;
mod upgrading;
mod uploading;
mod writing;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::BytesMut;
use futures::future::BoxFuture;
use quartet_admin::session_messages::{ConnectionReport, ConnectionTimes};
use quartet_broker::{ConnectionCommand, ConnectionId, LogIndex, SessionSlot};
use quartet_connection::{Connection, Input, MAX_PIPELINED, Output, Reading, StopReason};
use quartet_host::net::TcpStream;
use quartet_packet::{ReasonCode, Topic};
use quartet_replica::{ProposalPermit, SentQoS0};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::context::ClientContext;
use crate::disconnects::RefusedRequest;
use crate::mailbox::{Mailbox, MailboxItem};
use crate::reloadable::ReloadableConfig;
use crate::topic_tree::sampler::TopicSampler;
use crate::trace::packet_text;
use authenticating::Authenticating;
use connecting::PendingConnect;
use downloading::Download;
use fetching::Fetching;
use handshakes::Handshakes;
use large_packets::LargePackets;
use operator::OperatorLogin;
use quartet_edge::limits::connects::AddressSlot;
use quartet_edge::limits::half_open::HalfOpenSocket;
use quartet_edge::limits::payloads::Charge;
use quartet_edge::listener::{ClientPeer, Listener, OpenListener, Protocol};
use quartet_edge::transport::{Plain, Transport};
use quartet_edge::write_buffer::WriteBuffer;
use quartet_metrics::ProtocolLabel;
use reading::{ReadSource, SMALLEST_READ};
use remembering::OpenSubscribes;
use rights::Rights;
use stall::Stall;
use unanswered_connect::UnansweredConnect;
pub use unanswered_connect::disconnect;
use uploading::Uploading;

/// How long a closing socket's input is still read and discarded. Closing with unread data sends a TCP reset, and the client would lose the
/// last packet, which holds the disconnect reason.
const LINGER: Duration = Duration::from_secs(1);

/// Timeout for sending the last bytes before a close. A client that has stopped reading does not receive the disconnect reason.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Spawns the task that serves an accepted socket. `permit` is its slot under the node's connection limit. `arrived_after` is a log index
/// that this node had applied before the client connected.
pub(crate) fn spawn(
    context: &Arc<ClientContext>,
    entrance: &Arc<OpenListener>,
    socket: TcpStream,
    address: SocketAddr,
    permit: OwnedSemaphorePermit,
    arrived_after: LogIndex,
) {
    let listener = &entrance.listener;
    let mut task = Task::new(Arc::clone(context), Entrance::Listener(listener), address);
    task.connection.set_arrived_after(arrived_after);
    task.listener_tenant.clone_from(&listener.tenant);
    task.requires_tenant = listener.requires_tenant;
    task.half_open = Some(context.half_open.enter(address.ip()));
    let over = move |orphan: Option<UnansweredConnect>| {
        drop(permit);
        if let Some(orphan) = orphan {
            // Spawned outside the task tracker, so shutdown does not wait for it: the cluster detaches the session anyway when this process
            // ends.
            tokio::spawn(orphan.wait());
        }
    };
    match &listener.protocol {
        Protocol::Mqtt if listener.tls.is_none() && listener.proxies.is_none() => {
            context.tasks.spawn(async move { over(task.run(Plain::new(socket)).await) });
        }
        Protocol::Mqtt | Protocol::WebSocket(_) => {
            let entrance = Arc::clone(entrance);
            context.tasks.spawn(async move { over(task.enter(socket, entrance).await) });
        }
    }
}

/// How a connection reached the node: through an MQTT listener, or as an operator through the HTTP API.
enum Entrance<'a> {
    Listener(&'a Listener),
    Api(OperatorLogin),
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
    /// Address and certificate name of the client.
    peer: ClientPeer,
    anonymous: bool,
    /// The tenant that the listener assigns to its clients, if any.
    listener_tenant: Option<Arc<str>>,
    requires_tenant: bool,
    /// The operator's identity, if the connection comes through the HTTP API.
    operator: Option<Box<OperatorLogin>>,
    connection: Connection,
    mailbox: Arc<Mailbox>,
    /// Outgoing packets and close requests that were taken from the mailbox, but not processed yet.
    items: VecDeque<MailboxItem>,
    /// Caches whether `items` contains a request to end the connection. `None` until `handle_urgent_items` has scanned them.
    items_have_end: Option<bool>,
    /// The running disk read of the messages for the first `items`. No item is processed until it finishes.
    fetching: Option<Fetching>,
    /// The memory reservation for the small messages that were read from disk for `items`.
    read_ahead: Option<Charge>,
    download: Option<Box<Download>>,
    /// If a close request is queued behind unsent packets: the deadline at which those packets are skipped and the connection ends.
    ends_at: Option<Instant>,
    /// The state of the client's authentication.
    authenticating: Authenticating,
    /// When the first check of the client's credentials began.
    checked_since: std::time::Instant,
    /// Bytes that were read and not processed yet.
    buffer: BytesMut,
    /// The memory reservation for a large incoming packet, if one is being read.
    uploading: Uploading,
    /// The largest packet that the client may send, in bytes.
    largest_packet: u32,
    /// The size of the next read in bytes.
    read: usize,
    outputs: Vec<Output>,
    outgoing: WriteBuffer,
    /// The bytes that the transport has taken so far.
    written: u64,
    large_packets: Option<Box<LargePackets>>,
    alarm: Option<Instant>,
    /// Tracks the client's progress while its socket cannot accept all pending output; otherwise `None`.
    stall: Option<Box<Stall>>,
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
    /// The protocol of the listener.
    protocol: ProtocolLabel,
    /// The session given by CONNACK, until it is released or taken over.
    session: Option<SessionSlot>,
    /// The topic of the client's will message, if it has one.
    will_topic: Option<Topic>,
    /// The QoS 0 messages that went directly to peers, and that no command has waited for yet.
    sent_directly: SentQoS0,
    handshakes: Handshakes,
    topic_sampler: TopicSampler,
    open_subscribes: OpenSubscribes,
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
    fn new(context: Arc<ClientContext>, entrance: Entrance<'_>, address: SocketAddr) -> Box<Self> {
        let id = context.next_id();
        let reloadable = context.reloadable();
        let (config, protocol, anonymous, operator) = match entrance {
            Entrance::Listener(listener) => {
                (reloadable.connection(listener), listener.protocol.label(), listener.anonymous, None)
            }
            Entrance::Api(login) => {
                (&reloadable.operator_connection, ProtocolLabel::WebSocket, false, Some(Box::new(login)))
            }
        };
        let config = context.cluster_overrides.of(&context.replica, config);
        let largest_packet = config.maximum_packet_size;
        let mailbox = Arc::new(Mailbox::new(&config));
        context.mailboxes.insert(id.serial, Arc::clone(&mailbox));
        context.metrics.opened(protocol);
        let mut outputs = Vec::new();
        let now = context.instant(Instant::now());
        let assigned =
            operator.as_ref().map_or_else(|| context.assigned_client_id(), |login| login.client_id.clone());
        let connection = Connection::new(id, assigned, config, now, &mut outputs);
        let end_permit = context.replica.permit_for_end();
        let rights = Rights::new(&context.replica, operator.as_ref().is_some_and(|login| login.reads_only));
        let mut task = Self {
            context,
            reloadable,
            id,
            peer: ClientPeer { address, certificate: None },
            anonymous,
            listener_tenant: None,
            requires_tenant: false,
            operator,
            connection,
            mailbox,
            items: VecDeque::new(),
            items_have_end: None,
            fetching: None,
            read_ahead: None,
            download: None,
            ends_at: None,
            authenticating: Authenticating::default(),
            checked_since: std::time::Instant::now(),
            buffer: BytesMut::new(),
            uploading: Uploading::default(),
            largest_packet,
            read: SMALLEST_READ,
            outputs,
            outgoing: WriteBuffer::default(),
            written: 0,
            large_packets: None,
            alarm: None,
            stall: None,
            end_permit,
            connecting: None,
            half_open: None,
            place: None,
            counted: CountedAs::Socket,
            rights,
            protocol,
            session: None,
            will_topic: None,
            sent_directly: SentQoS0::default(),
            handshakes: Handshakes::default(),
            topic_sampler: TopicSampler::default(),
            open_subscribes: OpenSubscribes::default(),
        };
        task.carry_out(None);
        Box::new(task)
    }

    /// Drives the connection until its socket is closed. Returns `Some` if the proposed CONNECT is still unanswered, so that the caller can
    /// release its session later.
    async fn run(mut self: Box<Self>, mut transport: impl Transport) -> Option<UnansweredConnect> {
        let mut permit: Option<BoxFuture<'static, ProposalPermit>> = None;
        let sleep = tokio::time::sleep_until(Instant::now());
        tokio::pin!(sleep);
        let mut has_skipped_mailbox = false;
        loop {
            if self.mailbox.wants_wind_down.load(Ordering::Relaxed) {
                self.wind_down();
            }
            self.handle_items(&mut transport);
            self.write(&mut transport);
            self.follow_download();
            if self.mailbox.wants_report.load(Ordering::Relaxed) {
                self.context
                    .mailboxes
                    .send_reports(self.id.serial, &self.mailbox, || self.connection_report());
            }
            let backed_up = self.outgoing.is_backed_up();
            self.connection.set_backed_up(backed_up);
            if backed_up || self.fetching.is_some() {
                self.handle_urgent_items();
            } else if std::mem::take(&mut has_skipped_mailbox) {
                self.mailbox.wake();
            }
            if self.connection.is_awaited() && permit.is_none() {
                permit = self.finish_input(&mut transport);
            }
            if self.connection.disconnect_reason().is_some() {
                break;
            }
            self.follow_upload(&transport);
            let reading = self.connection.reading();
            let fetching = self.fetching.is_some();
            if !backed_up && !fetching && !self.items.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }
            if reading == Reading::Buffered && permit.is_none() {
                match self.permit() {
                    Ok(permit) => {
                        self.give(&mut transport, permit);
                        tokio::task::yield_now().await;
                        continue;
                    }
                    Err(waiting) => permit = Some(waiting),
                }
            }
            let reads = match reading {
                Reading::Open => permit.is_none() && !self.uploading.waits(),
                Reading::Ahead => self.buffer.len() < MAX_PIPELINED && !self.connection.has_left(),
                Reading::Buffered | Reading::Paused | Reading::Closed => false,
            };
            self.spare_memory();
            let deadline = self.deadline();
            if let Some(deadline) = deadline
                && sleep.deadline() != deadline
            {
                sleep.as_mut().reset(deadline);
            }
            tokio::select! {
                () = self.mailbox.arrived() => has_skipped_mailbox = backed_up || fetching,
                found = fetching::wait(&mut self.fetching), if fetching => self.found(found),
                answer = authenticating::wait(&mut self.authenticating) => self.authenticated(answer),
                way = connecting::wait(&mut self.connecting) => self.admitted(&mut transport, way),
                () = self.mailbox.finish.requested(), if !self.connection.is_awaited() => self.connection.set_awaited(true),
                // Always poll a requested permit: if it were granted but never taken, its capacity would be unavailable to other
                // connections.
                taken = wait(&mut permit), if permit.is_some() => {
                    permit = None;
                    match reading {
                        Reading::Buffered => self.give(&mut transport, taken),
                        Reading::Open => {
                            self.read(&mut transport, taken, ReadSource::Runtime);
                        }
                        Reading::Ahead | Reading::Paused | Reading::Closed => drop(taken),
                    }
                }
                evicted = uploading::wait(&mut self.uploading), if self.uploading.is_large() => {
                    if evicted {
                        self.input(Input::Stop(StopReason::SlowUpload));
                    }
                }
                () = transport.readable(), if reads => match reading {
                    Reading::Ahead => self.look_ahead(&mut transport),
                    Reading::Open => match self.permit() {
                        Ok(permit) => {
                            self.read(&mut transport, permit, ReadSource::Runtime);
                        }
                        Err(waiting) => permit = Some(waiting),
                    },
                    Reading::Buffered | Reading::Paused | Reading::Closed => {}
                },
                () = evicted(&self.half_open), if self.half_open.is_some() => {
                    // Too many sockets have not sent CONNECT. Close this one, unless its CONNECT is already in the socket or waits for a
                    // permit.
                    if permit.is_none() && self.drain(&mut transport) && self.half_open.is_some() {
                        self.input(Input::Stop(StopReason::HalfOpen));
                    }
                }
                () = transport.writable(), if !self.outgoing.is_closed() && transport.has_due(&self.outgoing) => {}
                () = &mut sleep, if deadline.is_some() => {
                    let drained = permit.is_none() && self.drain(&mut transport);
                    self.wake(&transport, drained);
                }
            }
        }
        if self.connection.is_over() {
            self.mailbox.finish.end();
        }
        Box::pin(self.wait_for_disconnect_commit(&mut transport)).await;
        Box::pin(self.send_last_bytes(transport)).await;
        self.closed();
        if self.connection.is_over() { None } else { Some(UnansweredConnect { task: self }) }
    }

    #[cold]
    fn connection_report(&self) -> ConnectionReport {
        let age = self.mailbox.client.get().map(|(.., since)| since.elapsed()).unwrap_or_default();
        let times = ConnectionTimes {
            age_milliseconds: age.as_millis() as u64,
            keep_alive_seconds: self.connection.keep_alive_seconds(),
        };
        ConnectionReport { times, handshakes: self.handshakes.report(self.context.instant(Instant::now())) }
    }

    /// Updates the metrics and the log for the closed socket. Later calls do nothing.
    fn closed(&mut self) {
        match std::mem::replace(&mut self.counted, CountedAs::Closed) {
            CountedAs::Socket => {}
            CountedAs::Client => self.context.metrics.client_gone(),
            CountedAs::Closed => return,
        }
        self.place = None;
        self.context.metrics.closed(self.protocol, self.connection.disconnect_reason());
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
        if self.context.replica.has_events() {
            self.add_event_fields(&mut outputs);
        }
        let mut verdict = None;
        let mut remaining = outputs.drain(..);
        while let Some(output) = remaining.next() {
            self.find_next_message(&output, remaining.as_slice());
            match output {
                Output::Propose(command) => {
                    verdict = self.propose(command, permit.as_deref_mut()).or(verdict)
                }
                Output::Route { session, message } => self.route(session, message, permit.as_deref_mut()),
                Output::Authenticate(step) => verdict = self.authenticate(step),
                Output::Identify(credentials) => verdict = self.identify(credentials),
                Output::Write(bytes) => self.push_output(bytes),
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
        self.context.metrics.traffic.add(self.id.serial, self.connection.take_traffic());
        self.context.replica.report_faults(self.id, &self.connection.take_faults());
        self.count_client();
        if let Some(verdict) = verdict {
            self.input(verdict);
        }
    }

    /// Adds the client's address to Connect commands and the reason to Disconnect commands. Only `$events` messages need these fields.
    fn add_event_fields(&self, outputs: &mut [Output]) {
        for output in outputs {
            if let Output::Propose(ConnectionCommand::Connect(connect)) = output {
                connect.address = self.peer.address.to_string().try_into().ok().map(Box::new)
            } else if let Output::Propose(ConnectionCommand::Disconnect(disconnect)) = output {
                disconnect.reason = self
                    .connection
                    .disconnect_reason()
                    .and_then(|disconnect_reason| disconnect_reason.name().try_into().ok())
            }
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
                self.mailbox
                    .client
                    .get_or_init(|| (client_id.clone(), self.peer.address, std::time::Instant::now()));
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

    /// Proposes a command to the Raft log. For a CONNECT that is deferred or rejected instead, returns the input that tells the connection
    /// why.
    fn propose(
        &mut self,
        mut command: ConnectionCommand,
        permit: Option<&mut ProposalPermit>,
    ) -> Option<Input<'static>> {
        if let Some(login) = &self.operator {
            operator::restrict(&mut command, login.reads_only);
        }
        if let ConnectionCommand::Connect(connect) = command {
            return self.connect(connect, permit);
        }
        // Trace the command before the ACL check, which strips the payload from a denied PUBLISH.
        self.trace(|| packet_text::of_command(&command));
        self.submit(command, permit);
        None
    }

    /// Checks a command whose packet has been traced, and hands it to the Raft log.
    fn submit(&mut self, mut command: ConnectionCommand, permit: Option<&mut ProposalPermit>) {
        let mut update = None;
        if let ConnectionCommand::Publish(publish) = &mut command {
            self.judge(publish);
            update = self.count_proposed(publish);
        }
        self.remember_command(&command);
        self.keep_order(&command);
        if let ConnectionCommand::Subscribe(subscribe) = &mut command {
            self.judge_workers(subscribe);
        }
        let permit = match (&command, permit) {
            (ConnectionCommand::Disconnect(_), _) => {
                self.session = None;
                None
            }
            (ConnectionCommand::Subscribe(subscribe), _)
                if self.context.panics_at.get() == Some(&subscribe.packet_id) =>
            {
                panic!("a test asks for it")
            }
            (_, permit) => permit,
        };
        let now = self.topic_sampler.time();
        let urgency = self.handshakes.note_command(&command, update, now, &self.context.metrics.handshakes);
        let permit = permit.unwrap_or(&mut self.end_permit);
        self.context.replica.propose_as(urgency, permit, &command, self.will_topic.as_ref());
    }
}

async fn evicted(half_open: &Option<HalfOpenSocket>) {
    match half_open {
        Some(half_open) => half_open.evicted().await,
        None => std::future::pending().await,
    }
}

async fn wait(permit: &mut Option<BoxFuture<'static, ProposalPermit>>) -> ProposalPermit {
    match permit {
        Some(permit) => permit.await,
        None => std::future::pending().await,
    }
}
