//! Duplicated: delivered to one subscriber more than once, acknowledged or not.

use std::collections::HashSet;

use super::{Violation, subscriber_name};
use crate::history::History;

/// All deliveries after the first one of a message.
pub(super) fn find(history: &History) -> impl Iterator<Item = Violation> {
    history.subscribers.iter().enumerate().flat_map(|(index, subscriber)| {
        let mut seen = HashSet::with_capacity(subscriber.arrivals.len());
        subscriber.arrivals.iter().filter(move |arrival| !seen.insert(arrival.message)).map(move |arrival| {
            let said = format!("{} came again", arrival.message);
            Violation { at: arrival.at, place: subscriber_name(index), said }
        })
    })
}
