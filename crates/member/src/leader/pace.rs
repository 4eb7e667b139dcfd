//! Estimates how many commands fit into one entry, so that applying it takes about 30 ms. The estimate uses this node's own measurements.
//!
//! A PUBLISH to ten thousand subscribers takes ten thousand times as long as one to a single subscriber, and an acknowledgement takes
//! almost no time. So both kinds are measured separately. The expected time of a command is a mean in which recent entries count more,
//! together with a few imaginary slow commands. So the first entry after a quiet time is small, and each next one can be half as large
//! again while they are fast. Where no topic has many subscribers, no PUBLISH can be slow, and entries may be large at once.

use core::time::Duration;

use crate::apply::{CommandTimes, EntryTimes};

/// The target time to apply one entry: far below the heartbeat interval, far above the fixed cost of an entry.
pub(crate) const TARGET_APPLY_TIME: Duration = Duration::from_millis(30);

/// Commands of each kind that fill an entry before there are measurements.
const PUBLISHES: u32 = 2;
const OTHERS: u32 = 1024;

/// The time of one delivery on a busy machine.
const DELIVERY_TIME: Duration = Duration::from_micros(2);

/// The expected times of commands.
#[derive(Debug)]
pub(crate) struct Pace {
    publishes: Mean,
    others: Mean,
}

/// A mean in which each entry has half the weight of the next.
#[derive(Debug)]
struct Mean {
    took: CommandTimes,
    imagined: CommandTimes,
}

impl Mean {
    fn new(commands: u32) -> Self {
        Self { took: CommandTimes::default(), imagined: CommandTimes { commands, time: TARGET_APPLY_TIME } }
    }

    fn add(&mut self, took: CommandTimes) {
        let before = self.took;
        self.took = CommandTimes {
            commands: (before.commands / 2).saturating_add(took.commands),
            time: (before.time / 2).saturating_add(took.time),
        };
    }

    fn each(&self) -> Duration {
        let commands = self.took.commands.saturating_add(self.imagined.commands);
        self.took.time.saturating_add(self.imagined.time) / commands
    }
}

impl Default for Pace {
    fn default() -> Self {
        Self { publishes: Mean::new(PUBLISHES), others: Mean::new(OTHERS) }
    }
}

impl Pace {
    /// Records an applied entry.
    pub(crate) fn applied(&mut self, EntryTimes { publishes, others }: EntryTimes) {
        self.publishes.add(publishes);
        self.others.add(others);
    }

    /// Sets the imaginary slow commands to messages that have so many receivers.
    pub(crate) fn set_reach(&mut self, receivers: u64) {
        let fitting = TARGET_APPLY_TIME.as_nanos() / DELIVERY_TIME.as_nanos() / u128::from(receivers.max(1));
        self.publishes.imagined.commands = u32::try_from(fitting).unwrap_or(OTHERS).clamp(PUBLISHES, OTHERS);
    }

    /// The expected time of one PUBLISH and of one other command.
    pub(crate) fn expected(&self) -> (Duration, Duration) {
        (self.publishes.each(), self.others.each())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills entries with as many PUBLISH commands as allowed. Each command takes `each`. Returns the number of commands in each entry.
    fn entries(pace: &mut Pace, each: Duration, entries: usize) -> Vec<u32> {
        let mut full = Vec::new();
        for _ in 0..entries {
            let commands =
                (TARGET_APPLY_TIME.as_nanos() / pace.expected().0.as_nanos()).clamp(1, 4096) as u32;
            let publishes = CommandTimes { commands, time: each * commands };
            pace.applied(EntryTimes { publishes, others: CommandTimes::default() });
            full.push(commands);
        }
        full
    }

    #[test]
    fn the_first_entry_is_large_where_subscriptions_are_few() {
        for (subscriptions, first) in [(0, OTHERS), (100, 150), (10_000, PUBLISHES)] {
            let mut pace = Pace::default();
            pace.set_reach(subscriptions);
            assert_eq!(entries(&mut pace, Duration::from_micros(2), 1), [first]);
        }
    }

    #[test]
    fn entries_grow_while_they_are_fast() {
        let sizes = entries(&mut Pace::default(), Duration::from_micros(2), 26);
        assert_eq!(sizes[0], PUBLISHES);
        assert!(sizes.is_sorted() && sizes[25] == 4096, "{sizes:?}");
        assert!(sizes.windows(2).all(|two| two[1] <= 2 * two[0] + PUBLISHES), "no leaps: {sizes:?}");
    }

    #[test]
    fn a_message_to_ten_thousand_subscribers_makes_entries_small_for_a_while() {
        let mut pace = Pace::default();
        entries(&mut pace, Duration::from_micros(2), 26);
        let wide = entries(&mut pace, Duration::from_millis(8), 12);
        assert!(wide[1] <= 8 && wide[11] <= 8, "at most some tens of milliseconds: {wide:?}");
        assert!(wide[11] >= 2, "{wide:?}");
        let narrow = entries(&mut pace, Duration::from_micros(2), 26);
        assert_eq!(narrow[25], 4096, "{narrow:?}");
    }

    #[test]
    fn acknowledgements_are_measured_separately() {
        let mut pace = Pace::default();
        for _ in 0..10 {
            let publishes = CommandTimes { commands: 4, time: Duration::from_millis(20) };
            let others = CommandTimes { commands: 4000, time: Duration::from_millis(4) };
            pace.applied(EntryTimes { publishes, others }.with(Duration::from_millis(12)));
        }
        let (publish, other) = pace.expected();
        assert!(publish > Duration::from_millis(4) && other < Duration::from_micros(8), "{pace:?}");
    }

    #[test]
    fn one_slow_entry_changes_little() {
        let mut pace = Pace::default();
        entries(&mut pace, Duration::from_micros(2), 26);
        let publishes = CommandTimes { commands: 1, time: Duration::from_millis(10) };
        pace.applied(EntryTimes { publishes, others: CommandTimes::default() });
        assert!(pace.expected().0 < Duration::from_micros(20), "{pace:?}");
    }
}
