//! Adaptive batching: decides when the leader proposes its next entry. An entry costs an fsync on every node, however few commands it has.
//!
//! The first rule that delays the queued commands decides:
//!
//! 1. Commands that nobody awaits ride with the next entry, or go after [`UNAWAITED_AT_LEADER`].
//! 2. Small entries keep their [`Spacing`].
//! 3. Small entries go one at a time, with a pause between them:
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
//! A publisher that keeps a window full sends a new message for each answer, one by one. If the first began an entry, the others would wait
//! for it, and every message would take two entries. So the leader waits for as many requests as it has just answered. This too stops if
//! the waits keep timing out.
//!
//! A QoS 2 message causes two acknowledgements at about the same time: the publisher's PUBREL and the subscriber's PUBREC. So the leader
//! delays the first until the second arrives, to commit both in one entry. This too stops if the waits keep timing out.

use core::time::Duration;

use crate::urgency::UNAWAITED_AT_LEADER;
use crate::{Moment, Urgency};

/// When this many bytes of commands are queued, they are proposed without waiting for the entry in flight. At this size the commands cost
/// more than the fsyncs and network messages of an extra entry.
const LARGE_BYTES: usize = 64 << 10;

/// Group commit does not delay this many commands. They cost about as much as an entry, so waiting for more saves little.
const MANY_COMMANDS: u64 = 128;

/// Group commit waits this much longer for a node that had commands in the last round. Its timer is late by a round trip, and its
/// commands would otherwise miss the entry, and wait for a whole round.
const LATE_NODE: Duration = Duration::from_millis(2);

/// Commands are held back for batching only while fewer than this many bytes are queued.
pub(super) const MAX_HELD_BYTES: usize = 4 << 10;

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
    pub(super) commands: u64,
    /// The number of PUBRELs and PUBRECs that have arrived since the previous summary.
    pub(super) new_qos2_acks: usize,
    pub(super) urgency: Urgency,
    /// How many client commands other than acknowledgements have arrived since the previous summary.
    pub(super) new_requests: u64,
    /// Whether a node had commands for the last entry, and has sent none since that was applied.
    pub(super) expects_a_node: bool,
}

/// The least time between two small entries.
#[derive(Clone, Copy, Debug, Default)]
pub enum Spacing {
    /// No least time.
    #[default]
    None,
    /// The rest of this round, unless a command is urgent.
    GroupCommit {
        /// When this round stops gathering commands, which may be in the past.
        gathers_until: Moment,
    },
    /// What `cluster.commit_interval` says, for all commands.
    Fixed(Duration),
}

/// Decides how long the leader delays commands to batch them. Each term has a new schedule.
#[derive(Debug)]
pub(super) struct Schedule {
    /// Since when only unawaited commands are queued.
    unawaited_since: Option<Moment>,
    last_entry: Option<Moment>,
    /// After an entry is applied, the leader may pause briefly to collect commands for the next. This is when that pause ends, or `None`
    /// while the entry is not yet applied.
    pause_ends: Option<Moment>,
    last_request: Option<Moment>,
    /// The requests (client commands other than acknowledgements) among the queued commands.
    requests: u64,
    /// Those of the previous entry. If one was a QoS 2 PUBLISH, a PUBREL and a PUBREC will follow, and can share an entry.
    requests_before: u64,
    /// How many requests are queued once each of the previous entry is followed by a new one.
    full_window: u64,
    /// The number of PUBRELs and PUBRECs among the queued commands.
    qos2_acks: usize,
    for_request: Hold,
    for_ack: Hold,
    for_window: Hold,
}

impl Default for Schedule {
    /// A quiet cluster would need long to earn its first credit, so it begins by pairing the acknowledgements of QoS 2.
    fn default() -> Self {
        Self {
            unawaited_since: None,
            last_entry: None,
            pause_ends: None,
            last_request: None,
            requests: 0,
            requests_before: 0,
            full_window: 0,
            qos2_acks: 0,
            for_request: Hold::default(),
            for_ack: Hold { credit: MAX_CREDIT, ..Hold::default() },
            for_window: Hold::default(),
        }
    }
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
    fn score_batching_delay(&mut self, has_timed_out: bool) {
        if self.is_active {
            self.is_active = false;
            self.credit = if has_timed_out {
                self.credit.saturating_sub(TIMEOUT_PENALTY)
            } else {
                MAX_CREDIT.min(self.credit + 1)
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
    pub(super) fn note_all_applied(&mut self, now: Moment) {
        self.pause_ends = self.last_entry.map(|last| now + (now - last).min(MAX_PAUSE));
        self.full_window = self.requests + self.requests_before;
    }

    /// Returns the time until which to delay the queued commands, or `None` if the caller must propose them now. Call it again when more
    /// commands arrive or an entry is applied.
    pub(super) fn delay_or_start_entry(
        &mut self,
        now: Moment,
        waiting: WaitingCommands,
        spacing: Spacing,
    ) -> Option<Moment> {
        self.qos2_acks += waiting.new_qos2_acks;
        let until = self
            .delay_unawaited(now, waiting)
            .or_else(|| self.delay_for_spacing(now, waiting, spacing))
            .or_else(|| self.delay_for_pause_or_start_entry(now, waiting));
        if until.is_none() {
            self.unawaited_since = None;
            self.qos2_acks = 0;
        }
        until
    }

    fn delay_unawaited(&mut self, now: Moment, waiting: WaitingCommands) -> Option<Moment> {
        if waiting.urgency != Urgency::Unawaited || waiting.bytes >= LARGE_BYTES {
            return None;
        }
        let until = *self.unawaited_since.get_or_insert(now) + UNAWAITED_AT_LEADER;
        if now < until { Some(until) } else { None }
    }

    fn delay_for_spacing(&self, now: Moment, waiting: WaitingCommands, spacing: Spacing) -> Option<Moment> {
        let until = match spacing {
            Spacing::Fixed(interval) => self.last_entry? + interval,
            Spacing::GroupCommit { gathers_until }
                if waiting.urgency != Urgency::Urgent && waiting.commands < MANY_COMMANDS =>
            {
                if waiting.expects_a_node { gathers_until + LATE_NODE } else { gathers_until }
            }
            Spacing::GroupCommit { .. } | Spacing::None => return None,
        };
        if now < until && waiting.bytes < LARGE_BYTES { Some(until) } else { None }
    }

    /// Applies the third rule. If that does not delay the commands, notes that their entry is made.
    fn delay_for_pause_or_start_entry(&mut self, now: Moment, waiting: WaitingCommands) -> Option<Moment> {
        // Waiting to batch pays off only if another client request comes soon. Predict its arrival from the gap between the last two.
        let mut next_request = None;
        if waiting.new_requests > 0 {
            next_request = Some(now + (now - self.last_request.unwrap_or(now)));
            self.last_request = Some(now);
            self.requests += waiting.new_requests;
        }
        let is_first_ack = self.requests_before > 0 && self.requests == 0 && self.qos2_acks == 1;
        let is_refilling = waiting.urgency == Urgency::Urgent
            && (1..self.full_window).contains(&self.requests)
            && waiting.bytes < MAX_HELD_BYTES;
        let (until, hold) = match self.pause_ends {
            None if waiting.bytes < LARGE_BYTES => (self.last_entry.map(|last| last + OVERLAP_AFTER), None),
            Some(ends) if self.for_window.credit > 0 && is_refilling => {
                (Some(ends + HOLD), Some(&mut self.for_window))
            }
            Some(_) if self.for_window.is_active => (None, None),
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
            if let Some(hold) = hold {
                hold.is_active = true;
            }
            return until;
        }
        self.last_entry = Some(now);
        self.pause_ends = None;
        self.requests_before = core::mem::take(&mut self.requests);
        self.for_request.score_batching_delay(until.is_some());
        self.for_ack.score_batching_delay(until.is_some());
        self.for_window.score_batching_delay(until.is_some());
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISH: WaitingCommands = WaitingCommands {
        bytes: 100,
        commands: 1,
        new_qos2_acks: 0,
        urgency: Urgency::Ordinary,
        new_requests: 1,
        expects_a_node: false,
    };
    const PUBREL: WaitingCommands =
        WaitingCommands { bytes: 10, new_qos2_acks: 2, new_requests: 0, ..PUBLISH };
    const PUBACK: WaitingCommands =
        WaitingCommands { new_qos2_acks: 0, urgency: Urgency::Unawaited, ..PUBREL };
    const ENTRY: Duration = Duration::from_micros(400);

    /// Simulates QoS 2 handshakes, and returns how many PUBRELs the leader delayed for batching. If `waits` is set, the client publishes
    /// again only after its PUBCOMP.
    fn holds(schedule: &mut Schedule, now: &mut Moment, handshakes: u32, waits: bool) -> u32 {
        let mut held = 0;
        for _ in 0..handshakes {
            *now = *now + ENTRY;
            assert_eq!(schedule.delay_for_pause_or_start_entry(*now, PUBLISH), None, "the pause is over");
            *now = *now + ENTRY;
            schedule.note_all_applied(*now);
            if let Some(until) = schedule.delay_for_pause_or_start_entry(*now, PUBREL) {
                held += 1;
                if !waits {
                    continue;
                }
                *now = until;
                assert_eq!(schedule.delay_for_pause_or_start_entry(*now, PUBREL), None);
            }
            *now = *now + ENTRY;
            schedule.note_all_applied(*now);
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
        schedule.delay_for_pause_or_start_entry(start, PUBLISH);
        let applied = start + Duration::from_secs(1);
        schedule.note_all_applied(applied);
        assert_eq!(
            Schedule { ..schedule }.delay_for_pause_or_start_entry(applied, PUBLISH),
            None,
            "requests are rare"
        );
        schedule.last_request = Some(applied);
        for now in [applied, applied + ENTRY] {
            assert_eq!(
                schedule.delay_for_pause_or_start_entry(now, PUBLISH),
                Some(applied + MAX_PAUSE + HOLD)
            );
        }
        assert_eq!(
            schedule.delay_for_pause_or_start_entry(
                applied + ENTRY,
                WaitingCommands { bytes: MAX_HELD_BYTES, ..PUBREL }
            ),
            None
        );
    }

    #[test]
    fn entry_waits_until_a_window_is_full_again_but_not_for_long() {
        let urgent = |new_requests| WaitingCommands { urgency: Urgency::Urgent, new_requests, ..PUBLISH };
        let (start, applied) = (Moment::START, Moment::START + ENTRY);
        let with_one_of_three = || {
            let mut schedule =
                Schedule { for_window: Hold { credit: 1, ..Hold::default() }, ..Schedule::default() };
            assert_eq!(schedule.delay_or_start_entry(start, urgent(3), Spacing::None), None);
            schedule.note_all_applied(applied);
            assert_eq!(
                schedule.delay_or_start_entry(applied, urgent(1), Spacing::None),
                Some(applied + ENTRY + HOLD)
            );
            schedule
        };
        let mut filled = with_one_of_three();
        assert!(filled.delay_or_start_entry(applied, urgent(1), Spacing::None).is_some());
        assert_eq!(filled.delay_or_start_entry(applied, urgent(1), Spacing::None), None);
        assert_eq!(filled.for_window.credit, 2);

        let mut in_vain = with_one_of_three();
        assert_eq!(in_vain.delay_or_start_entry(applied + ENTRY + HOLD, urgent(0), Spacing::None), None);
        assert_eq!(in_vain.for_window.credit, 0, "it stops waiting");
    }

    /// A schedule whose last entry was made at the start, and is applied.
    fn after_an_entry() -> Schedule {
        let mut schedule = Schedule::default();
        assert_eq!(schedule.delay_or_start_entry(Moment::START, PUBLISH, Spacing::None), None);
        schedule.note_all_applied(Moment::START + ENTRY);
        schedule
    }

    #[test]
    fn commit_interval_delays_urgent_commands_too_but_no_large_entry() {
        let (start, interval) = (Moment::START, Duration::from_millis(8));
        let held = |after, waiting| {
            after_an_entry().delay_or_start_entry(start + after, waiting, Spacing::Fixed(interval))
        };
        assert_eq!(
            held(ENTRY, WaitingCommands { urgency: Urgency::Urgent, ..PUBLISH }),
            Some(start + interval)
        );
        assert_eq!(held(ENTRY, WaitingCommands { bytes: LARGE_BYTES, ..PUBLISH }), None);
        assert_eq!(held(interval, PUBLISH), None);
    }

    #[test]
    fn group_commit_delays_only_a_few_ordinary_commands() {
        let (now, gathers_until) = (Moment::START + ENTRY, Moment::START + 5 * ENTRY);
        let held = |waiting| {
            after_an_entry().delay_or_start_entry(now, waiting, Spacing::GroupCommit { gathers_until })
        };
        assert_eq!(held(PUBLISH), Some(gathers_until));
        assert_eq!(
            held(WaitingCommands { expects_a_node: true, ..PUBLISH }),
            Some(gathers_until + LATE_NODE)
        );
        assert_eq!(held(WaitingCommands { urgency: Urgency::Urgent, ..PUBLISH }), None);
        assert_eq!(held(WaitingCommands { commands: MANY_COMMANDS, ..PUBLISH }), None);
    }

    #[test]
    fn unawaited_commands_wait_for_the_next_entry_and_later_ones_do_not_prolong_that() {
        let (mut schedule, first) = (after_an_entry(), Moment::START + ENTRY);
        let due = first + UNAWAITED_AT_LEADER;
        assert_eq!(schedule.delay_or_start_entry(first, PUBACK, Spacing::None), Some(due));
        assert_eq!(schedule.delay_or_start_entry(first + ENTRY, PUBACK, Spacing::None), Some(due));
        assert_eq!(schedule.delay_or_start_entry(due, PUBACK, Spacing::None), None);
        schedule.note_all_applied(due);
        assert_eq!(
            schedule.delay_or_start_entry(due, PUBACK, Spacing::None),
            Some(due + UNAWAITED_AT_LEADER)
        );
        assert_eq!(schedule.delay_or_start_entry(due + ENTRY, PUBLISH, Spacing::None), None);
    }

    #[test]
    fn small_entry_waits_a_limited_time_for_the_entry_in_flight() {
        let (mut schedule, now) = (Schedule::default(), Moment::START);
        assert_eq!(schedule.delay_for_pause_or_start_entry(now, PUBLISH), None);
        assert_eq!(
            schedule.delay_for_pause_or_start_entry(now, WaitingCommands { bytes: LARGE_BYTES, ..PUBLISH }),
            None
        );
        assert_eq!(schedule.delay_for_pause_or_start_entry(now, PUBLISH), Some(now + OVERLAP_AFTER));
        assert_eq!(schedule.delay_for_pause_or_start_entry(now + OVERLAP_AFTER, PUBLISH), None);
    }

    /// Simulates 1000 QoS 2 messages, one at a time, and returns how often the leader delayed the first of PUBREL and PUBREC. With
    /// `has_second` the other one arrives too, and only delays that put both into one entry count.
    fn held_acks(schedule: &mut Schedule, now: &mut Moment, has_second: bool) -> usize {
        let one = WaitingCommands { new_qos2_acks: 1, ..PUBREL };
        let handshake = |_: &u32| {
            *now = *now + ENTRY;
            assert_eq!(schedule.delay_for_pause_or_start_entry(*now, PUBLISH), None);
            schedule.note_all_applied(*now);
            let held = schedule.delay_or_start_entry(*now, one, Spacing::None);
            let is_paired = held.is_some()
                && has_second
                && schedule.delay_or_start_entry(*now, one, Spacing::None).is_none();
            if let Some(until) = held.filter(|_| !is_paired) {
                *now = until;
                assert_eq!(
                    schedule.delay_or_start_entry(
                        *now,
                        WaitingCommands { new_qos2_acks: 0, ..one },
                        Spacing::None
                    ),
                    None
                );
            }
            schedule.note_all_applied(*now);
            if has_second { is_paired } else { held.is_some() }
        };
        (0..1000).filter(handshake).count()
    }

    #[test]
    fn first_qos2_ack_is_delayed_only_while_a_second_usually_follows() {
        let (mut schedule, mut now) = (Schedule::default(), Moment::START);
        assert!(held_acks(&mut schedule, &mut now, true) > 980);
        assert!(held_acks(&mut schedule, &mut now, false) < 30);
    }
}
