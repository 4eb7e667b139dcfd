//! [`MessageStream`]: every matching message at a position, until it is too old or the stream is too large.
//!
//! ```text
//!   stream    first ──────────── start ──────────────── end at SUBSCRIBE ─────────────►
//!   reader                         └── a reading: the leader ──┘└── an ordinary subscription,
//!                                      finds the messages           queued behind the reading
//! ```
//! So a reader passes into live messages with no gap and no repetition, and both parts are in its session.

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

/// Old messages go by runs. A run spans at most this part of the time for which they are kept.
const PARTS: u64 = 64;

/// A run is not closed for its size below this. It costs 72 bytes of memory.
const SHORTEST_RUN: Amount = Amount { messages: 256, bytes: 64 << 10 };

/// No stream takes more messages in a millisecond.
const FASTEST: u64 = 1000;

/// A restore leaves out so many more positions, in case a clock is wrong.
const SHORTEST_GAP: u64 = 1_000_000_000;

/// No gap ends behind this position. Stored places and JavaScript's numbers are exact below twice as much.
const LAST_GAP_END: u64 = 1 << 52;

/// What an operator says about a stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StreamRules {
    /// The stream takes the messages that match one of these filters.
    pub filters: Vec<TopicFilter>,
    /// Seconds for which a message is kept at least; `u32::MAX`: for ever.
    pub keep: u32,
    /// Most bytes; `u64::MAX`: only the budget counts.
    pub maximum: u64,
}

/// A stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageStream {
    /// The stream's name.
    pub name: Box<str>,
    /// The stream's rules.
    pub rules: StreamRules,
    /// The stream's items. A place is a position, from 1. Unlike that of a queue, this backlog stays when it is empty.
    pub items: Backlog,
    /// When the stream's newest message came.
    pub last_time: Timestamp,
    /// Messages that went before their time, because the budget was used up.
    pub given_way: u64,
    /// The positions that it has left out, ascending: those of a removed stream of its name, and one range for each restore.
    pub gaps: Vec<Range<u64>>,
}

/// The first position that a stream cannot reach from `start` in so many milliseconds.
pub(crate) fn behind_gap(start: u64, milliseconds: u64) -> u64 {
    milliseconds.saturating_mul(FASTEST).saturating_add(start + SHORTEST_GAP).min(LAST_GAP_END).max(start)
}

impl MessageStream {
    /// A stream whose first message gets the position `first`.
    pub(crate) fn new(name: &str, rules: StreamRules, id: BacklogId, first: u64) -> Self {
        Self {
            name: name.into(),
            rules,
            items: Backlog::new(id, first),
            last_time: Timestamp(0),
            given_way: 0,
            gaps: Vec::from_iter((first > 1).then_some(1..first)),
        }
    }

    /// The positions that the stream has.
    #[must_use]
    pub fn positions(&self) -> Range<u64> {
        self.items.first()..self.items.end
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

    /// Leaves out all positions that the cluster of a backup can have used in so many milliseconds after it.
    pub(crate) fn leave_gap(&mut self, milliseconds: u64) {
        let start = self.items.end;
        self.items.end = behind_gap(start, milliseconds);
        self.gaps.push(start..self.items.end);
    }

    /// Bytes as the stream's maximum and the budget count them.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.size().weight()
    }

    /// When the stream's oldest message came, or a little earlier.
    #[must_use]
    pub fn first_time(&self) -> Option<Timestamp> {
        self.items.runs().first().map(|run| run.since)
    }

    /// No message before this position has come at `time` or later.
    pub(crate) fn position_before(&self, time: Timestamp) -> u64 {
        let runs = self.items.runs();
        let run = runs.get(runs.partition_point(|run| run.since < time).saturating_sub(1));
        run.filter(|_| time <= self.last_time).map_or(self.items.end, |run| run.first)
    }

    /// Whether messages may be gone that came at `time` or later.
    pub(crate) fn has_lost_since(&self, time: Timestamp) -> bool {
        self.items.first() > 1 && time <= self.first_time().unwrap_or(self.last_time)
    }

    pub(crate) fn size(&self) -> Amount {
        self.items.size()
    }

    /// When the stream's first run is deleted. That is at once if the stream is too large.
    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        if self.bytes() > self.rules.maximum {
            return Some(Timestamp(0));
        }
        let first = self.items.runs().first().filter(|_| self.rules.keep != NEVER)?;
        // Runs from before a change of the rules may span more, so the last message is the next run's first, or earlier.
        let newest = self.items.runs().get(1).map_or(self.last_time, |next| next.since);
        Some(first.expires_by.map_or(newest, |last| last.min(newest)).plus_seconds(self.rules.keep))
    }

    pub(crate) fn push(&mut self, item: &Delivery, now: Timestamp) -> u64 {
        let span = u64::from(self.rules.keep) * 1000 / PARTS;
        let is_old = self.items.runs().last().is_some_and(|run| now.0 - run.since.0 > span);
        self.last_time = now;
        // A run of a stream never expires, since positions have no gaps. Its `expires_by` is the time of its last message.
        self.items.push_to(
            &Delivery { expires_at: Some(now), ..item.clone() },
            now,
            (!is_old).then_some(SHORTEST_RUN),
        )
    }

    /// Drops the first run if it is too old, or what is beyond the maximum.
    pub(crate) fn shorten(&mut self) -> Removed {
        match self.bytes().saturating_sub(self.rules.maximum) {
            0 => self.items.drop_oldest(Amount { messages: u64::MAX, bytes: 0 }),
            bytes => self.items.drop_oldest(Amount { messages: 0, bytes }),
        }
    }

    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = self
            .rules
            .filters
            .iter()
            .fold(mixer.bytes(self.name.as_bytes()), |mixer, filter| mixer.bytes(filter.as_bytes()));
        let words = [
            self.rules.keep.into(),
            self.rules.maximum,
            self.items.digest(),
            self.last_time.0,
            self.given_way,
        ];
        words
            .into_iter()
            .chain(self.gaps.iter().flat_map(|gap| [gap.start, gap.end]))
            .fold(mixer, DigestHasher::word)
    }
}
