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

/// Checks the deliveries to each client. In a `finished` run, also checks that no delivery is missing.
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

/// Groups a client's filters for checking: one group if overlapping subscriptions share one copy of a message, otherwise one group for each
/// filter.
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

/// Checks a client's deliveries for one group of filters. Returns the number of missing messages that a queue overflow may explain.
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
        // Whether the message is published only once. That always holds for a will, because the broker publishes it.
        let remembers = is_will(*id) || publisher.is_some_and(ClientPlan::publishes_once);
        // A publisher at QoS 1 may send a message twice, at whatever QoS the subscriber gets it.
        let topic = disposition.message.topic;
        // Retained topics are exempt from the duplicate check, because each SUBSCRIBE delivers their messages again.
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
            // Deliveries to the members of a shared subscription are checked in the module `shared`.
            continue;
        }
        // A faulty publisher that resends already released messages may do so at any time, so the acknowledgement does not bound when the
        // message was routed.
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
            if !cluster.options.may_drop(*id) {
                return Err(Finding::new("no acknowledged message is lost", who("never got")));
            }
        }
    }
    Ok(missing)
}

/// Whether the broker has promised this message to a client that was surely subscribed.
fn owed(cluster: &Cluster, plan: &ClientPlan, disposition: &MessageRecord, filters: &[Filter]) -> bool {
    // Find the lowest QoS of the matching subscriptions: at QoS 0 nothing is promised, because an offline client misses the message.
    let granted = plan
        .filters
        .iter()
        .filter(|(filter, _)| filters.contains(filter) && filter.matches(disposition.message.topic))
        .map(|(_, qos)| *qos)
        .min();
    disposition.acknowledged.is_some()
        // Nothing is promised on `DENIED_TOPIC`, because the ACL for it changes during the run.
        && disposition.message.topic != DENIED_TOPIC
        && granted.is_some_and(|qos| qos != QoS::AtMostOnce)
        && disposition.message.expiry.is_none()
        && (plan.takes_large || !disposition.message.large)
        && !cluster.options.sessions_end
}
