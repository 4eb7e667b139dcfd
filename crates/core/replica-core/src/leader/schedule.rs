//! Decides when the next entry is proposed. An entry costs a sync on every node, however few commands it has.
//!
//! ```text
//!   ──┬─ entry under way ─┬─ pause, as long again ─┬─ HOLD ─┬─►
//!  proposed            applied                     └─ the first new request starts the next entry, with all that waits
//! ```
//!
//! A request is a command of a connection other than acknowledgements. So at ordinary load acknowledgements need no entry of their own,
//! and the nodes work on entries for half of the time at most. An idle leader proposes at once, and so does one with many commands.
//! A request that comes during the pause waits only if another one is expected in time.
//!
//! Clients that wait for each answer before they publish again would only be slowed by this. They show as holds that no new request ends.
//! Then the leader stops holding commands, and tries it again from time to time.
//!
//! A QoS 2 message brings two answers at about the same time: the publisher's PUBREL and the subscriber's PUBREC. So the first answer
//! after a request is held for a second one, likewise only while that succeeds.

use core::time::Duration;

use crate::Moment;

/// From this many bytes on, commands cost more than the syncs and messages of their entry. They do not wait for the entry under way.
const LARGE: usize = 64 << 10;

/// From this many bytes on, commands are not held.
const FEW: usize = 4 << 10;

/// An answer has fewer bytes than this, together with the last acknowledgement of the message before it.
const ONE_ANSWER: usize = 64;

/// An entry that takes longer waits for a network or a disk, not for a processor. The next one does not wait for it.
const OVERLAP: Duration = Duration::from_millis(5);

/// The longest pause before an entry. With [`HOLD`], it bounds the latency that holding adds.
const LONGEST_PAUSE: Duration = Duration::from_millis(2);

/// How long commands wait for a new request after the pause. The timer adds up to a millisecond.
const HOLD: Duration = Duration::from_millis(1);

/// A hold that other commands end earns one credit, and one in vain costs this many: three in four must succeed.
const COST_IN_VAIN: u32 = 3;

/// The most credit: holding stops after eight holds in vain.
const MAXIMUM_CREDIT: u32 = 8 * COST_IN_VAIN;

/// Without credit, one hold is tried after this many entries. That costs a waiting client a few per cent of its time.
const RETRY_ENTRIES: u32 = 256;

/// The commands that wait for an entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingCommands {
    pub(super) bytes: usize,
    /// The parts in which they came from their nodes.
    pub(super) segments: usize,
    /// A command other than acknowledgements has come since the last call.
    pub(super) has_new_request: bool,
}

/// The schedule of one term.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    last_entry: Option<Moment>,
    /// The end of the pause after the last entry, once that is applied.
    pause_ends: Option<Moment>,
    last_request: Option<Moment>,
    /// A request waits.
    has_request: bool,
    /// The last entry had a request.
    had_request: bool,
    for_request: Hold,
    for_answer: Hold,
}

/// One reason to hold commands, and how well it has paid.
#[derive(Clone, Copy, Debug, Default)]
struct Hold {
    is_active: bool,
    credit: u32,
    entries_without_credit: u32,
}

impl Hold {
    /// An entry is proposed. `has_timed_out`: no command has ended the wait for it.
    fn end(&mut self, has_timed_out: bool) {
        if core::mem::take(&mut self.is_active) {
            self.credit = match has_timed_out {
                true => self.credit.saturating_sub(COST_IN_VAIN),
                false => MAXIMUM_CREDIT.min(self.credit + 1),
            };
        } else if self.credit == 0 {
            self.entries_without_credit = (self.entries_without_credit + 1) % RETRY_ENTRIES;
            self.credit = u32::from(self.entries_without_credit == 0);
        }
    }
}

impl Schedule {
    /// No entry is under way any more.
    pub(super) fn all_applied(&mut self, now: Moment) {
        self.pause_ends = self.last_entry.map(|last| now + (now - last).min(LONGEST_PAUSE));
    }

    /// Until when the commands wait because the operator has set an `interval` between small entries.
    pub(super) fn spaced_until(
        &self,
        now: Moment,
        waiting: WaitingCommands,
        interval: Duration,
    ) -> Option<Moment> {
        self.last_entry.map(|last| last + interval).filter(|until| now < *until && waiting.bytes < LARGE)
    }

    /// Until when the commands wait, unless more come or an entry is applied. With `None` the caller proposes them now.
    pub(super) fn wait_until(&mut self, now: Moment, waiting: WaitingCommands) -> Option<Moment> {
        // The next request is expected after the same time as this one.
        let next_request =
            waiting.has_new_request.then(|| now + (now - self.last_request.replace(now).unwrap_or(now)));
        self.has_request |= waiting.has_new_request;
        let is_first_answer =
            self.had_request && !self.has_request && waiting.segments == 1 && waiting.bytes < ONE_ANSWER;
        let (until, hold) = match self.pause_ends {
            None if waiting.bytes < LARGE => (self.last_entry.map(|last| last + OVERLAP), None),
            Some(ends) if next_request.is_some_and(|next| now >= ends || next > ends + HOLD) => (None, None),
            Some(ends) if self.for_request.credit > 0 && waiting.bytes < FEW => {
                (Some(ends + HOLD), Some(&mut self.for_request))
            }
            Some(ends) if self.for_answer.credit > 0 && is_first_answer => {
                (Some(ends + HOLD), Some(&mut self.for_answer))
            }
            _ => (None, None),
        };
        if until.is_some_and(|until| now < until) {
            hold.into_iter().for_each(|hold| hold.is_active = true);
            return until;
        }
        (self.last_entry, self.pause_ends, self.had_request) =
            (Some(now), None, core::mem::take(&mut self.has_request));
        self.for_request.end(until.is_some());
        self.for_answer.end(until.is_some());
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISH: WaitingCommands = WaitingCommands { bytes: 100, segments: 1, has_new_request: true };
    const PUBREL: WaitingCommands = WaitingCommands { bytes: 10, segments: 2, has_new_request: false };
    const ENTRY: Duration = Duration::from_micros(400);

    /// Runs handshakes and returns how many PUBRELs were held. A client that `waits` publishes only after its PUBCOMP.
    fn holds(schedule: &mut Schedule, now: &mut Moment, handshakes: u32, waits: bool) -> u32 {
        let mut held = 0;
        for _ in 0..handshakes {
            *now = *now + ENTRY;
            assert_eq!(schedule.wait_until(*now, PUBLISH), None, "the pause is over");
            *now = *now + ENTRY;
            schedule.all_applied(*now);
            if let Some(until) = schedule.wait_until(*now, PUBREL) {
                held += 1;
                if !waits {
                    continue;
                }
                *now = until;
                assert_eq!(schedule.wait_until(*now, PUBREL), None);
            }
            *now = *now + ENTRY;
            schedule.all_applied(*now);
        }
        held
    }

    #[test]
    fn commands_are_held_only_while_new_requests_take_them_along() {
        let (mut schedule, mut now) = (Schedule::default(), Moment::START);
        let mut holds = |handshakes, waits| holds(&mut schedule, &mut now, handshakes, waits);
        assert_eq!(holds(100, true), 0);
        holds(RETRY_ENTRIES, false);
        assert_eq!(holds(1000, false), 1000);
        assert_eq!(holds(100, true), 8);
        assert!(holds(10_000, true) < 100);
    }

    #[test]
    fn a_hold_is_short_after_a_slow_entry_and_ends_with_many_commands() {
        let (mut schedule, start) = (
            Schedule { for_request: Hold { credit: 1, ..Hold::default() }, ..Schedule::default() },
            Moment::START,
        );
        schedule.wait_until(start, PUBLISH);
        let applied = start + Duration::from_secs(1);
        schedule.all_applied(applied);
        assert_eq!(Schedule { ..schedule }.wait_until(applied, PUBLISH), None, "requests are rare");
        schedule.last_request = Some(applied);
        for now in [applied, applied + ENTRY] {
            assert_eq!(schedule.wait_until(now, PUBLISH), Some(applied + LONGEST_PAUSE + HOLD));
        }
        assert_eq!(schedule.wait_until(applied + ENTRY, WaitingCommands { bytes: FEW, ..PUBREL }), None);
    }

    #[test]
    fn an_interval_holds_neither_the_first_command_nor_many() {
        let (mut schedule, now, interval) = (Schedule::default(), Moment::START, Duration::from_millis(8));
        assert_eq!(schedule.spaced_until(now, PUBLISH, interval), None);
        schedule.wait_until(now, PUBLISH);
        assert_eq!(schedule.spaced_until(now + ENTRY, PUBLISH, interval), Some(now + interval));
        assert_eq!(
            schedule.spaced_until(now + ENTRY, WaitingCommands { bytes: LARGE, ..PUBLISH }, interval),
            None
        );
        assert_eq!(schedule.spaced_until(now + interval, PUBLISH, interval), None);
        assert_eq!(schedule.spaced_until(now, PUBLISH, Duration::ZERO), None);
    }

    #[test]
    fn a_small_entry_waits_for_the_one_under_way_but_not_for_a_slow_one() {
        let (mut schedule, now) = (Schedule::default(), Moment::START);
        assert_eq!(schedule.wait_until(now, PUBLISH), None);
        assert_eq!(schedule.wait_until(now, WaitingCommands { bytes: LARGE, ..PUBLISH }), None);
        assert_eq!(schedule.wait_until(now, PUBLISH), Some(now + OVERLAP));
        assert_eq!(schedule.wait_until(now + OVERLAP, PUBLISH), None);
    }

    /// Runs handshakes of a waiting publisher, and returns how many first answers were held.
    fn held_answers(schedule: &mut Schedule, now: &mut Moment, has_second: bool) -> usize {
        let handshake = |_: &u32| {
            *now = *now + ENTRY;
            assert_eq!(schedule.wait_until(*now, PUBLISH), None);
            schedule.all_applied(*now);
            let held = schedule.wait_until(*now, WaitingCommands { segments: 1, ..PUBREL });
            let is_paired = held.is_some() && has_second && schedule.wait_until(*now, PUBREL).is_none();
            if let Some(until) = held.filter(|_| !is_paired) {
                *now = until;
                assert_eq!(schedule.wait_until(*now, WaitingCommands { segments: 1, ..PUBREL }), None);
            }
            schedule.all_applied(*now);
            if has_second { is_paired } else { held.is_some() }
        };
        (0..1000).filter(handshake).count()
    }

    #[test]
    fn the_first_answer_waits_for_a_second_only_while_one_comes() {
        let (mut schedule, mut now) = (Schedule::default(), Moment::START);
        held_answers(&mut schedule, &mut now, true);
        assert!(held_answers(&mut schedule, &mut now, true) > 980);
        assert!(held_answers(&mut schedule, &mut now, false) < 30);
    }
}
