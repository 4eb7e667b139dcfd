//! The fuzz target for the state machine of one connection. It feeds arbitrary bytes, split at any point and interleaved with any other
//! input.
//!
//! The target checks the properties that the broker core and the socket code rely on:
//!
//! - at most one CONNECT is proposed, and one Disconnect if the connection owned a session that was not taken away;
//! - the socket is closed once, and nothing is written after that;
//! - no error of the server is counted, and no more is proposed than there was room for;
//! - a CONNECT that names an authentication method is proposed only if that method admits the client;
//! - the client can read all that is written, in its version and with the topic aliases that this connection gave it.

use std::collections::{BTreeSet, VecDeque};
use std::num::{NonZeroU16, NonZeroU64};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quartet_broker::{
    Boot, CloseReason, ConnectionCommand, ConnectionId, Era, Limit, LogIndex, Message, MessageHandle, NodeId,
    Principal, PublishVerdict, ServerPacket, SessionSlot,
};
use quartet_connection::{
    AdmissionPolicy, AuthenticationResult, Config, ConnectRefusal, Connection, DisconnectReason, Input,
    MAX_PIPELINED, MonotonicTime, Output, Reading, StopReason,
};
use quartet_packet::{
    Decoder, DecoderRole, Packet, PacketId, PublishProperties, QoS, ReasonCode, Topic, Utf8String, Version,
};

use crate::choices::Choices;
use crate::memory::{DrivenConnection, answers_to, without_acl};
use crate::two_clients::packets_of;

const ID: ConnectionId = ConnectionId { node: NodeId(1), boot: Boot(2), serial: 3 };
const SESSION: SessionSlot = SessionSlot(7);

/// Inputs are truncated to this many bytes. That is enough for hundreds of packets, and keeps runs short.
const LONGEST: usize = 4096;

/// Reason codes that the core may give with an acknowledgement.
const REASONS: [ReasonCode; 4] = [
    ReasonCode::Success,
    ReasonCode::QuotaExceeded,
    ReasonCode::NotAuthorized,
    ReasonCode::PacketIdentifierNotFound,
];

/// The connection under test, and the record of its behaviour that the checks need.
struct JudgedConnection {
    now: MonotonicTime,
    driven: DrivenConnection,
    /// Decodes the connection's output as a client would. `None` until the MQTT version is known.
    decoder: Option<Decoder>,
    connects: usize,
    disconnects: usize,
    /// Whether the previous step proposed CONNECT. Only then may the next step inject `Input::ConnectRefused`.
    just_connected: bool,
    /// Whether the connection has ever requested authentication, with `Output::Authenticate` or `Output::Identify`.
    authenticates: bool,
    /// Whether the connection is waiting for an `AuthenticationResult`.
    asked: bool,
    /// Whether the connection has emitted `Output::Identify`. That check has no AUTH exchange, so `Continue` is not a valid answer.
    identifies: bool,
    allowed: bool,
    /// Topic aliases that the client was given.
    aliases: BTreeSet<NonZeroU16>,
    owned: bool,
    /// The replies to proposed commands that the simulated broker core has yet to deliver, in order.
    owed: VecDeque<ServerPacket>,
}

/// Drives one connection with the inputs that `bytes` choose, and checks the properties listed in the module header.
///
/// # Panics
/// If the connection violates one of the properties.
pub fn judge(bytes: &[u8]) {
    let mut choices = Choices::new(&bytes[..bytes.len().min(LONGEST)]);
    let config = match choices.below(4) {
        0 => Config::default(),
        1 => Config {
            receive_maximum: NonZeroU16::MIN,
            topic_alias_maximum: 1,
            maximum_packet_size: 256,
            maximum_keep_alive: 1,
            ..Config::default()
        },
        2 => Config {
            topic_alias_maximum: 0,
            admission: AdmissionPolicy::Credentials { anonymous: true },
            ..Config::default()
        },
        _ => Config {
            authentication_methods: vec![Utf8String::try_from("m").expect("a string")],
            payload_format_check: true,
            ..Config::default()
        },
    };
    let mut judged = JudgedConnection::new(config);
    while !choices.is_empty() {
        judged.step(&mut choices);
    }
    judged.end();
}

/// Whether the topic and properties of a message are free of the characters that make common clients close their connection.
fn receivers_take(message: &Message) -> bool {
    message.topic.disallowed().is_none() && message.properties.disallowed().is_none()
}

impl JudgedConnection {
    fn new(config: Config) -> Self {
        let now = MonotonicTime(1_000);
        let assigned = Utf8String::try_from("assigned").expect("a string");
        Self {
            now,
            driven: DrivenConnection::new(ID, assigned, Arc::new(config), now),
            decoder: None,
            connects: 0,
            disconnects: 0,
            just_connected: false,
            authenticates: false,
            asked: false,
            identifies: false,
            allowed: false,
            aliases: BTreeSet::new(),
            owned: false,
            owed: VecDeque::new(),
        }
    }

    fn step(&mut self, choices: &mut Choices<'_>) {
        let refusable = std::mem::take(&mut self.just_connected);
        match choices.below(16) {
            0..=2 => {
                let count = usize::from(choices.byte());
                self.read(choices.take(count));
            }
            3..=6 => {
                let version = self.driven.version.unwrap_or_else(|| choices.pick(&Version::ALL));
                self.read(&packets_of(choices, version, self.connects > 0 || self.authenticates));
            }
            7 if self.connects == 1 && !self.owned && self.disconnects == 0 => {
                let unreleased = (1..=u16::from(choices.below(4))).filter_map(PacketId::new).collect();
                let (session_present, session_expiry) = (choices.flag(), u32::from(choices.byte()));
                // CONNACK makes the connection the session's owner even if its socket is already lost. It must then propose Disconnect at
                // once.
                self.owned |= !self.driven.connection.is_over();
                let releases = u32::from(choices.below(3));
                for id in (1..=u16::from(u8::try_from(releases).expect("a few"))).filter_map(PacketId::new) {
                    self.owed.push_back(ServerPacket::PubRel(id, ReasonCode::Success));
                }
                self.deliver(
                    ServerPacket::ConnAck {
                        session: SESSION,
                        session_present,
                        session_expiry,
                        unreleased,
                        releases,
                        follows_reader: true,
                        habits: Default::default(),
                        era: Some(Era(NonZeroU64::MIN)),
                    },
                    None,
                );
            }
            8 | 9 => {
                let reason = choices.pick(&REASONS[..3]);
                let unknown = if reason.is_error() { REASONS[3] } else { reason };
                let packet = match self.owed.pop_front() {
                    Some(ServerPacket::PubAck(id, _)) => ServerPacket::PubAck(id, reason),
                    Some(ServerPacket::PubRec(id, _)) => ServerPacket::PubRec(id, reason),
                    Some(ServerPacket::PubRel(id, _)) => ServerPacket::PubRel(id, unknown),
                    Some(ServerPacket::PubComp(id, _)) => ServerPacket::PubComp(id, unknown),
                    Some(ServerPacket::SubAck(id, _)) => ServerPacket::SubAck(id, vec![reason]),
                    Some(other) => other,
                    None if self.owned => ServerPacket::Replaying,
                    None => return,
                };
                self.deliver(packet, None);
            }
            10 | 11 if self.owned => self.publish(choices),
            12 => {
                let milliseconds = u64::from(choices.word());
                self.pass(Duration::from_millis(milliseconds), choices.flag());
            }
            13 => {
                let input = match choices.below(4) {
                    0 => Input::Closed(choices.pick(&[
                        CloseReason::SessionTakenOver,
                        CloseReason::Superseded,
                        CloseReason::AdministrativeAction,
                        CloseReason::QuotaExceeded(Limit::Sessions),
                        CloseReason::ProtocolError,
                    ])),
                    1 => Input::Stop(choices.pick(&[
                        StopReason::ServerStopping,
                        StopReason::NotServing,
                        StopReason::Sick,
                        StopReason::BootEnded,
                        StopReason::SlowPeer,
                        StopReason::SnapshotInstalled,
                    ])),
                    _ => Input::PeerClosed,
                };
                self.input(input);
            }
            14 if refusable => self.input(Input::ConnectRefused(
                choices.pick(&[ConnectRefusal::NotServing, ConnectRefusal::ConnectionRateExceeded]),
            )),
            15 if self.asked => {
                self.asked = false;
                let data = choices.flag().then(|| Bytes::from_static(b"data"));
                let answer = match choices.below(8) {
                    0..=3 if !self.identifies => AuthenticationResult::Continue { data },
                    7 => AuthenticationResult::Failure(choices.pick(&REASONS)),
                    who => {
                        self.allowed = true;
                        let who = if who == 6 { "mallory" } else { "alice" };
                        let principal = Principal(Utf8String::try_from(who).expect("a string"));
                        AuthenticationResult::Success { identity: principal.into(), data }
                    }
                };
                self.input(Input::AuthenticationResult(answer));
            }
            _ => self.read(&[0xc0, 0]),
        }
    }

    /// Simulates the arrival of bytes at the connection's socket.
    fn read(&mut self, bytes: &[u8]) {
        match self.driven.connection.reading() {
            Reading::Open => {
                self.driven.buffer.extend_from_slice(bytes);
                self.give();
            }
            Reading::Ahead if self.driven.buffer.len() + bytes.len() > MAX_PIPELINED => {}
            Reading::Buffered | Reading::Paused | Reading::Ahead => {
                self.driven.buffer.extend_from_slice(bytes)
            }
            Reading::Closed => {}
        }
        self.pump();
    }

    fn give(&mut self) {
        let had = self.driven.buffer.len();
        let room = Connection::permit_size(had) + Connection::maximum_overdraft();
        let outputs = self.driven.read(self.now, LogIndex(41));
        assert!(self.driven.buffer.len() <= had, "the buffer has grown");
        self.take(outputs, room);
    }

    fn pump(&mut self) {
        while self.driven.connection.reading() == Reading::Buffered {
            self.give();
        }
    }

    fn input(&mut self, input: Input<'_>) {
        let outputs = self.driven.handle(self.now, input);
        self.take(outputs, usize::MAX);
        self.pump();
    }

    fn deliver(&mut self, packet: ServerPacket, message: Option<Arc<Message>>) {
        self.input(without_acl(packet, message));
    }

    fn publish(&mut self, choices: &mut Choices<'_>) {
        let qos = choices.pick(&[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce]);
        let packet_id = match qos {
            QoS::AtMostOnce => None,
            QoS::AtLeastOnce | QoS::ExactlyOnce => PacketId::new(u16::from(choices.below(8)) + 1),
        };
        let message = Message {
            topic: Topic::try_from(choices.pick(&["t", "a/b", "a/b/c/d/e/f"])).expect("a topic"),
            qos,
            retain: choices.flag(),
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: Bytes::from(vec![b'x'; usize::from(choices.word()) % 3000]),
            published_by: None,
            id: None,
        };
        let packet = ServerPacket::Publish {
            size: 0,
            label: quartet_broker::Label::None,
            handle: MessageHandle(1),
            packet_id,
            qos,
            dup: choices.flag() && packet_id.is_some(),
            retain: message.retain,
            message_expiry: choices.flag().then_some(9),
            subscription_identifiers: vec![1; usize::from(choices.below(3))],
            is_replayed: false,
        };
        self.deliver(packet, Some(Arc::new(message)));
    }

    fn pass(&mut self, time: Duration, drained: bool) {
        let end = self.now.plus(time);
        let mut rings = 0;
        while let Some(alarm) = self.driven.alarm.filter(|alarm| *alarm <= end) {
            self.now = alarm.max(self.now);
            self.driven.alarm = None;
            self.input(Input::Timer { drained });
            rings += 1;
            assert!(rings < 100, "the alarm never stops");
        }
        self.now = end;
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn take(&mut self, outputs: Vec<Output>, room: usize) {
        let faults = self.driven.connection.faults();
        assert!(faults.is_empty(), "errors of the server: {faults}");
        let mut proposed = 0;
        for output in outputs {
            match output {
                Output::Propose(command) => {
                    proposed += weight(&command);
                    self.owed.extend(answers_to(&command));
                    self.propose(command);
                }
                Output::Route { session, messages } => {
                    assert!(self.owned && session == SESSION);
                    assert!(messages.iter().all(receivers_take), "routed, although clients close at it");
                }
                Output::Authenticate(_) | Output::Identify(_) => {
                    assert!(!std::mem::replace(&mut self.asked, true), "asked again before the answer");
                    self.authenticates = true;
                    self.identifies |= matches!(output, Output::Identify(_));
                }
                Output::Write(_)
                | Output::WakeAt(_)
                | Output::Dropped(_)
                | Output::SystemDenied
                | Output::FiltersUnread
                | Output::Slowed
                | Output::Close(_) => {}
            }
        }
        assert!(proposed <= room, "{proposed} bytes proposed with room for {room}");
        let (Some(decoder), written) = (&mut self.decoder, &mut self.driven.written) else { return };
        while let Some(packet) = decoder.decode(written).expect("the client can read what is written") {
            let Packet::Publish(publish) = packet else { continue };
            if let (Some(alias), Some(_)) = (publish.topic_alias, &publish.topic) {
                self.aliases.insert(alias);
            }
            let is_known = publish.topic_alias.is_none_or(|alias| self.aliases.contains(&alias));
            assert!(is_known, "an unknown alias");
        }
        assert!(written.is_empty(), "a packet was written in part");
    }

    fn propose(&mut self, command: ConnectionCommand) {
        match command {
            ConnectionCommand::Connect(connect) => {
                assert!(self.allowed || !self.authenticates, "connected without authentication");
                let mut decoder = Decoder::new(DecoderRole::Client);
                decoder.set_version(connect.version);
                self.decoder = Some(decoder);
                self.connects += 1;
                self.just_connected = true;
            }
            ConnectionCommand::Disconnect(_) => self.disconnects += 1,
            ConnectionCommand::Publish(publish) if publish.verdict == PublishVerdict::Admit => {
                assert!(receivers_take(&publish.message), "admitted, although clients close at it");
            }
            _ => assert!(self.owned && self.disconnects == 0, "proposed without a session"),
        }
    }

    fn end(mut self) {
        assert!(self.connects <= 1, "{} CONNECTs", self.connects);
        let fault = Some(DisconnectReason::Broken(quartet_connection::Error::Internal));
        assert_ne!(self.driven.disconnect_reason, fault, "a client caused an error of the server");
        self.input(Input::PeerClosed);
        if self.connects == 1 && !self.owned && !self.driven.connection.is_over() {
            self.owned = true;
            let (session_present, session_expiry, unreleased, releases) = (false, 0, Vec::new(), 0);
            let session = SESSION;
            self.deliver(
                ServerPacket::ConnAck {
                    session,
                    session_present,
                    session_expiry,
                    unreleased,
                    releases,
                    follows_reader: true,
                    habits: Default::default(),
                    era: Some(Era(NonZeroU64::MIN)),
                },
                None,
            );
        }
        assert!(self.driven.connection.is_over(), "the connection outlives its socket");
        let is_taken_away = matches!(
            self.driven.disconnect_reason,
            Some(
                DisconnectReason::Closed(_)
                    | DisconnectReason::Refused(_)
                    | DisconnectReason::Stopped(StopReason::BootEnded)
            )
        );
        if self.owned && !is_taken_away {
            assert_eq!(self.disconnects, 1, "Disconnects for one session");
        }
        assert!(self.disconnects <= usize::from(self.owned), "a Disconnect without a session");
    }
}

/// Estimates the size of a command in the log, in bytes.
fn weight(command: &ConnectionCommand) -> usize {
    match command {
        ConnectionCommand::Publish(publish) => {
            let message = &publish.message;
            32 + message.topic.as_bytes().len() + message.properties.as_bytes().len() + message.payload.len()
        }
        ConnectionCommand::Acknowledge(acknowledge) => 16 + 4 * acknowledge.acks.len(),
        _ => 64,
    }
}

/// The seed inputs: a client that uses every packet type, one that loses its connection before CONNACK, one with topic aliases, and one
/// that authenticates.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let connect = b"\x10\x0e\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x01c";
    let mut usual = vec![0, 0, u8::try_from(connect.len()).unwrap_or(u8::MAX)];
    usual.extend_from_slice(connect);
    let orphan = [&usual[..], &[13, 2, 7, 0, 0, 9, 0]].concat();
    usual.extend([7, 2, 0, 0, 1]);
    for kind in 0..10 {
        usual.extend([3, kind, 1, 2, 1, 1, 1, 0, 0, 8, kind, 10, 2, 1, 0, 0, 0, 9, 0, 0, 0]);
    }
    vec![usual, orphan, aliased(), authenticated()]
}

/// A seed input: a client with Topic Alias Maximum 3 and Maximum Packet Size 64. Some messages for it exceed that size.
fn aliased() -> Vec<u8> {
    let connect = b"\x10\x16\x00\x04MQTT\x05\x02\x00\x3c\x08\x22\x00\x03\x27\x00\x00\x00\x40\x00\x01c";
    let mut seed = [&[0, 0, 24][..], connect, &[7, 0, 0, 0, 0]].concat();
    for size in [200, 5, 5, 200, 40, 45, 5] {
        seed.extend([10, 0, 2, 0, 0, size, 0, 0, 0]);
    }
    seed
}

/// A seed input: a client that authenticates in two steps, and re-authenticates while it is connected.
fn authenticated() -> Vec<u8> {
    let connect = b"\x10\x12\x00\x04MQTT\x05\x02\x00\x3c\x04\x15\x00\x01m\x00\x01c";
    let response = b"\xf0\x06\x18\x04\x15\x00\x01m";
    let again = b"\xf0\x06\x19\x04\x15\x00\x01m";
    let (goes_on, success) = ([15, 1, 0], [15, 1, 4]);
    let read = |bytes: &[u8]| [&[0, u8::try_from(bytes.len()).unwrap_or(u8::MAX)][..], bytes].concat();
    let mut seed = vec![3];
    for part in [&read(connect)[..], &goes_on, &read(response), &success, &[7, 0, 0, 0, 0]] {
        seed.extend_from_slice(part);
    }
    for part in [&read(again)[..], &goes_on, &read(response), &success, &read(&[0xc0, 0])] {
        seed.extend_from_slice(part);
    }
    seed
}
