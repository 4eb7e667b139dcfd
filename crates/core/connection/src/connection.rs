//! One connection, and what each input does in each phase. The phases are drawn in `phase.rs`.

mod timers;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::BytesMut;
use quartet_broker::{
    Cleared, ConnectionCommand, ConnectionId, FaultKind, Faults, Habits, LogIndex, Message, Publish,
    PublishVerdict, ServerPacket, SessionSlot,
};
use quartet_packet::{Decoder, DecoderRole, Packet, Utf8String};

use crate::acknowledgements::Acknowledgements;
use crate::answer_window::AnswerWindow;
use crate::authentication::AuthenticationExchange;
use crate::backed_up::BackedUp;
use crate::client::Client;
use crate::freed_ids::FreedIds;
use crate::grants::CredentialLimits;
use crate::handshakes::Handshakes;
use crate::in_flight::{self, InFlight};
use crate::inbound_alias::InboundAliases;
use crate::keep_alive::KeepAlive;
use crate::lag::Lag;
use crate::outbound_alias::OutboundAliases;
use crate::outbox::Outbox;
use crate::phase::Phase;
use crate::presence::Presence;
use crate::read_budget::{COMMAND_COST, READ_BUDGET, cost};
use crate::read_pause::ReadPause;
use crate::reader_window::ReaderWindow;
use crate::refusals::Refusals;
use crate::tenancy::TenantClient;
use crate::traffic::ConnectionTraffic;
use crate::waiting::Waiting;
use crate::wind_down::WindDown;
use crate::{
    CONNECT_PATIENCE, Config, DisconnectReason, Error, Input, MonotonicTime, NodeFacts, Output, Reading,
    StopReason,
};

/// How long a socket without CONNECT stays open once the node begins to stop. That is enough for a new client to send its CONNECT, and
/// keeps a silent socket (such as a health check) from delaying the shutdown.
const LAST_CONNECT: Duration = Duration::from_millis(500);

/// Each byte received before CONNECT is complete extends the connect timeout by this much. So a large will on a slow network is not cut
/// off, while a stalling client must send a kilobyte per second and is bounded by the maximum packet size.
const SLOWEST_BYTE: Duration = Duration::from_millis(1);

/// The protocol state machine of one client connection. It does no I/O; the crate's documentation shows how to drive it.
#[derive(Debug)]
pub struct Connection {
    pub(crate) id: ConnectionId,
    pub(crate) config: Arc<Config>,
    pub(crate) facts: NodeFacts,
    pub(crate) own_rate: Option<core::num::NonZeroU32>,
    pub(crate) phase: Phase,
    pub(crate) presence: Presence,
    /// Why the socket is closed.
    pub(crate) disconnect_reason: Option<DisconnectReason>,
    had_connack: bool,
    /// The Session Present flag of the CONNACK.
    pub(crate) is_resumed: bool,
    /// Whether the client has asked for a shared subscription or a work queue on this connection.
    pub(crate) has_shared: bool,
    /// Whether the node has installed a Raft snapshot. The log entries that it skipped may have included this connection's CONNACK.
    has_skipped_effects: bool,
    is_awaited: bool,
    pub(crate) decoder: Decoder,
    /// The client identifier to assign if CONNECT has an empty one.
    pub(crate) assigned_client_id: Utf8String,
    /// The client's settings from its CONNECT. `None` until that packet is read.
    pub(crate) client: Option<Box<Client>>,
    pub(crate) tenant: Option<Box<TenantClient>>,
    /// The authentication exchange, if CONNECT names a method or the client is being identified.
    pub(crate) exchange: Option<Box<AuthenticationExchange>>,
    /// The expiry time and topic permissions of the client's credentials. Anonymous clients have neither.
    pub(crate) grants: CredentialLimits,
    /// When to give up waiting for CONNACK. Set only if the node loses its leader after the CONNECT was proposed.
    connack_deadline: Option<MonotonicTime>,
    /// The session expiry that the client's DISCONNECT set.
    pub(crate) new_expiry: Option<u32>,
    pub(crate) keep_alive: KeepAlive,
    pub(crate) inbound_aliases: InboundAliases,
    /// The topic aliases for messages to the client. Created at CONNACK, if the client allows aliases.
    pub(crate) outbound_aliases: Option<Box<OutboundAliases>>,
    pub(crate) handshakes: Handshakes,
    pub(crate) in_flight: InFlight,
    /// Whether the broker expects this connection to measure and report how many outbound QoS 2 handshakes the client may have open.
    pub(crate) follows_reader: bool,
    /// Adapts the limit on open outbound QoS 2 handshakes to the client's speed. Created with the first QoS 2 message.
    pub(crate) reader_window: Option<Box<ReaderWindow>>,
    /// Holds the deliveries to the pace of the client's own messages. Created when it publishes while it owes an acknowledgement.
    pub(crate) answer_window: Option<Box<AnswerWindow>>,
    /// What the session knew about its client at CONNACK.
    pub(crate) habits: Habits,
    pub(crate) freed_ids: FreedIds,
    pub(crate) pause: ReadPause,
    pub(crate) backed_up: BackedUp,
    pub(crate) lag: Lag,
    pub(crate) waiting: Waiting,
    pub(crate) acknowledgements: Acknowledgements,
    pub(crate) outbox: Outbox,
    /// Server Reference: where clients should go while the node stops.
    pub(crate) server_reference: Option<Utf8String>,
    pub(crate) wind_down: Option<Box<WindDown>>,
    pub(crate) traffic: ConnectionTraffic,
    pub(crate) faults: Faults,
    /// Whether the refusal of a filter under `$SYS` has been reported.
    pub(crate) system_denied: bool,
    /// Why the broker did not publish a message with an idempotency key. The next PUBACK or PUBREC reports it to the client.
    pub(crate) key_note: Option<quartet_broker::KeyRefusal>,
    pub(crate) refusals: Refusals,
    /// Whether the caller's buffer may hold complete packets.
    pub(crate) may_hold_packets: bool,
    /// The number of unprocessed bytes that the last call left in the caller's buffer. Any bytes beyond that have newly arrived.
    left_in_buffer: usize,
    /// The time of the pending timer, as last requested with `Output::WakeAt`. `None` once it has fired.
    alarm: Option<MonotonicTime>,
}

impl Connection {
    /// Creates a connection for a newly accepted socket, and outputs the timer for the CONNECT timeout. `assigned_client_id` is used if the
    /// client sends no identifier; it must be random and unique in the cluster.
    pub fn new(
        id: ConnectionId,
        assigned_client_id: Utf8String,
        config: Arc<Config>,
        now: MonotonicTime,
        outputs: &mut Vec<Output>,
    ) -> Self {
        let mut connection = Self {
            id,
            facts: NodeFacts::default(),
            own_rate: None,
            phase: Phase::AwaitConnect { deadline: now.plus(config.connect_timeout), stopping: false },
            presence: Presence::default(),
            disconnect_reason: None,
            had_connack: false,
            is_resumed: false,
            has_shared: false,
            has_skipped_effects: false,
            is_awaited: false,
            decoder: Decoder::new(DecoderRole::Server),
            assigned_client_id,
            client: None,
            tenant: None,
            exchange: None,
            grants: CredentialLimits::default(),
            connack_deadline: None,
            new_expiry: None,
            keep_alive: KeepAlive::new(0, now),
            inbound_aliases: InboundAliases::new(0),
            outbound_aliases: None,
            handshakes: Handshakes::default(),
            in_flight: InFlight::new(config.receive_maximum.get()),
            follows_reader: false,
            reader_window: None,
            answer_window: None,
            habits: Habits::default(),
            freed_ids: FreedIds::default(),
            pause: ReadPause::default(),
            backed_up: BackedUp::default(),
            lag: Lag::default(),
            waiting: Waiting::default(),
            acknowledgements: Acknowledgements::default(),
            outbox: Outbox::default(),
            server_reference: None,
            wind_down: None,
            traffic: ConnectionTraffic::default(),
            faults: Faults::default(),
            system_denied: false,
            key_note: None,
            refusals: Refusals::default(),
            may_hold_packets: false,
            left_in_buffer: 0,
            alarm: None,
            config,
        };
        connection.set_alarm(outputs);
        connection
    }

    /// Handles one input at the time `now`, which never decreases, and appends the outputs. Carry all of them out, in order, before the
    /// next input.
    pub fn handle(&mut self, now: MonotonicTime, input: Input<'_>, outputs: &mut Vec<Output>) {
        match input {
            Input::Bytes { buffer, applied } => {
                self.note_arrival(now, buffer.len().saturating_sub(self.left_in_buffer));
                self.receive(now, buffer, self.index_for_staleness_check(applied), outputs);
                if let Phase::Connected { session } = self.phase
                    && self.has_turn()
                {
                    self.advance_line(now, session, outputs);
                }
                if buffer.is_empty() {
                    self.end_if_client_left_after_connect(outputs);
                }
                self.count_partial_publish(buffer);
                self.left_in_buffer = buffer.len();
            }
            Input::Arriving { bytes } => self.note_arrival(now, bytes),
            Input::Delivered { packet, message } => {
                self.deliver(now, packet, message.as_ref().map(Cleared::borrowed), outputs)
            }
            Input::Withheld(packet) => self.withhold_denied(&packet, outputs),
            Input::AuthenticationResult(answer) => self.authenticated(now, answer, outputs),
            Input::ConnectDeferred => self.defer_connect(now),
            Input::ConnectProposed => {
                if let Phase::Deferred = self.phase {
                    self.phase = Phase::AwaitConnAck;
                }
            }
            Input::Closed(reason) => self.end(DisconnectReason::Closed(reason), outputs),
            Input::ConnectRefused(refusal) => self.end(DisconnectReason::Refused(refusal), outputs),
            Input::ConnectInvalid(error) => {
                self.defer_connect(now);
                self.end(DisconnectReason::Broken(error), outputs)
            }
            Input::Stop(stop) => self.stop(now, stop, outputs),
            Input::UseAnother(reference) => {
                self.server_reference = Some(reference.clone());
                self.stop(now, StopReason::ServerStopping, outputs);
            }
            Input::WindDown { timeout, server_reference } => {
                self.server_reference = server_reference.cloned();
                match self.is_connected() {
                    true => self.begin_wind_down(now, timeout),
                    false => self.stop(now, StopReason::ServerStopping, outputs),
                }
            }
            Input::PeerClosed => self.end(DisconnectReason::PeerClosed, outputs),
            Input::Timer { drained } => self.wake(now, drained, outputs),
        }
        self.flush(outputs);
    }

    /// Outputs the packets and acknowledgements that [`deliver`](Self::deliver) has buffered, and updates the timer.
    pub fn flush(&mut self, outputs: &mut Vec<Output>) {
        if let Phase::Connected { session } = self.phase {
            self.flush_acknowledgements(session, outputs);
            self.end_if_wound_down(outputs);
        }
        self.waiting.report_bytes();
        self.outbox.flush(outputs);
        self.set_alarm(outputs);
    }

    /// Returns whether the driver should now read the socket, pass in buffered bytes, or pause.
    #[must_use]
    pub fn reading(&self) -> Reading {
        if self.has_turn() { Reading::Buffered } else { self.reading_of_packets() }
    }

    fn reading_of_packets(&self) -> Reading {
        match self.phase {
            Phase::AwaitConnect { .. } => Reading::Open,
            Phase::AwaitAuth { .. } => match &self.exchange {
                Some(exchange) if exchange.awaits_mechanism() => Reading::Ahead,
                Some(exchange) if exchange.awaits_client() && !self.may_hold_packets => Reading::Open,
                // Either the buffer holds complete packets, or the authenticated CONNECT is ready to be proposed. In both cases the driver
                // must get a permit to propose, and call again.
                Some(_) | None => Reading::Buffered,
            },
            Phase::Deferred | Phase::AwaitConnAck => Reading::Ahead,
            Phase::Connected { .. } | Phase::Superseded(_)
                if self.in_flight.is_full() || self.pause.until.is_some() || self.leaves_publish_unread() =>
            {
                Reading::Paused
            }
            Phase::Connected { .. } | Phase::Superseded(_) if self.may_hold_packets => {
                self.unless_backed_up(Reading::Buffered)
            }
            Phase::Connected { .. } | Phase::Superseded(_) => self.unless_backed_up(Reading::Open),
            Phase::Orphaned | Phase::Closed => Reading::Closed,
        }
    }

    /// Whether a newer connection of the same client is waiting until all input on this socket has been proposed.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.is_awaited
    }

    /// Sets whether a newer connection of the same client is waiting until all input on this socket has been proposed.
    pub fn set_awaited(&mut self, is_awaited: bool) {
        self.is_awaited = is_awaited;
        if is_awaited {
            self.end_wait_for_turn();
        }
    }

    /// Whether the connection is finished: it and its mailbox may be dropped. This is later than [`Output::Close`] if the socket closed
    /// before CONNECT was applied.
    #[must_use]
    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Closed)
    }

    /// Whether CONNACK has been written.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        matches!(self.phase, Phase::Connected { .. })
    }

    /// Whether CONNACK has been written, also if the connection has ended since.
    #[must_use]
    pub fn had_connack(&self) -> bool {
        self.had_connack
    }

    /// Why the socket is closed, if it is.
    #[must_use]
    pub fn disconnect_reason(&self) -> Option<DisconnectReason> {
        self.disconnect_reason
    }

    /// Whether installing a Raft snapshot may have skipped this connection's CONNACK. The caller must then look up in the replicated state
    /// whether the connection owns a session.
    #[must_use]
    pub fn may_have_missed_connack(&self) -> bool {
        self.has_skipped_effects && !self.is_over()
    }

    /// Returns the traffic counters accumulated since the last call, and resets them.
    pub fn take_traffic(&mut self) -> ConnectionTraffic {
        core::mem::take(&mut self.traffic)
    }

    /// Returns the internal errors counted since the last [`take_faults`](Self::take_faults).
    #[must_use]
    pub fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Returns and clears the [`faults`](Self::faults), so that the node can report them.
    pub fn take_faults(&mut self) -> Faults {
        self.faults.take()
    }

    /// Replaces the connection's id, before its CONNECT is proposed. The id contains the node's boot number, which may have been unknown or
    /// different when the socket was accepted.
    pub fn set_id(&mut self, id: ConnectionId) {
        self.id = id;
    }

    /// Whether a QoS 0 message of this client is on its way through the log. The next one must then not be routed directly, because it
    /// would overtake.
    #[must_use]
    pub fn has_qos0_in_log(&self) -> bool {
        self.in_flight.has_qos0_in_log()
    }

    /// Whether this PUBLISH reused the packet identifier of a QoS 2 handshake that was still open.
    #[must_use]
    pub fn was_open(&self, publish: &Publish) -> bool {
        publish.packet_id.is_some_and(|packet_id| self.handshakes.was_open(packet_id))
    }

    /// Builds the log command for a QoS 0 message that turns out not to be routable directly. It needs no new permit to propose, because
    /// the one taken for the socket read covers it.
    pub fn through_log(&mut self, session: SessionSlot, message: Message) -> ConnectionCommand {
        self.in_flight.publish_qos0();
        let (connection, packet_id, verdict) = (self.id, None, PublishVerdict::Admit);
        ConnectionCommand::Publish(Publish {
            connection,
            session,
            packet_id,
            message,
            verdict,
            dup: false,
            key: None,
            marks: Default::default(),
        })
    }

    /// Returns the maximum number of packets that the broker can have pending for one connection, apart from outbound PUBLISH packets. It
    /// counts acknowledgements, confirmations for one read's QoS 0 messages that go through the log, CONNACK, the end of a QoS 0 replay
    /// step, two calls for waiting messages, and the close.
    #[must_use]
    pub fn maximum_answers(config: &Config) -> usize {
        let answers = in_flight::answers_owed(config.receive_maximum.get());
        let turn = READ_BUDGET / COMMAND_COST + 1;
        // Count each acknowledgement twice, because a note about the message's idempotency key may precede it.
        usize::try_from(answers)
            .unwrap_or(usize::MAX)
            .saturating_mul(2)
            .saturating_add(turn)
            .saturating_add(5)
    }

    /// Extends the connect timeout and restarts the keep alive when bytes arrive. Even part of a packet shows that the client is alive.
    fn note_arrival(&mut self, now: MonotonicTime, bytes: usize) {
        if bytes == 0 {
            return;
        }
        if let Phase::AwaitConnect { deadline, .. } = &mut self.phase {
            let longer = SLOWEST_BYTE.saturating_mul(u32::try_from(bytes).unwrap_or(u32::MAX));
            *deadline = deadline.plus(longer);
        }
        self.keep_alive.restart(now);
    }

    fn receive(
        &mut self,
        now: MonotonicTime,
        buffer: &mut BytesMut,
        applied: LogIndex,
        outputs: &mut Vec<Output>,
    ) {
        let mut spent = 0_usize;
        if self.propose_authenticated(outputs) {
            return;
        }
        loop {
            match self.reading_of_packets() {
                Reading::Open | Reading::Buffered => {}
                Reading::Ahead | Reading::Paused | Reading::Closed => return,
            }
            self.may_hold_packets = spent >= READ_BUDGET;
            if self.may_hold_packets {
                return;
            }
            if (self.is_connected() || self.continues_without_session())
                && self.leaves_unread(now, buffer, outputs)
            {
                self.may_hold_packets = true;
                return;
            }
            let before = buffer.len();
            let packet = match self.decoder.decode(buffer) {
                Ok(Some(packet)) => packet,
                Ok(None) => return,
                Err(error) => return self.end(DisconnectReason::Broken(error.into()), outputs),
            };
            self.traffic.received(&packet);
            let size = before.saturating_sub(buffer.len());
            spent = spent.saturating_add(cost(size, &packet));
            if self.finish_or_skip_publish(&packet)
                || self.skip_late(&packet, outputs)
                || self.drop_without_turn(&packet, outputs)
            {
                continue;
            }
            match (&self.phase, packet) {
                (Phase::Connected { .. } | Phase::Superseded(_), packet) => {
                    // This packet may reach the limit of pending responses. Reading then pauses while complete packets are still in the
                    // buffer.
                    self.may_hold_packets = true;
                    if let Err(error) = self.limit_rate(now, size, &packet, outputs) {
                        return self.end(DisconnectReason::Broken(error), outputs);
                    }
                    if let Phase::Connected { session } = self.phase {
                        self.handle_packet(now, session, packet, outputs);
                    } else {
                        self.handle_packet_without_session(packet, outputs);
                    }
                }
                (Phase::AwaitConnect { .. }, Packet::Connect(connect)) => {
                    self.connect(now, &connect, applied, outputs);
                }
                (Phase::AwaitAuth { .. }, packet) => {
                    self.may_hold_packets = true;
                    self.packet_before_connack(now, packet, applied, outputs);
                }
                // Unreachable: the decoder accepts only CONNECT as the first packet, and the other phases decode nothing.
                (
                    Phase::AwaitConnect { .. }
                    | Phase::Deferred
                    | Phase::AwaitConnAck
                    | Phase::Orphaned
                    | Phase::Closed,
                    _,
                ) => {
                    let fault = self.fault();
                    return self.end(DisconnectReason::Broken(fault), outputs);
                }
            }
        }
    }

    /// Handles [`Input::Delivered`], but collects small packets and acknowledgements until [`flush`](Self::flush) or the next input. So
    /// many packets become one write. Outputs are carried out as after [`handle`](Self::handle).
    pub fn deliver(
        &mut self,
        now: MonotonicTime,
        packet: ServerPacket,
        message: Option<Cleared<&Message>>,
        outputs: &mut Vec<Output>,
    ) {
        match (&self.phase, packet) {
            (
                Phase::AwaitConnAck,
                ServerPacket::ConnAck {
                    session,
                    session_present,
                    session_expiry,
                    unreleased,
                    releases,
                    follows_reader,
                    habits,
                    era,
                },
            ) => {
                self.client.iter_mut().for_each(|client| client.set_era(era));
                self.follows_reader = follows_reader;
                self.is_resumed = session_present;
                self.habits = habits;
                self.phase = Phase::Connected { session };
                self.connack_deadline = None;
                self.handshakes.inherit(now, &unreleased);
                self.in_flight.resume(releases);
                self.may_hold_packets = true;
                self.accept(now, session, session_present, session_expiry, outputs);
                self.had_connack = self.is_connected();
            }
            (Phase::Orphaned, ServerPacket::ConnAck { session, .. }) => {
                self.phase = Phase::Closed;
                self.propose_disconnect(session, None, outputs);
            }
            (&Phase::Connected { session }, packet) => {
                self.follow_resend(now, session, &packet, outputs);
                if let Some(packet) = self.pass_through_line(now, packet) {
                    self.send(now, packet, message, outputs);
                }
            }
            // Ignore late packets for a connection that has ended. An orphaned connection (closed while awaiting CONNACK) can get them if
            // it missed that CONNACK.
            (Phase::Superseded(_) | Phase::Orphaned | Phase::Closed, _) => {}
            // The broker never sends another packet before CONNACK, so this is an internal error.
            (
                Phase::AwaitConnect { .. } | Phase::AwaitAuth { .. } | Phase::Deferred | Phase::AwaitConnAck,
                _,
            ) => self.faults.count(FaultKind::Packet),
        }
    }

    /// Records that the node postpones proposing the CONNECT, or postpones the credential check and so extends its deadline.
    fn defer_connect(&mut self, now: MonotonicTime) {
        if let Phase::AwaitConnAck = self.phase {
            self.phase = Phase::Deferred;
        } else if let (Phase::AwaitAuth { .. }, Some(exchange)) = (&self.phase, &mut self.exchange) {
            exchange.wait_until(now.plus(CONNECT_PATIENCE).plus(self.config.connect_timeout));
        }
    }

    /// Handles the node's request to end the connection. A client that has no CONNACK yet may wait if the cause is temporary. If the
    /// process stops and names another server, that client is redirected too.
    fn stop(&mut self, now: MonotonicTime, stop: StopReason, outputs: &mut Vec<Output>) {
        self.has_skipped_effects |= stop == StopReason::SnapshotInstalled;
        let passes =
            matches!(stop, StopReason::NotServing | StopReason::BootEnded | StopReason::SnapshotInstalled);
        match &mut self.phase {
            Phase::AwaitConnect { deadline, stopping } if stop == StopReason::ServerStopping => {
                *deadline = now.plus(LAST_CONNECT).min(*deadline);
                *stopping = true;
            }
            // When all nodes stop together, the client still learns the first reason.
            Phase::Connected { .. } if stop == StopReason::NotServing && self.wind_down.is_some() => {
                self.end(DisconnectReason::Stopped(StopReason::ServerStopping), outputs);
            }
            // The CONNECT is not proposed yet, so the client can wait until the temporary problem is over.
            Phase::AwaitAuth { .. } | Phase::Deferred if passes => {}
            // Keep waiting: the proposed CONNECT is still applied if a leader is elected before this deadline.
            Phase::AwaitConnAck if stop == StopReason::NotServing => {
                self.connack_deadline = Some(now.plus(CONNECT_PATIENCE))
            }
            Phase::AwaitConnect { .. }
            | Phase::AwaitAuth { .. }
            | Phase::Deferred
            | Phase::AwaitConnAck
            | Phase::Connected { .. }
            | Phase::Superseded(_)
            | Phase::Orphaned
            | Phase::Closed => self.end(DisconnectReason::Stopped(stop), outputs),
        }
    }

    /// Counts an internal error, and returns the `Error` with which the caller ends the connection.
    #[track_caller]
    pub(crate) fn fault(&mut self) -> Error {
        self.faults.count(FaultKind::Packet);
        Error::Internal
    }
}
