//! Finds phantom deliveries: messages that were never sent, were altered, or reached a subscriber without a matching filter.

use super::{Violation, subscriber_name};
use crate::history::History;

/// All deliveries without a matching publication and subscription.
pub(super) fn find(history: &History) -> impl Iterator<Item = Violation> {
    (0..).zip(&history.subscribers).flat_map(move |(index, subscriber)| {
        let unknown = subscriber.unknown.iter().map(Violation::from);
        let unsent = subscriber.arrivals.iter().filter_map(move |arrival| {
            let message = arrival.message;
            let said = match history.sent(message) {
                None => format!("{message} was never sent"),
                Some(_) if subscriber.is_subscribed(message.publisher, message.topic) => return None,
                // A delivery to another tenant is reported by the module `crossed` instead.
                Some(_) if !history.tenants.are_together(message.publisher, index) => return None,
                Some(_) => format!("{message} matches no filter of this subscriber"),
            };
            Some(Violation { at: arrival.at, place: subscriber_name(index.into()), said })
        });
        unknown.chain(unsent)
    })
}
