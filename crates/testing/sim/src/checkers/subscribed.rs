//! Whether a client was subscribed, as far as the client can know.
//!
//! ```text
//!        SUBSCRIBE made   SUBACK seen        UNSUBSCRIBE made   UNSUBACK seen
//!  never ──────┼─── perhaps ───┼──── surely ────────┼──── perhaps ────┼──── never
//! ```

use crate::history::{ClientHistory, SubscriptionEvent};
use crate::socket::Filter;

/// Whether a filter was in force during some steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subscribed {
    /// All the time.
    Surely,
    /// At no time.
    Never,
    /// The client cannot know whether it is subscribed.
    Perhaps,
}

/// Whether one of a client's filters that match `topic` was in force between two steps (`None`: until the end).
pub(crate) fn subscribed(
    history: &ClientHistory,
    client: usize,
    filters: &[Filter],
    topic: u8,
    from: u64,
    to: Option<u64>,
) -> Subscribed {
    let mut best = Subscribed::Never;
    for filter in filters.iter().filter(|filter| filter.matches(topic)) {
        let events = history.subscriptions.get(&(client, *filter)).map_or(&[][..], Vec::as_slice);
        match one(events, from, to) {
            Subscribed::Surely => return Subscribed::Surely,
            Subscribed::Perhaps => best = Subscribed::Perhaps,
            Subscribed::Never => {}
        }
    }
    best
}

fn one(events: &[(u64, SubscriptionEvent)], from: u64, to: Option<u64>) -> Subscribed {
    // The order of events within one step is unknown, so a step counts to both sides.
    let before = events.iter().filter(|(step, _)| *step < from).map(|(_, asked)| *asked);
    let during = events.iter().any(|(step, _)| *step >= from && to.is_none_or(|to| *step <= to));
    let mut state = Subscribed::Never;
    let mut open = 0_u32;
    for asked in before {
        // A request that was repeated before its answer has several answers to come. The last one settles it.
        match asked {
            SubscriptionEvent::Subscribe | SubscriptionEvent::Unsubscribe => {
                open += 1;
                state = Subscribed::Perhaps;
            }
            SubscriptionEvent::SubAck => (open, state) = (0, Subscribed::Surely),
            SubscriptionEvent::UnsubAck => (open, state) = (0, Subscribed::Never),
        }
    }
    match during || open > 0 {
        true => Subscribed::Perhaps,
        false => state,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_between_the_acknowledgement_and_the_next_request_it_is_sure() {
        let events = [
            (5, SubscriptionEvent::Subscribe),
            (9, SubscriptionEvent::SubAck),
            (20, SubscriptionEvent::Unsubscribe),
            (25, SubscriptionEvent::UnsubAck),
        ];
        assert_eq!(one(&events, 1, Some(4)), Subscribed::Never);
        assert_eq!(one(&events, 1, Some(6)), Subscribed::Perhaps);
        assert_eq!(one(&events, 6, Some(7)), Subscribed::Perhaps);
        assert_eq!(one(&events, 10, Some(19)), Subscribed::Surely);
        assert_eq!(one(&events, 10, None), Subscribed::Perhaps);
        assert_eq!(one(&events, 26, None), Subscribed::Never);
    }
}
