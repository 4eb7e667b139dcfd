//! Each acknowledged message of a shared subscription goes to one consumer at QoS 2, and to at least one consumer at QoS 1.
//!
//! When a consumer's session ends, or it is away for `return_shared_messages_after`, messages that it had not acknowledged at QoS 1 go to
//! another consumer. Otherwise no message goes to two consumers. A QoS 2 message never comes twice: it may be lost with the session that it
//! was sent to ([MQTT-4.8.2-5]). A message published at QoS 1 must still reach a consumer if one consumer's session lasts.

use std::collections::BTreeSet;

use quartet_packet::QoS;

use crate::checkers::subscribed::{Subscribed, subscribed};
use crate::client::SimulatedClient;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::history::MessageRecord;
use crate::socket::{Filter, MessageId};

/// Checks the deliveries to the members of the shared subscription. In a `finished` run, also checks that no message is missing for all of
/// them.
pub(crate) fn check(cluster: &Cluster, finished: bool) -> Result<(), Finding> {
    let history = &cluster.history;
    let consumers: Vec<&SimulatedClient> =
        cluster.clients.iter().filter(|client| client.plan.is_consumer()).collect();
    let mut missing = 0;
    for (id, disposition) in &history.messages {
        let given: Vec<(usize, QoS)> =
            consumers.iter().flat_map(|consumer| given(cluster, consumer, *id)).collect();
        let publisher = cluster.clients.get(usize::from(id.publisher)).map(|client| &client.plan);
        let remembers = publisher.is_some_and(crate::options::ClientPlan::publishes_once);
        if remembers && disposition.message.qos == QoS::ExactlyOnce {
            let surely = given.iter().filter(|(_, qos)| *qos == QoS::ExactlyOnce).count();
            let takers: BTreeSet<usize> = given.iter().map(|(consumer, _)| *consumer).collect();
            let may_move = cluster.options.sessions_end || cluster.second_tries.returned.contains(id);
            if surely > 1 || (takers.len() > 1 && !may_move) {
                let detail = format!("{disposition:?} went to {given:?}");
                return Err(Finding::new("a shared message goes to one member", detail));
            }
        }
        if finished
            && cluster.options.settings.maximum_queued_age == u32::MAX
            && given.is_empty()
            && consumers.iter().any(|consumer| owed(cluster, &consumers, consumer, disposition))
        {
            missing += 1;
            if !cluster.options.may_drop(*id) {
                let detail = format!("no member got {disposition:?}");
                return Err(Finding::new("no shared message is lost", detail));
            }
        }
    }
    let overflowed = cluster.log.tip().statistics().counters.overflowed;
    if missing > overflowed {
        let detail = format!("{missing} missing for all members, {overflowed} counted");
        return Err(Finding::new("overflow is counted", detail));
    }
    Ok(())
}

fn given(cluster: &Cluster, consumer: &SimulatedClient, id: MessageId) -> Vec<(usize, QoS)> {
    let deliveries = cluster.history.deliveries.get(&consumer.index).map_or(&[][..], Vec::as_slice);
    let same = deliveries.iter().filter(|delivery| delivery.message == id);
    same.map(|delivery| (consumer.index, delivery.qos)).collect()
}

/// Whether this consumer's subscription obliges the broker to deliver the message to some member of the shared subscription.
fn owed(
    cluster: &Cluster,
    consumers: &[&SimulatedClient],
    consumer: &SimulatedClient,
    disposition: &MessageRecord,
) -> bool {
    let message = &disposition.message;
    let (topic, made, acknowledged) = (message.topic, disposition.made, disposition.acknowledged);
    let lasts = match cluster.options.sessions_end {
        true => consumer.plan.lasting() && message.qos == QoS::AtLeastOnce,
        false => true,
    };
    lasts
        && acknowledged.is_some()
        && message.expiry.is_none()
        // A large QoS 2 message is owed only if all consumers accept large packets, because it is never moved away from a consumer that it
        // may have been sent to.
        && (!message.large || consumer.plan.takes_large && message.qos == QoS::AtLeastOnce || consumers.iter().all(|consumer| consumer.plan.takes_large))
        && subscribed(&cluster.history, consumer.index, &[Filter::Shared], topic, made, acknowledged)
            == Subscribed::Surely
}
