//! Invariant 18: every subscriber sees messages in the order of publishing, per publisher, topic and QoS ([MQTT-4.6.0-5], [MQTT-4.6.0-6]).
//!
//! At QoS 1 a message may come again behind later ones. Only its first delivery counts, and only where the first copy was surely due. If
//! the first copy found no subscription, right, room or socket, the second one may be late. For the same reason runs in which nodes refuse
//! messages are left out: a message that was refused may be admitted when it comes again.

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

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
        // At QoS 0 a message does not wait for a client, so its first copy may not be due.
        let plan = cluster.clients.get(*client).map_or(&[][..], |client| client.plan.filters.as_slice());
        // A member gets the second copy where another member got the first, and messages that a member's session left when it ended.
        let is_consumer = plan.iter().any(|(filter, _)| *filter == Filter::Shared);
        // One that was too large for another member may come behind later ones too.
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
                // Wills come in the order in which connections began and ended, which is not the order of their clients' calls.
                continue;
            }
            // The copies for each filter have their own order.
            let copy = if copies { delivery.identifiers.as_slice() } else { &[] };
            let due = filters.iter().filter(|filter| !copies || copy == [filter.identifier()]);
            let due: Vec<Filter> = due.copied().collect();
            let publisher = cluster.clients.get(usize::from(delivery.message.publisher));
            let remembers = publisher.is_some_and(|client| client.plan.publishes_once());
            let counts = (remembers && disposition.message.qos == QoS::ExactlyOnce)
                || (!is_consumer && first_copy_was_due(cluster, *client, &due, disposition, delivery));
            if !counts || !seen.insert((delivery.message, copy)) {
                continue;
            }
            // The QoS of the delivery counts too: messages that a changed subscription grants at QoS 0 do not wait in a queue.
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
        // The right to receive this topic changes during the run.
        && topic != DENIED_TOPIC
        && !cluster.options.overflows
        && !cluster.options.sessions_end
        && cluster.options.expiring == 0
        && subscribed(&cluster.history, client, filters, topic, made, acknowledged) == Subscribed::Surely
}
