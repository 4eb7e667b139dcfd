//! Invariant 18: every subscriber sees messages in the order of publishing, per publisher, topic and QoS ([MQTT-4.6.0-5], [MQTT-4.6.0-6]).
//!
//! At QoS 1, a duplicate may arrive after later messages. So only a message's first delivery is checked, and only if its first copy
//! certainly had to be delivered. That copy may have been dropped for lack of a subscription, permission, queue space or connection, and
//! then the second copy is late. Runs in which nodes refuse messages are skipped for the same reason: a refused message may be admitted
//! when it is resent.

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

use crate::checkers::second_tries::SecondTries;
use crate::checkers::subscribed::{Subscribed, subscribed};
use crate::checkers::wills::is_will;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::history::{Delivery, MessageRecord};
use crate::socket::{DENIED_TOPIC, Filter};

/// Checks every subscriber's deliveries.
pub(crate) fn check(cluster: &Cluster) -> Result<(), Finding> {
    let history = &cluster.history;
    if cluster.options.weights.refusal_changes > 0 {
        return Ok(());
    }
    for (client, deliveries) in &history.deliveries {
        // QoS 0 subscriptions are left out below: they queue nothing for an offline client, which may therefore miss a message's first
        // copy.
        let plan = cluster.clients.get(*client).map_or(&[][..], |client| client.plan.filters.as_slice());
        // A member of a shared subscription may get messages late: a duplicate whose first copy went to another member, or a message left
        // by a member whose session ended.
        let is_consumer = plan.iter().any(|(filter, _)| *filter == Filter::Shared);
        // A message that was too large for another member of the shared subscription may also arrive after later messages.
        if is_consumer && (cluster.options.sessions_end || cluster.options.large > 0) {
            continue;
        }
        let waiting = plan.iter().filter(|(_, qos)| *qos != QoS::AtMostOnce);
        let filters: Vec<Filter> = waiting.map(|(filter, _)| *filter).collect();
        let copies = cluster.clients.get(*client).is_some_and(|client| cluster.options.copies(&client.plan));
        let mut seen = BTreeSet::new();
        let mut newest = BTreeMap::new();
        for delivery in deliveries {
            let Some(disposition) = history.messages.get(&delivery.message) else { continue };
            if is_will(delivery.message) {
                // Skip wills: their order follows the order in which the broker saw connections begin and end, not the order in which the
                // client created them.
                continue;
            }
            // If the client gets one copy for each subscription, the order is checked separately for each subscription.
            let copy = if copies { delivery.identifiers.as_slice() } else { &[] };
            let due = filters.iter().filter(|filter| !copies || copy == [filter.identifier()]);
            let due: Vec<Filter> = due.copied().collect();
            let publisher = cluster.clients.get(usize::from(delivery.message.publisher));
            let remembers = publisher.is_some_and(|client| client.plan.publishes_once());
            let counts = (remembers && disposition.message.qos == QoS::ExactlyOnce)
                || (!is_consumer && first_copy_was_due(cluster, *client, &due, disposition, delivery));
            let SecondTries { refused, returned, .. } = &cluster.second_tries;
            let may_be_late =
                refused.contains(&delivery.message) || (is_consumer && returned.contains(&delivery.message));
            if !counts || may_be_late || !seen.insert((delivery.message, copy)) {
                continue;
            }
            // Order is also tracked per delivery QoS: after a change of subscription, messages granted at QoS 0 bypass the queue.
            let stream = (
                copy,
                delivery.message.publisher,
                disposition.message.topic,
                disposition.message.qos,
                delivery.qos,
            );
            let sequence = delivery.message.sequence;
            let before = newest.insert(stream, sequence);
            if before.is_some_and(|before| before > sequence) {
                return Err(Finding::new(
                    "publishing order per publisher, topic and qos",
                    format!(
                        "client {client} got {:?} at step {} after {before:?}",
                        delivery.message, delivery.step
                    ),
                ));
            }
        }
    }
    Ok(())
}

fn first_copy_was_due(
    cluster: &Cluster,
    client: usize,
    filters: &[Filter],
    disposition: &MessageRecord,
    delivery: &Delivery,
) -> bool {
    let (topic, made, acknowledged) = (disposition.message.topic, disposition.made, disposition.acknowledged);
    delivery.qos != QoS::AtMostOnce
        // On `DENIED_TOPIC` the first copy may have been denied, because the ACL changes during the run.
        && topic != DENIED_TOPIC
        && !cluster.options.drops()
        && !cluster.options.sessions_end
        && cluster.options.expiring == 0
        && subscribed(&cluster.history, client, filters, topic, made, acknowledged) == Subscribed::Surely
}
