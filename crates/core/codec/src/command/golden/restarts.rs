//! Golden tests for the command fields that cluster version 6 adds to support restarting clients, such as idempotency keys and message ids.
//! Each test compares the new encoding with the older one.

use core::num::{NonZeroU16, NonZeroU64};

use quartet_broker::{Era, IDEMPOTENCY_KEY, KeyScope, MessageId, PublishMarks};

use super::*;

fn message() -> Message {
    Message { topic: Topic::try_from("t").expect("valid"), ..Message::lost() }
}

pub(super) fn publish_once(scope: KeyScope) -> PublishOnce {
    PublishOnce {
        requester: CONNECTION,
        key: PublishKey([7; 16]),
        content: 1,
        valid_until: Timestamp(9),
        message: message(),
        login: None,
        scope,
    }
}

#[track_caller]
fn appends(older: impl Into<Command>, newer: impl Into<Command>, tail: &[u8]) {
    golden(newer, &[&encoded(&older.into())[..], tail].concat());
}

#[test]
fn idempotency_key_of_publish_is_encoded_after_the_dup_flag() {
    let publish = |key| {
        let (connection, session, packet_id, verdict) =
            (CONNECTION, SESSION, Some(id(1)), PublishVerdict::Admit);
        ConnectionCommand::Publish(Publish {
            connection,
            session,
            packet_id,
            message: message(),
            verdict,
            dup: false,
            key,
            marks: Default::default(),
        })
    };
    appends(publish(None), publish(Some(text("k").into())), b"\x00\x01k");
}

#[test]
fn reader_window_is_encoded_at_the_end_of_the_acknowledge_command() {
    let acknowledge = |most| {
        let reader_window = NonZeroU16::new(most);
        ConnectionCommand::Acknowledge(Acknowledge {
            connection: CONNECTION,
            session: SESSION,
            acks: Vec::new(),
            reader_window,
        })
    };
    appends(acknowledge(0), acknowledge(20), b"\x14");
}

#[test]
fn memory_field_is_encoded_at_the_end_of_the_capacity_report() {
    let report = |memory| {
        ClusterCommand::ReportRoom(ReportRoom {
            origin: ORIGIN,
            disk: 1,
            short_of_memory: false,
            memory,
            measured: None,
        })
    };
    appends(report(0), report(300), b"\xAC\x02");
}

#[test]
fn idempotency_key_scope_is_encoded_before_the_publish_once_fields() {
    let request = |scope| Command::from(ClusterCommand::PublishOnce(publish_once(scope)));
    let scopes: [(KeyScope, &[u8]); 3] = [
        (KeyScope::Http, b"\x2A\x01"),
        (KeyScope::Unkeyed, b"\x2A\x02"),
        (KeyScope::Mqtt { user: text("u"), key: text("k") }, b"\x2A\x03\x01u\x01k"),
    ];
    for (scope, head) in scopes {
        golden(request(scope), &[head, &encoded(&request(KeyScope::Earlier))[1..]].concat());
    }
}

#[test]
fn publish_batch_encodes_a_presence_flag_for_the_login_of_each_message() {
    let once = publish_once(KeyScope::Http);
    let one = &encoded(&ClusterCommand::PublishOnce(once.clone()).into())[1..];
    let messages = vec![PublishOnce { login: Some(Default::default()), ..once.clone() }, once];
    golden(
        ClusterCommand::PublishBatch(quartet_broker::PublishBatch { round: 3, messages }),
        &[b"\x2D\x03\x02", one, b"\x01\0\0", one, b"\0"].concat(),
    );
}

#[test]
fn message_id_is_encoded_after_the_message_and_sets_the_highest_flag_bit() {
    let bytes = |id| {
        let mut bytes = BytesMut::new();
        crate::message::put_message(
            &mut crate::writer::Writer::new(&mut bytes),
            &Message { id, ..message() },
        );
        bytes.to_vec()
    };
    let mut expected = [&bytes(None)[..], b"\x01\x02\x03\x04\x05\x06\xAC\x02"].concat();
    expected[0] |= 0x80;
    let era = Era(NonZeroU64::new(0x0605_0403_0201).expect("not 0"));
    assert_eq!(bytes(Some(MessageId { era, number: 300 })), expected);
}

#[test]
fn key_among_the_properties_is_only_a_flag() {
    let property = PublishProperty::UserProperty(text(IDEMPOTENCY_KEY), text("k"));
    let properties = PublishProperties::new([property]).expect("valid");
    let publish = |key: Option<&'static str>| {
        ConnectionCommand::Publish(Publish {
            connection: CONNECTION,
            session: SESSION,
            packet_id: Some(id(1)),
            message: Message { properties: properties.clone(), ..message() },
            verdict: PublishVerdict::Admit,
            dup: false,
            key: key.map(|key| text(key).into()),
            marks: PublishMarks { has_key_in_properties: key.is_some(), ..PublishMarks::default() },
        })
    };
    appends(publish(None), publish(Some("k")), b"\x04");
}
