//! Whether a client was subscribed, as far as the client can know.
//!
//! ```text
//!        SUBSCRIBE made   SUBACK seen        UNSUBSCRIBE made   UNSUBACK seen
//!  never ──────┼─── perhaps ───┼──── surely ────────┼──── perhaps ────┼──── never
//! ```

use crate::history::{ClientHistory, SubscriptionEvent};
use crate::socket::Filter;

/// Whether a client was subscribed to a filter during a range of simulation steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subscribed {
    /// The client was subscribed during the whole range.
    Surely,
    /// The client was not subscribed at any step of the range.
    Never,
    /// The client cannot know whether it is subscribed.
    Perhaps,
}

/// Whether the client was subscribed to `topic`, through any of `filters`, from step `from` to step `to` (`None`: the end of the run).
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
    // The order of events within one step is unknown, so events at the steps `from` and `to` are treated as inside the range.
    let before = events.iter().filter(|(step, _)| *step < from).map(|(_, asked)| *asked);
    let during = events.iter().any(|(step, _)| *step >= from && to.is_none_or(|to| *step <= to));
    let mut state = Subscribed::Never;
    let mut open = 0_u32;
    for asked in before {
        // A request may have been repeated before it was answered. The answer to the last repetition closes all open requests.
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
    fn subscription_is_certain_only_between_suback_and_the_next_request() {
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
