//! Builds the detailed description of one session for operators.

use std::collections::BTreeMap;

use quartet_admin::sessions::{
    Connection, Handshake, Presence, Queue, SessionState, Share, Step, Subscription, Will,
};
use quartet_broker::{
    Device, GroupView, Holding, Inflight, Principal, ReceiverKind, SessionView, Timestamp, UndeliveredCounts,
    UsedSecret,
};
use quartet_packet::TopicFilter;
use quartet_replica::MemberStatus;

use super::clock::rfc3339;
use super::status::node_name;
use crate::backlog;

/// The maximum number of handshakes, and of subscriptions, listed in one response: more than anybody reads, and far less than fits a gRPC
/// message.
const MAXIMUM_LISTED: usize = 10_000;

/// Describes a session for the admin API. `queue` gives its queue's size and limits, `now` is the cluster's replicated time, and `date` its date.
pub fn session(
    view: &SessionView,
    queue: Option<&Holding>,
    now: Timestamp,
    date: Timestamp,
    members: &[MemberStatus],
) -> SessionState {
    let connection = view.connection.map(|connection| Connection {
        node_id: connection.node.0,
        boot: connection.boot.0,
        serial: connection.serial,
        node: node_name(members, connection.node.0),
        since: view.last_connect.0,
    });
    let inbound = view.unreleased.iter().map(|id| handshake(id.get(), Step::AwaitingPubrel));
    let outbound = view.inflight.iter().map(|(id, message)| handshake(id.get(), step(&message.step)));
    let handshakes = view.unreleased.len() + view.inflight.len();
    let subscriptions = view.subscriptions.iter().map(|(filter, one)| {
        let position = view.readings.iter().find(|(other, _)| other == filter).map(|(_, position)| *position);
        Subscription {
            position,
            ..subscription(filter, one, view.groups.iter().find(|group| group.filter == *filter))
        }
    });
    SessionState {
        client_id: view.client_id.as_str().to_owned(),
        user: user(&view.principal),
        kind: kind(view.kind),
        protocol_level: view.version.level().into(),
        connection,
        session_expiry: view.session_expiry,
        expires_in_milliseconds: view.expires_at.map(|at| at.0.saturating_sub(now.0)),
        subscriptions: subscriptions.take(MAXIMUM_LISTED).collect(),
        queue: Queue {
            messages: view.queued_messages,
            bytes: view.queued_bytes,
            overflowed: view.overflowed,
            undelivered: by_reason(&view.undelivered),
            messages_on_disk: queue.map_or(0, |queue| queue.on_disk),
            limits: queue.map(|queue| backlog::limits(queue.limits)),
        },
        handshakes: inbound.chain(outbound).take(MAXIMUM_LISTED).collect(),
        resumed_handshakes: view.resumed_handshakes,
        guessed_packet_ids: view.has_guessed_ids,
        open_resumed_handshakes: view.inflight.iter().map(|(_, message)| u32::from(message.is_resumed)).sum(),
        stuck: view.is_stuck,
        qos2_window: view.reader_window.map(|most| most.min(view.window).into()),
        wait: None,
        keeps_waiting: Vec::new(),
        presence: view.kind.is_created_by_clients().then(|| presence(&view.device, date)),
        traffic: None,
        rate: None,
        handshakes_left_out: left_out(handshakes),
        subscriptions_left_out: left_out(view.subscriptions.len()),
        will: view.will.as_ref().map(|will| Will {
            topic: will.message.topic.as_str().to_owned(),
            qos: will.message.qos.value().into(),
            retain: will.message.retain,
            delay_interval: will.delay_interval,
            due_in_milliseconds: will.due_at.map(|at| at.0.saturating_sub(now.0)),
        }),
    }
}

pub(super) fn presence(device: &Device, date: Timestamp) -> Presence {
    let Device { since, is_earlier, departure, address, secret, certificate } = *device;
    let secret = secret.map(|secret| match secret {
        UsedSecret::Current => "current",
        UsedSecret::Old => "old",
        UsedSecret::Ended => "ended",
    });
    Presence {
        since: since.map(rfc3339),
        for_milliseconds: since.map(|since| date.0.saturating_sub(since.0)),
        earlier: is_earlier,
        reason: departure.map(|departure| departure.name().to_owned()),
        why: departure.map(|departure| departure.why().to_owned()),
        address: address.map(|address| address.to_string()),
        secret: secret.map(str::to_owned),
        certificate: certificate.map(|serial| serial.to_string()),
    }
}

/// One subscription, with its group if it is shared.
pub(super) fn subscription(
    filter: &TopicFilter,
    one: &quartet_broker::Subscription,
    group: Option<&GroupView>,
) -> Subscription {
    Subscription {
        filter: filter.as_str().to_owned(),
        qos: one.options.qos.value().into(),
        no_local: one.options.no_local,
        retain_as_published: one.options.retain_as_published,
        identifier: one.identifier.map_or(0, Into::into),
        position: None,
        share: group.map(|group| Share {
            members: group.consumers,
            messages: group.waiting_messages,
            bytes: group.waiting_bytes,
            overflowed: group.overflowed,
            undelivered: by_reason(&group.undelivered),
        }),
    }
}

pub(super) fn by_reason(counts: &UndeliveredCounts) -> BTreeMap<String, u64> {
    counts.counted().map(|(reason, count)| (reason.name().to_owned(), count)).collect()
}

/// The client's user name. `None` for an anonymous client.
pub(super) fn user(principal: &Principal) -> Option<String> {
    Some(principal.0.as_str().to_owned()).filter(|name| !name.is_empty())
}

pub(super) fn step(inflight: &Inflight) -> Step {
    match inflight {
        Inflight::AwaitingPubAck(_) => Step::AwaitingPuback,
        Inflight::AwaitingPubRec(_) => Step::AwaitingPubrec,
        Inflight::AwaitingPubComp => Step::AwaitingPubcomp,
    }
}

fn handshake(packet_id: u16, step: Step) -> Handshake {
    Handshake { packet_id: packet_id.into(), step: step.into() }
}

fn left_out(count: usize) -> u64 {
    u64::try_from(count.saturating_sub(MAXIMUM_LISTED)).unwrap_or(u64::MAX)
}

/// The name of an internal session's kind, such as a link or a stream. `None` for receivers that belong to MQTT clients.
pub(super) fn kind(kind: ReceiverKind) -> Option<String> {
    (!kind.is_created_by_clients()).then(|| kind.name().to_owned())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_broker::{
        Ack, AckKind, Acknowledge, Boot, Broker, ClusterCommand, CommandNumber, Connect, ConnectionCommand,
        ConnectionId, Disconnect, Effects, FilterRequest, LogIndex, Message, NodeId, NodeUp, Origin,
        Principal, Publish, PublishVerdict, SessionSlot, Settings, Subscribe,
    };
    use quartet_packet::{
        PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
        Version,
    };

    use super::*;

    const ORIGIN: Origin = Origin { node: NodeId(2), boot: Boot(1) };
    const ALICE: ConnectionId = ConnectionId { node: NodeId(2), boot: Boot(1), serial: 1 };
    const SLOT: SessionSlot = SessionSlot(0);

    fn publish(id: u16) -> ConnectionCommand {
        ConnectionCommand::Publish(Publish {
            connection: ALICE,
            session: SLOT,
            packet_id: PacketId::new(id),
            message: Message {
                topic: Topic::try_from("a/b").expect("a topic"),
                qos: QoS::ExactlyOnce,
                retain: false,
                message_expiry: None,
                properties: PublishProperties::default(),
                payload: Bytes::from_static(b"x"),
                published_by: None,
                id: None,
            },
            verdict: PublishVerdict::Admit,
            dup: false,
            key: None,
            marks: Default::default(),
        })
    }

    /// Builds a broker in which alice has published two QoS 2 messages to herself. Both await her PUBREL, and she has sent PUBREC for the
    /// first delivery.
    fn broker() -> Broker {
        let connect = ConnectionCommand::Connect(Connect {
            connection: ALICE,
            read_at: LogIndex(0),
            client_id: Utf8String::try_from("alice").expect("an id"),
            principal: Principal(Utf8String::default()),
            version: Version::V5,
            clean_start: false,
            session_expiry: 60,
            receive_maximum: 10,
            will: Some(quartet_broker::Will {
                message: Message {
                    topic: Topic::try_from("w/alice").expect("a topic"),
                    qos: QoS::AtLeastOnce,
                    retain: false,
                    message_expiry: None,
                    properties: PublishProperties::default(),
                    payload: Bytes::from_static(b"gone"),
                    published_by: None,
                    id: None,
                },
                delay_interval: 20,
            }),
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        });
        let filter = TopicFilter::try_from("a/#").expect("a filter");
        let subscribe = ConnectionCommand::Subscribe(Subscribe {
            connection: ALICE,
            session: SLOT,
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![FilterRequest::Admit(filter, SubscriptionOptions::new(QoS::ExactlyOnce))],
        });
        let received = Ack { kind: AckKind::PubRec, packet_id: PacketId::MIN, reason: ReasonCode::Success };
        let acknowledge = ConnectionCommand::Acknowledge(Acknowledge {
            connection: ALICE,
            session: SLOT,
            acks: vec![received],
            reader_window: None,
        });
        let mut broker = Broker::new(9, Settings::default());
        broker.begin_entry(LogIndex(3), Timestamp(1000));
        broker.apply(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }), &mut Effects::all());
        for (number, command) in (1..).zip([connect, subscribe, publish(7), publish(8), acknowledge]) {
            broker.admit(ORIGIN, CommandNumber(number));
            broker.apply(command, &mut Effects::all());
        }
        broker.end_entry(&mut Effects::all());
        broker
    }

    fn members() -> Vec<MemberStatus> {
        vec![MemberStatus {
            node: NodeId(2),
            name: "node-2".to_owned(),
            peer_address: String::new(),
            client_address: String::new(),
            voter: true,
            stays_learner: false,
            placement: Default::default(),
            standby_lag: None,
            boot: None,
            matched: None,
            silent: None,
            is_behind: false,
        }]
    }

    #[test]
    fn session_description_lists_open_handshakes_subscriptions_and_will() {
        let broker = broker();
        let view = broker.inspect().session("alice").expect("there");
        let session = session(&view, None, broker.time(), broker.date(), &members());
        let connection = session.connection.expect("connected");
        assert_eq!((connection.node.as_str(), connection.since), ("node-2", 3));
        let handshakes: Vec<_> = session.handshakes.iter().map(|one| (one.packet_id, one.step())).collect();
        assert_eq!(
            handshakes,
            [
                (7, Step::AwaitingPubrel),
                (8, Step::AwaitingPubrel),
                (1, Step::AwaitingPubcomp),
                (2, Step::AwaitingPubrec)
            ]
        );
        assert_eq!((session.subscriptions[0].filter.as_str(), session.subscriptions[0].qos), ("a/#", 2));
        assert_eq!(session.expires_in_milliseconds, None);
        let will = session.will.expect("kept");
        assert_eq!((will.topic.as_str(), will.qos, will.delay_interval), ("w/alice", 1, 20));
        assert_eq!(will.due_in_milliseconds, None);
    }

    #[test]
    fn offline_session_reports_the_time_until_its_expiry_and_its_will() {
        let mut broker = broker();
        broker.begin_entry(LogIndex(4), Timestamp(2000));
        broker.admit(ORIGIN, CommandNumber(6));
        let gone = Disconnect::lost(ALICE, SLOT);
        broker.apply(ConnectionCommand::Disconnect(gone), &mut Effects::all());
        broker.end_entry(&mut Effects::all());
        let view = broker.inspect().session("alice").expect("there");
        let session = session(&view, None, Timestamp(12_000), Timestamp(0), &[]);
        assert!(session.connection.is_none());
        assert_eq!(session.expires_in_milliseconds, Some(50_000));
        assert_eq!(session.will.expect("kept").due_in_milliseconds, Some(10_000));
    }
}
