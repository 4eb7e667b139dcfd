//! The QoS 2 window that follows its reader.
//!
//! Many libraries send PUBREC at once, and keep the message only in memory until PUBREL. A program that restarts loses all of those. So a
//! client gets no more messages at once than it has just shown that it handles:
//!
//! 1. The window has 20 handshakes, or as many as have left it in the last *period*. That is 0.1 s, or twice the quickest handshake.
//!    The two commits of a handshake are added: while a busy log holds it up, the reader is not to blame.
//! 2. A handshake leaves at its PUBCOMP, or when the client answers a packet that was sent after its PUBREL. Time alone frees no place,
//!    since a slow reader is still at work.
//! 3. Readers that acknowledge in batches must not stall. While all handshakes wait for PUBCOMP, one more PUBLISH goes out. While all wait
//!    for PUBREC, the window doubles with each period of silence.
//!
//! This file only measures. The core enforces the [`limit`](ReaderWindow::limit), so the other messages wait in their queue or group.

use alloc::collections::VecDeque;
use core::num::NonZeroU16;

use quartet_broker::{PagedMap, SMALLEST_READER_WINDOW};
use quartet_packet::PacketId;

use crate::MonotonicTime;

/// Milliseconds.
const SHORTEST_PERIOD: u64 = 100;

/// Most milliseconds that count for one commit. A failover must not open the window.
const LONGEST_COMMIT: u64 = 250;

/// Handshakes that leave within this part of a period are counted together. So a few counts cover it.
const PARTS: u64 = 16;

/// The core is told of a change only if it exceeds this part of the window above its smallest size. Each costs a command or its bytes.
const TOLERANCE: u32 = 8;

/// What a handshake waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaits {
    PubAck,
    PubRec,
    /// Our PUBREL is on its way through the log, since this time.
    PubRel(MonotonicTime),
    PubComp,
    /// It has left the window, and still waits for PUBCOMP.
    Nothing,
}

#[derive(Clone, Copy, Debug)]
struct Handshake {
    awaits: Awaits,
    /// `None` if its PUBLISH was not sent on this connection.
    began: Option<MonotonicTime>,
    /// The number of its last packet among those that the client has to answer.
    packet: u64,
}

/// The measurements of one connection. The core's window bounds its tables.
#[derive(Debug)]
pub(crate) struct ReaderWindow {
    /// A QoS 1 message is here only if its PUBACK can show that the client has read a PUBREL.
    handshakes: PagedMap<PacketId, Handshake>,
    /// The number of handshakes for each value of [`Awaits`].
    counts: [u32; 5],
    /// The PUBRELs after which the client has answered nothing yet, with their numbers, in order.
    releases: VecDeque<(u64, PacketId)>,
    packets: u64,
    /// How many handshakes have left from each time on, the oldest first.
    left: VecDeque<(MonotonicTime, u32)>,
    /// Milliseconds of the quickest handshake.
    quickest: Option<u64>,
    /// Milliseconds from the last PUBREC to its PUBREL.
    commit: u64,
    /// The last answer or doubling, or the PUBLISH that ended an idle time.
    silent_since: MonotonicTime,
    /// The size that silence has brought; 0 after an answer.
    doubled: u32,
    /// The limit that the core has, or will have.
    proposed: u32,
    now: MonotonicTime,
}

impl ReaderWindow {
    pub(crate) fn new(now: MonotonicTime) -> Self {
        let (handshakes, releases, left) = Default::default();
        Self {
            handshakes,
            counts: [0; 5],
            releases,
            packets: 0,
            left,
            quickest: None,
            commit: 0,
            silent_since: now,
            doubled: 0,
            proposed: smallest(),
            now,
        }
    }

    /// A PUBLISH at QoS 1 or 2 was written.
    pub(crate) fn published(&mut self, now: MonotonicTime, packet_id: PacketId, is_qos2: bool) {
        self.now = now;
        if self.in_window() == 0 {
            self.silent_since = now;
        }
        if is_qos2 || !self.releases.is_empty() {
            self.packets += 1;
            let awaits = if is_qos2 { Awaits::PubRec } else { Awaits::PubAck };
            self.set(packet_id, Some(Handshake { awaits, began: Some(now), packet: self.packets }));
        }
    }

    /// A PUBREL was written for a handshake that the core counts.
    pub(crate) fn released(&mut self, now: MonotonicTime, packet_id: PacketId) {
        let before = self.handshakes.get(&packet_id).copied();
        if let Some(Handshake { awaits: Awaits::PubRel(since), .. }) = before {
            self.commit = now.0.saturating_sub(since.0).min(LONGEST_COMMIT);
        }
        if before.is_none_or(|before| !matches!(before.awaits, Awaits::PubComp | Awaits::Nothing)) {
            self.packets += 1;
            let began = before.and_then(|before| before.began);
            self.set(packet_id, Some(Handshake { awaits: Awaits::PubComp, began, packet: self.packets }));
            self.releases.push_back((self.packets, packet_id));
        }
    }

    /// A PUBACK, PUBREC or PUBCOMP was read. Only a PUBREC without an error does not end its handshake.
    pub(crate) fn answered(&mut self, now: MonotonicTime, packet_id: PacketId, is_end: bool) {
        self.now = now;
        let Some(handshake) = self.handshakes.get(&packet_id).copied() else { return };
        if handshake.awaits != Awaits::PubAck {
            (self.silent_since, self.doubled) = (now, 0);
        }
        if is_end {
            self.set(packet_id, None);
            if let (Awaits::PubComp, Some(began)) = (handshake.awaits, handshake.began) {
                self.quickest = Some(self.quickest.unwrap_or(u64::MAX).min(now.0.saturating_sub(began.0)));
            }
            if !matches!(handshake.awaits, Awaits::PubAck | Awaits::Nothing) {
                self.count_left();
            }
        } else if handshake.awaits == Awaits::PubRec {
            self.set(packet_id, Some(Handshake { awaits: Awaits::PubRel(now), ..handshake }));
        }
        self.pass_releases(handshake.packet);
    }

    /// The client has read all packets up to this one.
    fn pass_releases(&mut self, answered: u64) {
        while let Some((packet, packet_id)) = self.releases.pop_front_if(|(packet, _)| *packet <= answered) {
            if let Some(handshake) =
                self.handshakes.get(&packet_id).copied().filter(|open| open.packet == packet)
            {
                if let Some(began) = handshake.began {
                    self.quickest =
                        Some(self.quickest.unwrap_or(u64::MAX).min(self.now.0.saturating_sub(began.0)));
                }
                self.set(packet_id, Some(Handshake { awaits: Awaits::Nothing, ..handshake }));
                self.count_left();
            }
        }
    }

    /// The time has come. `is_heard` is false if an answer could not have been read, or the client may not have got the messages yet.
    pub(crate) fn wake(&mut self, now: MonotonicTime, is_heard: bool) {
        self.now = now;
        if self.doubling_at().is_some_and(|at| at <= now) {
            self.silent_since = now;
            if is_heard {
                self.doubled = 2 * self.in_window();
            }
        }
    }

    /// When the limit may change without a packet.
    pub(crate) fn deadline(&self) -> Option<MonotonicTime> {
        let shrinks_at = self.left.back().map(|(since, _)| self.after_period(*since));
        self.doubling_at().into_iter().chain(shrinks_at.filter(|_| self.proposed > smallest())).min()
    }

    /// The limit that the core needs to hear, if any.
    pub(crate) fn take_change(&mut self) -> Option<NonZeroU16> {
        while self.left.front().is_some_and(|(since, _)| self.after_period(*since) <= self.now) {
            self.left.pop_front();
        }
        let (limit, open) = (self.limit(), self.in_window() + self.count(Awaits::Nothing));
        let tolerance = (self.size().min(self.proposed) - smallest()) / TOLERANCE;
        let is_awaited = limit > self.proposed && open >= self.proposed;
        if !is_awaited && limit.abs_diff(self.proposed) <= tolerance {
            return None;
        }
        self.proposed = limit;
        u16::try_from(limit).ok().and_then(NonZeroU16::new)
    }

    /// The most open handshakes, with those that have left the window.
    fn limit(&self) -> u32 {
        let in_window = self.in_window();
        let with_one_more = if in_window == self.count(Awaits::PubComp) { in_window + 1 } else { 0 };
        (self.size().max(with_one_more) + self.count(Awaits::Nothing)).min(u16::MAX.into())
    }

    fn size(&self) -> u32 {
        self.left
            .iter()
            .map(|(_, count)| *count)
            .fold(0, u32::saturating_add)
            .max(self.doubled)
            .max(smallest())
    }

    fn doubling_at(&self) -> Option<MonotonicTime> {
        let in_window = self.in_window();
        let would_grow = in_window == self.count(Awaits::PubRec) && in_window >= self.doubled.max(smallest());
        would_grow.then(|| self.after_period(self.silent_since))
    }

    fn period(&self) -> u64 {
        self.quickest.map_or(0, |quickest| 2 * quickest).max(SHORTEST_PERIOD) + 2 * self.commit
    }

    fn after_period(&self, since: MonotonicTime) -> MonotonicTime {
        MonotonicTime(since.0.saturating_add(self.period()))
    }

    fn count_left(&mut self) {
        let span = self.period() / PARTS;
        match self.left.back_mut() {
            Some((since, count)) if self.now.0 <= since.0 + span => *count += 1,
            Some(_) | None => self.left.push_back((self.now, 1)),
        }
    }

    fn in_window(&self) -> u32 {
        self.count(Awaits::PubRec) + self.count(Awaits::PubRel(self.now)) + self.count(Awaits::PubComp)
    }

    fn count(&self, awaits: Awaits) -> u32 {
        self.counts[awaits.index()]
    }

    fn set(&mut self, packet_id: PacketId, handshake: Option<Handshake>) {
        let before = match handshake {
            Some(handshake) => self.handshakes.insert(packet_id, handshake),
            None => self.handshakes.remove(&packet_id),
        };
        before.inspect(|before| self.counts[before.awaits.index()] -= 1);
        handshake.inspect(|after| self.counts[after.awaits.index()] += 1);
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

fn smallest() -> u32 {
    SMALLEST_READER_WINDOW.get().into()
}

#[cfg(test)]
mod tests;
