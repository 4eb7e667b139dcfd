//! Decides whether the cluster gets enough messages for group commit: to space small entries, so that many messages share each.
//!
//! Every node counts the messages in the entries that it applies. So the followers know when to gather their commands too.

use core::time::Duration;

use crate::Moment;

/// The time between two small entries under group commit. A message waits for half of it on average.
pub(crate) const GROUP_INTERVAL: Duration = Duration::from_millis(5);

/// Messages are counted over periods of this length.
const PERIOD: Duration = Duration::from_millis(100);

/// Group commit needs this many messages in a period, which is 500 a second. A lone publisher that waits for each answer gets there only
/// if it publishes within 2 ms of each, and then its commands are [urgent](crate::Urgency::Urgent).
const MESSAGES: u64 = 50;

/// Counts the cluster's recent messages.
#[derive(Debug, Default)]
pub(crate) struct GroupCommit {
    period_ends: Moment,
    messages: u64,
    pays_until: Moment,
}

impl GroupCommit {
    pub(crate) fn count(&mut self, now: Moment, messages: u64) {
        if now >= self.period_ends {
            (self.period_ends, self.messages) = (now + PERIOD, 0);
        }
        self.messages += messages;
        if self.messages >= MESSAGES {
            self.pays_until = self.period_ends + PERIOD;
        }
    }

    pub(crate) fn pays(&self, now: Moment) -> bool {
        now < self.pays_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_commit_pays_without_a_gap_above_500_messages_a_second_and_ends_with_the_load() {
        let (mut rule, mut now) = (GroupCommit::default(), Moment::START);
        let mut run = |gap, messages| {
            let pays = |_: &u32| {
                now = now + Duration::from_micros(gap);
                rule.count(now, 1);
                rule.pays(now)
            };
            (0..messages).filter(pays).count()
        };
        assert_eq!(run(2200, 1000), 0);
        run(1800, 120);
        assert_eq!(run(1800, 1000), 1000);
        assert!(run(10_000, 1000) <= 20);
    }
}
