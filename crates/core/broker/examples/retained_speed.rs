//! Measures how long a new subscription takes to get its retained messages, when a million topics have one.
//!
//! ```text
//! cargo run --release --example retained_speed [topics]
//! ```
//!
//! Each output line covers one SUBSCRIBE at QoS 0, and all log entries up to its last message. It shows the number of messages, the
//! microseconds spent applying the entries (the median of five runs), and the longest entry, which bounds how long other clients wait.

use std::io::Write;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quartet_broker::{
    Ack, AckKind, Acknowledge, Boot, Broker, ClusterCommand, Command, Connect, ConnectionCommand,
    ConnectionId, Effect, Effects, FilterRequest, LogIndex, Message, NodeId, NodeUp, Origin, Principal,
    Publish, PublishVerdict, ServerPacket, SessionSlot, Settings, Subscribe, Timestamp, Unsubscribe,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
    Version,
};

const A: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const CONNECTION: ConnectionId = ConnectionId { node: A.node, boot: A.boot, serial: 1 };
const SESSION: SessionSlot = SessionSlot(0);
const REPETITIONS: usize = 5;

struct Core {
    broker: Broker,
    index: u64,
}

impl Core {
    /// Applies one entry; returns its duration and effects.
    fn entry(&mut self, command: Option<impl Into<Command>>) -> (Duration, Effects) {
        let mut effects = Effects::all();
        self.index += 1;
        let began = Instant::now();
        self.broker.begin_entry(LogIndex(self.index), Timestamp(self.index));
        if let Some(command) = command {
            self.broker.apply(command, &mut effects);
        }
        self.broker.end_entry(&mut effects);
        (began.elapsed(), effects)
    }

    fn set(&mut self, topic: &str) {
        self.entry(Some(ConnectionCommand::Publish(Publish {
            connection: CONNECTION,
            session: SESSION,
            packet_id: Some(PacketId::MIN),
            message: Message {
                topic: Topic::try_from(topic).expect("a topic"),
                qos: QoS::AtLeastOnce,
                retain: true,
                message_expiry: None,
                properties: PublishProperties::default(),
                payload: Bytes::from_static(b"21.5"),
                published_by: None,
                id: None,
            },
            verdict: PublishVerdict::Admit,
            dup: false,
            key: None,
            marks: Default::default(),
        })));
    }

    /// Subscribes, and receives all retained messages. Returns the total duration, the duration of the longest entry, and the message
    /// count.
    fn replay(&mut self, filter: &str) -> (Duration, Duration, usize) {
        let parsed = TopicFilter::try_from(filter).expect("a filter");
        let mut command = Some(ConnectionCommand::Subscribe(Subscribe {
            connection: CONNECTION,
            session: SESSION,
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![FilterRequest::Admit(parsed, SubscriptionOptions::new(QoS::AtMostOnce))],
        }));
        let (mut total, mut longest, mut messages) = (Duration::ZERO, Duration::ZERO, 0);
        loop {
            let (took, effects) = self.entry(command.take());
            total += took;
            longest = longest.max(took);
            let mut writing = false;
            for effect in effects {
                let Effect::Send { packet, .. } = effect else { continue };
                if matches!(packet, ServerPacket::Publish { .. }) {
                    messages += 1;
                }
                writing |= matches!(packet, ServerPacket::Replaying);
            }
            if writing {
                let kind = AckKind::Replayed;
                let acks = vec![Ack { kind, packet_id: PacketId::MIN, reason: ReasonCode::Success }];
                let (connection, session) = (CONNECTION, SESSION);
                command = Some(ConnectionCommand::Acknowledge(Acknowledge {
                    connection,
                    session,
                    acks,
                    reader_window: None,
                }));
            } else if !self.broker.has_work() {
                break;
            }
        }
        self.entry(Some(ConnectionCommand::Unsubscribe(Unsubscribe {
            connection: CONNECTION,
            session: SESSION,
            packet_id: PacketId::MIN,
            filters: vec![Utf8String::try_from(filter).expect("a filter")],
        })));
        (total, longest, messages)
    }
}

fn main() -> std::io::Result<()> {
    let mut out = std::io::stdout();
    let topics: u32 = std::env::args().nth(1).and_then(|count| count.parse().ok()).unwrap_or(1_000_000);
    let settings = Settings { maximum_retained_messages: u32::MAX, ..Settings::of_new_clusters() };
    let mut core = Core { broker: Broker::of_new_cluster(7, settings), index: 0 };
    core.entry(Some(ClusterCommand::NodeUp(NodeUp { origin: A })));
    core.entry(Some(ConnectionCommand::Connect(Connect {
        connection: CONNECTION,
        read_at: LogIndex(0),
        client_id: Utf8String::try_from("one").expect("an id"),
        principal: Principal(Utf8String::default()),
        version: Version::V5,
        clean_start: false,
        session_expiry: u32::MAX,
        receive_maximum: u16::MAX,
        will: None,
        address: None,
        maximum_packet_size: None,
        login: Default::default(),
        grants: Default::default(),
        certificate: None,
    })));
    // Set the retained messages. Their topics model sites of 1,000 devices, with 10 values for each device.
    let began = Instant::now();
    for number in 0..topics {
        let (site, device, value) = (number / 10_000, number / 10 % 1_000, number % 10);
        core.set(&format!("site{site}/device{device}/value{value}"));
    }
    let rate = f64::from(topics) / began.elapsed().as_secs_f64();
    writeln!(out, "{topics} topics, set at {rate:.0} a second")?;
    writeln!(
        out,
        "{:30} {:>9} {:>12} {:>14} {:>16}",
        "filter", "messages", "us in all", "us a message", "us, longest entry"
    )?;
    for filter in [
        "site5/device500/value5",
        "site5/device500/+",
        "site5/device500/#",
        "site5/+/value5",
        "+/device500/value5",
        "site5/#",
        "+/+/nothing",
        "nothing/#",
        "#",
    ] {
        let mut runs: Vec<_> = (0..REPETITIONS).map(|_| core.replay(filter)).collect();
        runs.sort_unstable();
        let (total, longest, messages) = runs[REPETITIONS / 2];
        let micros = total.as_secs_f64() * 1e6;
        let each =
            if messages == 0 { 0.0 } else { micros / f64::from(u32::try_from(messages).unwrap_or(u32::MAX)) };
        writeln!(
            out,
            "{filter:30} {messages:>9} {micros:>12.1} {each:>14.2} {:>16.1}",
            longest.as_secs_f64() * 1e6
        )?;
    }
    Ok(())
}
