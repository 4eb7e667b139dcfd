//! A subscriber gets every acknowledged message exactly once (QoS 2) or at least once (QoS 1), every other message at most once at QoS 2,
//! and no message that was refused or that it did not subscribe to.

use std::collections::BTreeMap;

use quartet_packet::QoS;

use crate::checkers::subscribed::{Subscribed, subscribed};
use crate::checkers::wills::is_will;
use crate::client::SimulatedClient;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::history::{Delivery, MessageRecord};
use crate::options::ClientPlan;
use crate::socket::{DENIED_TOPIC, FIRST_RETAINED, Filter};

/// Checks the messages that each client got, and in a `finished` run also those that it did not get.
pub(crate) fn check(cluster: &Cluster, finished: bool) -> Result<(), Finding> {
    let history = &cluster.history;
    let mut missing = 0;
    for client in &cluster.clients {
        let none = Vec::new();
        let deliveries = history.deliveries.get(&client.index).unwrap_or(&none);
        let invented = deliveries.iter().find(|delivery| !history.messages.contains_key(&delivery.message));
        if let Some(invented) = invented {
            let detail = format!("{invented:?} at client {}", client.index);
            return Err(Finding::new("only published messages are delivered", detail));
        }
        for filters in inputs(cluster, client)? {
            missing += judge(cluster, client, &filters, deliveries, finished)?;
        }
    }
    let overflowed = cluster.log.tip().statistics().counters.overflowed;
    if missing > overflowed {
        let detail = format!("{missing} missing, {overflowed} counted");
        return Err(Finding::new("overflow is counted", detail));
    }
    Ok(())
}

/// A client's filters: all together if one copy of a message serves them all, otherwise one by one.
fn inputs(cluster: &Cluster, client: &SimulatedClient) -> Result<Vec<Vec<Filter>>, Finding> {
    let filters = client.plan.filters.iter().map(|(filter, _)| *filter);
    if !cluster.options.copies(&client.plan) {
        return Ok(vec![filters.collect()]);
    }
    let deliveries = cluster.history.deliveries.get(&client.index);
    let mixed = deliveries.into_iter().flatten().find(|delivery| delivery.identifiers.len() != 1);
    match mixed {
        Some(mixed) => Err(Finding::new(
            "a copy for each subscription identifier",
            format!("{mixed:?} at client {}", client.index),
        )),
        None => Ok(filters.map(|filter| vec![filter]).collect()),
    }
}

/// Checks the copies for these filters. Returns how many are missing in a run where queues overflow.
fn judge(
    cluster: &Cluster,
    client: &SimulatedClient,
    filters: &[Filter],
    deliveries: &[Delivery],
    finished: bool,
) -> Result<u64, Finding> {
    let history = &cluster.history;
    let copies = cluster.options.copies(&client.plan);
    let is_theirs = |delivery: &&Delivery| {
        !copies || filters.iter().any(|filter| delivery.identifiers == [filter.identifier()])
    };
    let mut given: BTreeMap<_, Vec<&Delivery>> = BTreeMap::new();
    for delivery in deliveries.iter().filter(is_theirs) {
        given.entry(delivery.message).or_default().push(delivery);
    }
    let mut missing = 0;
    for (id, disposition) in &history.messages {
        let given = given.get(id).map_or(&[][..], Vec::as_slice);
        let who = |what: &str| format!("client {} {what} {disposition:?}: {given:?}", client.index);
        let publisher = cluster.clients.get(usize::from(id.publisher)).map(|client| &client.plan);
        // The broker publishes a will once.
        let remembers = is_will(*id) || publisher.is_some_and(ClientPlan::publishes_once);
        // A publisher at QoS 1 may send a message twice, at whatever QoS the subscriber gets it.
        let topic = disposition.message.topic;
        // Each SUBSCRIBE brings retained messages again.
        let once = remembers && disposition.message.qos == QoS::ExactlyOnce && topic < FIRST_RETAINED;
        if once && given.len() > 1 && given.iter().any(|delivery| delivery.qos != QoS::AtLeastOnce) {
            return Err(Finding::new("no message twice at qos 2", who("got twice")));
        }
        if remembers
            && disposition.refused
            && disposition.message.qos == QoS::ExactlyOnce
            && !given.is_empty()
        {
            return Err(Finding::new("no refused message", who("got")));
        }
        if client.plan.is_consumer() {
            // `shared` checks what the members of a group get.
            continue;
        }
        // A client that publishes released messages again may do so at any time.
        let repeats = publisher.is_some_and(|plan| plan.publishes_again);
        let acknowledged = disposition.acknowledged.filter(|_| !repeats);
        let was = subscribed(history, client.index, filters, topic, disposition.made, acknowledged);
        if was == Subscribed::Never && topic < FIRST_RETAINED && !given.is_empty() {
            return Err(Finding::new("nothing new after unsubscribe", who("got")));
        }
        if finished
            && was == Subscribed::Surely
            && given.is_empty()
            && owed(cluster, &client.plan, disposition, filters)
        {
            missing += 1;
            if !cluster.options.may_drop(*id, Some(client.index)) {
                return Err(Finding::new("no acknowledged message is lost", who("never got")));
            }
        }
    }
    Ok(missing)
}

/// Whether the broker has promised this message to a client that was surely subscribed.
fn owed(cluster: &Cluster, plan: &ClientPlan, disposition: &MessageRecord, filters: &[Filter]) -> bool {
    // At QoS 0 an absent client misses it.
    let granted = plan
        .filters
        .iter()
        .filter(|(filter, _)| filters.contains(filter) && filter.matches(disposition.message.topic))
        .map(|(_, qos)| *qos)
        .min();
    disposition.acknowledged.is_some()
        // The right to receive this topic changes during the run.
        && disposition.message.topic != DENIED_TOPIC
        && granted.is_some_and(|qos| qos != QoS::AtMostOnce)
        && disposition.message.expiry.is_none()
        && (plan.takes_large || !disposition.message.large)
        && !cluster.options.sessions_end
}
