//! Tests of what links produce: HTTP requests, Kafka records, republished messages and stored dead letters.

use std::num::NonZeroU32;
use std::time::Duration;

use quartet_broker::{Broker, RelaySink, RelaySource, RelayStep, TenantId, Timestamp};
use quartet_link::http::HttpRequest;
use quartet_link::kafka::{KafkaRecord, message_of};
use quartet_link::message_json::MessageJson;
use quartet_link::{DeadLetter, Record, Refusal, TargetPlan, retry_mark, side_queue};
use serde_json::{Value, json};

use crate::{Outcome, plan, record, record_on};

fn requests(url: &str, more: Value, records: &[Record]) -> Outcome<Vec<HttpRequest>> {
    let plan = plan(url, more)?;
    let TargetPlan::Http(http) = &plan.target else { panic!("HTTP") };
    let mut shares = Vec::new();
    for record in records {
        shares.extend(plan.shape.apply(record, |part| http.share(part, "s"))?.0);
    }
    Ok(http.requests(shares, "test", "s"))
}

#[test]
fn http_batch_is_sent_as_one_json_object_with_an_idempotency_key() -> Outcome {
    let request = requests("http://a/in", json!({}), &[record(1, "x"), record(2, "y")])?.remove(0);
    let message = |position: u64, payload| {
        json!({ "idempotency_key": format!("s:{position}"), "position": position, "time": "1970-01-01T00:00:01.500Z", "topic": "a/b",
                "payload": payload, "qos": 2, "retain": false, "properties": {} })
    };
    assert_eq!(
        request.body,
        json!({ "link": "test", "stream": "s", "messages": [message(1, "x"), message(2, "y")] }).to_string()
    );
    assert_eq!(
        json!(request.headers),
        json!([["content-type", "application/json"], ["idempotency-key", "s:1-2"]])
    );
    Ok(())
}

#[test]
fn message_content_cannot_inject_syntax_into_url_header_or_lines() -> Outcome {
    let (url, options) =
        ("http://a/{topic}/{json.a}?q={json.a}", json!({ "headers": ["Title=At {json.a}"] }));
    let request =
        requests(url, options.clone(), &[record_on("a/b c", 1, r#"{"a": "x/?&\r\nA: ä"}"#)])?.remove(0);
    assert_eq!(request.path, "/a/b%20c/x%2F%3F%26%0D%0AA%3A%20%C3%A4?q=x%2F%3F%26%0D%0AA%3A%20%C3%A4");
    assert_eq!(request.headers[1].1, "=?UTF-8?B?QXQgeC8/Jg0KQTogw6Q=?=");
    for (topic, payload, why) in [
        ("a/../admin", r#"{"a": 1}"#, "would change the path"),
        ("a/b", "{}", "{json.a}: the message lacks it"),
    ] {
        assert!(
            requests(url, options.clone(), &[record_on(topic, 1, payload)])
                .is_err_and(|error| error.to_string().contains(why)),
            "{why}"
        );
    }
    let lines = |second| {
        requests("http://a", json!({ "format": "lines" }), &[record(1, "one\r\n"), record(2, second)])
    };
    assert_eq!(lines("two")?[0].body, "one\ntwo\n");
    assert!(lines("two\nforged").is_err_and(|why| why.to_string().contains("several lines")));
    Ok(())
}

fn kafka(mut more: Value, topic: &str, payload: &str) -> KafkaRecord {
    more["kafka_topic"] = "p.{topic.2}".into();
    let plan = plan("kafka://a", more).expect("a link");
    let TargetPlan::Kafka(kafka) = &plan.target else { panic!("Kafka") };
    plan.shape.apply(&record_on(topic, 1, payload), |part| kafka.record(part)).expect("a record").0.remove(0)
}

#[test]
fn escaped_kafka_topics_never_collide() {
    let long = "x".repeat(300);
    let levels = [
        "hall 1",
        "hall.1",
        "hall_1",
        "hall-1",
        "hall-2D1",
        "hallä1",
        "hallö1",
        &format!("{long}a"),
        &format!("{long}b"),
    ];
    let names = levels.map(|level| {
        kafka(json!({ "kafka_escape": true }), &format!("a/{level}"), "").topic.replace('.', "_")
    });
    assert_eq!(std::collections::BTreeSet::from(names.clone()).len(), levels.len(), "{names:?}");
    assert!(names.iter().all(|name| name.len() <= 249));
    let usual = ["hall 1", "hall_1", "hall-1"].map(|level| kafka(json!({}), &format!("a/{level}"), ""));
    assert_eq!(usual.each_ref().map(|record| &*record.topic), ["p.hall-201", "p.hall_1", "p.hall-1"]);
    assert_eq!(usual[1].escaped_topic.as_deref(), Some("p.hall-5F1"));
}

#[test]
fn kafka_link_from_before_0_9_keeps_its_topic_names() -> Outcome {
    let mut plan = plan("kafka://a", json!({ "kafka_topic": "p.{topic.2}" }))?;
    plan.added_as("test", quartet_broker::LogIndex(1), 8);
    let TargetPlan::Kafka(kafka) = &plan.target else { panic!("Kafka") };
    let (records, _) = plan.shape.apply(&record_on("a/hall 1", 1, ""), |part| kafka.record(part))?;
    assert_eq!(records[0].topic, "p.hall_1");
    Ok(())
}

#[test]
fn empty_payload_becomes_a_kafka_tombstone_only_if_enabled() {
    let value =
        |tombstones: bool, payload| kafka(json!({ "kafka_tombstones": tombstones }), "a/b", payload).value;
    assert_eq!(
        [value(false, ""), value(true, ""), value(true, "x")],
        [Some("".into()), None, Some("x".into())]
    );
}

#[test]
fn kafka_key_and_headers_become_user_properties() {
    let headers = [("unit", &b"C"[..]), ("raw", &[0, 255]), ("kafka.key", b"forged")];
    let message = message_of("orders".try_into().expect("a topic"), Some(b"7"), headers.into_iter(), b"x");
    assert_eq!(
        json!(MessageJson::from(&message))["properties"]["user"],
        json!([["kafka.key", "7"], ["unit", "C"], ["raw_base64", "AP8="]])
    );
}

#[test]
fn a_republished_message_is_not_republished_again() -> Outcome {
    let plan = plan("local://", json!({ "topic": "a/{json.to}", "body": ".n" }))?;
    let TargetPlan::Local(local) = &plan.target else { panic!("local") };
    let made = local.messages(&plan.shape, &record(1, r#"{"to": "c", "n": 5}"#))?.0.remove(0);
    assert_eq!((made.topic.as_str(), &made.payload[..]), ("a/c", &b"5"[..]));
    assert_eq!(local.messages(&plan.shape, &Record::outside(2, Timestamp(1), made))?.0, []);
    for to in ["c/d", "#"] {
        assert!(local.messages(&plan.shape, &record(1, &json!({ "to": to }).to_string())).is_err(), "{to}");
    }
    Ok(())
}

#[test]
fn retried_dead_letter_has_its_original_message_and_time() {
    let original = record(7, "two\nlines");
    let kept = Refusal::unreadable("no\nway").step(&original, RelaySource::Position(7)).messages.remove(0);
    assert_eq!(
        kept.payload,
        "{\"position\":7,\"time\":1500,\"refusal\":{\"reason\":\"unreadable\",\"answer\":\"no way\"}}\ntwo\nlines"
    );
    let step = DeadLetter::retry(&Record::outside(1, Timestamp(9), kept), None).expect("a step");
    assert_eq!((step.sink, &step.messages[0]), (RelaySink::Link(Timestamp(1500)), &*original.message));
}

#[test]
fn retried_dead_letter_keeps_its_key_through_a_side_queue_and_no_publisher_can_take_a_key() -> Outcome {
    let seal = |seed| Broker::new(seed, Default::default()).id_mask(TenantId(NonZeroU32::MAX));
    let arrived =
        |position, step: RelayStep| Record::outside(position, Timestamp(1500), step.messages[0].clone());
    let kept = arrived(1, Refusal::skipped().step(&record(7, "x"), RelaySource::Position(7)));
    let retried = arrived(20, DeadLetter::retry(&kept, Some(seal(1))).ok_or("no step")?);

    let mut forged = retried.clone();
    retry_mark::restore(&mut forged, seal(2));
    assert_eq!((forged.first_position(), &forged.message), (20, &retried.message));

    let mut again = retried;
    retry_mark::restore(&mut again, seal(1));
    let mut moved = arrived(1, side_queue::move_aside(&again, Timestamp(1500), Duration::ZERO));
    side_queue::restore(&mut moved);
    retry_mark::restore(&mut moved, seal(1));
    let first = requests("http://a", json!({ "format": "single" }), &[record(7, "x")])?;
    for record in [again, moved] {
        assert_eq!((record.link_position(), &record.message), (20, &crate::record(7, "x").message));
        assert_eq!(
            requests("http://a", json!({ "format": "single" }), &[record])?[0].headers,
            first[0].headers
        );
    }
    Ok(())
}

fn republished(options: Value, message: Value) -> Outcome<Value> {
    let plan = plan("local://", options)?;
    let TargetPlan::Local(local) = &plan.target else { panic!("local") };
    let made = local.messages(&plan.shape, &Record::outside(1, Timestamp(1), crate::message(message)))?.0;
    Ok(json!(made.first().map(MessageJson::from)))
}

#[test]
fn clearing_a_retained_message_also_clears_its_republished_copy() -> Outcome {
    let copy = republished(
        json!({ "topic": "b", "where": ".t > 1", "body": ".t" }),
        json!({ "topic": "a", "payload": "", "retain": true }),
    )?;
    assert!(copy["payload"] == "" && copy["retain"] == true, "{copy}");
    Ok(())
}

#[test]
fn kafka_key_may_contain_slashes_only_at_the_end_of_a_topic_template() {
    let topic = |template| {
        republished(
            json!({ "topic": template }),
            json!({ "topic": "a", "payload": "", "properties": { "user": [["kafka.key", "x/y"]] } }),
        )
        .map(|made| made["topic"].clone())
    };
    assert_eq!(topic("back/{key}").ok(), Some(json!("back/x/y")));
    assert!(topic("{key}/set").is_err());
}

#[test]
fn tombstone_bypasses_jq_that_fails_on_it_and_with_the_option_any_jq() {
    for (condition, passes, records) in [(".t > 90", false, 1), (".t? > 90", false, 0), (".t? > 90", true, 1)]
    {
        let link = plan(
            "kafka://h",
            json!({ "kafka_tombstones": true, "where": condition, "body": "{t}", "pass_deletions": passes }),
        )
        .expect("a link");
        let TargetPlan::Kafka(kafka) = &link.target else { panic!() };
        let made = link.shape.apply(&record(1, ""), |part| kafka.record(part)).expect("records").0;
        assert_eq!(Vec::from_iter(made.into_iter().map(|record| record.value)), vec![None; records]);
    }
}
