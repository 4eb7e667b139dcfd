//! [`MessageStream`]: stores each matching message at a numbered position, until the message is too old or the stream is too large.
//! Messages are tracked and deleted in *runs*, which are ranges of consecutive messages.
//!
//! ```text
//!   stream    first ──────────── start ──────────────── end at SUBSCRIBE ─────────────►
//!   reader                         └── a reading: the leader ──┘└── an ordinary subscription,
//!                                      finds the messages           queued behind the reading
//! ```
//! A *reading* delivers the stored messages, and live messages are queued after it. So a reader switches to live messages without a gap or
//! a duplicate. Both parts are stored in the reader's session.

pub(crate) mod purged;
pub(crate) mod used_positions;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Range;

use quartet_packet::TopicFilter;

use crate::values::amount::Amount;
use crate::values::backlog::{Backlog, BacklogId, Removed};
use crate::values::delivery::Delivery;
use crate::values::digest::DigestHasher;
use crate::values::timestamp::{NEVER, Timestamp};

/// A stream deletes old messages a whole range at a time. A range spans at most the retention time divided by this number, which bounds how
/// late a message is deleted.
const RUNS_PER_RETENTION: u64 = 64;

/// A stream tracks its messages in ranges, each with a summary that costs 72 bytes of memory. A range grows to at least this size, unless
/// it gets too old first.
const SHORTEST_RUN: Amount = Amount { messages: 256, bytes: 64 << 10 };

/// An upper bound for the messages that a stream can accept per millisecond. A restored stream uses it to skip all positions that may have
/// been used since the backup.
const MAX_MESSAGES_PER_MILLISECOND: u64 = 1000;

/// The number of extra positions that a stream skips after a restore from a backup, in case a clock is wrong.
const MIN_GAP: u64 = 1_000_000_000;

/// A restored stream skips ahead so that it reuses no position, but never beyond this one. Stored positions and JavaScript numbers are
/// exact only below 2^53, which is twice as much.
const MAX_GAP_END: u64 = 1 << 52;

/// The settings that an operator gives a stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StreamRules {
    /// The stream takes the messages that match one of these filters.
    pub filters: Vec<TopicFilter>,
    /// The minimum time for which a message is kept, in seconds. `u32::MAX` means for ever.
    pub keep: u32,
    /// The maximum size of the stream in bytes. With `u64::MAX`, only the cluster's storage budget limits it.
    pub maximum: u64,
}

/// A named log of messages that subscribers can read from any stored position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageStream {
    /// The stream's name.
    pub name: Box<str>,
    /// The stream's filters, retention time and maximum size.
    pub rules: StreamRules,
    /// The summary of the stream's messages on disk. Positions start at 1. Unlike a queue's backlog, it is kept when it is empty.
    pub items: Backlog,
    /// When the stream's newest message arrived.
    pub last_time: Timestamp,
    /// The number of messages that were evicted before their retention time ended, because the storage budget was used up.
    pub evicted: u64,
    /// The ranges of positions that the stream has skipped, ascending. It skips the positions of a removed stream with the same name, and
    /// one range at each restore from a backup.
    pub gaps: Vec<Range<u64>>,
}

/// A position that a stream at `start` cannot have reached within `milliseconds`. A restored stream continues there, so
/// it reuses no position.
pub(crate) fn position_after_gap(start: u64, milliseconds: u64) -> u64 {
    milliseconds
        .saturating_mul(MAX_MESSAGES_PER_MILLISECOND)
        .saturating_add(start + MIN_GAP)
        .min(MAX_GAP_END)
        .max(start)
}

impl MessageStream {
    /// A stream whose first message gets the position `first`.
    pub(crate) fn new(name: &str, rules: StreamRules, id: BacklogId, first: u64) -> Self {
        Self {
            name: name.into(),
            rules,
            items: Backlog::new(id, first),
            last_time: Timestamp(0),
            evicted: 0,
            gaps: Vec::from_iter((first > 1).then_some(1..first)),
        }
    }

    /// The range of positions from the oldest stored message to the end of the stream.
    #[must_use]
    pub fn positions(&self) -> Range<u64> {
        self.items.first_position()..self.items.end
    }

    /// The number of messages that the stream ever had at these positions.
    #[must_use]
    pub fn count(&self, positions: Range<u64>) -> u64 {
        let left_out = self
            .gaps
            .iter()
            .map(|gap| gap.end.min(positions.end).saturating_sub(gap.start.max(positions.start)));
        positions.end.saturating_sub(positions.start).saturating_sub(left_out.sum())
    }

    /// Skips all positions that the original cluster can have used in the `milliseconds` since the backup was taken.
    pub(crate) fn leave_gap(&mut self, milliseconds: u64) {
        let start = self.items.end;
        self.items.end = position_after_gap(start, milliseconds);
        self.gaps.push(start..self.items.end);
    }

    /// The stream's size in bytes, including per-message overhead. The stream's maximum and the storage budget apply to this size.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.size().weight()
    }

    /// When the stream's oldest message arrived, or a little earlier. `None` if the stream is empty.
    #[must_use]
    pub fn first_time(&self) -> Option<Timestamp> {
        self.items.runs().first().map(|run| run.since)
    }

    /// The position at which to start looking for messages from `time` on. All messages before this position are older.
    pub(crate) fn position_before(&self, time: Timestamp) -> u64 {
        let runs = self.items.runs();
        let run = runs.get(runs.partition_point(|run| run.since < time).saturating_sub(1));
        run.filter(|_| time <= self.last_time).map_or(self.items.end, |run| run.first)
    }

    /// Whether any message that arrived at `time` or later may have been deleted.
    pub(crate) fn has_lost_since(&self, time: Timestamp) -> bool {
        self.items.first_position() > 1 && time <= self.first_time().unwrap_or(self.last_time)
    }

    pub(crate) fn size(&self) -> Amount {
        self.items.size()
    }

    /// When the stream's oldest messages are due for deletion: at once if the stream is too large. `None` if nothing will become due.
    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        if self.bytes() > self.rules.maximum {
            return Some(Timestamp(0));
        }
        let first = self.items.runs().first().filter(|_| self.rules.keep != NEVER)?;
        // The oldest range of messages is deleted when its newest message is too old. A range from before a change of the retention time
        // may span any time, but it never ends after the next range starts.
        let newest = self.items.runs().get(1).map_or(self.last_time, |next| next.since);
        Some(first.expires_by.map_or(newest, |last| last.min(newest)).plus_seconds(self.rules.keep))
    }

    pub(crate) fn push(&mut self, item: &Delivery, now: Timestamp) -> u64 {
        let span = u64::from(self.rules.keep) * 1000 / RUNS_PER_RETENTION;
        let is_old = self.items.runs().last().is_some_and(|run| now.0 - run.since.0 > span);
        self.last_time = now;
        // A stream keeps expired messages, so that its positions stay consecutive. Pass the arrival time as the expiry time instead, so
        // that the summary of each range of messages (`expires_by`) records when its last message arrived.
        self.items.push_or_start_run(
            &Delivery { expires_at: Some(now), ..item.clone() },
            now,
            (!is_old).then_some(SHORTEST_RUN),
        )
    }

    /// Drops the oldest messages: the excess bytes if the stream is too large, or else the oldest range, whose retention time has ended.
    /// Call it when `next_deadline` is due.
    pub(crate) fn shorten(&mut self) -> Removed {
        match self.bytes().saturating_sub(self.rules.maximum) {
            0 => self.items.drop_from_oldest_run(Amount { messages: u64::MAX, bytes: 0 }),
            bytes => self.items.drop_from_oldest_run(Amount { messages: 0, bytes }),
        }
    }

    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { name, rules, items, last_time, evicted, gaps } = self;
        let StreamRules { filters, keep, maximum } = rules;
        let mixer =
            filters.iter().fold(mixer.bytes(name.as_bytes()), |mixer, filter| mixer.bytes(filter.as_bytes()));
        let words = [(*keep).into(), *maximum, items.digest(), last_time.0, *evicted];
        words
            .into_iter()
            .chain(gaps.iter().flat_map(|gap| [gap.start, gap.end]))
            .fold(mixer, DigestHasher::word)
    }
}

/// The sums over streams that have a maximum size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BoundedStreams {
    pub(crate) maximum: u64,
    /// How much of their maximum they hold.
    pub(crate) used: u64,
}

impl BoundedStreams {
    /// No disk is larger, and the sum over all streams cannot overflow.
    const LARGEST: u64 = 1 << 46;

    pub(crate) fn of(stream: &MessageStream) -> Self {
        if stream.rules.maximum == u64::MAX {
            return Self::default();
        }
        let maximum = stream.rules.maximum.min(Self::LARGEST);
        Self { maximum, used: stream.size().weight().min(maximum) }
    }

    pub(crate) fn with_change(self, before: Self, after: Self) -> Self {
        Self {
            maximum: self.maximum + after.maximum - before.maximum,
            used: self.used + after.used - before.used,
        }
    }
}
