//! Guarantee 4: messages keep their order for each publisher, topic and QoS. At QoS 0 they keep it within a connection, across topics, and
//! the connection's will comes last.

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

use super::Finding;
use super::deliveries::is_shared;
use crate::history::{History, Message};

/// Messages that have an order among them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Flow<'a> {
    Topic(&'a str),
    Connection(usize),
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    for client in history.clients.iter().filter(|client| !is_shared(client)) {
        let (mut seen, mut newest) = (BTreeSet::new(), BTreeMap::new());
        for delivery in
            client.deliveries.iter().filter(|delivery| !delivery.is_retained && seen.insert(delivery.message))
        {
            let message = &history.messages[delivery.message];
            let flow = match message.qos {
                QoS::AtLeastOnce | QoS::ExactlyOnce if !message.is_will => Flow::Topic(&message.topic),
                _ => Flow::Connection(message.connection),
            };
            // At QoS 1, the first copy of an earlier message may have come before the subscription, or met a full queue.
            if (message.qos == QoS::AtLeastOnce || history.allowed_copies(delivery.message) > 1)
                && (client.undelivered > Some(0)
                    || client.subscribed.is_none_or(|subscribed| message.sent < subscribed))
            {
                continue;
            }
            let place = (message.is_will, delivery.message);
            let newest = newest.entry(flow).or_insert(place);
            if *newest > place && !may_have_missed_a_refusal(history, message) {
                let proof =
                    format!("{delivery:?} of {} came after {}", message.topic, history.describe(newest.1));
                return Err(("messages keep their order", proof));
            }
            *newest = place.max(*newest);
        }
    }
    Ok(())
}

/// Whether the message was resent, and was open while the cluster refused others. If its own refusal was lost with its connection, the
/// resend is a new message [MQTT-4.3.2-5], [MQTT-4.3.3-9].
fn may_have_missed_a_refusal(history: &History, message: &Message) -> bool {
    let connection = &history.connections[message.connection];
    let Some(((ended, _), (answered, _))) = connection.ended.zip(message.answer) else { return false };
    let was_refused_meanwhile = |other: &Message| {
        other.sent <= answered && other.answer.is_some_and(|(at, code)| code.is_error() && at >= message.sent)
    };
    history.clients[connection.client].plan.version.is_v5()
        && ended < answered
        && history.messages.iter().any(was_refused_meanwhile)
}
