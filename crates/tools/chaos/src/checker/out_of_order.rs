//! Out of order: delivered after a later message of the same publisher and topic `[MQTT-4.6.0-5]`.
//!
//! Only the first delivery of each message is checked for order. The module `duplicated` reports repeated deliveries.

use std::collections::{HashMap, HashSet};

use super::{Violation, subscriber_name};
use crate::client::MessageName;
use crate::history::History;

/// Returns a violation for each message that first arrived after a later message of the same publisher and topic.
pub(super) fn find(history: &History) -> impl Iterator<Item = Violation> {
    history.subscribers.iter().enumerate().flat_map(|(index, subscriber)| {
        let mut seen = HashSet::with_capacity(subscriber.arrivals.len());
        let mut highest: HashMap<(u16, u8), MessageName> = HashMap::new();
        subscriber.arrivals.iter().filter_map(move |arrival| {
            let message = arrival.message;
            if !seen.insert(message) {
                return None;
            }
            let highest = highest.entry((message.publisher, message.topic)).or_insert(message);
            if message.number < highest.number {
                let said = format!("{message} came after {highest}");
                return Some(Violation { at: arrival.at, place: subscriber_name(index), said });
            }
            *highest = message;
            None
        })
    })
}
