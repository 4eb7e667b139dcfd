//! Decides when the next entry is proposed. An entry costs a sync on every node, however few commands it has.
//!
//! ```text
//!   enough for a large entry ─────────────────────────────► at once
//!   another entry is under way ───────────────────────────► when that is applied, or after OVERLAP
//!   only acknowledgements, and other commands come often ─► with the next other command, or after HOLD
//!   otherwise ────────────────────────────────────────────► at once
//! ```
//!
//! A client that waits for each answer before it publishes again would only be slowed by holding its acknowledgements. So holding stops
//! when it is in vain, and is tried again from time to time.

use std::time::{Duration, Instant};

/// From this many bytes on, the commands of an entry cost more than its syncs and messages.
const LARGE: usize = 64 << 10;

/// An entry that takes longer waits for a network or a disk, not for a processor. The next one does not wait for it.
const OVERLAP: Duration = Duration::from_millis(2);

/// How long acknowledgements wait for another command. The timer adds up to a millisecond.
const HOLD: Duration = Duration::from_millis(1);

/// A hold that another command ends earns one credit, and one in vain costs this many: three in four must succeed.
const COST_IN_VAIN: u32 = 3;

/// The most credit: holding stops after eight holds in vain.
const MAXIMUM_CREDIT: u32 = 8 * COST_IN_VAIN;

/// Without credit, one hold is tried after this many entries. That costs a waiting client about one per cent of its time.
const RETRY_ENTRIES: u32 = 512;

/// The commands that wait for an entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingCommands {
    pub(super) bytes: usize,
    pub(super) only_acknowledgements: bool,
}

/// The schedule of one term.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    last_entry: Option<Instant>,
    held_since: Option<Instant>,
    credit: u32,
    entries_without_credit: u32,
}

impl Schedule {
    /// Until when the commands wait, unless more come or an entry is applied. With `None` the caller proposes them now.
    pub(super) fn wait_until(
        &mut self,
        now: Instant,
        waiting: WaitingCommands,
        under_way: bool,
    ) -> Option<Instant> {
        let is_small = waiting.bytes < LARGE;
        let may_hold = is_small && waiting.only_acknowledgements;
        let until = if under_way {
            self.last_entry.filter(|_| is_small).map(|last| last + OVERLAP)
        } else {
            (may_hold && self.credit > 0).then(|| *self.held_since.get_or_insert(now) + HOLD)
        };
        if until.is_some_and(|until| now < until) {
            return until;
        }
        self.last_entry = Some(now);
        self.credit = match self.held_since.take() {
            Some(_) if may_hold => self.credit.saturating_sub(COST_IN_VAIN),
            Some(_) => MAXIMUM_CREDIT.min(self.credit + 1),
            None if self.credit > 0 => self.credit,
            None => {
                self.entries_without_credit = (self.entries_without_credit + 1) % RETRY_ENTRIES;
                u32::from(self.entries_without_credit == 0)
            }
        };
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISH: WaitingCommands = WaitingCommands { bytes: 100, only_acknowledgements: false };
    const PUBREL: WaitingCommands = WaitingCommands { bytes: 10, only_acknowledgements: true };

    /// Runs handshakes and returns how many PUBRELs were held. A client that `waits` publishes only after its PUBCOMP.
    fn holds(schedule: &mut Schedule, handshakes: u32, waits: bool) -> u32 {
        let (mut now, mut held) = (Instant::now(), 0);
        for _ in 0..handshakes {
            assert_eq!(schedule.wait_until(now, PUBLISH, false), None, "a PUBLISH is never held");
            if let Some(until) = schedule.wait_until(now, PUBREL, false) {
                held += 1;
                assert_eq!(
                    schedule.wait_until(now + HOLD / 2, PUBREL, false),
                    Some(now + HOLD),
                    "more do not extend it"
                );
                now = until;
                assert!(!waits || schedule.wait_until(now, PUBREL, false).is_none());
            }
        }
        held
    }

    #[test]
    fn acknowledgements_are_held_only_while_other_commands_take_them_along() {
        let mut schedule = Schedule::default();
        assert_eq!(holds(&mut schedule, 100, true), 0);
        holds(&mut schedule, RETRY_ENTRIES, false);
        assert_eq!(holds(&mut schedule, 1000, false), 1000);
        assert_eq!(holds(&mut schedule, 100, true), 8);
        assert!(holds(&mut schedule, 10_000, true) < 50);
    }

    #[test]
    fn a_small_entry_waits_for_the_one_under_way_but_not_for_a_slow_one() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        assert_eq!(schedule.wait_until(now, PUBLISH, false), None);
        assert_eq!(schedule.wait_until(now, WaitingCommands { bytes: LARGE, ..PUBLISH }, true), None);
        assert_eq!(schedule.wait_until(now, PUBLISH, true), Some(now + OVERLAP));
        assert_eq!(schedule.wait_until(now + OVERLAP, PUBLISH, true), None);
    }
}
