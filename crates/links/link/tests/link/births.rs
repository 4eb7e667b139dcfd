//! Tests that each Sparkplug record is decoded with the birth that was valid for it, or is refused.

use std::collections::BTreeMap;

use quartet_broker::{LinkEpoch, LinkNote, Message, MessageHandle, RelaySource, Spans, Timestamp};
use quartet_link::sparkplug::{Births, Scope, rebirth, topics};
use quartet_link::{DeadLetter, Record, Refusal};
use serde_json::{Value, json};

use crate::tenants::is_tenant;
use crate::{plan, record_on};

/// An in-memory copy of a link's notes, the replicated key-value entries that outlive a runner.
#[derive(Default)]
pub(crate) struct Notes(BTreeMap<String, LinkNote>);

impl Notes {
    /// Builds the `Births` with which a new runner would start from these notes. The link has `filter`, and was added just before message
    /// number `first_message`.
    pub(crate) fn runner(&self, filter: &str, first_message: u64, checks_seq: bool) -> Births {
        let plan = plan("http://a", json!({ "decode": "sparkplug", "filters": [filter] })).expect("a link");
        let wide = plan.subscriptions(&is_tenant);
        let subscriptions = topics::certificates(&wide, &is_tenant)
            .iter()
            .chain(&wide)
            .map(|filter| filter.as_str().to_owned())
            .collect();
        let epoch = LinkEpoch {
            first_message,
            definition: plan.definition.to_json(),
            subscriptions,
            ..LinkEpoch::default()
        };
        Births::new(Scope::new(&[epoch], None), checks_seq, |prefix| {
            self.0.values().filter(|note| note.key.starts_with(prefix)).cloned().collect()
        })
    }

    pub(crate) fn apply(&mut self, changes: impl IntoIterator<Item = LinkNote>) {
        self.0.extend(changes.into_iter().map(|note| (note.key.clone(), note)));
        self.0.retain(|_, note| !note.value.is_empty());
    }
}

/// Builds a Sparkplug payload from words: `#N` sets `seq`, `bdN` sets `bdSeq`, `NAME=ALIAS` adds an Int32 metric with both, and `ALIAS` a
/// metric with only an alias.
pub(crate) fn payload(words: &str) -> bytes::Bytes {
    let number = |text: &str| text.parse::<u8>().expect("a number");
    let metric = |bytes: &[u8]| [&[0x12, bytes.len() as u8], bytes].concat();
    let field = |word: &str| match (word.strip_prefix('#'), word.strip_prefix("bd"), word.split_once('=')) {
        (Some(seq), ..) => vec![0x18, number(seq) | 0x80, number(seq) >> 7],
        (_, Some(session), _) => metric(&[&b"\x0a\x05bdSeq\x20\x04\x58"[..], &[number(session)]].concat()),
        (.., Some((name, alias))) => metric(&[0x0a, 1, name.as_bytes()[0], 0x10, number(alias), 0x20, 3]),
        _ => metric(&[0x10, number(word), 0x50, 7]),
    };
    words.split_whitespace().flat_map(field).collect()
}

/// Builds a Sparkplug record with this position and message number. `topic` is `KIND/NODE[/DEVICE]`, with a leading `$` for a birth
/// certificate.
pub(crate) fn message(position: u16, number: u64, topic: &str, words: &str) -> Record {
    let (prefix, topic) =
        topic.strip_prefix('$').map_or(("", topic), |topic| ("$sparkplug/certificates/", topic));
    let mut record = record_on(&format!("{prefix}spBv1.0/g/{topic}"), position, "");
    record.message =
        Message { payload: payload(words), retain: !prefix.is_empty(), ..Message::clone(&record.message) }
            .into();
    (record.delivery.handle, record.delivery.time) = (MessageHandle(number), Timestamp(100 * number));
    record
}

/// Decodes the record. Returns the concatenated names of its metrics, or the error that would make it a dead letter.
pub(crate) fn names(record: &Record) -> Result<String, String> {
    let mut shape = quartet_link::Shape::default();
    shape.decodes = true;
    let (metrics, _) = shape
        .apply(record, |part| Ok((serde_json::from_slice::<Value>(part.bytes()).expect("JSON"), 0)))
        .map_err(|why| why.to_string())?;
    Ok(metrics.iter().filter_map(|metric| metric["name"].as_str().filter(|name| *name != "bdSeq")).collect())
}

pub(crate) fn explained(births: &mut Births, record: &mut Record) -> Result<String, String> {
    births.explain(record, &|_| Spans::default());
    names(record)
}

/// A sequence of messages, each as topic, payload, and the expected metric names or part of the expected error. The link is added after the
/// first two, and gets those as retained messages in topic order.
pub(crate) const HISTORY: [(&str, &str, Result<&str, &str>); 23] = [
    ("$DBIRTH/n/d", "#1 a=1", Ok("a")),
    ("$NBIRTH/n", "#0 bd4 m=1", Ok("m")),
    ("DDATA/n/d", "#254 1", Ok("a")),
    ("DDATA/n/e", "#255 1", Err("has not got")),
    ("DDATA/n/e", "#0 x=1", Ok("x")),
    ("DBIRTH/n/d", "#1 b=1", Ok("b")),
    ("$DBIRTH/n/d", "#1 b=1", Ok("")),
    ("NDEATH/n", "bd3", Ok("")),
    ("DCMD/n/d", "#9 1", Ok("b")),
    ("NDATA/n", "#2 1", Ok("m")),
    ("NDATA/n", "#2 1", Ok("m")),
    ("DDATA/n/d", "#4 1", Err("are missing")),
    ("DBIRTH/n/d", "#6 c=1", Ok("c")),
    ("DDATA/n/d", "#7 1", Ok("c")),
    ("NDATA/n", "#8 1", Err("are missing")),
    ("NBIRTH/n", "#0 bd4 o=1", Ok("o")),
    ("DDATA/n/d", "#1 1", Err("has not got")),
    ("DBIRTH/n/d", "#2 d=1", Ok("d")),
    ("DDEATH/n/d", "#3", Ok("")),
    ("DDATA/n/d", "#4 1", Err("a death")),
    ("NDATA/n", "#5 1", Ok("o")),
    ("NDEATH/n", "bd4", Ok("")),
    ("NDATA/n", "#6 1", Err("a death")),
];

#[test]
fn records_decode_the_same_after_a_runner_restart_at_any_point() {
    let all = HISTORY.len();
    for (acknowledged, read) in
        (0..=all).flat_map(|read| (0..=read).map(move |acknowledged| (acknowledged, read)))
    {
        let mut notes = Notes::default();
        for (from, to, done) in [(0, read, acknowledged), (acknowledged, all, all)] {
            let mut births = notes.runner("spBv1.0/#", 3, true);
            for (position, (topic, words, expected)) in (1..).zip(HISTORY).take(to).skip(from) {
                let number = if position < 3 { 3 - position } else { position };
                let found = explained(&mut births, &mut message(position, number.into(), topic, words));
                let is_right = match (&found, expected) {
                    (Err(why), Err(word)) => why.contains(word),
                    (found, expected) => found.as_deref().ok() == expected.ok(),
                };
                assert!(is_right, "{position}, after {acknowledged} of {read}: {found:?}");
            }
            notes.apply(births.take_changes(done as u64 + 1));
        }
        assert!(
            notes.0.keys().eq(["birth/13/break", "birth/22", "seq/spBv1.0/g/NBIRTH/n"]),
            "{:?}",
            notes.0.keys()
        );
    }
}

#[test]
fn births_stored_by_0_5_0_are_still_used_for_decoding() {
    let mut notes = Notes::default();
    let head = r#"{"topic":"spBv1.0/g/DBIRTH/n/d","position":1,"time":5,"origin":"birth"}"#;
    notes.apply([LinkNote {
        key: "birth/1".into(),
        value: [head.as_bytes(), b"\n", &payload("a=1")].concat().into(),
    }]);
    let mut births = notes.runner("#", 0, true);
    assert_eq!(explained(&mut births, &mut message(2, 2, "DDATA/n/d", "#77 1")).as_deref(), Ok("a"));
    assert!(explained(&mut births, &mut message(3, 3, "DDATA/n/d", "#79 1")).is_err());

    // In 0.5.0, a link whose filter excluded births kept only its first certificate, so it must now ask for the current one.
    let subscriptions = vec!["$sparkplug/#".to_owned(), "spBv1.0/g/DDATA/#".to_owned()];
    let scope = Scope::new(&[LinkEpoch { subscriptions, ..LinkEpoch::default() }], None);
    let mut narrow = Births::new(scope, true, |_| notes.0.values().cloned().collect());
    assert!(
        narrow.explain(&mut message(2, 2, "DDATA/n/d", "1"), &|_| Spans::default()).is_some(),
        "it wants the present one"
    );
}

#[test]
fn ndeath_of_an_old_session_is_ignored_but_that_of_a_newer_session_ends_the_birth() {
    let mut births = Notes::default().runner("#", 0, true);
    let story = [
        ("NBIRTH/n", "bd2"),
        ("NBIRTH/n", "bd0 a=1"),
        ("NDEATH/n", "bd2"),
        ("NDATA/n", "1"),
        ("NDEATH/n", "bd1"),
        ("NDATA/n", "1"),
    ];
    let found =
        Vec::from_iter((1..).zip(story).map(|(at, (topic, words))| {
            explained(&mut births, &mut message(at, at.into(), topic, words)).ok()
        }));
    assert_eq!((found[3].as_deref(), found[5].as_deref()), (Some("a"), None));
}

#[test]
fn retried_dead_letter_is_decoded_with_its_original_birth_unless_seq_had_a_gap() {
    let story = [
        ("NDATA/n", "1"),
        ("NBIRTH/n", "#0 a=1"),
        ("NDATA/n", "#1 1"),
        ("NDATA/n", "#5 1"),
        ("NBIRTH/n", "#0 b=1"),
    ];
    let (mut births, mut trusting) =
        [true, false].map(|checks_seq| Notes::default().runner("#", 0, checks_seq)).into();
    let mut records =
        Vec::from_iter((1..).zip(story).map(|(at, (topic, words))| message(at, at.into(), topic, words)));
    records.iter_mut().for_each(|record| drop(explained(&mut births, record)));
    let outside = |mut messages: Vec<Message>| Record::outside(6, Timestamp(1), messages.remove(0));
    for (record, expected) in
        records.iter().zip([[None, None], [Some("a"); 2], [Some("a"); 2], [None, Some("a")]])
    {
        let kept = outside(Refusal::skipped().step(record, RelaySource::Retained).messages);
        for (births, expected) in [&mut births, &mut trusting].into_iter().zip(expected) {
            let mut again = outside(DeadLetter::retry(&kept, None).expect("a step").messages);
            assert_eq!(explained(births, &mut again).ok().as_deref(), expected);
            assert_eq!(again.message, record.message);
        }
    }
    assert_eq!(explained(&mut births, &mut message(9, 9, "NDATA/n", "#1 1")).as_deref(), Ok("b"));
}

#[test]
fn rebirth_requests_are_rate_limited() {
    let mut births = Notes::default().runner("#", 0, true);
    let mut records =
        Vec::from_iter((2..1000).map(|at| message(at, 200, &format!("NDATA/n{}", at / 2), "1")));
    records.iter_mut().for_each(|record| drop(explained(&mut births, record)));
    let mut rebirths = rebirth::Rebirths::default();
    records.iter().for_each(|record| rebirths.follow(record, Timestamp(50_000)));
    assert!(rebirths.is_empty(), "the data is old");
    records.iter().for_each(|record| rebirths.follow(record, Timestamp(20_000)));
    let step = rebirths.step(&[], Timestamp(20_000)).expect("requests");
    assert_eq!((step.messages.len(), step.messages[1].topic.as_str()), (300, "spBv1.0/g/NCMD/n10"));
    let RelaySource::Note(note) = step.source else { panic!("no note") };
    rebirths.follow(&records[0], Timestamp(21_000));
    let asks = |now| rebirths.step(&note.value, Timestamp(now)).map(|step| step.messages.len());
    assert_eq!([49_000, 50_000, 90_000].map(asks), [None, Some(200), None]);
}
