//! Tests of links with tenants: the tenant fields, and the decoding of tenants' Sparkplug messages.

use std::sync::Arc;

use quartet_broker::{Namespace, Timestamp};
use quartet_link::sparkplug::{rebirth, topics};
use quartet_link::{Part, Record, TargetPlan};
use quartet_packet::TopicFilter;
use serde_json::json;

use crate::births::{HISTORY, Notes, explained, message};
use crate::{Outcome, plan, record_on};

const DATABASE: &str = "postgresql://u@a/d";

pub(crate) fn is_tenant(level: &str) -> bool {
    ["+", "acme", "bolt"].contains(&level)
}

/// Moves the record's topic into the namespace `name`, as for a tenant. An empty name leaves the topic unchanged.
fn under(name: &str, mut record: Record) -> Record {
    if !name.is_empty() {
        let topic = &mut Arc::make_mut(&mut record.message).topic;
        *topic = Namespace(name).stored_topic(topic).expect("a topic");
    }
    Record { tenant_since: is_tenant(name).then_some(Timestamp(0)), ..record }
}

#[test]
fn tenant_fields_give_the_tenant_name_and_the_topic_without_its_prefix() -> Outcome {
    let columns = [
        "a=tenant",
        "b=$tenant",
        "c=tenant_topic",
        "d=$tenant_topic",
        "e=tenant_topic.2",
        "tenant=json.tenant",
    ];
    let plan = plan(DATABASE, json!({ "columns": columns }))?;
    let TargetPlan::Postgres(table) = &plan.target else { panic!("no table") };
    let row = |part: &Part<'_>| {
        let values = table.columns.iter().map(|column| column.field.read(part).expect("a value").into_text());
        Ok((Vec::from_iter(values.map(|text| text.unwrap_or_else(|| "NULL".into()))).join(" "), 0))
    };
    for (first, topic, expected) in [
        ("acme", "a/b", "acme acme a/b a/b b own"),
        ("acme", "$x/b", "acme acme $x/b $x/b b own"),
        ("x", "a/b", " NULL x/a/b x/a/b a own"),
    ] {
        let record = under(first, record_on(topic, 1, r#"{"tenant":"own"}"#));
        assert_eq!(plan.shape.apply(&record, row)?.0, [expected]);
    }
    Ok(())
}

#[test]
fn reads_tenant_is_true_only_if_a_built_in_tenant_field_is_used() -> Outcome {
    for (to, more, expected) in [
        (DATABASE, json!({ "columns": ["tenant=topic.1", "a=.tenant"] }), false),
        (DATABASE, json!({ "where": ".a as $tenant | $tenant" }), false),
        ("http://a/{tenant}", json!({}), false),
        ("http://a/{tenant}", json!({ "format": "single" }), true),
        ("http://a", json!({ "headers": ["A={tenant}"] }), true),
        (DATABASE, json!({ "columns": ["a=$tenant_topic"] }), true),
        ("mqtt://a", json!({ "where": "$tenant" }), true),
        ("kafka://a", json!({ "kafka_key": "{tenant}" }), true),
        ("local://", json!({ "topic": "all/{tenant_topic}" }), true),
    ] {
        assert_eq!(plan(to, more.clone())?.reads_tenant(), expected, "{to} {more}");
    }
    assert!(
        plan("http://a/{tenant}", json!({}))?
            .check_new()
            .is_err_and(|why| why.to_string().contains("--format single"))
    );
    Ok(())
}

#[test]
fn sparkplug_filter_is_widened_to_whole_edge_nodes_and_keeps_its_tenant_prefix() -> Outcome {
    for (filter, wide, last_certificates) in [
        ("acme/spBv1.0/g/DDATA/n/d", "acme/spBv1.0/g/+/n/#", Some("acme/certificates/spBv1.0/g/+/n/#")),
        ("+/spBv1.0/g/#", "+/spBv1.0/g/#", Some("+/certificates/spBv1.0/g/#")),
        ("+/+/g/NDATA/n", "+/+/g/+/n/#", Some("+/certificates/+/g/+/n/#")),
        ("#", "#", Some("+/certificates/#")),
        ("+/g/NDATA/n", "+/g/+/n/#", Some("certificates/+/g/+/n/#")),
        ("x/spBv1.0/g/NDATA/n", "x/spBv1.0/g/NDATA/n", None),
    ] {
        let found = plan("http://a", json!({ "decode": "sparkplug", "filters": [filter] }))?
            .subscriptions(&is_tenant);
        assert_eq!(Vec::from_iter(found.iter().map(TopicFilter::as_str)), [wide]);
        let certificates = topics::certificates(&found, &is_tenant);
        assert_eq!(
            certificates.last().and_then(|last| last.as_str().strip_prefix("$sparkplug/")),
            last_certificates
        );
    }
    Ok(())
}

#[test]
fn edge_nodes_with_the_same_name_in_different_tenants_have_separate_births() {
    let (mut notes, mut position) = (Notes::default(), 0);
    // Each tenant plays `HISTORY` three messages behind the previous tenant, and the runner restarts for each message.
    for step in 0..HISTORY.len() + 6 {
        for (tenant, lag) in [("", 0), ("acme", 3), ("bolt", 6)] {
            let Some(nth) = step.checked_sub(lag).filter(|nth| *nth < HISTORY.len()) else { continue };
            let ((topic, words, expected), mut births) = (HISTORY[nth], notes.runner("#", 3, true));
            position += 1;
            let number = if nth < 2 { 2 - nth } else { step + 1 };
            match (
                explained(&mut births, &mut under(tenant, message(position, number as u64, topic, words))),
                expected,
            ) {
                (Err(why), Err(word)) => assert!(why.contains(word), "{tenant} {nth}: {why}"),
                (found, _) => assert_eq!(found.as_deref().ok(), expected.ok(), "{tenant} {nth}"),
            }
            notes.apply(births.take_changes(u64::from(position) + 1));
        }
    }
}

#[test]
fn recreated_tenant_does_not_inherit_births_and_gets_a_rebirth_request() {
    let (mut births, mut rebirths) =
        (Notes::default().runner("+/spBv1.0/#", 0, true), rebirth::Rebirths::default());
    let mut follow = |mut record| {
        let found = explained(&mut births, &mut record);
        rebirths.follow(&record, Timestamp(900));
        found
    };
    assert_eq!(follow(under("acme", message(1, 1, "NBIRTH/n", "a=1"))).as_deref(), Ok("a"));
    let of_heir =
        Record { tenant_since: Some(Timestamp(150)), ..under("acme", message(2, 2, "NDATA/n", "1")) };
    assert!(follow(of_heir).is_err_and(|why| why.ends_with("quartet link rebirth acme/g/n")));
    assert_eq!(follow(under("bolt", message(3, 3, "NBIRTH/n", "b=1"))).as_deref(), Ok("b"));
    assert_eq!(follow(under("bolt", record_on("spBv1.0/STATE/host", 4, "{}"))).as_deref(), Ok(""));
    assert!(
        follow(under("x", message(5, 5, "NDATA/n", "1"))).is_err_and(|why| why.contains("its topic is not"))
    );
    let asked = rebirths.step(&[], Timestamp(900)).expect("a request").messages;
    assert_eq!(Vec::from_iter(asked.iter().map(|one| one.topic.as_str())), ["acme/spBv1.0/g/NCMD/n"]);
}

#[test]
fn metrics_of_tenants_are_refused_if_the_table_cannot_tell_tenants_apart() -> Outcome {
    let mut birth = under("acme", message(1, 1, "NBIRTH/n", "a=1"));
    explained(&mut Notes::default().runner("#", 0, true), &mut birth)?;
    for (mut more, rows) in [
        (json!({ "filters": ["#"] }), None),
        (json!({ "filters": ["acme/#", "spBv1.0/#"] }), None),
        (json!({ "filters": ["#"], "columns": ["t=tenant"], "upsert": ["name"] }), None),
        (json!({ "filters": ["#"], "columns": ["t=tenant"], "upsert": ["t,name"] }), Some(1)),
        (json!({ "filters": ["#"], "from_stream": "acme:plant" }), Some(1)),
        (json!({ "filters": ["acme/#"] }), Some(1)),
        (json!({ "filters": ["#"], "where": ".tenant == null" }), Some(0)),
    ] {
        more["decode"] = "sparkplug".into();
        let made = plan(DATABASE, more.clone())?.shape.apply(&birth, |_| Ok(((), 0)));
        assert_eq!(made.ok().map(|(rows, _)| rows.len()), rows, "{more}");
    }
    Ok(())
}
