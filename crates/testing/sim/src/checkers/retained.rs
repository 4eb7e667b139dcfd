//! Checks that the last message a subscriber received on each retained topic is the one that is retained at the end of the run. This must
//! hold because SUBSCRIBE delivers the message retained at that time, and every later one follows it ([MQTT-3.3.1-5]).

use quartet_packet::QoS;

use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::history::SubscriptionEvent;
use crate::socket::{FIRST_RETAINED, Filter, MessageId, RETAINED_TOPICS};
use crate::wire::{from_payload, topic};

/// Checks the last deliveries of every client that is surely subscribed to retained topics.
pub(crate) fn check(cluster: &Cluster) -> Result<(), Finding> {
    let options = &cluster.options;
    if !options.keeps || options.drops() || options.sessions_end || options.expiring > 0 {
        return Ok(());
    }
    for client in &cluster.clients {
        let events = cluster.history.subscriptions.get(&(client.index, Filter::Retained));
        let asked = events.and_then(|events| events.last()).map(|(_, asked)| *asked);
        let waits = |(filter, qos): &(Filter, QoS)| *filter == Filter::Retained && *qos != QoS::AtMostOnce;
        let sees_all = client.plan.takes_large || options.large == 0;
        if asked != Some(SubscriptionEvent::SubAck) || !sees_all || !client.plan.filters.iter().any(waits) {
            continue;
        }
        let deliveries = cluster.history.deliveries.get(&client.index).map_or(&[][..], Vec::as_slice);
        for number in FIRST_RETAINED..FIRST_RETAINED + RETAINED_TOPICS {
            let Some(kept) = cluster.log.tip().retained(&topic(number)) else { continue };
            let kept = cluster.log.message(kept.handle).map(|message| from_payload(&message.payload).0);
            let of_topic = |id: &MessageId| {
                cluster
                    .history
                    .messages
                    .get(id)
                    .is_some_and(|disposition| disposition.message.topic == number)
            };
            let given: Vec<MessageId> =
                deliveries.iter().map(|delivery| delivery.message).filter(of_topic).collect();
            // Also accept the last delivery that was not a duplicate, because an older QoS 1 message may be resent on a new connection.
            let newest = given.iter().enumerate().rev().find(|(at, id)| !given[..*at].contains(id));
            let last = given.last().copied();
            if kept.is_none() || (kept != last && kept != newest.map(|(_, id)| *id)) {
                let detail = format!("client {} got {last:?} last, but {kept:?} is retained", client.index);
                return Err(Finding::new("a subscriber has the retained messages", detail));
            }
        }
    }
    Ok(())
}
