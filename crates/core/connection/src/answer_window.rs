//! Limits the deliveries to a client that publishes a result for each, so that its results do not pile up in its memory. This applies at
//! QoS 1 and 2.
//!
//! Libraries such as paho keep only a few of their own messages open, and queue the rest in memory. Our *answers* to them (PUBACK, PUBCOMP)
//! stand in the socket behind our deliveries. With 1,024 deliveries in flight, a worker gets 20 results out for each 1,024 jobs that it
//! acknowledges. The others pile up in its memory, and are lost there.
//!
//! A client reads in order. So each acknowledgement shows which answers it has read, and thus how many of its own messages it takes to be
//! open. Its *own window* is full if that number never falls, because each answer is replaced at once by a new message. It may seem
//! higher for a moment, if another thread acknowledges while the library reads on.
//!
//! ```text
//!   no limit ── own window stays full, and results fall behind ──► half of the own window
//!      ▲                                                              │ own window not full: one more for each delivery
//!      └──── grown past 1,024, or the limit has held the reader up ◄──┘
//! ```
//!
//! A reader that acknowledges in batches can look the same, and must not wait for a batch that the limit holds back. So a long silence ends
//! the limit, and so does a whole window that is acknowledged at once after a pause. The next limit then needs more evidence, as it does
//! after one that has freed no results.
//!
//! This module only computes the limit. The broker enforces it, so further messages wait in their queue.

use core::num::NonZeroU16;

use crate::MonotonicTime;

/// The smallest limit. Less would slow a reader down far more than its results need.
const SMALLEST: u32 = 10;

/// A smaller own window is no evidence: it looks just like a client that waits for each answer, and piles nothing up.
const SMALLEST_OWN: u32 = 2;

/// A limit that has grown beyond this is removed. It is the default of `maximum_inflight`.
const LARGEST: u32 = 1024;

/// The report that removes the limit.
const NONE: u32 = 65_535;

/// How often a full own window must have been refilled before the first limit. Less could be chance.
const REFILLS: u32 = 5;

/// Each limit that has held the reader up multiplies the refills that the next one needs by this.
const DOUBT: u32 = 8;

/// A limit has proved right, which ends all doubt, once the client has filled its own window this many more times.
const PROOF: u32 = 4;

/// The milliseconds without an acknowledgement that end the limit. A reader that waits for a full batch waits this long.
const SILENCE: u64 = 30_000;

/// A reader acknowledges on a timer if it is silent for `PAUSE` milliseconds, and then finishes its whole window within `AT_ONCE`. A
/// distant worker is silent only for a round trip, and a slow one finishes its jobs one by one.
const PAUSE: u64 = 1000;
const AT_ONCE: u64 = 50;

/// The acknowledgements in a row at which the client had at least `open` of its own messages open, and mostly just that many.
#[derive(Clone, Copy, Debug, Default)]
struct Streak {
    open: u32,
    /// The acknowledgements with exactly `open`, less those with more. It stops at `LARGEST`, so that a new level soon ends the streak.
    lead: u32,
    /// How often the client has read answers.
    refills: u32,
    /// The finished deliveries, less the client's messages.
    behind: i64,
}

#[derive(Clone, Copy, Debug)]
struct Limit {
    deliveries: u32,
    own_window: u32,
    /// The client's messages while its own window was full.
    results: u32,
}

impl Limit {
    fn has_let_enough_publishes_through(self) -> bool {
        self.results >= PROOF * self.own_window.max(SMALLEST)
    }
}

/// Watches one client that both reads and publishes at QoS 1 or 2.
#[derive(Debug)]
pub(crate) struct AnswerWindow {
    /// The number of answers that were written, and of those that the client has evidently read.
    written: u64,
    read: u64,
    last_mark: u64,
    streak: Streak,
    refills_needed: u32,
    limit: Option<Limit>,
    reported: u32,
    /// The last acknowledgement, or the first delivery after an idle time.
    silent_since: MonotonicTime,
    /// When the last pause ended.
    pause_ended_at: MonotonicTime,
    /// How many deliveries were finished at once then.
    finished_after_pause: u32,
}

impl AnswerWindow {
    pub(crate) fn new(now: MonotonicTime) -> Self {
        Self {
            written: 0,
            read: 0,
            last_mark: 0,
            streak: Streak::default(),
            refills_needed: REFILLS,
            limit: None,
            reported: NONE,
            silent_since: now,
            pause_ended_at: MonotonicTime(0),
            finished_after_pause: 0,
        }
    }

    /// Records a PUBLISH of the client at QoS 1 or 2.
    pub(crate) fn note_publish_read(&mut self) {
        self.streak.behind -= 1;
        let Some(limit) = self.limit.as_mut().filter(|limit| self.streak.open >= limit.own_window) else {
            return;
        };
        limit.results = limit.results.saturating_add(1);
        if limit.has_let_enough_publishes_through() {
            self.refills_needed = REFILLS;
        }
    }

    /// Records the packet that ends the handshake of one of the client's messages.
    pub(crate) fn note_final_ack_written(&mut self) {
        self.written += 1;
    }

    /// Records a PUBLISH or PUBREL that the client has to acknowledge. `was_idle` means that it owed no acknowledgement before.
    /// The first one behind each run of answers gets a *mark*, which its handshake keeps: the number of answers before it.
    pub(crate) fn note_request_written(&mut self, now: MonotonicTime, was_idle: bool) -> Option<u64> {
        if was_idle {
            self.silent_since = now;
        }
        let is_first = self.written > self.last_mark;
        self.last_mark = self.written;
        is_first.then_some(self.written)
    }

    /// Records a PUBACK, PUBREC or PUBCOMP of the client, for a delivery with this `mark` or 0. `is_end` says whether it finishes the
    /// delivery. `unanswered` counts the client's messages whose answer is not written yet.
    pub(crate) fn note_acknowledgement(
        &mut self,
        now: MonotonicTime,
        mark: u64,
        is_end: bool,
        unanswered: u32,
    ) {
        let read_before = self.read;
        self.read = self.read.max(mark);
        let open = unanswered.saturating_add(u32::try_from(self.written - self.read).unwrap_or(u32::MAX));
        let streak = &mut self.streak;
        if open == streak.open || open > streak.open && streak.lead > 0 {
            streak.lead = if open == streak.open { LARGEST.min(streak.lead + 1) } else { streak.lead - 1 };
            streak.refills = streak.refills.saturating_add((self.read > read_before).into());
        } else {
            *streak = Streak { open, ..Streak::default() };
        }
        if now.0.saturating_sub(self.silent_since.0) >= PAUSE {
            self.pause_ended_at = now;
            self.finished_after_pause = 0;
        }
        self.silent_since = now;
        if is_end {
            self.note_delivery_finished(now);
        }
    }

    fn note_delivery_finished(&mut self, now: MonotonicTime) {
        self.streak.behind += 1;
        self.finished_after_pause += u32::from(now.0.saturating_sub(self.pause_ended_at.0) <= AT_ONCE);
        let Streak { open, lead, refills, behind } = self.streak;
        if open >= SMALLEST_OWN
            && refills >= self.refills_needed
            && behind >= 2 * i64::from(open.max(SMALLEST))
        {
            let results = self.limit.map_or(0, |limit| limit.results);
            self.limit = Some(Limit { deliveries: SMALLEST.max(open / 2), own_window: open, results });
            self.streak = Streak { open, lead, ..Streak::default() };
            self.finished_after_pause = 0;
        }
        let Some(limit) = &mut self.limit else { return };
        limit.deliveries += u32::from(open < limit.own_window);
        if limit.deliveries > LARGEST && limit.has_let_enough_publishes_through() {
            self.limit = None;
        } else if limit.deliveries > LARGEST || self.finished_after_pause == limit.deliveries {
            self.remove_limit_and_back_off();
        }
    }

    /// Removes a limit that seems to hold the reader up, or was not needed.
    fn remove_limit_and_back_off(&mut self) {
        self.limit = None;
        self.streak = Streak::default();
        self.refills_needed = self.refills_needed.saturating_mul(DOUBT);
    }

    /// When silence ends the limit.
    pub(crate) fn deadline(&self) -> Option<MonotonicTime> {
        self.limit.map(|_| MonotonicTime(self.silent_since.0.saturating_add(SILENCE)))
    }

    /// Handles the timer. `is_idle` means that the client owes no acknowledgement, so that its silence says nothing against the limit.
    pub(crate) fn handle_timer(&mut self, now: MonotonicTime, is_idle: bool) {
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return;
        }
        if is_idle {
            self.limit = None;
        } else {
            self.remove_limit_and_back_off();
        }
    }

    /// The limit that the broker should enforce from now on, or 65,535 for none. A growing limit is reported in steps of a quarter, since
    /// each report changes the session's row.
    pub(crate) fn take_new_limit(&mut self) -> Option<NonZeroU16> {
        let limit = self.limit.map_or(NONE, |limit| limit.deliveries);
        if (self.reported..=self.reported + self.reported / 4).contains(&limit) {
            return None;
        }
        self.reported = limit;
        u16::try_from(limit).ok().and_then(NonZeroU16::new)
    }
}

#[cfg(test)]
mod tests;
