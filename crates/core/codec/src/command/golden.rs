//! Golden tests with the expected bytes of every command. These bytes are stored in Raft logs, so changing them requires a new format
//! version.

mod devices;
mod habits;
mod restarts;
mod tenants;

use core::num::NonZeroU32;

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use quartet_broker::{
    Ack, AckKind, Acknowledge, AdvanceTime, BacklogId, BacklogMeasure, Boot, BudgetBasis, ChangeLink,
    ClusterCommand, Command, Configure, Connect, ConnectionCommand, ConnectionId, Delivery, Disconnect,
    EndSession, FilterRequest, JobAction, JobChange, JobFailure, LinkChange, LoadAccess, LogIndex, Mark,
    Message, MessageHandle, NodeCounts, NodeDown, NodeGauges, NodeId, NodeUp, Origin, Principal, Publish,
    PublishKey, PublishOnce, PublishSystem, PublishVerdict, QueueName, QueueRule, RaiseBudget, Refill,
    RefillPart, RemoveRetained, ReportDisk, ReportNode, ReportRefusal, ReportRoom, RuleHolder, SessionSlot,
    SetDate, SetQueueRule, Settings, Subscribe, TakeLink, Timestamp, Unsubscribe, Upgrade, VoteDigest,
    WhenPublishDenied, WhenQueueFull, Will,
};
use quartet_packet::{
    PacketId, PublishProperties, PublishProperty, QoS, ReasonCode, RetainHandling, SubscriptionOptions,
    Topic, TopicFilter, Utf8String, Version,
};

use super::strategy::{ORIGIN, cluster_command, connection_command};
use super::{
    decode_cluster_command, decode_connection_command, encode_cluster_command, encode_connection_command,
};

const CONNECTION: ConnectionId = ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: 300 };
const SESSION: SessionSlot = SessionSlot(5);

fn text(text: &'static str) -> Utf8String {
    Utf8String::from_bytes(Bytes::from_static(text.as_bytes())).expect("valid")
}

fn id(id: u16) -> PacketId {
    PacketId::new(id).expect("valid")
}

#[track_caller]
fn golden(command: impl Into<Command>, expected: &[u8]) {
    let command = command.into();
    assert_eq!(&encoded(&command)[..], expected, "{command:?}");
    assert_eq!(again(&command), command);
}

fn encoded(command: &Command) -> BytesMut {
    let mut encoded = BytesMut::new();
    match command {
        Command::Connection(command) => encode_connection_command(command, &mut encoded),
        Command::Cluster(command) => encode_cluster_command(command, &mut encoded),
    }
    encoded
}

/// Encodes and decodes a command.
fn again(command: &Command) -> Command {
    let bytes = encoded(command).freeze();
    match command {
        Command::Connection(_) => decode_connection_command(ORIGIN, bytes).expect("valid").into(),
        Command::Cluster(_) => decode_cluster_command(bytes).expect("valid").into(),
    }
}

#[test]
fn connect() {
    let connect = Connect {
        connection: CONNECTION,
        read_at: LogIndex(1000),
        client_id: text("cl"),
        principal: Principal(text("p")),
        version: Version::V5,
        clean_start: true,
        session_expiry: 60,
        receive_maximum: 65_535,
        will: None,
        address: None,
        maximum_packet_size: None,
        login: Default::default(),
        grants: Default::default(),
        certificate: None,
    };
    golden(
        ConnectionCommand::Connect(connect.clone()),
        b"\x01\xac\x02\xe8\x07\x02cl\x01p\x05\x01\x3c\xff\xff\x03\x00",
    );
    let message = Message {
        topic: Topic::try_from("w").expect("valid"),
        qos: QoS::AtLeastOnce,
        retain: true,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: Bytes::from_static(b"gone"),
        published_by: None,
        id: None,
    };
    golden(
        ConnectionCommand::Connect(Connect { will: Some(Will { message, delay_interval: 130 }), ..connect }),
        b"\x01\xac\x02\xe8\x07\x02cl\x01p\x05\x01\x3c\xff\xff\x03\x01\x82\x01\x05\x01w\x04gone",
    );
}

#[test]
fn disconnect() {
    let disconnect = Disconnect {
        connection: CONNECTION,
        session: SESSION,
        session_expiry: Some(200),
        will_due: true,
        reason: None,
        by_client: false,
    };
    golden(ConnectionCommand::Disconnect(disconnect.clone()), b"\x02\xac\x02\x05\x03\xc8\x01");
    golden(
        ConnectionCommand::Disconnect(Disconnect { session_expiry: None, will_due: false, ..disconnect }),
        b"\x02\xac\x02\x05\x00",
    );
}

#[test]
fn publish() {
    let message = Message {
        topic: Topic::try_from("a/b").expect("valid"),
        qos: QoS::ExactlyOnce,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: Bytes::from_static(b"hello"),
        published_by: None,
        id: None,
    };
    let publish = Publish {
        connection: CONNECTION,
        session: SESSION,
        packet_id: Some(id(0x0102)),
        message: message.clone(),
        verdict: PublishVerdict::Admit,
        dup: false,
        key: None,
        marks: Default::default(),
    };
    golden(ConnectionCommand::Publish(publish.clone()), b"\x03\xac\x02\x05\x01\x02\x00\x02\x03a/b\x05hello");
    golden(
        ConnectionCommand::Publish(Publish {
            packet_id: None,
            message: Message { qos: QoS::AtMostOnce, retain: true, ..message.clone() },
            ..publish.clone()
        }),
        b"\x03\xac\x02\x05\x00\x00\x00\x04\x03a/b\x05hello",
    );
    let message = Message {
        retain: true,
        message_expiry: Some(9),
        properties: PublishProperties::new([PublishProperty::PayloadFormatIndicator(true)]).expect("valid"),
        ..message
    };
    golden(
        ConnectionCommand::Publish(Publish {
            message,
            verdict: PublishVerdict::Refuse(ReasonCode::NotAuthorized),
            ..publish
        }),
        b"\x03\xac\x02\x05\x01\x02\x87\x1e\x03a/b\x09\x02\x01\x01\x05hello",
    );
}

#[test]
fn acknowledge() {
    let ack = |kind, packet_id, reason| Ack { kind, packet_id: id(packet_id), reason };
    let many = (1..=1000).map(|packet_id| ack(AckKind::PubRec, packet_id, ReasonCode::Success)).collect();
    golden(
        ConnectionCommand::Acknowledge(Acknowledge {
            connection: CONNECTION,
            session: SESSION,
            acks: many,
            reader_window: None,
        }),
        // Run-length encoding fits the command with a thousand consecutive acknowledgements into eleven bytes.
        b"\x04\xac\x02\x05\xe8\x07\x09\x00\x01\xe7\x07",
    );
    let acks = vec![
        ack(AckKind::PubAck, 7, ReasonCode::Success),
        ack(AckKind::PubRel, 65_535, ReasonCode::Success),
        ack(AckKind::PubRel, 1, ReasonCode::Success),
        ack(AckKind::PubComp, 2, ReasonCode::PacketIdentifierNotFound),
        ack(AckKind::Discard, 3, ReasonCode::Success),
        ack(AckKind::Replayed, 1, ReasonCode::Success),
        ack(AckKind::Withheld, 4, ReasonCode::Success),
    ];
    golden(
        ConnectionCommand::Acknowledge(Acknowledge { connection: CONNECTION, session: SESSION, acks, reader_window: None }),
        b"\x04\xac\x02\x05\x07\x00\x00\x07\x0a\xff\xff\x01\x13\x00\x02\x92\x04\x00\x03\x05\x00\x01\x06\x00\x04",
    );
}

#[test]
fn subscribe() {
    let options = SubscriptionOptions {
        qos: QoS::AtLeastOnce,
        no_local: true,
        retain_as_published: true,
        retain_handling: RetainHandling::DoNotSend,
    };
    let subscribe = Subscribe {
        connection: CONNECTION,
        session: SESSION,
        packet_id: id(9),
        subscription_identifier: NonZeroU32::new(200),
        filters: vec![
            FilterRequest::Admit(TopicFilter::try_from("a/#").expect("valid"), options),
            FilterRequest::Refuse(ReasonCode::TopicFilterInvalid),
        ],
    };
    golden(
        ConnectionCommand::Subscribe(subscribe),
        b"\x05\xac\x02\x05\x00\x09\xc8\x01\x02\x2d\x03a/#\xff\x8f",
    );
}

#[test]
fn unsubscribe() {
    let unsubscribe = Unsubscribe {
        connection: CONNECTION,
        session: SESSION,
        packet_id: id(9),
        filters: vec![text("a"), text("")],
    };
    golden(ConnectionCommand::Unsubscribe(unsubscribe), b"\x06\xac\x02\x05\x00\x09\x02\x01a\x00");
}

#[test]
fn cluster_commands_encode_to_the_expected_bytes() {
    let origin = Origin { node: NodeId(2), boot: Boot(130) };
    golden(ClusterCommand::NodeUp(NodeUp { origin }), b"\x10\x02\x82\x01");
    golden(ClusterCommand::NodeDown(NodeDown { origin }), b"\x11\x02\x82\x01");
    golden(ClusterCommand::AdvanceTime(AdvanceTime), b"\x12");
    let settings = Settings {
        maximum_inflight: 1,
        maximum_queued_messages: 2,
        maximum_queued_bytes: 3,
        queue_qos0_messages: true,
        maximum_session_expiry: 4,
        session_expiry_before_v5: 11,
        maximum_sessions: 5,
        maximum_user_sessions: 12,
        maximum_user_connections: 13,
        maximum_user_queued_messages: 14,
        maximum_user_queued_bytes: 15,
        maximum_subscriptions: 6,
        maximum_subscription_bytes: 16,
        maximum_shared_subscriptions: 7,
        maximum_retained_messages: 300,
        maximum_retained_bytes: 10,
        maximum_user_retained_messages: 17,
        maximum_user_retained_bytes: 18,
        work_per_entry: 8,
        remembered_ends: 9,
        ..Settings::default()
    };
    let newer = Settings {
        copy_for_each_identifier: true,
        when_publish_denied: WhenPublishDenied::Acknowledge,
        control_characters_in_properties: false,
        ..settings.clone()
    };
    let all = Settings {
        recognise_repetitions: false,
        when_queue_full: WhenQueueFull::Refuse,
        events: true,
        ..newer.clone()
    };
    golden(ClusterCommand::Configure(Configure::new(Settings::default(), 4)), b"\x20\x00");
    golden(
        ClusterCommand::Configure(Configure::new(all, 4)),
        b"\x20\x1a\x01\x01\x02\x02\x03\x03\x04\x01\x05\x04\x06\x0b\x07\x05\x08\x0c\x09\x0d\x0a\x0e\x0b\x0f\x0c\x06\x0d\x10\
          \x0e\x07\x0f\xac\x02\x10\x0a\x11\x11\x12\x12\x13\x08\x14\x09\x15\x00\x16\x01\x17\x01\x18\x01\x19\x00\x1a\x01",
    );
    golden(
        ClusterCommand::Configure(Configure::new(settings, 3)),
        b"\x13\x01\x02\x03\x01\x04\x0b\x05\x0c\x0d\x0e\x0f\x06\x10\x07\xac\x02\x0a\x11\x12\x08\x09",
    );
    golden(
        ClusterCommand::Configure(Configure::new(newer, 3)),
        b"\x13\x01\x02\x03\x01\x04\x0b\x05\x0c\x0d\x0e\x0f\x06\x10\x07\xac\x02\x0a\x11\x12\x08\x09\x01\x01\x00\x01\x00",
    );
    golden(ClusterCommand::Upgrade(Upgrade { cluster_version: 300 }), b"\x14\xac\x02");
    golden(
        ClusterCommand::VoteDigest(VoteDigest {
            node: NodeId(1),
            index: LogIndex(128),
            digest: 0x0102_0304_0506_0708,
        }),
        b"\x15\x01\x80\x01\x01\x02\x03\x04\x05\x06\x07\x08",
    );
    golden(
        ClusterCommand::ReportNode(ReportNode {
            origin: Origin { node: NodeId(3), boot: Boot(5) },
            since: Boot(4),
            number: 300,
            name: text("n"),
            version: text("1.0"),
            counts: NodeCounts::from_values([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]),
            gauges: NodeGauges { uptime: 12, clients: 13, heap: 14, heap_maximum: 15 },
        }),
        b"\x16\x03\x05\x04\xac\x02\x01n\x031.0\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f",
    );
    golden(ClusterCommand::ReportDisk(ReportDisk { origin, short: true }), b"\x19\x02\x82\x01\x01");
    golden(
        ClusterCommand::PublishSystem(PublishSystem { leader: NodeId(3), term: 7, interval: 10_000 }),
        b"\x17\x03\x07\x90\x4e",
    );
    golden(
        ClusterCommand::LoadAccess(LoadAccess {
            text: "default deny".into(),
            replaces: LogIndex(300),
            from_file: true,
        }),
        b"\x18\xac\x02\x01\x0cdefault deny",
    );
    golden(
        ClusterCommand::EndSession(EndSession { client_id: text("bob"), last_connect: LogIndex(300) }),
        b"\x1a\x03bob\xac\x02",
    );
    golden(
        ClusterCommand::RemoveRetained(RemoveRetained {
            messages: vec![
                (Topic::try_from("a/b").expect("valid"), 7),
                (Topic::try_from("c").expect("valid"), 300),
            ],
        }),
        b"\x1b\x02\x03a/b\x07\x01c\xac\x02",
    );
}

#[test]
fn link_commands_encode_to_the_expected_bytes() {
    let change =
        |change| ClusterCommand::ChangeLink(ChangeLink { name: text("db"), read_at: LogIndex(5), change });
    let (filters, options) =
        (vec!["a/#".try_into().expect("valid")], SubscriptionOptions::new(QoS::AtLeastOnce));
    golden(
        change(LinkChange::Define {
            definition: "{}".into(),
            filters,
            options,
            tenants: quartet_broker::LinkTenants::default(),
        }),
        b"\x1c\x02db\x05\x01\x02{}\x01\x01\x03a/#",
    );
    golden(change(LinkChange::Rename(text("n"))), b"\x1c\x02db\x05\x09\x01n");
    golden(change(LinkChange::Pause), b"\x1c\x02db\x05\x02");
    golden(change(LinkChange::Resume), b"\x1c\x02db\x05\x03");
    golden(change(LinkChange::Remove), b"\x1c\x02db\x05\x04");
    let jobs = |jobs| change(LinkChange::Jobs(9, jobs));
    let failed = Delivery {
        mark: Mark::Failed(1, 2, JobFailure::Timeout),
        ..Delivery::new(MessageHandle(3).in_backlog(), QoS::AtLeastOnce, 4)
    };
    golden(
        jobs(JobChange::Failed(JobAction::Retry, vec![(8, failed)])),
        b"\x1c\x02db\x05\x07\x09\x01\0\x01\x03\x01\x06\0\0\0\0\0\0\0\x01\x02\x01\x06\x04\x08",
    );
    golden(jobs(JobChange::Current(JobAction::Purge, vec![8])), b"\x1c\x02db\x05\x07\x09\x02\x01\x01\x08");
    golden(jobs(JobChange::PurgeFailed), b"\x1c\x02db\x05\x07\x09\x03");
    golden(jobs(JobChange::PurgeAll), b"\x1c\x02db\x05\x07\x09\x04");
    golden(
        change(LinkChange::Note(quartet_broker::LinkNote { key: "k".into(), value: "v".into() })),
        b"\x1c\x02db\x05\x08\x01k\x01v",
    );
    golden(change(LinkChange::Skip(9)), b"\x1c\x02db\x05\x05\x09");
    let runner = ConnectionId { node: NodeId(1), boot: Boot(2), serial: 3 };
    golden(
        ClusterCommand::TakeLink(TakeLink { name: text("db"), runner, read_at: LogIndex(5), window: 300 }),
        b"\x1d\x02db\x01\x02\x03\x05\xac\x02",
    );
    let message = Message {
        topic: "t".try_into().expect("valid"),
        qos: QoS::ExactlyOnce,
        retain: false,
        message_expiry: None,
        properties: Default::default(),
        payload: "hi".into(),
        published_by: None,
        id: None,
    };
    let of_operator = PublishOnce {
        requester: runner,
        key: PublishKey(*b"0123456789abcdef"),
        content: 7,
        valid_until: Timestamp(9),
        message,
        login: None,
        scope: quartet_broker::KeyScope::Earlier,
    };
    let bytes = b"\x1e\x01\x02\x030123456789abcdef\0\0\0\0\0\0\0\x07\x09\x02\x01t\x02hi";
    golden(ClusterCommand::PublishOnce(of_operator.clone()), bytes);
    golden(
        ClusterCommand::PublishOnce(PublishOnce { login: Some(Default::default()), ..of_operator }),
        &[bytes, &b"\0\0"[..]].concat(),
    );
    let [client_id, user, address, action, reason] = ["c", "u", "a", "b", "r"].map(text);
    golden(
        ClusterCommand::ReportRefusal(ReportRefusal { client_id, user, address, action, reason }),
        b"\x1f\x01c\x01u\x01a\x01b\x01r",
    );
}

#[test]
fn stream_work_queue_and_delayed_message_commands_encode_to_the_expected_bytes() {
    use quartet_broker::{
        CancelDelayed, CollectorRules, Due, History, HistoryRequest, Mark, PublishDue, StreamRules,
        TopicSignature,
    };
    let filter = TopicFilter::try_from("#").expect("valid");
    let rules = CollectorRules::Stream(StreamRules { filters: vec![filter.clone()], keep: 7, maximum: 8 });
    golden(
        ClusterCommand::ChangeLink(ChangeLink {
            name: text("s"),
            read_at: LogIndex(5),
            change: LinkChange::Collect(rules),
        }),
        b"\x1c\x01s\x05\x06\x01\x01\x01#\x07\x08",
    );
    let request = HistoryRequest {
        session: SessionSlot(1),
        backlog: BacklogId(2),
        unread: 3..4,
        since: Timestamp(5),
        last: 6,
        filter,
        count: 7,
    };
    let marks = [Mark::Position(3), Mark::Topic(TopicSignature::new(1, 2)), Mark::Key(3), Mark::Attempt(4)];
    let items = marks
        .map(|mark| Delivery { mark, ..Delivery::new(MessageHandle(0).in_backlog(), QoS::AtLeastOnce, 9) })
        .into();
    let bytes: [&[u8]; 5] = [
        b"\x25\x01\x02\x03\x04\x05\x06\x01#\x07\x08\x04",
        b"\x03\x01\x02\x03\0\x09",
        b"\x03\x01\x01\0\0\0\0\0\0\0\x01\0\0\0\x02\0\x09",
        b"\x03\x01\x03\0\0\0\0\0\0\0\x03\0\x09",
        b"\x03\x01\x04\x04\0\x09",
    ];
    golden(ClusterCommand::History(History { request, until: 8, items }), &bytes.concat());
    let message = crate::message::decode_message(Bytes::from_static(b"\x01\x01t\x01p")).expect("valid");
    let messages = [Due::Delayed, Due::DeadLetter { queue: SessionSlot(2), key: 3 }]
        .map(|due| (due, MessageHandle(4), message.clone()))
        .into();
    golden(
        ClusterCommand::PublishDue(PublishDue { messages }),
        b"\x26\x02\0\x04\x01\x01t\x01p\x01\x02\0\0\0\0\0\0\0\x03\x04\x01\x01t\x01p",
    );
    golden(ClusterCommand::CancelDelayed(CancelDelayed { numbers: vec![5, 6] }), b"\x27\x02\x05\x06");
}

#[test]
fn backlog_commands_encode_to_the_expected_bytes() {
    let items =
        [5, 7].map(|number| Delivery::new(MessageHandle(number).in_backlog(), QoS::AtLeastOnce, 3)).into();
    let part =
        RefillPart { queue: QueueName::Session(SessionSlot(4)), backlog: BacklogId(2), from: 9, items };
    golden(
        ClusterCommand::Refill(Refill { parts: vec![part] }),
        b"\x21\x01\x01\x04\x02\x09\x02\x01\x0a\x03\x01\x04\x03",
    );
    let (origin, measured) = (
        Origin { node: NodeId(1), boot: Boot(2) },
        Some(BacklogMeasure { index: LogIndex(3), live: 4, balance: 5 }),
    );
    golden(
        ClusterCommand::ReportRoom(ReportRoom {
            origin,
            disk: 300,
            short_of_memory: true,
            measured,
            memory: 0,
        }),
        b"\x22\x01\x02\xac\x02\x01\x01\x03\x04\x05",
    );
    golden(
        ClusterCommand::NoteSite(quartet_broker::NoteSite::Decide(quartet_broker::ForkDecision::Yielded)),
        b"\x2b\x00\x02",
    );
    golden(ClusterCommand::SetDate(SetDate { at: Timestamp(1), date: Timestamp(300) }), b"\x29\x01\xac\x02");
    golden(
        ClusterCommand::RaiseBudget(RaiseBudget(BudgetBasis { disk: 300, node: NodeId(2) })),
        b"\x28\xac\x02\x02",
    );
    let rule = QueueRule { messages: Some(7), when_full: Some(WhenQueueFull::Keep), ..QueueRule::default() };
    golden(
        ClusterCommand::SetQueueRule(SetQueueRule {
            holder: RuleHolder::User(text("u")),
            rule,
            read_at: LogIndex(8),
        }),
        b"\x23\x01\x01u\x01\x07\0\0\x01\x03\x08",
    );
}

proptest! {
    #[test]
    fn any_connection_command_round_trips_through_encoding(command in connection_command()) {
        let command = Command::from(command);
        prop_assert_eq!(again(&command), command);
    }

    #[test]
    fn any_cluster_command_round_trips_through_encoding(command in cluster_command()) {
        let command = Command::from(command);
        prop_assert_eq!(again(&command), command);
    }

    #[test]
    fn arbitrary_bytes_are_rejected_or_decode_to_a_command_that_round_trips(bytes in proptest::collection::vec(any::<u8>(), 0..64), kind in 0..37_u8) {
        let mut hostile = vec![kind];
        hostile.extend(bytes);
        let hostile = Bytes::from(hostile);
        // If the random bytes decode to a command, that command must survive encoding and decoding unchanged.
        let numbered = decode_connection_command(ORIGIN, hostile.clone()).map(Command::from);
        for command in [numbered, decode_cluster_command(hostile).map(Command::from)].into_iter().flatten() {
            prop_assert_eq!(again(&command), command);
        }
    }

    #[test]
    fn decoding_a_corrupted_or_truncated_command_never_panics(command in connection_command(), at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut changed = encoded(&command.clone().into());
        let at = at.index(changed.len());
        changed[at] = byte;
        let bytes = changed.freeze();
        let cut = bytes.slice(..at);
        // A command truncated just before its optional trailing fields still decodes, as the form that an older release writes.
        if let Ok(older) = decode_connection_command(ORIGIN, cut.clone()) {
            prop_assert_ne!(&older, &command);
            prop_assert!(cut.starts_with(&encoded(&older.into())));
        }
        decode_connection_command(ORIGIN, bytes).ok();
    }
}

#[test]
fn command_with_huge_element_count_is_rejected_without_allocating_for_it() {
    // An acknowledge that claims 2^60 acknowledgements, a subscribe that claims 2^40 filters.
    let acknowledge = b"\x04\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\x0f";
    let subscribe = b"\x05\x01\x01\x00\x09\x00\xff\xff\xff\xff\xff\x1f";
    for hostile in [&acknowledge[..], &subscribe[..]] {
        assert!(decode_connection_command(ORIGIN, Bytes::copy_from_slice(hostile)).is_err());
    }
}

#[test]
fn relay_command_encodes_to_the_expected_bytes() {
    use quartet_broker::{Partition, PublishedBy, Relay, RelaySink, RelaySource, RelayStep};
    let message = Message {
        topic: "t".try_into().expect("valid"),
        qos: QoS::AtLeastOnce,
        retain: false,
        message_expiry: None,
        properties: Default::default(),
        payload: "p".into(),
        published_by: Some(
            PublishedBy {
                client_id: text("c"),
                user: text("u"),
                is_republished: true,
                saved_at: None,
                key: None,
            }
            .into(),
        ),
        id: None,
    };
    let step = |source, sink, messages| RelayStep { source, sink, messages };
    let steps = vec![
        step(RelaySource::Message(id(9)), RelaySink::Link(Timestamp(7)), vec![message]),
        step(RelaySource::Position(6), RelaySink::DeadLetters, Vec::new()),
        step(
            RelaySource::Offset(Partition { topic: text("k"), number: 2 }, 8),
            RelaySink::Subscribers,
            Vec::new(),
        ),
        step(RelaySource::Retained, RelaySink::Subscribers, Vec::new()),
    ];
    golden(
        ConnectionCommand::Relay(Relay { connection: CONNECTION, session: SESSION, steps }),
        b"\x07\xac\x02\x05\x04\x01\x00\x09\x03\x07\x01\x61\x01t\x01p\x01c\x01u\x02\x06\x02\x00\x03\x01k\x02\x08\x01\x00\x04\x01\x00",
    );
    let steps = vec![step(RelaySource::Position(6), RelaySink::SideQueue(Timestamp(7)), Vec::new())];
    golden(
        ConnectionCommand::Relay(Relay { connection: CONNECTION, session: SESSION, steps }),
        b"\x07\xac\x02\x05\x01\x02\x06\x04\x07\x00",
    );
}

#[test]
fn connect_with_login_or_token_grants_encodes_to_the_expected_bytes() {
    use quartet_broker::{Login, SecretId};
    let connect = Connect {
        connection: CONNECTION,
        read_at: LogIndex(7),
        client_id: text("c"),
        principal: Principal(text("u")),
        version: Version::V5,
        clean_start: false,
        session_expiry: 0,
        receive_maximum: 1,
        will: None,
        address: None,
        maximum_packet_size: None,
        login: Login { tenant: None, address: Some([192, 0, 2, 7].into()), secret: Some(SecretId(9)) },
        grants: Default::default(),
        certificate: None,
    };
    golden(ConnectionCommand::Connect(connect.clone()), b"\x01\xac\x02\x07\x01c\x01u\x05\x00\x00\x01\x00\x00\x00\x01\x04\xc0\x00\x02\x07\x01\0\0\0\0\0\0\0\x09");
    let login = Login { tenant: Some(crate::registry::samples::TENANT), ..Login::default() };
    golden(
        ConnectionCommand::Connect(Connect { login, ..connect.clone() }),
        b"\x01\xac\x02\x07\x01c\x01u\x05\x00\x00\x01\x00\x00\x00\xff\x07\x00\x00",
    );

    let grants = quartet_acl::AccessList::granting([], []).expect("a list");
    let bare = Connect { login: Login::default(), ..connect };
    let with_grants = ConnectionCommand::Connect(Connect { grants: grants.clone(), ..bare });
    golden(with_grants, b"\x01\xac\x02\x07\x01c\x01u\x05\x00\x00\x01\x00\x00\x00\x00\x00\x0ddefault deny\n");
    let set = quartet_broker::SetGrants { connection: CONNECTION, session: SessionSlot(1), grants };
    golden(ConnectionCommand::SetGrants(set), b"\x08\xac\x02\x01\x0ddefault deny\n");
}

#[test]
fn user_ban_and_token_changes_encode_to_the_expected_bytes() {
    use quartet_broker::RegistryChange::{
        AddToken, EditUsers, Failed, Record, RemoveToken, RemoveUser, SignOut, Unban,
    };
    use quartet_broker::{
        BanTarget, ChangeRegistry, CookieId, Expects, RegistryChange, SecretEdit, SecretHash, UserEdit,
    };

    use crate::registry::samples::{BAN, DEED, audit_action, ban, token, token_bytes};
    let edit = |secret| UserEdit { name: "u".into(), secret, ..UserEdit::default() };
    let hash = || SecretHash::Text("h".into());
    let whole = UserEdit {
        expects: Expects::Present,
        groups: Some(["g"].into_iter().collect()),
        is_disabled: Some(true),
        until: Some(None),
        client_ids: Some(vec!["c".into()]),
        only_own_client_ids: Some(false),
        note: Some("n".into()),
        ..edit(Some(SecretEdit::Rotate(hash(), Some(Timestamp(9)))))
    };
    let secrets =
        [SecretEdit::Replace(hash()), SecretEdit::IfNone(hash()), SecretEdit::EndOld, SecretEdit::EndAll];
    let others = [&b"\x01\x01\x01h"[..], b"\x03\x01\x01h", b"\x04", b"\x05"]
        .map(|secret| [b"\x01u\x00", secret, &[0; 6]].concat());
    let changes: [(RegistryChange, &[&[u8]]); 15] = [
        (EditUsers(vec![whole]), &[b"\x01\x01\x01u\x02\x02\x01\x01h\x01\x09\x01\x01\x01g\x01\x01\x01\x00\x01\x01\x01c\x01\x00\x01\x01n"]),
        (EditUsers(secrets.map(Some).map(edit).into()), &[b"\x01\x04", &others.concat()]),
        (RemoveUser("u".into()), &[b"\x02\x01u"]),
        (RegistryChange::Ban(ban()), &[b"\x03", BAN]),
        (Unban(BanTarget::ClientId("c".into())), &[b"\x04\x00\x01c"]),
        (Unban(BanTarget::User("u".into())), &[b"\x04\x01\x01u"]),
        (AddToken(token()), &[b"\x05", &token_bytes()]),
        (AddToken(quartet_broker::ApiToken { groups: ["g".into()].into(), ..*token() }.into()), &[b"\x05", &token_bytes(), b"\x01\x01g"]),
        (AddToken(quartet_broker::ApiToken { groups: ["g".into()].into(), prefix: "p".into(), ..*token() }.into()), &[b"\x05", &token_bytes(), b"\x01\x01g\x01p"]),
        (RegistryChange::Annotate(vec![quartet_broker::AnnotationKind::AppliedFile.of("o")], Some("h".into())), &[b"\x0a\x01\x05\x01o\x01\x01h"]),
        (RemoveToken("t".into()), &[b"\x06\x01t"]),
        (SignOut(CookieId([3; 16]), Timestamp(9)), &[b"\x07", &[3; 16], b"\x09"]),
        (RegistryChange::RemoveUsers(vec!["u".into()]), &[b"\x0b\x01\x01u"]),
        (Record, &[b"\x08"]),
        (Failed(9), &[b"\x09\x09"]),
    ];
    for (change, bytes) in changes {
        let command = ChangeRegistry {
            request: 1,
            valid_until: Timestamp(3),
            asked_at: Timestamp(2),
            action: Some(audit_action().into()),
            change,
        };
        golden(
            ClusterCommand::ChangeRegistry(command),
            &[b"\x24\0\0\0\0\0\0\0\x01\x03\x02\x01", DEED, &bytes.concat()].concat(),
        );
    }
}
