//! Adaptive batching: decides when the leader proposes its next entry. An entry costs an fsync on every node, however few commands it has.
//!
//! ```text
//!   ──┬─ entry in flight ─┬─ equally long pause ───┬─ HOLD ─┬─►
//!  proposed            applied                     └─ the first new request starts the next entry, with all queued commands
//! ```
//!
//! A *request* is a client command other than an acknowledgement. To *hold* commands is to delay them until a request joins them. At
//! ordinary load, acknowledgements then need no entry of their own, and the nodes work on entries for at most half of the time. A leader
//! that is idle or has many commands proposes at once. A request that arrives during the pause waits only if another is expected in time.
//!
//! If clients wait for each acknowledgement before they publish again, no new request can join the delayed commands, and the delay only
//! slows those clients down. The leader notices that its waits time out, stops delaying, and tries again from time to time.
//!
//! A QoS 2 message causes two acknowledgements at about the same time: the publisher's PUBREL and the subscriber's PUBREC. So the leader
//! delays the first until the second arrives, to commit both in one entry. This too stops if the waits keep timing out.

use core::time::Duration;

use crate::Moment;

/// When this many bytes of commands are queued, they are proposed without waiting for the entry in flight. At this size the commands cost
/// more than the fsyncs and network messages of an extra entry.
const LARGE_BYTES: usize = 64 << 10;

/// Commands are held back for batching only while fewer than this many bytes are queued.
const MAX_HELD_BYTES: usize = 4 << 10;

/// Queued commands below this many bytes are taken to be a lone PUBREL or PUBREC, which may wait for its counterpart to share a log entry.
/// The size also allows for the final acknowledgement of the previous message.
const SINGLE_ACK_BYTES: usize = 64;

/// The next entry waits at most this long for the entry in flight. A slower entry is bound by the network or the disk rather than the CPU,
/// so overlapping the two pays off.
const OVERLAP_AFTER: Duration = Duration::from_millis(5);

/// The maximum pause between applying one entry and proposing the next. Together with [`HOLD`], it bounds the latency that batching adds.
const MAX_PAUSE: Duration = Duration::from_millis(2);

/// How much longer than the usual pause between entries the leader delays commands, hoping to batch them with a new PUBLISH or other
/// request. The timer may add a millisecond.
const HOLD: Duration = Duration::from_millis(1);

/// The leader delays commands for batching only while a score (credit) shows that this pays off. A delay earns one point if another command
/// joins, and loses this many if none does. So three in four delays must succeed.
const TIMEOUT_PENALTY: u32 = 3;

/// Caps the score that successful batching delays earn, so that the leader stops delaying commands after eight useless waits in a row.
const MAX_CREDIT: u32 = 8 * TIMEOUT_PENALTY;

/// After the leader has given up delaying commands for batching, it tries one delay per this many entries, in case the load has changed.
/// That slows a client that waits for each acknowledgement by a few per cent.
const RETRY_ENTRIES: u32 = 256;

/// A summary of the commands that are queued for the next log entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingCommands {
    pub(super) bytes: usize,
    /// The number of queued batches, each with commands from one node.
    pub(super) segments: usize,
    /// Whether a client command other than an acknowledgement has arrived since the previous summary.
    pub(super) has_new_request: bool,
}

/// Decides how long the leader delays commands to batch them. Each term has a new schedule.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    last_entry: Option<Moment>,
    /// After an entry is applied, the leader may pause briefly to collect commands for the next. This is when that pause ends, or `None`
    /// while the entry is not yet applied.
    pause_ends: Option<Moment>,
    last_request: Option<Moment>,
    /// Whether the queued commands include a request (a client command other than an acknowledgement).
    has_request: bool,
    /// Whether the previous entry had a client command other than an acknowledgement. If that was a QoS 2 PUBLISH, a PUBREL and a PUBREC
    /// will follow, and can share an entry.
    had_request: bool,
    for_request: Hold,
    for_ack: Hold,
}

/// Tracks whether one kind of batching delay pays off. Commands are held back only while `credit` is above zero.
#[derive(Clone, Copy, Debug, Default)]
struct Hold {
    is_active: bool,
    credit: u32,
    entries_without_credit: u32,
}

impl Hold {
    /// Called when an entry is proposed, to score whether delaying its commands for batching paid off. `has_timed_out` means that it did
    /// not: the timer ended the wait, and not a new command.
    fn end(&mut self, has_timed_out: bool) {
        if core::mem::take(&mut self.is_active) {
            self.credit = match has_timed_out {
                true => self.credit.saturating_sub(TIMEOUT_PENALTY),
                false => MAX_CREDIT.min(self.credit + 1),
            };
        } else if self.credit == 0 {
            self.entries_without_credit = (self.entries_without_credit + 1) % RETRY_ENTRIES;
            self.credit = u32::from(self.entries_without_credit == 0);
        }
    }
}

impl Schedule {
    /// Called when all proposed entries are applied. Starts a pause in which commands collect for the next entry. It lasts as long as the
    /// last entry took, up to [`MAX_PAUSE`].
    pub(super) fn all_applied(&mut self, now: Moment) {
        self.pause_ends = self.last_entry.map(|last| now + (now - last).min(MAX_PAUSE));
    }

    /// Returns the time until which the commands must wait to keep the configured `interval` between small entries. `None` if they need not
    /// wait.
    pub(super) fn spaced_until(
        &self,
        now: Moment,
        waiting: WaitingCommands,
        interval: Duration,
    ) -> Option<Moment> {
        self.last_entry
            .map(|last| last + interval)
            .filter(|until| now < *until && waiting.bytes < LARGE_BYTES)
    }

    /// Returns the time until which to delay the queued commands, or `None` if the caller must propose them now. Call it again when more
    /// commands arrive or an entry is applied.
    pub(super) fn wait_until(&mut self, now: Moment, waiting: WaitingCommands) -> Option<Moment> {
        // Waiting to batch pays off only if another client request comes soon. Predict its arrival from the gap between the last two.
        let next_request =
            waiting.has_new_request.then(|| now + (now - self.last_request.replace(now).unwrap_or(now)));
        self.has_request |= waiting.has_new_request;
        let is_first_ack = self.had_request
            && !self.has_request
            && waiting.segments == 1
            && waiting.bytes < SINGLE_ACK_BYTES;
        let (until, hold) = match self.pause_ends {
            None if waiting.bytes < LARGE_BYTES => (self.last_entry.map(|last| last + OVERLAP_AFTER), None),
            Some(ends) if next_request.is_some_and(|next| now >= ends || next > ends + HOLD) => (None, None),
            Some(ends) if self.for_request.credit > 0 && waiting.bytes < MAX_HELD_BYTES => {
                (Some(ends + HOLD), Some(&mut self.for_request))
            }
            Some(ends) if self.for_ack.credit > 0 && is_first_ack => {
                (Some(ends + HOLD), Some(&mut self.for_ack))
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
        self.for_ack.end(until.is_some());
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISH: WaitingCommands = WaitingCommands { bytes: 100, segments: 1, has_new_request: true };
    const PUBREL: WaitingCommands = WaitingCommands { bytes: 10, segments: 2, has_new_request: false };
    const ENTRY: Duration = Duration::from_micros(400);

    /// Simulates QoS 2 handshakes, and returns how many PUBRELs the leader delayed for batching. If `waits` is set, the client publishes
    /// again only after its PUBCOMP.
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
    fn acks_are_delayed_only_while_that_batches_them_with_new_publishes() {
        let (mut schedule, mut now) = (Schedule::default(), Moment::START);
        let mut holds = |handshakes, waits| holds(&mut schedule, &mut now, handshakes, waits);
        assert_eq!(holds(100, true), 0);
        holds(RETRY_ENTRIES, false);
        assert_eq!(holds(1000, false), 1000);
        assert_eq!(holds(100, true), 8);
        assert!(holds(10_000, true) < 100);
    }

    #[test]
    fn batching_delay_is_capped_and_ends_when_enough_bytes_are_queued() {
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
            assert_eq!(schedule.wait_until(now, PUBLISH), Some(applied + MAX_PAUSE + HOLD));
        }
        assert_eq!(
            schedule.wait_until(applied + ENTRY, WaitingCommands { bytes: MAX_HELD_BYTES, ..PUBREL }),
            None
        );
    }

    #[test]
    fn commit_interval_delays_neither_the_first_entry_nor_a_large_one() {
        let (mut schedule, now, interval) = (Schedule::default(), Moment::START, Duration::from_millis(8));
        assert_eq!(schedule.spaced_until(now, PUBLISH, interval), None);
        schedule.wait_until(now, PUBLISH);
        assert_eq!(schedule.spaced_until(now + ENTRY, PUBLISH, interval), Some(now + interval));
        assert_eq!(
            schedule.spaced_until(now + ENTRY, WaitingCommands { bytes: LARGE_BYTES, ..PUBLISH }, interval),
            None
        );
        assert_eq!(schedule.spaced_until(now + interval, PUBLISH, interval), None);
        assert_eq!(schedule.spaced_until(now, PUBLISH, Duration::ZERO), None);
    }

    #[test]
    fn small_entry_waits_a_limited_time_for_the_entry_in_flight() {
        let (mut schedule, now) = (Schedule::default(), Moment::START);
        assert_eq!(schedule.wait_until(now, PUBLISH), None);
        assert_eq!(schedule.wait_until(now, WaitingCommands { bytes: LARGE_BYTES, ..PUBLISH }), None);
        assert_eq!(schedule.wait_until(now, PUBLISH), Some(now + OVERLAP_AFTER));
        assert_eq!(schedule.wait_until(now + OVERLAP_AFTER, PUBLISH), None);
    }

    /// Simulates 1000 QoS 2 messages, one at a time, and returns how often the leader delayed the first of PUBREL and PUBREC. With
    /// `has_second` the other one arrives too, and only delays that put both into one entry count.
    fn held_acks(schedule: &mut Schedule, now: &mut Moment, has_second: bool) -> usize {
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
    fn first_qos2_ack_is_delayed_only_while_a_second_usually_follows() {
        let (mut schedule, mut now) = (Schedule::default(), Moment::START);
        held_acks(&mut schedule, &mut now, true);
        assert!(held_acks(&mut schedule, &mut now, true) > 980);
        assert!(held_acks(&mut schedule, &mut now, false) < 30);
    }
}
