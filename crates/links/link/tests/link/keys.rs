//! A message keeps its identity across links.

use std::collections::BTreeSet;
use std::sync::Arc;

use quartet_broker::{IDEMPOTENCY_KEY, LogIndex, Message, MessageId, PublishKey, PublishedBy};
use quartet_link::{LinkPlan, Record, TargetPlan};
use serde_json::{Value, json};

use crate::{plan, record};

/// A message that has used `key`, as with `$once`. Its id and position differ after a restore.
fn order(position: u16, key: Option<u8>) -> Record {
    let mut record = record(position, "[1, 2]");
    let message = Arc::make_mut(&mut record.message);
    message.id = MessageId::parse(&format!("000000000001-{position}"));
    message.published_by =
        Some(PublishedBy { key: key.map(|key| PublishKey([key; 16])), ..Default::default() }.into());
    record
}

fn keys(LinkPlan { shape, target, .. }: &LinkPlan, record: &Record) -> Vec<String> {
    let of_message =
        |message: &Message| Some(message.properties.last_user_property(IDEMPOTENCY_KEY)?.to_string());
    let of_parts = |key: &dyn Fn(&quartet_link::Part<'_>) -> Option<String>| {
        shape.apply(record, |part| Ok((key(part), 0))).expect("parts").0.into_iter().flatten().collect()
    };
    match target {
        TargetPlan::Local(local) => {
            local.messages(shape, record).expect("messages").0.iter().filter_map(of_message).collect()
        }
        TargetPlan::Mqtt(mqtt) => {
            mqtt.message(shape, record).expect("a message").iter().filter_map(of_message).collect()
        }
        TargetPlan::Http(http) => of_parts(&|part| {
            Some(http.requests(vec![http.share(part, "s").ok()?.0], "test", "s").pop()?.headers.pop()?.1)
        }),
        TargetPlan::Kafka(kafka) => {
            of_parts(&|part| String::from_utf8(kafka.record(part).ok()?.0.headers.pop()?.1.into()).ok())
        }
        TargetPlan::Postgres(table) => of_parts(&|part| table.columns[0].field.read(part).ok()?.into_text()),
        TargetPlan::FromKafka(_) => unreachable!(),
    }
}

fn link(to: &str, more: Value) -> LinkPlan {
    plan(to, more).expect("a link")
}

/// Other systems store derived keys, so no release may change this one.
const KEY: &str = "f92b38b24a97e27dbb6ab155bf45fdb2";

#[test]
fn each_kind_of_link_derives_the_same_keys_whatever_the_position_and_the_id() {
    for plan in [
        link("local://", json!({ "each": ".", "topic": "t" })),
        link("http://h", json!({ "each": ".", "derive_keys": true })),
        link("kafka://h", json!({ "each": ".", "derive_keys": true })),
        link(
            "postgresql://u@h/d",
            json!({ "each": ".", "derive_keys": true, "columns": ["key=property.idempotency-key"] }),
        ),
    ] {
        for position in [1, 9] {
            assert_eq!(keys(&plan, &order(position, Some(7))), [format!("{KEY}.1"), format!("{KEY}.2")]);
        }
    }
}

#[test]
fn other_messages_and_other_links_get_other_keys() {
    let (mut plan, mut all) = (link("http://h", json!({ "derive_keys": true })), BTreeSet::new());
    for (name, entry) in [("one", 5), ("other", 5), ("one", 9)] {
        plan.added_as(name, LogIndex(entry), 7);
        all.extend(
            [order(1, Some(1)), order(1, Some(2)), order(1, None), order(2, None)]
                .iter()
                .flat_map(|record| keys(&plan, record)),
        );
    }
    assert_eq!(all.len(), 12);
}

#[test]
fn existing_links_send_what_they_have_sent() {
    let mut broker = link("mqtt://h", json!({}));
    broker.added_as("test", LogIndex(5), 6);
    assert!(keys(&broker, &order(1, Some(7))).is_empty());
    broker.added_as("test", LogIndex(5), 7);
    assert_eq!([Some(7), None].map(|key| keys(&broker, &order(1, key)).concat().len()), [KEY.len(), 0]);
    let hook = |derives| {
        link("http://h", json!({ "headers": ["Idempotency-Key={message_id}"], "derive_keys": derives }))
    };
    assert_eq!(
        [false, true].map(|derives| keys(&hook(derives), &order(1, Some(7))).concat()),
        ["s:1-1", "000000000001-1"]
    );
    assert_eq!([false, true].map(|derives| hook(derives).warnings().len()), [1, 0]);
}
