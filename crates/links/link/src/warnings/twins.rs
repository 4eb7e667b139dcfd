//! Finds other links that do the same as a link, or get in its way.

use std::collections::BTreeSet;

use quartet_packet::{TopicFilter, overlap};

use super::NamedPlan;
use super::dropped::remote_filters;
use crate::{LinkDefinition, TargetPlan};

pub(super) fn warnings(link: &NamedPlan, others: &[&NamedPlan]) -> Vec<String> {
    let mut equal = Vec::new();
    let mut overlapping = Vec::new();
    let mut rivals = Vec::new();
    let own = delivery(link);
    for other in others {
        if link.shares_session_with(other) {
            rivals.push(other.name.as_str());
        }
        if !has_same_target(link, other) || own != delivery(other) {
            continue;
        }
        if sources(link) == sources(other) {
            equal.push(other.name.as_str());
        } else if shares_messages(link, other) {
            overlapping.push(other.name.as_str());
        }
    }
    let mut all = Vec::new();
    if let Some(names) = named(&equal) {
        all.push(format!(
            "it equals {names}, so each message arrives twice; if it is only a new name, use quartet link rename, or apply with --prune"
        ));
    }
    if let Some(names) = named(&overlapping) {
        all.push(format!("it has topics in common with {names}, and does the same with them, so their messages arrive twice"));
    }
    if let Some(names) = named(&rivals) {
        all.push(format!("it has the client id of {names}, so they close each other's connection; give each its own --client-id"));
    }
    all
}

fn named(links: &[&str]) -> Option<String> {
    match links {
        [] => None,
        [one] => Some(format!("the link {one}")),
        many => Some(format!("the links {}", many.join(", "))),
    }
}

/// A table or a Kafka topic may come from the link's name, so the plans are compared and not the definitions.
fn has_same_target(one: &NamedPlan, other: &NamedPlan) -> bool {
    let shares_host = one.plan.url.shares_host_with(&other.plan.url);
    match (&one.plan.target, &other.plan.target) {
        (TargetPlan::Postgres(a), TargetPlan::Postgres(b)) => {
            shares_host
                && a.connection.database == b.connection.database
                && a.schema == b.schema
                && a.table == b.table
        }
        (TargetPlan::Kafka(_), TargetPlan::Kafka(_)) => shares_host && kafka_topic(one) == kafka_topic(other),
        (TargetPlan::Http(_), TargetPlan::Http(_)) => one.plan.url == other.plan.url,
        (TargetPlan::Mqtt(_), TargetPlan::Mqtt(_)) => shares_host && one.plan.url.user == other.plan.url.user,
        (TargetPlan::FromKafka(_), TargetPlan::FromKafka(_)) => shares_host,
        (TargetPlan::Local(_), TargetPlan::Local(_)) => true,
        _ => false,
    }
}

fn kafka_topic(link: &NamedPlan) -> &str {
    link.plan.definition.kafka_topic.as_deref().unwrap_or(&link.name)
}

/// The options that decide what becomes of a message. Those that only tune the transport make no other link.
fn delivery(link: &NamedPlan) -> LinkDefinition {
    let own = link.plan.definition.clone();
    let sorted = |items: Vec<String>| Vec::from_iter(BTreeSet::from_iter(items));
    LinkDefinition {
        from_stream: own.from_stream,
        decode: own.decode,
        condition: own.condition,
        each: own.each,
        body: own.body,
        topic: own.topic,
        columns: sorted(own.columns),
        local_prefix: own.local_prefix,
        remote_prefix: own.remote_prefix,
        method: own.method,
        // These may choose the receiver behind one URL.
        headers: sorted(own.headers),
        header_secrets: sorted(own.header_secrets),
        url_secret: own.url_secret,
        password_secret: own.password_secret,
        certificate_secret: own.certificate_secret,
        ..LinkDefinition::default()
    }
}

/// Where the link's messages come from: its filters here, those at another broker, and its topics in Kafka.
fn sources(link: &NamedPlan) -> [BTreeSet<&str>; 3] {
    [
        link.plan.filters.iter().map(TopicFilter::as_str).collect(),
        remote_filters(&link.plan).iter().map(TopicFilter::as_str).collect(),
        read_topics(link),
    ]
}

fn read_topics(link: &NamedPlan) -> BTreeSet<&str> {
    match &link.plan.target {
        TargetPlan::FromKafka(plan) => plan.topics.iter().map(String::as_str).collect(),
        _ => BTreeSet::new(),
    }
}

fn shares_messages(one: &NamedPlan, other: &NamedPlan) -> bool {
    have_common_topics(&one.plan.filters, &other.plan.filters)
        || have_common_topics(remote_filters(&one.plan), remote_filters(&other.plan))
        || !read_topics(one).is_disjoint(&read_topics(other))
}

fn have_common_topics(some: &[TopicFilter], others: &[TopicFilter]) -> bool {
    // A wildcard in the first level does not match topics that begin with `$` [MQTT-4.7.2-1].
    let is_dollar = |filter: &TopicFilter| filter.as_str().starts_with('$');
    some.iter().any(|one| {
        others
            .iter()
            .any(|other| overlap(one.pattern(), other.pattern()) && is_dollar(one) == is_dollar(other))
    })
}
