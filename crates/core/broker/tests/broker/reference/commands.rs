//! Builds the broker's commands from the reference model's values.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::*;
use quartet_packet::{
    PacketId, PublishProperties, PublishProperty, QoS, ReasonCode, RetainHandling, SubscriptionOptions,
    TopicFilter, Utf8String,
};

use crate::reference::jobs::{ATTEMPTS, TIMEOUT};
use crate::reference::model::{Answer, DEAD_LETTERS, MESSAGE_EXPIRY, MessageSpec, Model, Sent, Sub, TOPICS};

/// Test payloads are all zeros, so a message is identified by its length: its number is `length % NUMBERS`.
pub(crate) const NUMBERS: usize = 1024;
/// The base size of a large payload, in bytes. Tests identify a message by its length modulo `NUMBERS`, so this is a multiple of that.
pub(crate) const LARGE: usize = 300 * NUMBERS;
static ZEROS: [u8; LARGE + NUMBERS] = [0; LARGE + NUMBERS];

/// All subscriptions that clients make. The subscription identifier of each is its index plus 1.
pub(crate) const SUBSCRIPTIONS: [Sub; 9] = [
    Sub::Plain("a"),
    Sub::Plain("b"),
    Sub::Plain("dead"),
    Sub::Shared("a"),
    Sub::Shared("b"),
    Sub::Shared("dead"),
    Sub::Worker("a"),
    Sub::Worker("b"),
    Sub::Reader,
];

/// The secret of all users.
pub(crate) const SECRET: SecretHash = SecretHash::Digest([0; 32]);

/// A connection and its session.
pub(crate) type Peer = (ConnectionId, SessionSlot);

pub(crate) fn text(text: &str) -> Utf8String {
    text.try_into().expect("a string")
}

pub(crate) fn filter(text: &str) -> TopicFilter {
    text.try_into().expect("a filter")
}

/// Returns a client's name, which serves as both its client id and its user name.
pub(crate) fn name(client: usize) -> &'static str {
    ["ann", "bob", "cy", "di", "$link/out"][client]
}

pub(crate) fn message(spec: MessageSpec, prefix: &str) -> Message {
    Message {
        topic: format!("{prefix}{}", spec.topic).as_str().try_into().expect("a topic"),
        qos: QoS::from_u8(spec.qos).expect("a QoS"),
        retain: spec.retain,
        message_expiry: spec.expires.then_some(MESSAGE_EXPIRY as u32),
        // Tests identify a message by the length of its payload. That fails for an empty payload, so a user property carries the number.
        properties: PublishProperties::new(
            (spec.size == 0)
                .then(|| PublishProperty::UserProperty(text("number"), text(&spec.number.to_string()))),
        )
        .expect("properties"),
        payload: Bytes::from_static(&ZEROS[..spec.size]),
        published_by: None,
        id: None,
    }
}

pub(crate) fn publish(peer: Peer, spec: MessageSpec, prefix: &str) -> Command {
    publish_as(peer, spec, prefix, spec.number)
}

/// Builds a PUBLISH with the given packet identifier. The message number is its idempotency key.
pub(crate) fn publish_as(
    (connection, session): Peer,
    spec: MessageSpec,
    prefix: &str,
    packet_id: usize,
) -> Command {
    ConnectionCommand::Publish(Publish {
        connection,
        session,
        packet_id: PacketId::new(packet_id as u16).filter(|_| spec.qos > 0),
        message: message(spec, prefix),
        verdict: PublishVerdict::Admit,
        dup: false,
        key: Some(Box::new(text(&spec.number.to_string()))),
        // The model learns of a limit by the refusal. A message that waits passes the same checks.
        marks: PublishMarks { is_refused_when_full: true, ..Default::default() },
    })
    .into()
}

/// Builds the command with which a bridge publishes a record that it has read from Kafka.
pub(crate) fn relay((connection, session): Peer, spec: MessageSpec) -> Command {
    let source = RelaySource::Offset(Partition { topic: text("records"), number: 0 }, spec.number as u64);
    ConnectionCommand::Relay(Relay {
        connection,
        session,
        steps: vec![RelayStep { source, sink: RelaySink::Subscribers, messages: vec![message(spec, "")] }],
    })
    .into()
}

/// Returns the rights of a token that allows everything except receiving the topic `except`. `None` stands for no token.
pub(crate) fn grants(except: Option<&str>) -> quartet_acl::AccessList {
    let list = |topic| {
        quartet_acl::AccessList::parse_typed(&format!(
            "deny everyone receive {topic}\nallow everyone all #\nallow everyone all $stream/#\nallow everyone all $queue/#"
        ))
    };
    except.map(|topic| list(topic).expect("a list")).unwrap_or_default()
}

pub(crate) fn login(client: usize) -> Login {
    Login { tenant: None, address: Some(address(client)), secret: Some(SECRET.id()) }
}

fn published_by(client: usize) -> Arc<PublishedBy> {
    Arc::new(PublishedBy {
        client_id: text(name(client)),
        user: text(name(client)),
        is_republished: false,
        saved_at: None,
        key: None,
    })
}

pub(crate) fn publish_superseded(connection: ConnectionId, spec: MessageSpec, client: usize) -> Command {
    let message = Message { published_by: Some(published_by(client)), ..message(spec, "") };
    ConnectionCommand::PublishSuperseded(PublishSuperseded { connection, login: login(client), message })
        .into()
}

/// Builds a publish request over HTTP, from a user or (with `None`) from the operator. Odd-numbered messages use the batch command, so that
/// both commands are tested.
pub(crate) fn request(requester: ConnectionId, spec: MessageSpec, user: Option<usize>) -> Command {
    let publish = PublishOnce {
        login: user.map(|user| login(user).into()),
        requester,
        key: PublishKey((spec.number as u128).to_be_bytes()),
        content: 0,
        valid_until: Timestamp(u64::MAX),
        message: Message { published_by: user.map(published_by), ..message(spec, "") },
        scope: KeyScope::Http,
    };
    match spec.number % 2 {
        0 => ClusterCommand::PublishOnce(publish).into(),
        _ => ClusterCommand::PublishBatch(PublishBatch { round: 0, messages: vec![publish] }).into(),
    }
}

fn filter_of(sub: Sub) -> String {
    match sub {
        Sub::Plain(name) => format!("{name}/#"),
        Sub::Shared(name) => format!("$share/{name}/{name}/#"),
        Sub::Worker(name) => format!("$queue/{name}"),
        Sub::Reader => "$stream/s@earliest/#".to_owned(),
    }
}

pub(crate) fn unsubscribe((connection, session): Peer, sub: Sub) -> Command {
    ConnectionCommand::Unsubscribe(Unsubscribe {
        connection,
        session,
        packet_id: PacketId::MAX,
        filters: vec![text(&filter_of(sub))],
    })
    .into()
}

pub(crate) fn subscribe((connection, session): Peer, sub: Sub, qos: QoS) -> Command {
    let subscription_identifier = (1..)
        .zip(SUBSCRIPTIONS)
        .find(|(_, other)| *other == sub)
        .and_then(|(id, _)| std::num::NonZeroU32::new(id));
    ConnectionCommand::Subscribe(Subscribe {
        connection,
        session,
        packet_id: PacketId::MAX,
        subscription_identifier,
        filters: vec![FilterRequest::Admit(filter(&filter_of(sub)), SubscriptionOptions::new(qos))],
    })
    .into()
}

/// Builds one command with all of a subscriber's acknowledgements for a message, such as PUBREC and PUBCOMP. Half-finished handshakes are
/// tested by the cluster simulation instead.
pub(crate) fn answer((connection, session): Peer, sent: Sent, answer: Answer) -> Command {
    let first = if sent.qos == 1 { AckKind::PubAck } else { AckKind::PubRec };
    let (kind, reason) = match answer {
        Answer::Done => (first, ReasonCode::Success),
        Answer::Filtered => (first, Ack::FILTERED),
        Answer::Refused => (first, ReasonCode::UnspecifiedError),
        Answer::TooLarge if sent.dup && sent.qos == 2 => {
            (AckKind::Discard, Undelivered::TOO_LARGE_AFTER_A_SEND)
        }
        Answer::TooLarge => (AckKind::Discard, ReasonCode::PacketTooLarge),
        Answer::Withheld => (AckKind::Withheld, ReasonCode::NotAuthorized),
        Answer::LeftOut => (AckKind::LeftOut, ReasonCode::NotAuthorized),
    };
    let packet_id = PacketId::new(sent.id).expect("not 0");
    let mut acks = vec![Ack { kind, packet_id, reason }];
    acks.extend((sent.qos == 2 && matches!(answer, Answer::Done | Answer::LeftOut)).then_some(Ack {
        kind: AckKind::PubComp,
        packet_id,
        reason: ReasonCode::Success,
    }));
    ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None }).into()
}

pub(crate) fn replayed((connection, session): Peer) -> Command {
    let acks = vec![Ack { kind: AckKind::Replayed, packet_id: PacketId::MIN, reason: ReasonCode::Success }];
    ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None }).into()
}

pub(crate) fn answer_window((connection, session): Peer, window: u16) -> Command {
    let packet_id = PacketId::new(window).expect("not 0");
    let acks = vec![Ack { kind: AckKind::AnswerWindow, packet_id, reason: ReasonCode::Success }];
    ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None }).into()
}

pub(crate) fn stream(model: &Model) -> LinkChange {
    let filters = TOPICS.into_iter().filter(|topic| model.is_streamed(topic)).map(filter).collect();
    LinkChange::Collect(CollectorRules::Stream(StreamRules {
        filters,
        keep: u32::MAX,
        maximum: model.stream_maximum as u64,
    }))
}

pub(crate) fn link(definition: &str) -> LinkChange {
    LinkChange::Define {
        definition: definition.into(),
        filters: vec![filter("b/#"), filter("dead/#")],
        tenants: LinkTenants::ALL,
        options: SubscriptionOptions {
            retain_handling: RetainHandling::SendIfNew,
            ..SubscriptionOptions::new(QoS::AtLeastOnce)
        },
    }
}

pub(crate) fn queue(name: &str, window: usize, key_changes: usize) -> LinkChange {
    LinkChange::Collect(CollectorRules::Queue(WorkRules {
        filter: filter(&format!("{name}/#")),
        key: if name == "a" { [JobKey::Topic, JobKey::Level(2)][key_changes % 2] } else { JobKey::None },
        window: window as u16,
        one_in_doubt: true,
        attempts: ATTEMPTS,
        pause: 1,
        timeout: TIMEOUT as u32,
        dead_letters: DEAD_LETTERS.try_into().ok().filter(|_| name == "a"),
    }))
}

pub(crate) fn address(client: usize) -> IpAddr {
    [10, 0, 0, client as u8].into()
}

/// Revokes or restores a client's access. Each client exercises a different mechanism: a disabled user, or one of three kinds of ban.
pub(crate) fn set_revoked(client: usize, is_revoked: bool) -> RegistryChange {
    let target = match client {
        0 => return put_user(client, is_revoked),
        1 => BanTarget::User(name(client).into()),
        2 => BanTarget::ClientId(name(client).into()),
        _ => BanTarget::Address(Network::of(address(client), 32).expect("a network")),
    };
    match is_revoked {
        true => RegistryChange::Ban(Box::new(Ban {
            target,
            reason: "".into(),
            by: "".into(),
            since: Timestamp(0),
            until: None,
        })),
        false => RegistryChange::Unban(target),
    }
}

pub(crate) fn put_user(client: usize, is_disabled: bool) -> RegistryChange {
    RegistryChange::EditUsers(vec![UserEdit {
        name: name(client).into(),
        is_disabled: Some(is_disabled),
        secret: Some(SecretEdit::Replace(SECRET)),
        ..UserEdit::default()
    }])
}
