//! Adapts the number of outbound QoS 2 messages in flight to the speed at which the subscriber (the *reader*) handles them.
//!
//! Many client libraries send PUBREC at once, and keep the message only in memory until PUBREL. A client that restarts loses all such
//! messages. So a client is sent no more messages at a time than it has recently shown that it can handle:
//!
//! 1. The window has 20 handshakes, or as many as have left it in the last *period*. That is 0.1 s, or twice the quickest handshake.
//!    The two commits of a handshake are added: while a busy log holds it up, the reader is not to blame.
//! 2. A handshake leaves at its PUBCOMP, or when the client answers a packet that was sent after its PUBREL. Time alone frees no place,
//!    since a slow reader is still at work.
//! 3. Readers that acknowledge in batches must not stall. While all handshakes wait for PUBCOMP, one more PUBLISH goes out. While all wait
//!    for PUBREC, silence opens the window (`reader_window/batch.rs`).
//!
//! This module only computes the [`max_open_handshakes`](ReaderWindow::max_open_handshakes). The broker enforces it, so further messages
//! wait in the queue of their session or shared subscription.

mod batch;

use alloc::collections::VecDeque;
use core::num::NonZeroU16;

use quartet_broker::SMALLEST_READER_WINDOW;

use crate::MonotonicTime;
use crate::handshakes::{Change, Progress, Step};
use batch::{Batch, SLOW_DOUBLING};

/// The minimum length of the period over which a subscriber's throughput is measured, in milliseconds.
const SHORTEST_PERIOD: u64 = 100;

/// The milliseconds after which a silence opens the window at the latest. A reader that acknowledges on a timer has a period that is longer
/// than any of its silences.
const LONGEST_FIRST_SILENCE: u64 = 1000;

/// The cap on the measured commit latency, in milliseconds, so that a slow commit during a failover does not inflate the window.
const LONGEST_COMMIT: u64 = 250;

/// The number of time buckets per measurement period. Finished handshakes are counted per bucket, so a few counters cover the period.
const PARTS: u64 = 16;

/// A new limit is proposed only if it differs by more than 1/`TOLERANCE` of the window's size above its minimum, because each update costs
/// a log command or extra bytes in one.
const TOLERANCE: u32 = 8;

/// Measures how fast one client completes QoS 2 handshakes. It must see each change of them, from the first one on.
#[derive(Debug)]
pub(crate) struct ReaderWindow {
    /// The number of handshakes that await their PUBREC.
    unreceived: u32,
    /// The number of those whose PUBREL waits for its commit in the log.
    committing: u32,
    /// Those whose PUBREL the client is not yet known to have read, in sending order: its sequence number, and when they began.
    releases: VecDeque<(u64, Option<MonotonicTime>)>,
    /// The number of those whose PUBREL the client has evidently read. They have left the window, although PUBCOMP is still missing.
    released: u32,
    last_sequence: u64,
    /// The handshakes that recently left the window, in time buckets of (start time, count), the oldest first.
    left: VecDeque<(MonotonicTime, u32)>,
    /// The duration of the quickest handshake so far, in milliseconds.
    quickest: Option<u64>,
    /// The latest commit latency: the milliseconds from reading a PUBREC to writing its PUBREL.
    commit: u64,
    /// When the client's current silence began: at its last acknowledgement, the last doubling of the window, or the first PUBLISH after an
    /// idle time.
    silent_since: MonotonicTime,
    /// The window size reached by doubling while the client is silent. Reset to 0 by a PUBREC or PUBCOMP.
    doubled: u32,
    batch: Batch,
    /// Whether silence opens the window slowly beyond the reader's batch. If not, it doubles with each period.
    pub(crate) opens_slowly: bool,
    /// The window limit that was last proposed to the broker.
    proposed: u32,
    now: MonotonicTime,
}

impl ReaderWindow {
    /// `batch` is what the session remembers of its reader.
    pub(crate) fn new(now: MonotonicTime, batch: u16) -> Self {
        Self {
            unreceived: 0,
            committing: 0,
            releases: VecDeque::new(),
            released: 0,
            last_sequence: 0,
            left: VecDeque::new(),
            quickest: None,
            commit: 0,
            silent_since: now,
            doubled: 0,
            batch: Batch::new(batch),
            opens_slowly: true,
            proposed: smallest_window(),
            now,
        }
    }

    /// Records that a PUBLISH at QoS 1 or 2, or a PUBREL, was written to the client.
    pub(crate) fn note_request_written(&mut self, now: MonotonicTime, change: Change) {
        let Some(after) = change.after.filter(|after| after.sequence > self.last_sequence) else { return };
        self.last_sequence = after.sequence;
        if matches!(after.step, Step::AwaitsPubAck | Step::AwaitsPubRec) {
            self.now = now;
            if self.count_in_window() == 0 {
                self.silent_since = now;
            }
        } else if let Some(Progress { step: Step::OwesPubRel, since, .. }) = change.before {
            self.commit = now.0.saturating_sub(since.0).min(LONGEST_COMMIT);
        }
        self.recount(change);
        if after.step == Step::AwaitsPubRec || after.step == Step::AwaitsPubAck && !self.releases.is_empty() {
            self.batch.published(self.unreceived);
        }
    }

    /// Records a PUBACK, PUBREC or PUBCOMP from the client.
    pub(crate) fn note_acknowledgement(&mut self, now: MonotonicTime, change: Change) {
        self.now = now;
        let Some(before) = change.before.filter(|before| before.step != Step::AwaitsOldPubComp) else {
            return;
        };
        if before.step != Step::AwaitsPubAck {
            self.silent_since = now;
            self.doubled = 0;
        }
        if before.step == Step::AwaitsPubRec {
            self.batch.received(before.sequence, self.last_sequence);
        }
        let in_window = self.count_in_window();
        if change.after != change.before {
            self.recount(change);
        }
        if self.count_in_window() < in_window {
            if before.step == Step::AwaitsPubComp {
                self.update_quickest_handshake(before.began);
            }
            self.note_handshake_left_window();
        }
        // The client has read this far, so all earlier PUBRELs leave the window.
        while let Some((_, began)) = self.releases.pop_front_if(|(sequence, _)| *sequence <= before.sequence)
        {
            self.released += 1;
            self.update_quickest_handshake(began);
            self.note_handshake_left_window();
        }
    }

    /// Moves a handshake from the count of one step to that of the next.
    fn recount(&mut self, Change { before, after }: Change) {
        match before {
            Some(Progress { step: Step::AwaitsPubRec, .. }) => self.unreceived -= 1,
            Some(Progress { step: Step::OwesPubRel, .. }) => self.committing -= 1,
            Some(Progress { step: Step::AwaitsPubComp, sequence, .. }) => {
                match self.releases.binary_search_by_key(&sequence, |(sequence, _)| *sequence) {
                    Ok(index) => _ = self.releases.remove(index),
                    Err(_) => self.released -= 1,
                }
            }
            Some(_) | None => {}
        }
        match after {
            Some(Progress { step: Step::AwaitsPubRec, .. }) => self.unreceived += 1,
            Some(Progress { step: Step::OwesPubRel, .. }) => self.committing += 1,
            Some(Progress { step: Step::AwaitsPubComp, sequence, began, .. }) => {
                self.releases.push_back((sequence, began))
            }
            Some(_) | None => {}
        }
    }

    /// Keeps the duration of the quickest handshake.
    fn update_quickest_handshake(&mut self, began: Option<MonotonicTime>) {
        if let Some(began) = began {
            let took = self.now.0.saturating_sub(began.0);
            self.quickest = Some(self.quickest.map_or(took, |quickest| quickest.min(took)));
        }
    }

    /// Handles the timer: widens the window if the client has been silent long enough. `is_heard` is `false` if the silence proves
    /// nothing, because the node was not reading or the messages may not have arrived yet.
    pub(crate) fn handle_timer(&mut self, now: MonotonicTime, is_heard: bool) {
        self.now = now;
        if self.next_doubling_time().is_some_and(|at| at <= now) {
            self.silent_since = now;
            if is_heard {
                self.doubled = self.batch.widen(self.count_in_window());
            }
        }
    }

    /// Returns the next time at which the window may grow or shrink without any packet arriving.
    pub(crate) fn deadline(&self) -> Option<MonotonicTime> {
        let grows_at = self.next_doubling_time();
        if self.proposed > smallest_window()
            && let Some((since, _)) = self.left.back()
        {
            let shrinks_at = self.end_of_period(*since);
            return Some(grows_at.map_or(shrinks_at, |grows_at| grows_at.min(shrinks_at)));
        }
        grows_at
    }

    /// Returns the new window limit to propose to the broker, or `None` if it has not changed enough.
    pub(crate) fn take_new_limit(&mut self) -> Option<NonZeroU16> {
        while self.left.front().is_some_and(|(since, _)| self.end_of_period(*since) <= self.now) {
            self.left.pop_front();
        }
        let limit = self.max_open_handshakes();
        let open = self.count_in_window() + self.released;
        let tolerance = (self.window_size().min(self.proposed) - smallest_window()) / TOLERANCE;
        let is_awaited = limit > self.proposed && open >= self.proposed;
        if !is_awaited && limit.abs_diff(self.proposed) <= tolerance {
            return None;
        }
        self.proposed = limit;
        u16::try_from(limit).ok().and_then(NonZeroU16::new)
    }

    /// Returns the reader's batch if its session should remember another one.
    pub(crate) fn take_new_ack_batch_size(&mut self) -> Option<NonZeroU16> {
        self.batch.take_report()
    }

    /// Returns the maximum number of open QoS 2 handshakes, including those that have left the window but still lack their PUBCOMP.
    fn max_open_handshakes(&self) -> u32 {
        let in_window = self.count_in_window();
        let with_one_more = if self.unreceived + self.committing == 0 { in_window + 1 } else { 0 };
        (self.window_size().max(with_one_more) + self.released).min(u16::MAX.into())
    }

    fn window_size(&self) -> u32 {
        let recently_left = self.left.iter().map(|(_, count)| *count).fold(0, u32::saturating_add);
        recently_left.max(self.doubled).max(smallest_window())
    }

    fn next_doubling_time(&self) -> Option<MonotonicTime> {
        let in_window = self.count_in_window();
        let would_grow = in_window == self.unreceived && in_window >= self.doubled.max(smallest_window());
        if !would_grow {
            return None;
        }
        let silence = if self.opens_slowly && in_window >= self.batch.opening() {
            SLOW_DOUBLING
        } else {
            self.measuring_period_ms().min(LONGEST_FIRST_SILENCE)
        };
        Some(MonotonicTime(self.silent_since.0.saturating_add(silence)))
    }

    fn measuring_period_ms(&self) -> u64 {
        self.quickest.map_or(0, |quickest| 2 * quickest).max(SHORTEST_PERIOD) + 2 * self.commit
    }

    fn end_of_period(&self, since: MonotonicTime) -> MonotonicTime {
        MonotonicTime(since.0.saturating_add(self.measuring_period_ms()))
    }

    fn note_handshake_left_window(&mut self) {
        let span = self.measuring_period_ms() / PARTS;
        match self.left.back_mut() {
            Some((since, count)) if self.now.0 <= since.0 + span => *count += 1,
            Some(_) | None => self.left.push_back((self.now, 1)),
        }
    }

    fn count_in_window(&self) -> u32 {
        self.unreceived + self.committing + u32::try_from(self.releases.len()).unwrap_or(u16::MAX.into())
    }
}

fn smallest_window() -> u32 {
    SMALLEST_READER_WINDOW.get().into()
}

#[cfg(test)]
mod tests;
