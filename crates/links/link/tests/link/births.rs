//! Each record of Sparkplug is read by the birth of its own position.

use std::collections::BTreeMap;

use quartet_broker::{LinkNote, Message, RelaySource, Spans, Timestamp};
use quartet_link::{Births, DeadLetter, Record, Refusal};
use serde_json::{Value, json};

use crate::{plan, record_on};

/// A birth gives the alias 1 this name. Without a name it is data.
fn message(position: u16, topic: &str, name: &str) -> Record {
    let metric = if name.is_empty() {
        "\x10\x01\x50\x07".to_owned()
    } else {
        format!("\x0a\x01{name}\x10\x01\x20\x03")
    };
    record_on(
        &topic.replace('~', "spBv1.0/g/"),
        position,
        &format!("\x12{}{metric}", char::from(metric.len() as u8)),
    )
}

/// The name of its metric, or why it is set aside.
fn name(births: &mut Births, record: &mut Record, missed: &[u8]) -> String {
    births.explain(record, |_| Spans::read(missed));
    let shape = plan("http://a", json!({ "decode": "sparkplug" })).expect("a link").shape;
    let made =
        shape.apply(record, |part| Ok((serde_json::from_slice::<Value>(part.bytes()).expect("JSON"), 0)));
    made.map_or_else(
        |why| why,
        |(metrics, _)| metrics.iter().filter_map(|metric| metric["name"].as_str()).collect(),
    )
}

/// Topic, the name in a birth, and the beginning of the result.
const HISTORY: [(&str, &str, &str); 13] = [
    ("~DDATA/n/d", "", "no known birth"),
    ("$sparkplug/certificates/~DBIRTH/n/d", "a", ""),
    ("$sparkplug/certificates/~NBIRTH/n", "m", ""),
    ("~DDATA/n/d", "", "a"),
    ("~DBIRTH/n/d", "b", "b"),
    ("$sparkplug/certificates/~DBIRTH/n/d", "x", ""),
    ("~DDATA/n/d", "", "b"),
    ("~NDATA/n", "", "m"),
    ("~NBIRTH/n", "o", "o"),
    ("~DDATA/n/d", "", "no known birth"),
    ("~DBIRTH/n/d", "c", "c"),
    ("~DDATA/n/d", "", "c"),
    ("~NDATA/n", "", "o"),
];

#[test]
fn a_runner_may_die_anywhere() {
    for (acknowledged, read) in
        (0..=13).flat_map(|read| (0..=read).map(move |acknowledged| (acknowledged, read)))
    {
        let mut notes = BTreeMap::<String, LinkNote>::new();
        for (from, to, done) in [(0, read, acknowledged), (acknowledged, 13, 13)] {
            let mut births = Births::new(notes.values().cloned().collect());
            for (position, (topic, given, expected)) in (1..).zip(HISTORY).take(to).skip(from) {
                let found = name(&mut births, &mut message(position, topic, given), &[]);
                assert_eq!(
                    found.split(':').next(),
                    Some(expected),
                    "{position}, after {acknowledged} of {read}"
                );
            }
            notes.extend(
                births.take_changes(done as u64 + 1).into_iter().map(|note| (note.key.clone(), note)),
            );
            notes.retain(|_, note| !note.value.is_empty());
        }
        assert!(notes.keys().eq(["birth/11", "birth/9"]), "{:?}", notes.keys());
    }
}

#[test]
fn a_retried_message_keeps_its_birth_and_replaces_none() {
    let mut births = Births::default();
    let mut records = [
        message(1, "~NDATA/n", ""),
        message(2, "~NBIRTH/n", "a"),
        message(3, "~NDATA/n", ""),
        message(4, "~NBIRTH/n", "b"),
    ];
    records.iter_mut().for_each(|record| drop(name(&mut births, record, &[])));
    let outside =
        |position, mut messages: Vec<Message>| Record::outside(position, Timestamp(1), messages.remove(0));
    for (record, expected) in records.iter().zip(["no known birth gives the alias 1 to one metric", "a", "a"])
    {
        let kept = outside(1, Refusal::skipped().step(record, RelaySource::Retained).messages);
        let mut again = outside(record.position() + 4, DeadLetter::retry(&kept).expect("a step").messages);
        assert_eq!(name(&mut births, &mut again, &[]), expected);
        assert_eq!(again.message, record.message);
    }
    assert_eq!(name(&mut births, &mut message(9, "~NDATA/n", ""), &[]), "b");
    let missed = [1500_u64.to_be_bytes(); 2].concat();
    assert!(name(&mut births, &mut message(10, "~NDATA/n", ""), &missed).contains("has dropped"));
}
