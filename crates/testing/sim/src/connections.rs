//! The client connections of a simulated node. They are real `quartet-connection` state machines, fed with bytes as in a real node.
//!
//! Simulated clients never violate MQTT, so a connection that ends with a protocol error fails the run.

use core::num::NonZeroU16;
use core::time::Duration;
use std::sync::Arc;

use quartet_broker::{
    Broker, CloseReason, Connect, ConnectionCommand, ConnectionId, Disconnect, Message, Mutants,
    PublishVerdict, ServerPacket,
};
use quartet_connection::{
    Config, ConnectRefusal, DisconnectReason, Error, HeldReport, Input, MonotonicTime, NodeFacts, Output,
    Reading, StopReason,
};
use quartet_fuzz_support::memory::DrivenConnection;
use quartet_packet::{ReasonCode, Utf8String, Version};
use quartet_replica_core::{CloseAllReason, Ticket};

use crate::finding::{ACCOUNTS, Finding};
use crate::node::{AMPLE_ACCOUNT, NodeProcess};
use crate::options::ClientPlan;
use crate::socket::{Socket, SocketId, Sockets};
use crate::wire::{bytes_of, client_id, packets_of};
use crate::withdrawals::log_in;

/// For so long a client may leave its deliveries unacknowledged before the state hears of it. It is short enough to pass in a run.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection state machine, with the data that the simulated node keeps about it.
pub(crate) struct NodeConnection {
    pub(crate) socket: SocketId,
    client: usize,
    version: Version,
    takes_large: bool,
    has_user: bool,
    driven: DrivenConnection,
    /// The connection's CONNECT, until CONNACK.
    pending: Option<PendingConnect>,
    /// The clock of the connection's node.
    pub(crate) now: MonotonicTime,
    /// Whether it was told that its socket has ended behind an unread PUBLISH. Telling it again would end each later pause too.
    skips_publishes: bool,
}

/// A CONNECT that the broker has not answered yet.
pub(crate) struct PendingConnect {
    pub(crate) connect: Connect,
    is_held: bool,
    /// The session's previous connection whose remaining commands this CONNECT last waited for, if any.
    pub(crate) finished: Option<ConnectionId>,
    /// Identifies the CONNECT's current wait for the node of the session's previous connection. `None` if it is not waiting.
    pub(crate) ticket: Option<Ticket>,
}

/// The configuration of simulated connections. Receive Maximum is 4, exactly the most packet identifiers that a simulated publisher uses.
pub(crate) fn config(mutants: Mutants) -> Config {
    Config {
        receive_maximum: NonZeroU16::new(4).expect("4 is not 0"),
        write_timeout: WRITE_TIMEOUT,
        mutants,
        ..Config::default()
    }
}

/// What a node tells its connections of the state that it has applied. An upgrade changes it while they are open.
fn facts_of(broker: &Broker) -> NodeFacts {
    NodeFacts {
        cluster_version: broker.cluster_version(),
        uses_keys: broker.settings().idempotency_keys,
        is_short_of_disk: broker.is_short_of_disk(),
        ..NodeFacts::default()
    }
}

impl NodeProcess {
    /// Reads up to `most` packets from a socket, as far as the connection wants them. Returns false if nothing could be done.
    pub(crate) fn read(
        &mut self,
        socket: &mut Socket,
        plan: &ClientPlan,
        most: usize,
    ) -> Result<bool, Finding> {
        let Some(serial) = socket.serial.or_else(|| self.accept(socket, plan)) else { return Ok(false) };
        let (has_room, applied) = (self.has_room(), self.applied());
        let Some(connection) = self.connections.get_mut(&serial) else { return Ok(false) };
        connection.driven.connection.set_facts(facts_of(&self.broker));
        if socket.end_arrived && connection.leaves_publish_unread() && !connection.skips_publishes {
            connection.skips_publishes = true;
            connection.driven.connection.skip_unread_publishes();
        }
        let now = connection.now;
        if connection.driven.alarm.take_if(|alarm| *alarm <= now).is_some() {
            let outputs = connection.handle(Input::Timer { drained: socket.up.is_empty() });
            self.carry_out(serial, Some(socket), outputs)?;
        }
        let Some(connection) = self.connections.get_mut(&serial) else { return Ok(true) };
        let reading = connection.driven.connection.reading();
        let outputs = match reading {
            Reading::Closed | Reading::Paused => return Ok(false),
            Reading::Ahead if connection.poll_client_gone(socket) => connection.handle(Input::PeerClosed),
            Reading::Ahead => return Ok(false),
            Reading::Open | Reading::Buffered if !has_room => return Ok(false),
            Reading::Open if !socket.up.is_empty() => {
                connection.take_packets(socket, most);
                if !connection.driven.connection.is_connected() && socket.end_arrived {
                    connection.poll_client_gone(socket);
                }
                connection.driven.read(connection.now, applied)
            }
            Reading::Buffered => connection.driven.read(connection.now, applied),
            Reading::Open if socket.end_arrived => connection.handle(Input::PeerClosed),
            Reading::Open => return Ok(false),
        };
        self.carry_out(serial, Some(socket), outputs).map(|()| true)
    }

    fn accept(&mut self, socket: &mut Socket, plan: &ClientPlan) -> Option<u64> {
        if !self.serving() || !self.has_room() || socket.up.is_empty() && !socket.end_arrived {
            return None;
        }
        self.serials += 1;
        socket.serial = Some(self.serials);
        let (id, config) = (self.connection_id(self.serials), Arc::clone(&self.connection_config));
        let mut driven = DrivenConnection::new(id, Utf8String::default(), config, self.clock);
        driven.connection.set_held_account(Arc::clone(&self.held_account));
        driven.connection.set_applied_index_at_arrival(socket.arrived);
        let ClientPlan { version, takes_large, has_user, .. } = *plan;
        let connection = NodeConnection {
            socket: socket.id,
            client: socket.client,
            version,
            takes_large,
            has_user,
            driven,
            pending: None,
            now: self.clock,
            skips_publishes: false,
        };
        self.connections.insert(self.serials, connection);
        socket.serial
    }

    /// Proposes a CONNECT that was held back for a takeover, unless its client has closed meanwhile. Returns false if the node's window of
    /// unapplied commands is full.
    pub(crate) fn propose_held(&mut self, serial: u64, sockets: &mut Sockets) -> Result<bool, Finding> {
        let (has_room, applied, serves, id) =
            (self.has_room(), self.applied(), self.serving(), self.connection_id(serial));
        let Some(connection) = self.connections.get_mut(&serial).filter(|_| has_room) else {
            return Ok(false);
        };
        let Some(socket) = sockets.get(connection.socket) else { return Ok(false) };
        let has_gone = connection.poll_client_gone(socket);
        let Some(PendingConnect { connect, is_held, .. }) = &mut connection.pending else { return Ok(false) };
        let is_lasting = self.broker.inspect().has_lasting_session(&connect.client_id);
        // Refresh the connection id, because the node's boot number may have changed while the CONNECT was held back.
        connect.connection = id;
        connection.driven.connection.set_id(id);
        let input = if has_gone {
            Input::PeerClosed
        } else if !serves {
            Input::ConnectRefused(ConnectRefusal::NotServing)
        } else if connection.driven.connection.may_propose_connect(connect, || is_lasting) {
            connection.driven.connection.refresh_connect_read_at(connect, applied);
            Input::ConnectProposed
        } else {
            Input::Closed(CloseReason::Superseded)
        };
        (*is_held, socket.is_proposed) = (false, true);
        let command =
            matches!(input, Input::ConnectProposed).then(|| ConnectionCommand::Connect(connect.clone()));
        let outputs = connection.handle(input);
        command.iter().for_each(|command| self.propose(command));
        self.carry_out(serial, Some(socket), outputs).map(|()| true)
    }

    /// Passes a packet from the broker core to the connection with this serial number.
    pub(crate) fn deliver(
        &mut self,
        serial: u64,
        packet: ServerPacket,
        message: Option<Arc<Message>>,
        sockets: &mut Sockets,
    ) -> Result<(), Finding> {
        let Some(client) = self.connections.get(&serial).map(|connection| connection.client) else {
            if let ServerPacket::ConnAck { session, .. } = packet {
                self.propose(&ConnectionCommand::Disconnect(Disconnect::lost(
                    self.connection_id(serial),
                    session,
                )));
            }
            return Ok(());
        };
        let input = self.let_out(client, packet, message)?;
        let Some(connection) = self.connections.get_mut(&serial) else { return Ok(()) };
        connection.driven.connection.set_facts(facts_of(&self.broker));
        let mut socket = sockets.get(connection.socket).filter(|socket| socket.node_open);
        let mut outputs = Vec::new();
        if let Input::Delivered { packet: ServerPacket::ConnAck { .. }, .. } = &input {
            connection.pending = None;
            // Like a real node, check whether the client has closed the socket before the connection handles CONNACK.
            if socket.as_deref_mut().is_some_and(|socket| connection.poll_client_gone(socket)) {
                outputs = connection.handle(Input::PeerClosed);
            }
        }
        outputs.extend(connection.handle(input));
        self.carry_out(serial, socket, outputs)
    }

    /// Closes a connection at the request of the broker core. A CONNECT that was superseded by another may be held back and retried
    /// instead.
    pub(crate) fn close(
        &mut self,
        serial: u64,
        reason: CloseReason,
        sockets: &mut Sockets,
    ) -> Result<(), Finding> {
        if let Some(connection) =
            self.connections.get_mut(&serial).filter(|_| reason == CloseReason::Superseded)
            && let Some(socket) = sockets.get(connection.socket).filter(|socket| socket.node_open)
            && !connection.poll_client_gone(socket)
            && let Some(pending) = &mut connection.pending
            && connection.driven.connection.try_begin_connect_retry(!connection.driven.buffer.is_empty())
        {
            (pending.is_held, pending.finished, socket.is_proposed) = (true, None, false);
            return Ok(());
        }
        self.end(serial, Input::Closed(reason), sockets)
    }

    fn end(&mut self, serial: u64, input: Input<'_>, sockets: &mut Sockets) -> Result<(), Finding> {
        let Some(connection) = self.connections.get_mut(&serial) else { return Ok(()) };
        let outputs = connection.handle(input);
        let socket = sockets.get(connection.socket);
        self.carry_out(serial, socket, outputs)
    }

    /// Closes all connections of the node. If a connection owns a session but missed its CONNACK, because a snapshot skipped that entry, a
    /// Disconnect is proposed for it.
    pub(crate) fn close_all(&mut self, reason: CloseAllReason, sockets: &mut Sockets) -> Result<(), Finding> {
        self.runner = None;
        let stop = match reason {
            CloseAllReason::BootEnded(_) => StopReason::BootEnded,
            CloseAllReason::NoLeader => StopReason::NotServing,
            CloseAllReason::Sick => StopReason::Sick,
            CloseAllReason::SnapshotInstalled => StopReason::SnapshotInstalled,
        };
        for serial in Vec::from_iter(self.connections.keys().copied()) {
            self.end(serial, Input::Stop(stop), sockets)?;
            let has_missed = |orphan: &&NodeConnection| {
                orphan.driven.disconnect_reason.is_some()
                    && orphan.driven.connection.may_have_missed_connack()
            };
            let Some(client) = self.connections.get(&serial).filter(has_missed).map(|orphan| orphan.client)
            else {
                continue;
            };
            self.connections.remove(&serial);
            let id = self.connection_id(serial);
            if let Some(session) = self
                .broker
                .inspect()
                .session(&client_id(client))
                .filter(|session| session.connection == Some(id))
            {
                self.propose(&ConnectionCommand::Disconnect(Disconnect::lost(id, session.slot)));
            }
        }
        Ok(())
    }

    /// Closes a socket from the node's side, as for a slow client or an expired keep alive.
    pub(crate) fn drop_connection(&mut self, id: SocketId, sockets: &mut Sockets) -> Result<(), Finding> {
        let Some(socket) = sockets.get(id) else { return Ok(()) };
        let Some(serial) = socket.serial.filter(|serial| self.connections.contains_key(serial)) else {
            socket.node_open = false;
            socket.up.clear();
            return Ok(());
        };
        let input = if socket.client_open { Input::Stop(StopReason::SlowPeer) } else { Input::PeerClosed };
        self.end(serial, input, sockets)
    }

    fn carry_out(
        &mut self,
        serial: u64,
        mut socket: Option<&mut Socket>,
        outputs: Vec<Output>,
    ) -> Result<(), Finding> {
        for output in outputs {
            #[deny(clippy::wildcard_enum_match_arm)]
            let mut command = match output {
                Output::Propose(command) => command,
                // These outputs can be ignored, because no simulated client has a password or publishes at QoS 0.
                Output::Authenticate(_) | Output::Identify(_) | Output::Route { .. } => continue,
                // `DrivenConnection` has already performed these outputs.
                Output::Write(_) | Output::WakeAt(_) | Output::Close(_) => continue,
                // These outputs only feed metrics and logging.
                Output::Dropped(_) | Output::SystemDenied | Output::FiltersUnread | Output::Slowed => {
                    continue;
                }
            };
            let Some(connection) = self.connections.get_mut(&serial) else { continue };
            match &mut command {
                ConnectionCommand::Publish(publish) if self.is_refusing && connection.version.is_v5() => {
                    publish.verdict = PublishVerdict::Refuse(ReasonCode::NotAuthorized);
                }
                ConnectionCommand::Connect(connect) => {
                    if connection.has_user {
                        log_in(connect, connection.client);
                    }
                    let is_held = self.broker.inspect().owner_of(&connect.client_id).is_some();
                    connection.pending = Some(PendingConnect {
                        connect: connect.clone(),
                        is_held,
                        finished: None,
                        ticket: None,
                    });
                    socket.iter_mut().for_each(|socket| socket.is_proposed = !is_held);
                    if is_held {
                        connection.handle(Input::ConnectDeferred);
                        continue;
                    }
                }
                _ => {}
            }
            self.propose(&command);
        }
        let id = self.connection_id(serial);
        let Some(NodeConnection { driven, version, .. }) = self.connections.get_mut(&serial) else {
            return Ok(());
        };
        let faults = driven.connection.faults();
        if !faults.is_empty() {
            return Err(Finding::new(ACCOUNTS, format!("{id:?} found {faults}")));
        }
        let may_be_unheard = self.held_account.limit() < AMPLE_ACCOUNT;
        if let Some(DisconnectReason::Broken(error)) = &driven.disconnect_reason
            && !(*error == Error::WaitedUnheard && may_be_unheard)
        {
            return Err(Finding::new(
                "no connection of a correct client is broken",
                format!("{id:?}: {error}"),
            ));
        }
        let mut written = core::mem::take(&mut driven.written);
        if let Some(socket) = socket.filter(|socket| socket.node_open) {
            socket.down.extend(packets_of(&mut written, *version));
            if driven.disconnect_reason.is_some() {
                socket.node_open = false;
                socket.up.clear();
            }
        }
        if driven.connection.is_over() {
            self.connections.remove(&serial);
        }
        Ok(())
    }

    /// The cluster-wide id of this node's connection with the given serial number.
    pub(crate) fn connection_id(&self, serial: u64) -> ConnectionId {
        let origin = self.origin();
        ConnectionId { node: origin.node, boot: origin.boot, serial }
    }
}

impl NodeConnection {
    /// Returns the connection's CONNECT if it is held back (not yet proposed) and is not waiting for another node.
    pub(crate) fn held(&mut self) -> Option<&mut PendingConnect> {
        self.pending.as_mut().filter(|pending| pending.is_held && pending.ticket.is_none())
    }

    /// Ends the pending CONNECT's wait, if `ticket` identifies that wait. Returns the session's previous connection, which the CONNECT
    /// waited for.
    pub(crate) fn end_wait(&mut self, ticket: Ticket) -> Option<ConnectionId> {
        let pending = self.pending.as_mut()?;
        pending.ticket.take_if(|own| *own == ticket).and(pending.finished)
    }

    /// Describes the messages that wait for room, if any do.
    pub(crate) fn waiting_report(&self) -> Option<HeldReport> {
        self.driven.connection.held()
    }

    pub(crate) fn leaves_publish_unread(&self) -> bool {
        self.driven.connection.leaves_publish_unread()
    }

    fn handle(&mut self, input: Input<'_>) -> Vec<Output> {
        self.driven.handle(self.now, input)
    }

    /// Reads ahead before CONNACK. Returns whether the client has closed, with nothing left to handle.
    fn poll_client_gone(&mut self, socket: &mut Socket) -> bool {
        self.take_packets(socket, usize::MAX);
        if socket.end_arrived {
            self.driven.connection.note_client_left();
        }
        socket.end_arrived && self.driven.buffer.is_empty()
    }

    /// Takes the bytes of up to `most` packets out of the socket.
    fn take_packets(&mut self, socket: &mut Socket, most: usize) {
        for packet in socket.up.drain(..most.min(socket.up.len())) {
            self.driven.buffer.extend_from_slice(&bytes_of(
                &packet,
                self.client,
                self.takes_large,
                self.version,
            ));
        }
    }
}
