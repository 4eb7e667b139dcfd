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

use quartet_broker::{PagedMap, SMALLEST_READER_WINDOW};
use quartet_packet::PacketId;

use crate::MonotonicTime;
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

/// What a handshake waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaits {
    PubAck,
    PubRec,
    /// The PUBREC arrived at this time, and our PUBREL waits for its commit in the log.
    PubRel(MonotonicTime),
    PubComp,
    /// The client has evidently read the PUBREL, so the handshake no longer counts in the window, although PUBCOMP is still missing.
    Nothing,
}

#[derive(Clone, Copy, Debug)]
struct Handshake {
    awaits: Awaits,
    /// When the PUBLISH was written. `None` if it was not sent on this connection.
    began: Option<MonotonicTime>,
    /// The sequence number of this handshake's latest PUBLISH or PUBREL, among the tracked packets sent to the client.
    packet: u64,
}

/// Measures how fast one client completes QoS 2 handshakes. The broker's in-flight limit bounds the size of its tables.
#[derive(Debug)]
pub(crate) struct ReaderWindow {
    /// The open outbound handshakes. A QoS 1 message is tracked only if its PUBACK would prove that the client has read an earlier PUBREL.
    handshakes: PagedMap<PacketId, Handshake>,
    /// The number of handshakes for each value of [`Awaits`].
    counts: [u32; 5],
    /// The PUBRELs that the client is not yet known to have read, as (sequence number, packet identifier), in sending order.
    releases: VecDeque<(u64, PacketId)>,
    packets: u64,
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
            handshakes: PagedMap::default(),
            counts: [0; 5],
            releases: VecDeque::new(),
            packets: 0,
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

    /// Records that a PUBLISH at QoS 1 or 2 was written to the client.
    pub(crate) fn note_publish_written(&mut self, now: MonotonicTime, packet_id: PacketId, is_qos2: bool) {
        self.now = now;
        if self.count_in_window() == 0 {
            self.silent_since = now;
        }
        if is_qos2 || !self.releases.is_empty() {
            self.packets += 1;
            let awaits = if is_qos2 { Awaits::PubRec } else { Awaits::PubAck };
            self.set_handshake(packet_id, Some(Handshake { awaits, began: Some(now), packet: self.packets }));
            self.batch.published(self.count_awaiting(Awaits::PubRec));
        }
    }

    /// Records that a PUBREL was written, for a handshake that counts towards the broker's QoS 2 limit.
    pub(crate) fn note_pubrel_written(&mut self, now: MonotonicTime, packet_id: PacketId) {
        let before = self.handshakes.get(&packet_id).copied();
        if let Some(Handshake { awaits: Awaits::PubRel(since), .. }) = before {
            self.commit = now.0.saturating_sub(since.0).min(LONGEST_COMMIT);
        }
        if before.is_none_or(|before| !matches!(before.awaits, Awaits::PubComp | Awaits::Nothing)) {
            self.packets += 1;
            let began = before.and_then(|before| before.began);
            self.set_handshake(
                packet_id,
                Some(Handshake { awaits: Awaits::PubComp, began, packet: self.packets }),
            );
            self.releases.push_back((self.packets, packet_id));
        }
    }

    /// Records a PUBACK, PUBREC or PUBCOMP from the client. `is_end` is `false` only for a successful PUBREC, which keeps the handshake
    /// open.
    pub(crate) fn note_acknowledgement(&mut self, now: MonotonicTime, packet_id: PacketId, is_end: bool) {
        self.now = now;
        let Some(handshake) = self.handshakes.get(&packet_id).copied() else { return };
        if handshake.awaits != Awaits::PubAck {
            self.silent_since = now;
            self.doubled = 0;
        }
        if handshake.awaits == Awaits::PubRec {
            self.batch.received(handshake.packet, self.packets);
        }
        if is_end {
            self.set_handshake(packet_id, None);
            if handshake.awaits == Awaits::PubComp {
                self.update_quickest_handshake(handshake);
            }
            if !matches!(handshake.awaits, Awaits::PubAck | Awaits::Nothing) {
                self.note_handshake_left_window();
            }
        } else if handshake.awaits == Awaits::PubRec {
            self.set_handshake(packet_id, Some(Handshake { awaits: Awaits::PubRel(now), ..handshake }));
        }
        self.mark_pubrels_as_read(handshake.packet);
    }

    /// Takes out of the window all handshakes whose PUBREL has a sequence number up to `answered`, because the client has read that far.
    fn mark_pubrels_as_read(&mut self, answered: u64) {
        while let Some((packet, packet_id)) = self.releases.pop_front_if(|(packet, _)| *packet <= answered) {
            if let Some(handshake) =
                self.handshakes.get(&packet_id).copied().filter(|open| open.packet == packet)
            {
                self.update_quickest_handshake(handshake);
                self.set_handshake(packet_id, Some(Handshake { awaits: Awaits::Nothing, ..handshake }));
                self.note_handshake_left_window();
            }
        }
    }

    /// Keeps the duration of the quickest handshake.
    fn update_quickest_handshake(&mut self, handshake: Handshake) {
        if let Some(began) = handshake.began {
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
        let open = self.count_in_window() + self.count_awaiting(Awaits::Nothing);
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
        let with_one_more = if in_window == self.count_awaiting(Awaits::PubComp) { in_window + 1 } else { 0 };
        (self.window_size().max(with_one_more) + self.count_awaiting(Awaits::Nothing)).min(u16::MAX.into())
    }

    fn window_size(&self) -> u32 {
        let recently_left = self.left.iter().map(|(_, count)| *count).fold(0, u32::saturating_add);
        recently_left.max(self.doubled).max(smallest_window())
    }

    fn next_doubling_time(&self) -> Option<MonotonicTime> {
        let in_window = self.count_in_window();
        let would_grow = in_window == self.count_awaiting(Awaits::PubRec)
            && in_window >= self.doubled.max(smallest_window());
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
        self.count_awaiting(Awaits::PubRec)
            + self.count_awaiting(Awaits::PubRel(self.now))
            + self.count_awaiting(Awaits::PubComp)
    }

    fn count_awaiting(&self, awaits: Awaits) -> u32 {
        self.counts[awaits.index()]
    }

    fn set_handshake(&mut self, packet_id: PacketId, handshake: Option<Handshake>) {
        let before = match handshake {
            Some(handshake) => self.handshakes.insert(packet_id, handshake),
            None => self.handshakes.remove(&packet_id),
        };
        if let Some(before) = before {
            self.counts[before.awaits.index()] -= 1;
        }
        if let Some(after) = handshake {
            self.counts[after.awaits.index()] += 1;
        }
    }
}

impl Awaits {
    fn index(self) -> usize {
        match self {
            Self::PubAck => 0,
            Self::PubRec => 1,
            Self::PubRel(_) => 2,
            Self::PubComp => 3,
            Self::Nothing => 4,
        }
    }
}

fn smallest_window() -> u32 {
    SMALLEST_READER_WINDOW.get().into()
}

#[cfg(test)]
mod tests;
