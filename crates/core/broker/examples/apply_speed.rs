//! Measures how many commands per second the state machine applies, without network or Raft log. One publisher sends QoS 2 messages to one
//! subscriber. Each message takes four commands (PUBLISH, PUBREC, PUBREL, PUBCOMP), and each entry holds many commands.
//!
//! `cargo run --release --example apply_speed [messages] [window] [clients in an ACL]`

use std::io::Write;
use std::num::NonZeroU16;
use std::time::Instant;

use bytes::Bytes;
use quartet_broker::{
    Ack, AckKind, Acknowledge, Boot, Broker, ClusterCommand, Command, CommandNumber, Connect,
    ConnectionCommand, ConnectionId, Effect, Effects, FilterRequest, LoadAccess, LogIndex, Message, NodeId,
    NodeUp, Origin, Principal, Publish, PublishVerdict, ServerPacket, SessionSlot, Settings, Subscribe,
    Timestamp,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
    Version,
};

fn main() -> std::io::Result<()> {
    let mut arguments = std::env::args().skip(1).filter_map(|word| word.parse::<u64>().ok());
    let messages = arguments.next().unwrap_or(2_000_000);
    let window: u16 =
        arguments.next().map_or(100, |window: u64| u16::try_from(window.clamp(1, 1000)).unwrap_or(1000));
    let mut driver = Driver::new();
    driver.load(arguments.next().unwrap_or(0));
    let publisher = driver.connect("publisher");
    let subscriber = driver.connect("subscriber");
    driver.subscribe(subscriber);
    driver.open_window(subscriber, window);
    let before = Instant::now();
    let mut commands = 0_u64;
    for _ in 0..messages / u64::from(window) {
        commands += driver.round(publisher, subscriber, window);
    }
    let seconds = before.elapsed().as_secs_f64();
    let done = messages / u64::from(window) * u64::from(window);
    let rate = |count: u64| f64::from(u32::try_from(count).unwrap_or(u32::MAX)) / seconds;
    assert_eq!(driver.broker.statistics().messages, 0, "all was finished");
    assert_eq!(driver.broker.digest(), driver.broker.recompute_digest());
    writeln!(
        std::io::stdout(),
        "{done} QoS 2 messages, window {window}: {seconds:.2} s, {:.0} messages/s, {:.0} commands/s",
        rate(done),
        rate(commands)
    )
}

struct Driver {
    broker: Broker,
    origin: Origin,
    number: u64,
    index: u64,
    effects: Effects,
    message: Message,
}

type Client = (ConnectionId, SessionSlot);

impl Driver {
    fn new() -> Self {
        let mut driver = Self {
            broker: Broker::of_new_cluster(1, Settings::of_new_clusters()),
            origin: Origin { node: NodeId(1), boot: Boot(1) },
            number: 0,
            index: 0,
            effects: Effects::all(),
            message: Message {
                topic: Topic::try_from("building/1/room/2/temperature").expect("a topic"),
                qos: QoS::ExactlyOnce,
                retain: false,
                message_expiry: None,
                properties: PublishProperties::default(),
                payload: Bytes::from_static(&[7; 64]),
                published_by: None,
                id: None,
            },
        };
        let origin = driver.origin;
        driver.entry([ClusterCommand::NodeUp(NodeUp { origin })], false);
        driver
    }

    /// Applies the commands as one log entry, and returns their number. The effects are left in `self.effects`.
    fn entry(&mut self, commands: impl IntoIterator<Item = impl Into<Command>>, numbered: bool) -> u64 {
        self.effects.clear();
        self.index += 1;
        self.broker.begin_entry(LogIndex(self.index), Timestamp(self.index));
        let mut count = 0;
        for command in commands {
            if numbered {
                self.number += 1;
                self.broker.admit(self.origin, CommandNumber(self.number));
            }
            self.broker.apply(command, &mut self.effects);
            count += 1;
        }
        self.broker.end_entry(&mut self.effects);
        count
    }

    /// Loads an ACL with two rules each for the publisher, the subscriber and `clients` other clients. With 0, the ACL is empty.
    fn load(&mut self, clients: u64) {
        let others = (0..clients).map(|number| format!("client-{number}"));
        let clients = others
            .chain(["publisher", "subscriber"].map(str::to_owned).into_iter().take_while(|_| clients > 0));
        let rules = clients.map(|client| {
            format!("allow client {client} publish building/+/room/#\nallow client {client} receive building/+/room/+/temperature\n")
        });
        let (text, replaces) = (rules.collect::<String>().into(), LogIndex(0));
        self.entry([ClusterCommand::LoadAccess(LoadAccess { text, replaces, from_file: false })], false);
    }

    fn connect(&mut self, client: &str) -> Client {
        let connection =
            ConnectionId { node: self.origin.node, boot: self.origin.boot, serial: self.number + 1 };
        let connect = Connect {
            connection,
            read_at: LogIndex(self.index),
            client_id: Utf8String::try_from(client).expect("a client id"),
            principal: Principal(Utf8String::default()),
            version: Version::V5,
            clean_start: true,
            session_expiry: 60,
            receive_maximum: u16::MAX,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        };
        self.entry([ConnectionCommand::Connect(connect)], true);
        let slot = self.effects.iter().find_map(|effect| {
            let Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } = effect else {
                return None;
            };
            Some(*session)
        });
        (connection, slot.expect("a CONNACK"))
    }

    fn subscribe(&mut self, (connection, session): Client) {
        let filter = TopicFilter::try_from("building/+/room/+/temperature").expect("a filter");
        let options = SubscriptionOptions::new(QoS::ExactlyOnce);
        let subscribe = Subscribe {
            connection,
            session,
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![FilterRequest::Admit(filter, options)],
        };
        self.entry([ConnectionCommand::Subscribe(subscribe)], true);
    }

    /// Opens the QoS 2 window, as the node of a quick subscriber does.
    fn open_window(&mut self, (connection, session): Client, window: u16) {
        let opened =
            Acknowledge { connection, session, acks: Vec::new(), reader_window: NonZeroU16::new(window) };
        self.entry([ConnectionCommand::Acknowledge(opened)], true);
    }

    /// Takes `window` messages from PUBLISH to PUBCOMP, with one command for each acknowledgement. Returns the number of commands.
    fn round(&mut self, publisher: Client, subscriber: Client, window: u16) -> u64 {
        let message = self.message.clone();
        let publishes = (1..=window).filter_map(PacketId::new).map(|packet_id| {
            ConnectionCommand::Publish(Publish {
                connection: publisher.0,
                session: publisher.1,
                packet_id: Some(packet_id),
                message: message.clone(),
                verdict: PublishVerdict::Admit,
                dup: false,
                key: None,
                marks: Default::default(),
            })
        });
        let mut count = self.entry(publishes, true);
        let delivered = self.effects.iter().filter_map(|effect| {
            let Effect::Send { packet: ServerPacket::Publish { packet_id, .. }, .. } = effect else {
                return None;
            };
            *packet_id
        });
        let delivered: Vec<PacketId> = delivered.collect();
        let ack = |(connection, session): Client, kind, packet_id| {
            let reason = ReasonCode::Success;
            let acks = vec![Ack { kind, packet_id, reason }];
            ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None })
        };
        let released = (1..=window).filter_map(PacketId::new);
        let released = released.map(|id| ack(publisher, AckKind::PubRel, id));
        let received = delivered.iter().map(|id| ack(subscriber, AckKind::PubRec, *id));
        count += self.entry(released.chain(received), true);
        let completed = delivered.iter().map(|id| ack(subscriber, AckKind::PubComp, *id));
        count += self.entry(completed, true);
        count
    }
}
