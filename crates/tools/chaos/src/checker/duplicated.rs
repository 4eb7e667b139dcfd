//! Finds messages that were delivered to one subscriber more than once, whether or not they were acknowledged.

use std::collections::HashSet;

use super::{Violation, subscriber_name};
use crate::history::History;

/// Returns a violation for each repeated delivery of a message to the same subscriber.
pub(super) fn find(history: &History) -> impl Iterator<Item = Violation> {
    history.subscribers.iter().enumerate().flat_map(|(index, subscriber)| {
        let mut seen = HashSet::with_capacity(subscriber.arrivals.len());
        subscriber.arrivals.iter().filter(move |arrival| !seen.insert(arrival.message)).map(move |arrival| {
            let said = format!("{} came again", arrival.message);
            Violation { at: arrival.at, place: subscriber_name(index), said }
        })
    })
}
