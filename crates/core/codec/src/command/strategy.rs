//! Random commands for property tests.

use core::num::NonZeroU32;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use quartet_broker::{
    Ack, AckKind, Acknowledge, AdvanceTime, Boot, ClusterCommand, Configure, Connect, ConnectionCommand,
    ConnectionId, Disconnect, EndSession, FilterRequest, LineTurn, LoadAccess, LogIndex, Message,
    NEWEST_CLUSTER_VERSION, NodeCounts, NodeDown, NodeGauges, NodeId, NodeUp, Origin, Principal, Publish,
    PublishMarks, PublishSystem, PublishVerdict, RemoveRetained, ReportDisk, ReportNode, SETTINGS,
    SessionSlot, Settings, Subscribe, Unsubscribe, Upgrade, VoteDigest, Will,
};
use quartet_packet::{
    PacketId, PublishProperties, PublishProperty, QoS, ReasonCode, RetainHandling, SubscriptionOptions,
    Topic, TopicFilter, Utf8String, Version,
};

/// The node and boot that all generated connection commands come from.
pub(crate) const ORIGIN: Origin = Origin { node: NodeId(3), boot: Boot(9) };

fn text() -> impl Strategy<Value = Utf8String> {
    "[a-zé/]{0,12}".prop_map(|text| Utf8String::from_bytes(Bytes::from(text)).unwrap())
}

fn packet_id() -> impl Strategy<Value = PacketId> {
    // Favour both ends of the range, because a run of consecutive packet identifiers wraps from 65,535 to 1.
    prop_oneof![1..=4_u16, 65_532..=65_535_u16, 1..=u16::MAX].prop_map(|id| PacketId::new(id).unwrap())
}

fn reason() -> impl Strategy<Value = ReasonCode> {
    any::<u8>().prop_map(|code| ReasonCode::from_u8(code).unwrap_or(ReasonCode::Success))
}

fn refusal() -> impl Strategy<Value = ReasonCode> {
    (0x80..=0xa2_u8).prop_map(|code| ReasonCode::from_u8(code).unwrap_or(ReasonCode::NotAuthorized))
}

fn qos() -> impl Strategy<Value = QoS> {
    (0..3_u8).prop_map(|qos| QoS::from_u8(qos).unwrap())
}

fn connection() -> impl Strategy<Value = ConnectionId> {
    any::<u64>().prop_map(|serial| ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial })
}

fn slot() -> impl Strategy<Value = SessionSlot> {
    any::<u32>().prop_map(SessionSlot)
}

pub(crate) fn message() -> impl Strategy<Value = Message> {
    let properties = vec((text(), text()), 0..3).prop_map(|pairs| {
        let pairs = pairs.into_iter().map(|(name, value)| PublishProperty::UserProperty(name, value));
        PublishProperties::new(pairs).unwrap()
    });
    ("[a-z/]{1,12}", qos(), any::<bool>(), option::of(any::<u32>()), properties, vec(any::<u8>(), 0..300))
        .prop_map(|(topic, qos, retain, message_expiry, properties, payload)| Message {
            topic: Topic::try_from(topic.as_str()).unwrap(),
            qos,
            retain,
            message_expiry,
            properties,
            payload: payload.into(),
            published_by: None,
            id: None,
        })
}

fn connect() -> impl Strategy<Value = ConnectionCommand> {
    let version = prop_oneof![Just(Version::V3_1), Just(Version::V3_1_1), Just(Version::V5)];
    let will =
        (message(), any::<u32>()).prop_map(|(message, delay_interval)| Will { message, delay_interval });
    let numbers = (any::<u32>(), any::<u16>());
    (connection(), any::<u64>(), text(), text(), version, any::<bool>(), numbers, option::of(will)).prop_map(
        |(connection, read_at, client_id, principal, version, clean_start, numbers, will)| {
            let (session_expiry, receive_maximum) = numbers;
            ConnectionCommand::Connect(Connect {
                connection,
                read_at: LogIndex(read_at),
                client_id,
                principal: Principal(principal),
                version,
                clean_start,
                session_expiry,
                receive_maximum,
                will,
                address: None,
                maximum_packet_size: clean_start.then_some(session_expiry),
                login: Default::default(),
                grants: Default::default(),
                certificate: receive_maximum
                    .is_multiple_of(2)
                    .then(|| Box::new(quartet_broker::CertificateSerial::new(&read_at.to_be_bytes()))),
            })
        },
    )
}

fn disconnect() -> impl Strategy<Value = ConnectionCommand> {
    (connection(), slot(), option::of(any::<u32>()), any::<bool>()).prop_map(
        |(connection, session, session_expiry, will_due)| {
            ConnectionCommand::Disconnect(Disconnect {
                connection,
                session,
                session_expiry,
                will_due,
                reason: None,
                by_client: session_expiry.is_some(),
            })
        },
    )
}

fn publish() -> impl Strategy<Value = ConnectionCommand> {
    let refusal = refusal().prop_filter("a code of PUBACK", |code| *code != ReasonCode::TopicAliasInvalid);
    let verdict = prop_oneof![
        Just(PublishVerdict::Admit),
        Just(PublishVerdict::StaleAlias),
        refusal.prop_map(PublishVerdict::Refuse)
    ];
    (connection(), slot(), packet_id(), message(), verdict).prop_map(
        |(connection, session, packet_id, message, verdict)| {
            let packet_id = (message.qos != QoS::AtMostOnce).then_some(packet_id);
            ConnectionCommand::Publish(Publish {
                connection,
                session,
                packet_id,
                message,
                verdict,
                dup: session.0 % 2 == 0,
                key: None,
                marks: PublishMarks {
                    is_resent_by_alias: session.0 % 3 == 0,
                    has_key_in_properties: false,
                    turn: [LineTurn::None, LineTurn::First, LineTurn::Next, LineTurn::Aside]
                        [session.0 as usize % 4],
                    has_expired: session.0 % 5 == 0,
                    is_outdated: session.0 % 7 == 0,
                    is_refused_when_full: session.0 % 11 == 0,
                },
            })
        },
    )
}

fn ack() -> impl Strategy<Value = Ack> {
    let kind = prop_oneof![
        Just(AckKind::PubAck),
        Just(AckKind::PubRec),
        Just(AckKind::PubRel),
        Just(AckKind::PubComp),
        Just(AckKind::Discard),
        Just(AckKind::Replayed),
        Just(AckKind::LeftOut),
        Just(AckKind::Batch),
        Just(AckKind::AnswerWindow),
        Just(AckKind::CloseWindow),
        Just(AckKind::Behind),
        Just(AckKind::Silent),
        Just(AckKind::Withheld)
    ];
    let reason = prop_oneof![4 => Just(ReasonCode::Success), 1 => reason()];
    (kind, packet_id(), reason).prop_map(|(kind, packet_id, reason)| Ack { kind, packet_id, reason })
}

fn acknowledge() -> impl Strategy<Value = ConnectionCommand> {
    // Generate runs of one to five consecutive packet identifiers, to cover both single and run-length encoded acknowledgements.
    let run = (ack(), 0..5_u16).prop_map(|(first, more)| {
        let id =
            move |by: u16| PacketId::new(first.packet_id.get().wrapping_add(by)).unwrap_or(PacketId::MIN);
        (0..=more).map(move |by| Ack { packet_id: id(by), ..first })
    });
    (connection(), slot(), vec(run, 0..6)).prop_map(|(connection, session, runs)| {
        ConnectionCommand::Acknowledge(Acknowledge {
            connection,
            session,
            acks: runs.into_iter().flatten().collect(),
            reader_window: None,
        })
    })
}

fn options() -> impl Strategy<Value = SubscriptionOptions> {
    (qos(), any::<bool>(), any::<bool>(), 0..3_u8).prop_map(
        |(qos, no_local, retain_as_published, handling)| {
            let retain_handling = RetainHandling::from_u8(handling).unwrap();
            SubscriptionOptions { qos, no_local, retain_as_published, retain_handling }
        },
    )
}

fn subscribe() -> impl Strategy<Value = ConnectionCommand> {
    let filter = "[a-z/]{1,10}".prop_map(|filter| TopicFilter::try_from(filter.as_str()).unwrap());
    let request = prop_oneof![
        3 => (filter, options()).prop_map(|(filter, options)| FilterRequest::Admit(filter, options)),
        1 => refusal().prop_map(FilterRequest::Refuse)
    ];
    (connection(), slot(), packet_id(), option::of(1..268_435_456_u32), vec(request, 0..5)).prop_map(
        |(connection, session, packet_id, identifier, filters)| {
            let subscription_identifier = identifier.and_then(NonZeroU32::new);
            ConnectionCommand::Subscribe(Subscribe {
                connection,
                session,
                packet_id,
                subscription_identifier,
                filters,
            })
        },
    )
}

fn unsubscribe() -> impl Strategy<Value = ConnectionCommand> {
    (connection(), slot(), packet_id(), vec(text(), 0..5)).prop_map(
        |(connection, session, packet_id, filters)| {
            ConnectionCommand::Unsubscribe(Unsubscribe { connection, session, packet_id, filters })
        },
    )
}

/// Generates a random connection command that comes from [`ORIGIN`].
pub(crate) fn connection_command() -> impl Strategy<Value = ConnectionCommand> {
    prop_oneof![connect(), disconnect(), publish(), acknowledge(), subscribe(), unsubscribe()]
}

/// Generates random settings. About half of them keep the value of `Settings::default()`.
pub(crate) fn settings() -> impl Strategy<Value = Settings> {
    let values: Vec<_> = SETTINGS.iter().map(|setting| option::of(0..=setting.max)).collect();
    values.prop_map(|values| {
        let mut settings = Settings::default();
        for (setting, value) in SETTINGS.iter().zip(values) {
            value.and_then(|value| (setting.set)(&mut settings, value));
        }
        settings
    })
}

/// Generates a random cluster-level command.
pub(crate) fn cluster_command() -> impl Strategy<Value = ClusterCommand> {
    let origin = || {
        (any::<u64>(), any::<u64>()).prop_map(|(node, boot)| Origin { node: NodeId(node), boot: Boot(boot) })
    };
    prop_oneof![
        origin().prop_map(|origin| ClusterCommand::NodeUp(NodeUp { origin })),
        origin().prop_map(|origin| ClusterCommand::NodeDown(NodeDown { origin })),
        Just(ClusterCommand::AdvanceTime(AdvanceTime)),
        (settings(), 1..=NEWEST_CLUSTER_VERSION).prop_map(|(settings, cluster_version)| {
            ClusterCommand::Configure(Configure::new(settings, cluster_version))
        }),
        any::<u16>().prop_map(|cluster_version| ClusterCommand::Upgrade(Upgrade { cluster_version })),
        (any::<u64>(), any::<u64>(), any::<u64>()).prop_map(|(node, index, digest)| {
            ClusterCommand::VoteDigest(VoteDigest { node: NodeId(node), index: LogIndex(index), digest })
        }),
        (origin(), any::<u64>(), any::<u64>(), text(), text(), any::<[u64; 11]>(), any::<[u64; 4]>())
            .prop_map(
                |(origin, since, number, name, version, counts, [uptime, clients, heap, heap_maximum])| {
                    ClusterCommand::ReportNode(ReportNode {
                        origin,
                        since: Boot(since),
                        number,
                        name,
                        version,
                        counts: NodeCounts::from_values(counts),
                        gauges: NodeGauges { uptime, clients, heap, heap_maximum },
                    })
                }
            ),
        (origin(), any::<bool>())
            .prop_map(|(origin, short)| { ClusterCommand::ReportDisk(ReportDisk { origin, short }) }),
        (any::<u64>(), any::<u64>(), any::<u32>()).prop_map(|(leader, term, interval)| {
            ClusterCommand::PublishSystem(PublishSystem { leader: NodeId(leader), term, interval })
        }),
        ("\\PC{0,20}", any::<u64>(), any::<bool>()).prop_map(|(text, replaces, from_file)| {
            ClusterCommand::LoadAccess(LoadAccess {
                text: text.into(),
                replaces: LogIndex(replaces),
                from_file,
            })
        }),
        (text(), any::<u64>()).prop_map(|(client_id, at)| {
            ClusterCommand::EndSession(EndSession { client_id, last_connect: LogIndex(at) })
        }),
        vec(("[a-z/]{1,12}", any::<u64>()), 0..5).prop_map(|messages| {
            let topic = |topic: String| Topic::try_from(topic.as_str()).unwrap();
            let messages = messages.into_iter().map(|(name, number)| (topic(name), number)).collect();
            ClusterCommand::RemoveRetained(RemoveRetained { messages })
        }),
    ]
}
