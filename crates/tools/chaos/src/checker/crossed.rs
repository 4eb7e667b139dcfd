//! Finds messages that were delivered to a subscriber of another tenant.

use super::{Violation, subscriber_name};
use crate::history::{Arrival, History};
use crate::tenants::name;

/// Returns a violation for each delivery whose publisher and subscriber belong to different tenants.
pub(super) fn find(history: &History) -> impl Iterator<Item = Violation> {
    (0..).zip(&history.subscribers).flat_map(move |(index, subscriber)| {
        subscriber.arrivals.iter().filter_map(move |&Arrival { message, at }| {
            let [from, to] = [message.publisher, index].map(|client| history.tenants.of(client));
            (from != to).then(|| Violation {
                at,
                place: subscriber_name(index.into()),
                said: format!("{message} of {} came to {}", name(from), name(to)),
            })
        })
    })
}
