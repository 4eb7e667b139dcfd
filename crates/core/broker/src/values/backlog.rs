//! The *backlog* is the on-disk part of a queue. The *head* is the in-memory part, which feeds the window of in-flight messages.
//!
//! ```text
//!          replicated state                                   each node's store, outside apply
//!   new message ─► fits in head? ── no ─► summary ── effects ──► items by position, each message once
//!                      │ yes                 │                            │
//!                      ▼                     ▼                            │ the leader reads ahead
//!   window ◄──────── head ◄────────────── Refill ◄────────────────────────┘
//! ```
//!
//! The replicated state holds only a summary of each backlog, [`Backlog`]. The summary is a list of *runs*, each with the totals for a
//! range of consecutive items.
//!
//! `apply` decides which items are in memory, so all nodes agree on that. It never reads an item from disk: expiry, limits and the removal
//! of a queue use only the summary. Messages in backlogs have no reference counts. Instead, each node scans for the messages that are still
//! needed.

use alloc::vec;
use alloc::vec::Vec;
use core::num::NonZeroU64;
use core::ops::Range;

use quartet_packet::QoS;
use smallvec::SmallVec;

use crate::values::amount::Amount;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

/// A run takes no more items once it holds `1 / PARTS` of its backlog. So a billion items need about a thousand runs, and dropping or
/// expiring whole runs is inexact by at most this fraction.
const PARTS: u64 = 64;

/// Replaces `PARTS` for a run that never expires and shares most of its bytes with other backlogs. A `Sample` usually ends such a run
/// before it reaches this fraction.
const SHARED_PARTS: u64 = 16;

/// With this many runs, `Backlog::remove` no longer splits a run in two. The number is bounded because each checkpoint writes all runs.
const MAX_RUNS: usize = 4096;

/// Identifies a backlog (the on-disk part of a queue) from its first item until it is empty. Ids are never reused, and neither are the
/// positions within a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BacklogId(pub u64);

/// The totals for a range of consecutive items in a backlog (the on-disk part of a queue).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BacklogRun {
    /// The position of the run's first item.
    pub first: u64,
    /// The number of items in the run, at least 1.
    pub count: u64,
    /// The total size of the run's messages. It becomes an estimate once items are dropped without being read from disk.
    pub bytes: u64,
    /// A lower bound for the time at which the run's first item was queued.
    pub since: Timestamp,
    /// The time by which all items of the run have expired. `None` if at least one item never expires.
    pub expires_by: Option<Timestamp>,
    /// The part of `bytes` whose messages were also added to other backlogs. Always 0 before cluster version 6.
    pub shared: u64,
    /// Set if the run's last message was chosen as a `Sample`, which tracks when bytes shared with other backlogs become free.
    pub sample: Option<Sample>,
}

/// The in-memory summary of the on-disk part of a queue. Only the backlog of a stream may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Backlog {
    /// The id under which the items are stored on disk.
    pub id: BacklogId,
    /// The position that the next item will get.
    pub end: u64,
    /// All QoS 0 items have a position below this value.
    pub qos0_below: u64,
    /// A running hash of all items that were ever added, for the state digest.
    pub chain: u64,
    /// Whether a consumer has asked for messages since items were last read from disk. Only shared subscriptions and work queues use it.
    pub is_pulled: bool,
    /// Bytes of shared messages that no `Sample` represents yet. Each message is counted only in the largest backlog that received it.
    pub unsampled: u64,
    runs: Vec<BacklogRun>,
    /// This field and the following ones are derived from the runs.
    size: Amount,
    expires_at: Option<Timestamp>,
    digest: u64,
}

/// A reference-counted message that several backlogs hold. Counting references to every message on disk would take too much memory, so each
/// sample represents the shared bytes that were queued before it (see `stores/samples.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sample {
    /// The number of the message's handle.
    pub number: u64,
    /// The shared bytes that the sample represents, including its own message.
    pub bytes: NonZeroU64,
}

/// The totals of the items that were removed from a backlog.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    pub(crate) size: Amount,
    /// The bytes of `size` whose messages were also added to other backlogs.
    pub(crate) shared: u64,
    pub(crate) samples: SmallVec<[Sample; 1]>,
}

impl BacklogRun {
    /// The positions of the run's items.
    #[must_use]
    pub fn positions(&self) -> Range<u64> {
        self.first..self.first + self.count
    }

    pub(crate) fn size(&self) -> Amount {
        Amount { messages: self.count, bytes: self.bytes }
    }

    /// The run's hash in the state digest.
    fn element(&self) -> u64 {
        let hasher =
            DigestHasher::new(DigestKind::Backlog).word(self.first).word(self.count).word(self.bytes);
        let hasher = if self.shared > 0 { hasher.word(self.shared) } else { hasher };
        let hasher = self
            .sample
            .iter()
            .fold(hasher, |hasher, sample| hasher.word(sample.number).word(sample.bytes.get()));
        hasher.word(self.since.0).optional(self.expires_by.map(|at| at.0)).finish()
    }
}

impl Backlog {
    /// Creates a backlog from its runs. The next item will directly follow the last run.
    #[must_use]
    pub fn of_runs(id: BacklogId, runs: Vec<BacklogRun>) -> Self {
        let (messages, bytes) =
            (runs.iter().map(|run| run.count).sum(), runs.iter().map(|run| run.bytes).sum());
        Self {
            id,
            end: runs.last().map_or(0, |run| run.positions().end),
            qos0_below: 0,
            chain: 0,
            is_pulled: false,
            unsampled: 0,
            size: Amount { messages, bytes },
            expires_at: first_expiry(&runs),
            digest: runs.iter().fold(0, |digest, run| digest ^ run.element()),
            runs,
        }
    }

    /// Creates an empty backlog. The first item added by [`push`](Self::push) gets `position`.
    pub(crate) fn new(id: BacklogId, position: u64) -> Self {
        Self { end: position, ..Self::of_runs(id, vec![]) }
    }

    /// The runs, ordered by position. There may be gaps between them.
    #[must_use]
    pub fn runs(&self) -> &[BacklogRun] {
        &self.runs
    }

    /// The number of items in the backlog.
    #[must_use]
    pub fn messages(&self) -> u64 {
        self.size.messages
    }

    pub(crate) fn size(&self) -> Amount {
        self.size
    }

    /// The position of the first item, or `end` if the backlog is empty.
    pub(crate) fn first(&self) -> u64 {
        self.runs.first().map_or(self.end, |run| run.first)
    }

    /// Counts the items before the first gap in the positions, up to `max`.
    pub(crate) fn consecutive(&self, max: u64) -> u64 {
        let (first, mut count) = (self.first(), 0);
        for run in &self.runs {
            if run.first != first + count || count >= max {
                break;
            }
            count += run.count;
        }
        count.min(max)
    }

    /// Whether the backlog may still contain a QoS 0 item.
    pub(crate) fn holds_qos0(&self) -> bool {
        self.first() < self.qos0_below
    }

    /// The earliest time at which a whole run has expired. `None` if no run expires.
    pub(crate) fn expires_at(&self) -> Option<Timestamp> {
        self.expires_at
    }

    /// Appends an item and returns its position. The last run is not closed for its size until it reaches `shortest_run`.
    pub(crate) fn push(&mut self, delivery: &Delivery, now: Timestamp, shortest_run: Amount) -> u64 {
        self.push_to(delivery, now, Some(shortest_run))
    }

    /// Appends an item and returns its position. If `shortest_run` is `None`, the item always begins a new run.
    pub(crate) fn push_to(
        &mut self,
        delivery: &Delivery,
        now: Timestamp,
        shortest_run: Option<Amount>,
    ) -> u64 {
        let (position, all) = (self.end, self.size.weight());
        let is_open = |run: &BacklogRun| {
            let Some(shortest_run) = shortest_run else { return false };
            let is_short = run.count < shortest_run.messages && run.bytes < shortest_run.bytes;
            let parts =
                if run.shared > run.bytes / 2 && run.expires_by.is_none() { SHARED_PARTS } else { PARTS };
            run.positions().end == position
                && run.sample.is_none()
                && (is_short || run.size().weight() < all / parts)
        };
        let bytes = u64::from(delivery.size);
        match self.runs.last().copied().filter(is_open) {
            Some(run) => {
                let expires_by = run.expires_by.zip(delivery.expires_at).map(|(one, other)| one.max(other));
                let longer = BacklogRun { count: run.count + 1, bytes: run.bytes + bytes, expires_by, ..run };
                self.replace(self.runs.len() - 1, Some(longer));
            }
            None => {
                let run = BacklogRun {
                    first: position,
                    count: 1,
                    bytes,
                    since: now,
                    expires_by: delivery.expires_at,
                    shared: 0,
                    sample: None,
                };
                // Most backlogs have one run, and `push` alone would allocate space for four.
                self.runs.reserve_exact(1);
                self.runs.push(run);
                self.add_to_totals(&run);
            }
        }
        self.end += 1;
        if delivery.qos == QoS::AtMostOnce {
            self.qos0_below = self.end;
        }
        self.chain = delivery.mix(DigestHasher::new(DigestKind::Backlog).word(self.chain)).finish();
        position
    }

    /// Records that another backlog also holds the newest item's message. Does nothing unless the newest item is at `position`.
    pub(crate) fn mark_shared(&mut self, position: u64, size: u32) {
        self.change_newest(position, |run| run.shared = run.bytes.min(run.shared + u64::from(size)));
    }

    /// Marks the newest item as a `Sample`. Returns false if that item is not at `position`, or is already a sample.
    pub(crate) fn mark_sample(&mut self, position: u64, sample: Sample) -> bool {
        self.change_newest(position, |run| run.sample = Some(sample))
    }

    fn change_newest(&mut self, position: u64, change: impl FnOnce(&mut BacklogRun)) -> bool {
        let Some(run) =
            self.runs.last_mut().filter(|run| run.positions().end == position + 1 && run.sample.is_none())
        else {
            return false;
        };
        self.digest ^= run.element();
        change(run);
        self.digest ^= run.element();
        true
    }

    /// Removes the first item, which was read from disk.
    pub(crate) fn take_first(&mut self, delivery: &Delivery) -> Removed {
        if let Some(run) = self.runs.first_mut() {
            self.digest ^= run.element();
            run.since = run.since.max(delivery.link_time);
            self.digest ^= run.element();
        }
        self.shorten_first(Amount { messages: 1, bytes: delivery.size.into() })
    }

    /// Drops enough of the oldest items to free `wanted`, but at most the first run. The items are not read from disk, so their size is
    /// estimated from the run's average.
    pub(crate) fn drop_oldest(&mut self, wanted: Amount) -> Removed {
        let Some(run) = self.runs.first() else { return Removed::default() };
        let average = run.bytes.div_ceil(run.count);
        let messages = wanted.messages.max(wanted.bytes.div_ceil(average.max(1))).clamp(1, run.count);
        self.shorten_first(Amount { messages, bytes: average.saturating_mul(messages) })
    }

    /// Whether the backlog has an item at `position`.
    #[must_use]
    pub fn has(&self, position: u64) -> bool {
        self.run_with(position).is_some()
    }

    fn run_with(&self, position: u64) -> Option<usize> {
        let at = self.runs.partition_point(|run| run.positions().end <= position);
        self.runs.get(at).filter(|run| run.first <= position).map(|_| at)
    }

    /// Removes the item at `position` and returns the freed amount. Returns `None` if there is no such item, or if splitting its run would
    /// exceed [`MAX_RUNS`]. Shared bytes need no update, because only job lists call this and they mark nothing as shared.
    pub(crate) fn remove(&mut self, position: u64, size: u32) -> Option<Amount> {
        let (at, before) = (self.run_with(position)?, self.size);
        let run = self.runs[at];
        let (items_before, items_after, bytes) =
            (position - run.first, run.positions().end - position - 1, run.bytes.saturating_sub(size.into()));
        if items_before > 0 && items_after > 0 && self.runs.len() >= MAX_RUNS {
            return None;
        }
        let bytes_before =
            if items_after == 0 { bytes } else { bytes / (items_before + items_after) * items_before };
        if items_after > 0 {
            let rest =
                BacklogRun { first: position + 1, count: items_after, bytes: bytes - bytes_before, ..run };
            self.runs.insert(at + 1, rest);
            self.add_to_totals(&rest);
        }
        self.replace(
            at,
            (items_before > 0).then_some(BacklogRun { count: items_before, bytes: bytes_before, ..run }),
        );
        Some(Amount { messages: 1, bytes: before.bytes - self.size.bytes })
    }

    /// Drops all items and returns their total size. Their positions are not reused.
    pub(crate) fn clear(&mut self) -> Amount {
        core::mem::replace(self, Self::new(self.id, self.end)).size
    }

    /// Drops the whole last run. Dropping only a part would accumulate short runs, because the next item begins a new run after the gap.
    pub(crate) fn drop_newest(&mut self) -> Removed {
        self.runs.len().checked_sub(1).map_or_else(Removed::default, |last| self.replace(last, None))
    }

    /// Drops the last run that begins within `positions`.
    pub(crate) fn drop_within(&mut self, positions: &Range<u64>) -> Removed {
        let at = self.runs.partition_point(|run| run.first < positions.end).checked_sub(1);
        at.filter(|at| self.runs[*at].first >= positions.start)
            .map_or_else(Removed::default, |at| self.replace(at, None))
    }

    /// Drops the run that expires first.
    pub(crate) fn expire(&mut self) -> Removed {
        let at =
            self.runs.iter().position(|run| run.expires_by.is_some() && run.expires_by == self.expires_at);
        at.map_or_else(Removed::default, |at| self.replace(at, None))
    }

    fn shorten_first(&mut self, by: Amount) -> Removed {
        let Some(run) = self.runs.first().copied() else { return Removed::default() };
        let (first, count, bytes) =
            (run.first + by.messages, run.count - by.messages, run.bytes.saturating_sub(by.bytes));
        let shared = (u128::from(run.shared) * u128::from(bytes)).checked_div(run.bytes.into());
        let shared = shared.and_then(|shared| shared.try_into().ok()).unwrap_or(0);
        self.replace(0, (count > 0).then_some(BacklogRun { first, count, bytes, shared, ..run }))
    }

    /// Replaces the run at index `at`, or removes it if `new` is `None`. Returns the amount by which the backlog has shrunk.
    fn replace(&mut self, at: usize, new: Option<BacklogRun>) -> Removed {
        let (before, old) = (self.size, self.runs[at]);
        self.digest ^= old.element();
        self.size = Amount { messages: before.messages - old.count, bytes: before.bytes - old.bytes };
        match new {
            Some(new) => {
                self.runs[at] = new;
                self.add_to_totals(&new);
            }
            None => drop(self.runs.remove(at)),
        }
        if old.expires_by.is_some()
            && old.expires_by == self.expires_at
            && new.is_none_or(|new| new.expires_by != old.expires_by)
        {
            self.expires_at = first_expiry(&self.runs);
        }
        let Some(new) = new else { return Removed::of(&[old]) };
        let size = Amount {
            messages: old.count.saturating_sub(new.count),
            bytes: old.bytes.saturating_sub(new.bytes),
        };
        Removed { size, shared: old.shared - new.shared, ..Removed::default() }
    }

    fn add_to_totals(&mut self, run: &BacklogRun) {
        self.digest ^= run.element();
        self.size.messages += run.count;
        self.size.bytes += run.bytes;
        self.expires_at = self.expires_at.into_iter().chain(run.expires_by).min();
    }

    pub(crate) fn digest(&self) -> u64 {
        let hasher =
            DigestHasher::new(DigestKind::Backlog).word(self.id.0).word(self.end).word(self.qos0_below);
        let hasher = hasher.word(self.chain).flag(self.is_pulled).word(self.digest);
        let hasher = if self.unsampled > 0 { hasher.word(self.unsampled) } else { hasher };
        hasher
            .word(self.size.messages)
            .word(self.size.bytes)
            .optional(self.expires_at.map(|at| at.0))
            .finish()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let Self { id, end, qos0_below, chain, is_pulled, unsampled, .. } = *self;
        Self { end, qos0_below, chain, is_pulled, unsampled, ..Self::of_runs(id, self.runs.clone()) }.digest()
    }
}

fn first_expiry(runs: &[BacklogRun]) -> Option<Timestamp> {
    runs.iter().filter_map(|run| run.expires_by).min()
}

impl Removed {
    pub(crate) fn of(runs: &[BacklogRun]) -> Self {
        Self {
            size: runs.iter().map(BacklogRun::size).fold(Amount::default(), Amount::plus),
            shared: runs.iter().map(|run| run.shared).sum(),
            samples: runs.iter().filter_map(|run| run.sample).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::message::MessageHandle;

    const SHORTEST: Amount = Amount { messages: 4, bytes: 1 << 16 };

    fn item(size: u32, expires_at: Option<u64>) -> Delivery {
        Delivery {
            expires_at: expires_at.map(Timestamp),
            ..Delivery::new(MessageHandle(1), QoS::AtLeastOnce, size)
        }
    }

    fn backlog(items: impl IntoIterator<Item = Delivery>) -> Backlog {
        let mut backlog = Backlog::new(BacklogId(1), 10);
        for item in items {
            backlog.push(&item, Timestamp(1), SHORTEST);
        }
        backlog
    }

    #[test]
    fn run_count_grows_logarithmically_with_backlog_length() {
        let runs = [1_000, 1_000_000].map(|count| backlog((0..count).map(|_| item(200, None))).runs().len());
        assert!(runs[0] < 160 && runs[1] < 600, "{runs:?}");
    }

    #[test]
    fn size_is_exact_again_once_a_partly_dropped_run_is_consumed() {
        let mut backlog = backlog([1, 1, 1, 97, 50, 50].map(|size| item(size, None)));
        assert_eq!(
            backlog.drop_oldest(Amount { messages: 2, bytes: 0 }).size,
            Amount { messages: 2, bytes: 50 }
        );
        backlog.take_first(&item(1, None));
        backlog.take_first(&item(97, None));
        assert_eq!(backlog.size(), Amount { messages: 2, bytes: 100 }, "the estimate ends with its run");
        assert_eq!((backlog.first(), backlog.digest()), (14, backlog.recompute_digest()));
    }

    #[test]
    fn positions_of_dropped_items_are_not_reused() {
        let mut backlog = backlog((0..6).map(|_| item(1, None)));
        assert_eq!(backlog.drop_newest().size.messages, 2);
        assert_eq!(backlog.push(&item(1, None), Timestamp(2), SHORTEST), 16);
        assert_eq!((backlog.messages(), backlog.consecutive(100)), (5, 4));
    }

    #[test]
    fn run_expires_only_when_all_its_items_have_expired() {
        let times = [Some(9), None, Some(1), Some(1), Some(5), Some(7), Some(6), Some(6), Some(8)];
        let mut backlog = backlog(times.map(|at| item(1, at)));
        assert_eq!((backlog.expires_at(), backlog.expire().size.messages), (Some(Timestamp(7)), 4));
        assert_eq!((backlog.expires_at(), backlog.expire().size.messages), (Some(Timestamp(8)), 1));
        assert_eq!((backlog.expires_at(), backlog.messages()), (None, 4), "one never expires");
    }
}
