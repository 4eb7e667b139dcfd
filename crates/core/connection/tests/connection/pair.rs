//! The test harness: a simulated client attached to a [`Connection`]. The test advances the clock and supplies the broker's responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quartet_broker::{
    Ack, Boot, ConnectionCommand, ConnectionId, FilterRequest, LogIndex, Message, MessageHandle, NodeId,
    ServerPacket, SessionSlot,
};
use quartet_connection::{
    AuthenticationStep, ClientCredentials, Config, Connection, DisconnectReason, DropReason, Input,
    MAX_PIPELINED, MonotonicTime, Output, Reading, Tenancy,
};
use quartet_packet::{
    Connect, Decoder, DecoderRole, Packet, PacketId, Publish, QoS, Subscribe, SubscriptionOptions,
    SubscriptionRequest, Topic, TopicFilter, UserProperties, Utf8String, Version, encode,
};

pub(crate) const ID: ConnectionId = ConnectionId { node: NodeId(1), boot: Boot(2), serial: 3 };
pub(crate) const SESSION: SessionSlot = SessionSlot(7);
pub(crate) const APPLIED: LogIndex = LogIndex(41);

/// A connection under test and its simulated client, with all outputs collected so far.
pub(crate) struct Pair {
    pub(crate) now: MonotonicTime,
    pub(crate) connection: Connection,
    /// Bytes that the client sent and the connection has not processed.
    pub(crate) buffer: BytesMut,
    pub(crate) version: Version,
    decoder: Decoder,
    incoming: BytesMut,
    /// Packets that the client has received.
    pub(crate) received: Vec<Packet>,
    pub(crate) written: Vec<Bytes>,
    pub(crate) proposed: Vec<ConnectionCommand>,
    pub(crate) routed: Vec<Message>,
    pub(crate) dropped: Vec<DropReason>,
    pub(crate) steps: Vec<AuthenticationStep>,
    /// Credentials that the connection asked to check.
    pub(crate) identified: Vec<ClientCredentials>,
    /// Number of reports that a filter under `$SYS` was refused.
    pub(crate) system_denied: u32,
    /// The number of `Output::FiltersUnread` reports, each for a packet with too many topic filters.
    pub(crate) filters_unread: u32,
    pub(crate) slowed: u32,
    pub(crate) disconnect_reason: Option<DisconnectReason>,
    /// Tolerates internal errors. Set by tests that do what the real broker never does, such as sending unrequested responses.
    pub(crate) is_at_fault: bool,
    /// The tenant that the node finds for the client's CONNECT.
    pub(crate) tenancy: Option<Tenancy>,
    alarm: Option<MonotonicTime>,
}

impl Pair {
    /// Creates a connection whose socket was just accepted, for a client that will speak `version`.
    pub(crate) fn new(version: Version, config: Config) -> Self {
        let now = MonotonicTime(1_000_000);
        let mut outputs = Vec::new();
        let connection = Connection::new(ID, text("assigned-1"), Arc::new(config), now, &mut outputs);
        let mut decoder = Decoder::new(DecoderRole::Client);
        decoder.set_version(version);
        let mut pair = Self {
            now,
            connection,
            buffer: BytesMut::new(),
            version,
            decoder,
            incoming: BytesMut::new(),
            received: Vec::new(),
            written: Vec::new(),
            proposed: Vec::new(),
            routed: Vec::new(),
            dropped: Vec::new(),
            steps: Vec::new(),
            identified: Vec::new(),
            system_denied: 0,
            filters_unread: 0,
            slowed: 0,
            disconnect_reason: None,
            is_at_fault: false,
            tenancy: None,
            alarm: None,
        };
        pair.take(outputs);
        pair
    }

    /// Creates a connection that has completed CONNECT and CONNACK, and clears the outputs of that handshake.
    pub(crate) fn connected(version: Version, config: Config, connect: Connect) -> Self {
        let mut pair = Self::new(version, config);
        let expiry = connect.session_expiry.unwrap_or(if connect.clean_start || version.is_v5() {
            0
        } else {
            u32::MAX
        });
        pair.send(Packet::Connect(connect.into()));
        pair.deliver(connack(expiry));
        assert!(
            matches!(pair.received.as_slice(), [Packet::ConnAck(_)]),
            "{:?} {:?}",
            pair.received,
            pair.disconnect_reason
        );
        pair.forget();
        pair
    }

    /// Creates a connected pair with the default configuration and the default test client.
    pub(crate) fn usual(version: Version) -> Self {
        Self::connected(version, Config::default(), client(version))
    }

    /// Creates a connected pair whose client may set topic aliases.
    pub(crate) fn with_aliases() -> Self {
        Self::connected(Version::V5, Config::default(), clean_client(Version::V5))
    }

    pub(crate) fn send(&mut self, packet: Packet) {
        let mut bytes = BytesMut::new();
        encode(&packet, self.version, &mut bytes).expect("the test's packet can be encoded");
        self.bytes(&bytes);
    }

    /// Sends raw bytes from the client. The connection processes as many as its reading state allows.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        match self.connection.reading() {
            Reading::Open => {
                self.buffer.extend_from_slice(bytes);
                self.give();
            }
            Reading::Buffered | Reading::Paused => self.buffer.extend_from_slice(bytes),
            Reading::Ahead => {
                self.buffer.extend_from_slice(bytes);
                assert!(self.buffer.len() <= MAX_PIPELINED + bytes.len());
            }
            Reading::Closed => {}
        }
        self.pump();
    }

    fn give(&mut self) {
        let mut outputs = Vec::new();
        let room = Connection::permit_size(self.buffer.len())
            + self.connection.bytes_of_turn()
            + Connection::maximum_overdraft();
        let input = Input::Bytes { buffer: &mut self.buffer, applied: APPLIED };
        self.connection.handle(self.now, input, &mut outputs);
        let proposed: usize = outputs.iter().map(weight).sum();
        assert!(proposed <= room, "{proposed} bytes proposed with room for {room}");
        self.take(outputs);
    }

    fn pump(&mut self) {
        while self.connection.reading() == Reading::Buffered {
            self.give();
        }
    }

    pub(crate) fn input(&mut self, input: Input<'_>) {
        let mut outputs = Vec::new();
        self.connection.handle(self.now, input, &mut outputs);
        self.take(outputs);
        self.pump();
    }

    pub(crate) fn deliver(&mut self, packet: ServerPacket) {
        self.input(Input::Delivered { packet, message: None });
    }

    pub(crate) fn deliver_message(&mut self, packet: ServerPacket, message: &Arc<Message>) {
        let grants = self.connection.grants().clone();
        self.input(Input::judged(
            &Default::default(),
            &grants,
            quartet_acl::Subject::new("", ""),
            packet,
            Some(Arc::clone(message)),
        ));
    }

    /// Advances the clock by `time`, and fires every timer that becomes due.
    pub(crate) fn pass(&mut self, time: Duration) {
        let end = self.now.plus(time);
        while let Some(alarm) = self.alarm.filter(|alarm| *alarm <= end) {
            self.now = alarm.max(self.now);
            self.alarm = None;
            self.input(Input::Timer { drained: true });
        }
        self.now = end;
    }

    /// Advances the clock to the pending timer, and fires it as if the socket still had unread input.
    pub(crate) fn ring_undrained(&mut self) {
        self.now = self.alarm.take().expect("an alarm is set");
        self.input(Input::Timer { drained: false });
    }

    pub(crate) fn take(&mut self, outputs: Vec<Output>) {
        let faults = self.connection.faults();
        assert!(faults.is_empty() || self.is_at_fault, "an error of this server: {faults}");
        for output in outputs {
            match output {
                Output::Propose(command) => self.propose(command),
                Output::Route { session, messages } => {
                    assert_eq!(session, SESSION);
                    self.routed.extend(messages);
                }
                Output::Write(bytes) => {
                    assert!(self.disconnect_reason.is_none(), "written after close");
                    self.incoming.extend_from_slice(&bytes);
                    self.written.push(bytes);
                }
                Output::Authenticate(step) => self.steps.push(step),
                Output::Identify(credentials) => self.identified.push(credentials),
                Output::WakeAt(alarm) => self.alarm = Some(alarm),
                Output::Dropped(dropped) => self.dropped.push(dropped),
                Output::SystemDenied => self.system_denied += 1,
                Output::FiltersUnread => self.filters_unread += 1,
                Output::Slowed => self.slowed += 1,
                Output::Close(disconnect_reason) => {
                    assert!(self.disconnect_reason.replace(disconnect_reason).is_none(), "closed twice");
                }
            }
        }
        while let Some(packet) =
            self.decoder.decode(&mut self.incoming).expect("written packets can be decoded")
        {
            self.received.push(packet);
        }
    }

    fn propose(&mut self, mut command: ConnectionCommand) {
        if let (ConnectionCommand::Connect(connect), Some(tenancy)) = (&mut command, &self.tenancy)
            && let Err(error) = self.connection.assign_tenant(connect, tenancy.clone())
        {
            return self.input(Input::ConnectInvalid(error));
        }
        self.proposed.push(command);
    }

    pub(crate) fn forget(&mut self) {
        self.received.clear();
        self.written.clear();
        self.proposed.clear();
    }

    /// All acknowledgements that were proposed, in any number of commands.
    pub(crate) fn acks(&self) -> Vec<Ack> {
        self.proposed
            .iter()
            .flat_map(|command| match command {
                ConnectionCommand::Acknowledge(acknowledge) => acknowledge.acks.clone(),
                _ => Vec::new(),
            })
            .collect()
    }

    /// Returns the reason code of the last packet that the client received, if that is a DISCONNECT.
    pub(crate) fn disconnect_code(&self) -> Option<u8> {
        match self.received.last() {
            Some(Packet::Disconnect(disconnect)) => Some(disconnect.reason.value()),
            _ => None,
        }
    }

    /// Returns the reason code of the last packet that the client received, if that is a CONNACK.
    pub(crate) fn connack_code(&self) -> Option<u8> {
        match self.received.last() {
            Some(Packet::ConnAck(connack)) => Some(connack.reason.value()),
            _ => None,
        }
    }

    /// Session expiry and will flag of every proposed Disconnect.
    pub(crate) fn disconnects(&self) -> Vec<(Option<u32>, bool)> {
        self.proposed
            .iter()
            .filter_map(|command| match command {
                ConnectionCommand::Disconnect(disconnect) => {
                    assert_eq!((disconnect.connection, disconnect.session), (ID, SESSION));
                    Some((disconnect.session_expiry, disconnect.will_due))
                }
                _ => None,
            })
            .collect()
    }
}

/// Estimates the bytes that an output takes in the log; 0 unless it is a proposal.
fn weight(output: &Output) -> usize {
    match output {
        Output::Propose(ConnectionCommand::Publish(publish)) => {
            let message = &publish.message;
            32 + message.topic.as_bytes().len() + message.properties.as_bytes().len() + message.payload.len()
        }
        Output::Propose(ConnectionCommand::Acknowledge(acknowledge)) => 16 + 4 * acknowledge.acks.len(),
        Output::Propose(_) => 64,
        Output::Route { .. }
        | Output::Write(_)
        | Output::Authenticate(_)
        | Output::Identify(_)
        | Output::WakeAt(_)
        | Output::Dropped(_)
        | Output::SystemDenied
        | Output::FiltersUnread
        | Output::Slowed
        | Output::Close(_) => 0,
    }
}

pub(crate) fn text(text: &str) -> Utf8String {
    Utf8String::try_from(text).expect("a valid string")
}

pub(crate) fn topic(text: &str) -> Topic {
    Topic::try_from(text).expect("a valid topic")
}

pub(crate) fn id(value: u16) -> PacketId {
    PacketId::new(value).expect("the test's identifier is not 0")
}

/// Returns a CONNECT packet with the client id `c` and a persistent session.
pub(crate) fn client(version: Version) -> Connect {
    let mut connect = Connect::new(version, text("c"));
    connect.clean_start = false;
    connect.session_expiry = version.is_v5().then_some(300);
    connect
}

/// A client whose session ends with its connection. No other may set topic aliases.
pub(crate) fn clean_client(version: Version) -> Connect {
    Connect { clean_start: true, session_expiry: None, ..client(version) }
}

pub(crate) fn connack(session_expiry: u32) -> ServerPacket {
    ServerPacket::ConnAck {
        session: SESSION,
        session_present: false,
        session_expiry,
        unreleased: Vec::new(),
        releases: 0,
        follows_reader: false,
        habits: Default::default(),
        era: None,
    }
}

pub(crate) fn publish(qos: u8, packet_id: u16, to: &str) -> Packet {
    let mut publish = Publish::new(topic(to), Bytes::from_static(b"hello"));
    publish.qos = QoS::from_u8(qos).expect("a valid QoS");
    publish.packet_id = PacketId::new(packet_id);
    Packet::Publish(publish)
}

/// Subscribes to these filters at QoS 1; returns what is proposed for each.
pub(crate) fn subscribe(pair: &mut Pair, filters: &[&str]) -> Vec<FilterRequest> {
    let request = |filter: &&str| SubscriptionRequest {
        filter: TopicFilter::from_utf8(text(filter)),
        options: SubscriptionOptions::new(QoS::AtLeastOnce),
    };
    pair.send(Packet::Subscribe(Subscribe {
        packet_id: id(10),
        subscription_identifier: None,
        filters: filters.iter().map(request).collect(),
        beyond: Default::default(),
        user_properties: UserProperties::default(),
    }));
    match pair.proposed.pop() {
        Some(ConnectionCommand::Subscribe(command)) => command.filters,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn message(payload: Vec<u8>) -> Arc<Message> {
    message_to("a/b", payload)
}

pub(crate) fn message_to(to: &str, payload: Vec<u8>) -> Arc<Message> {
    Arc::new(Message {
        topic: topic(to),
        qos: QoS::ExactlyOnce,
        retain: false,
        message_expiry: None,
        properties: quartet_packet::PublishProperties::default(),
        payload: payload.into(),
        published_by: None,
        id: None,
    })
}

pub(crate) fn delivery(qos: u8, packet_id: u16) -> ServerPacket {
    ServerPacket::Publish {
        size: 0,
        label: quartet_broker::Label::None,
        handle: MessageHandle(1),
        packet_id: PacketId::new(packet_id),
        qos: QoS::from_u8(qos).expect("a valid QoS"),
        dup: false,
        retain: false,
        message_expiry: None,
        subscription_identifiers: Vec::new(),
        is_replayed: false,
    }
}
