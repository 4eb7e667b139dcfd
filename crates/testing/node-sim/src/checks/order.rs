//! Guarantee 4: messages keep their order for each publisher, topic and QoS. At QoS 0 they keep it within a connection, across topics, and
//! the connection's will comes last.

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

use super::Finding;
use super::deliveries::is_shared;
use crate::history::History;

/// Messages that have an order among them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Flow<'a> {
    Topic(&'a str),
    Connection(usize),
}

pub(super) fn is_kept(history: &History) -> Result<(), Finding> {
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
            if let Some((_, later)) = newest.insert(flow, place).filter(|before| *before > place) {
                let proof =
                    format!("{delivery:?} of {} came after {}", message.topic, history.describe(later));
                return Err(("messages keep their order", proof));
            }
        }
    }
    Ok(())
}
