//! The summary that the replicated state keeps of a queue on disk. The *backlog* is the on-disk part of a queue. The *head* is the
//! in-memory part, which feeds the window of in-flight messages.
//!
//! ```text
//!          replicated state                                   each node's store, outside apply
//!   new message ─► fits in head? ── no ─► summary ── effects ──► items by position, each message once
//!                      │ yes                 │                            │
//!                      ▼                     ▼                            │ the leader reads ahead
//!   window ◄──────── head ◄────────────── Refill ◄────────────────────────┘
//! ```
//!
//! For the on-disk part of a queue, the replicated state holds only a summary, [`Backlog`]. The summary is a list of *runs*: ranges of
//! consecutive items, each with its count, size and expiry.
//!
//! The state machine decides which queued messages are in memory, so all nodes agree on that. It never reads from disk: expiry, limits and
//! the removal of a queue use only the in-memory summary. Messages on disk have no reference counts. Instead, each node scans for those
//! that are still needed.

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

/// An on-disk queue is summarised in ranges of consecutive items, and a range is closed once it holds `1 / PARTS` of the queue. So a
/// billion items need about a thousand ranges, and dropping or expiring whole ranges is inexact by at most this fraction.
const PARTS: u64 = 64;

/// A range in the summary of an on-disk queue may grow to `1 / SHARED_PARTS` of the queue if it never expires and most of its bytes are in
/// other queues too. Such a range usually ends earlier, at a message that is chosen for reference counting (`Sample`).
const SHARED_PARTS: u64 = 16;

/// Removing an item from the middle of an on-disk queue splits one range of its summary in two. With this many ranges that is refused,
/// because each checkpoint writes them all.
const MAX_RUNS: usize = 4096;

/// Identifies a backlog (the on-disk part of a queue) from its first item until it is empty. Ids are never reused, and neither are the
/// positions within a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BacklogId(pub u64);

/// A *run*: a range of consecutive items in the on-disk part of a queue. Its totals let limits and expiry work without reading the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BacklogRun {
    /// The queue position of the first item in this range.
    pub first: u64,
    /// The number of queue items in this range, at least 1.
    pub count: u64,
    /// The total size of the messages in this range. It becomes an estimate once items are dropped without being read from disk.
    pub bytes: u64,
    /// A lower bound for the time at which the first message of this range was queued.
    pub since: Timestamp,
    /// When all messages in this range have expired, so that it can be dropped unread. `None` if at least one never expires.
    pub expires_by: Option<Timestamp>,
    /// The bytes of this range's messages that were also added to other on-disk queues. They are stored once, so dropping them here may
    /// free no space. Always 0 before cluster version 6.
    pub shared: u64,
    /// Set if this range ends with one of the few messages on disk that are reference-counted. Those counts serve to estimate when the disk
    /// space that several queues share becomes free.
    pub sample: Option<Sample>,
}

/// The in-memory summary of the on-disk part of a queue. Only the backlog of a stream may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Backlog {
    /// The id under which the items are stored on disk.
    pub id: BacklogId,
    /// The position that the next item will get.
    pub end: u64,
    /// The position after the newest QoS 0 item. It shows, without reading the disk, whether the queue may still hold QoS 0 messages.
    pub qos0_below: u64,
    /// A running hash of all items that were ever added, so that replicas can compare their queues without reading the disk.
    pub chain: u64,
    /// Whether a consumer has asked for messages since the last read from disk. Shared subscriptions and work queues load more only then,
    /// so that messages for offline consumers stay on disk.
    pub is_pulled: bool,
    /// Of the messages that several on-disk queues share, only a few are reference-counted, each on behalf of the bytes before it. These
    /// are the bytes that the next such message will stand for. A message is added only in the largest queue that received it.
    pub unsampled: u64,
    runs: Vec<BacklogRun>,
    /// The number and size of all items. Like the following fields, it is a cached total over `runs`.
    size: Amount,
    expires_at: Option<Timestamp>,
    digest: u64,
}

/// One of the few reference-counted messages among those that several on-disk queues share. Counting them all would take too much memory.
/// So this message stands for the shared bytes queued before it, which count as free once no queue holds it (see `stores/samples.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sample {
    /// The sequence number that identifies the message in the message store.
    pub number: u64,
    /// The disk bytes that count as free once no queue holds this message: its own size, plus the untracked shared messages before it.
    pub bytes: NonZeroU64,
}

/// Positions to remove from an on-disk queue, and the size of the message if it is a single one that has been read.
pub(crate) type Gap = (Range<u64>, Option<u32>);

/// The totals of the items that were removed from an on-disk queue, for updating the estimated disk usage.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    pub(crate) size: Amount,
    /// How many of the removed bytes were also added to other on-disk queues, and so may still occupy the disk.
    pub(crate) shared: u64,
    pub(crate) samples: SmallVec<Sample, 1>,
}

impl BacklogRun {
    /// The queue positions that this range of items covers.
    #[must_use]
    pub fn positions(&self) -> Range<u64> {
        self.first..self.first + self.count
    }

    pub(crate) fn size(&self) -> Amount {
        Amount { messages: self.count, bytes: self.bytes }
    }

    /// The runs that stay if these ascending ranges are removed. They share the remaining bytes by their counts.
    fn without(&self, ranges: &[Gap]) -> Vec<Self> {
        let Range { start: mut next, end } = self.positions();
        let first = ranges.partition_point(|(range, _)| range.end <= self.first);
        let (mut parts, mut bytes) = (Vec::new(), self.bytes);
        for (range, size) in ranges[first..].iter().take_while(|(range, _)| range.start < end) {
            let gap = range.start.max(next)..range.end.clamp(next, end);
            if gap.is_empty() {
                continue;
            }
            let estimate = share_of(self.bytes, gap.end - gap.start, self.count);
            bytes = bytes.saturating_sub(size.map_or(estimate, u64::from));
            parts.push(next..gap.start);
            next = gap.end;
        }
        parts.push(next..end);
        parts.retain(|part| !part.is_empty());
        let left = parts.iter().map(|part| part.end - part.start).sum();
        let run_of = |part: Range<u64>| {
            let count = part.end - part.start;
            let bytes = share_of(bytes, count, left);
            let sample = self.sample.filter(|_| part.end == end);
            Self {
                first: part.start,
                count,
                bytes,
                shared: share_of(self.shared, bytes, self.bytes),
                sample,
                ..*self
            }
        };
        parts.into_iter().map(run_of).collect()
    }

    /// This range's contribution to the hash by which replicas compare their states.
    fn digest_part(&self) -> u64 {
        let Self { first, count, bytes, since, expires_by, shared, sample } = self;
        let mut hasher = DigestHasher::new(DigestKind::Backlog).word(*first).word(*count).word(*bytes);
        if *shared > 0 {
            hasher = hasher.word(*shared);
        }
        if let Some(Sample { number, bytes }) = sample {
            hasher = hasher.word(*number).word(bytes.get());
        }
        hasher.word(since.0).optional(expires_by.map(|at| at.0)).finish()
    }
}

impl Backlog {
    /// Builds the summary of an on-disk queue from its ranges of items. The next item will directly follow the last range.
    #[must_use]
    pub fn from_runs(id: BacklogId, runs: Vec<BacklogRun>) -> Self {
        let messages = runs.iter().map(|run| run.count).sum();
        let bytes = runs.iter().map(|run| run.bytes).sum();
        Self {
            id,
            end: runs.last().map_or(0, |run| run.positions().end),
            qos0_below: 0,
            chain: 0,
            is_pulled: false,
            unsampled: 0,
            size: Amount { messages, bytes },
            expires_at: first_expiry(&runs),
            digest: runs.iter().fold(0, |digest, run| digest ^ run.digest_part()),
            runs,
        }
    }

    /// Creates an empty backlog. The first item added by [`push`](Self::push) gets `position`.
    pub(crate) fn new(id: BacklogId, position: u64) -> Self {
        Self { end: position, ..Self::from_runs(id, vec![]) }
    }

    /// The ranges of consecutive items in this on-disk queue, ordered by position. Dropped items leave gaps between them.
    #[must_use]
    pub fn runs(&self) -> &[BacklogRun] {
        &self.runs
    }

    /// The fields that are stored. The others are derived from the runs.
    #[must_use]
    pub fn stored_fields(&self) -> (BacklogId, &[BacklogRun], [u64; 4], bool) {
        let Self {
            id,
            end,
            qos0_below,
            chain,
            is_pulled,
            unsampled,
            runs,
            size: _,
            expires_at: _,
            digest: _,
        } = self;
        (*id, runs, [*end, *qos0_below, *chain, *unsampled], *is_pulled)
    }

    /// The number of items in the backlog.
    #[must_use]
    pub fn message_count(&self) -> u64 {
        self.size.messages
    }

    pub(crate) fn size(&self) -> Amount {
        self.size
    }

    /// The position of the first item, or `end` if the backlog is empty.
    pub(crate) fn first_position(&self) -> u64 {
        self.runs.first().map_or(self.end, |run| run.first)
    }

    /// Counts how many items at the front of the queue have consecutive positions, up to `max`. They can be read from disk as one range.
    pub(crate) fn count_consecutive_at_front(&self, max: u64) -> u64 {
        let first = self.first_position();
        let mut count = 0;
        for run in &self.runs {
            if run.first != first + count || count >= max {
                break;
            }
            count += run.count;
        }
        count.min(max)
    }

    /// Whether the backlog may still contain a QoS 0 item.
    pub(crate) fn may_hold_qos0(&self) -> bool {
        self.first_position() < self.qos0_below
    }

    /// The earliest time at which a whole range of items has expired, and can be dropped without reading the disk. `None` if no range
    /// expires.
    pub(crate) fn earliest_run_expiry(&self) -> Option<Timestamp> {
        self.expires_at
    }

    /// Appends an item to the summary of the on-disk queue, and returns its position. The summary groups items into ranges, and does not
    /// consider a range full before it reaches the count or the bytes of `shortest_run`.
    pub(crate) fn push(&mut self, delivery: &Delivery, now: Timestamp, shortest_run: Amount) -> u64 {
        self.push_or_start_run(delivery, now, Some(shortest_run))
    }

    /// Appends an item like `push`, and returns its position. If `shortest_run` is `None`, the item begins a new range in the queue's
    /// summary instead of extending the last one.
    pub(crate) fn push_or_start_run(
        &mut self,
        delivery: &Delivery,
        now: Timestamp,
        shortest_run: Option<Amount>,
    ) -> u64 {
        let position = self.end;
        let total_weight = self.size.weight();
        let is_open = |run: &BacklogRun| {
            let Some(shortest_run) = shortest_run else { return false };
            let is_short = run.count < shortest_run.messages && run.bytes < shortest_run.bytes;
            let parts =
                if run.shared > run.bytes / 2 && run.expires_by.is_none() { SHARED_PARTS } else { PARTS };
            run.positions().end == position
                && run.sample.is_none()
                && (is_short || run.size().weight() < total_weight / parts)
        };
        let bytes = u64::from(delivery.size);
        match self.runs.last().copied().filter(is_open) {
            Some(run) => {
                let expires_by = run.expires_by.zip(delivery.expires_at).map(|(one, other)| one.max(other));
                let longer = BacklogRun { count: run.count + 1, bytes: run.bytes + bytes, expires_by, ..run };
                self.replace_run(self.runs.len() - 1, Some(longer));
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
                // Most queues need only one element here, and `Vec::push` alone would allocate space for four.
                self.runs.reserve_exact(1);
                self.runs.push(run);
                self.add_to_totals(&run);
            }
        }
        self.end += 1;
        if delivery.qos == QoS::AtMostOnce {
            self.qos0_below = self.end;
        }
        self.chain = delivery.add_to_digest(DigestHasher::new(DigestKind::Backlog).word(self.chain)).finish();
        position
    }

    /// Records that another on-disk queue also holds the message just appended, so dropping it here may free no space. Does nothing unless
    /// the newest item is at `position`.
    pub(crate) fn mark_newest_as_shared(&mut self, position: u64, size: u32) {
        self.try_change_run_of_newest_item(position, |run| {
            run.shared = run.bytes.min(run.shared + u64::from(size))
        });
    }

    /// Marks the message just appended as reference-counted, for estimating when the disk space that queues share becomes free. Returns
    /// false if the newest item is not at `position`, or is already marked.
    pub(crate) fn try_mark_newest_as_refcounted(&mut self, position: u64, sample: Sample) -> bool {
        self.try_change_run_of_newest_item(position, |run| run.sample = Some(sample))
    }

    fn try_change_run_of_newest_item(&mut self, position: u64, change: impl FnOnce(&mut BacklogRun)) -> bool {
        let Some(run) =
            self.runs.last_mut().filter(|run| run.positions().end == position + 1 && run.sample.is_none())
        else {
            return false;
        };
        self.digest ^= run.digest_part();
        change(run);
        self.digest ^= run.digest_part();
        true
    }

    /// Removes the first item, which was read from disk.
    pub(crate) fn remove_first(&mut self, delivery: &Delivery) -> Removed {
        if let Some(run) = self.runs.first_mut() {
            self.digest ^= run.digest_part();
            run.since = run.since.max(delivery.link_time);
            self.digest ^= run.digest_part();
        }
        self.shorten_first_run(Amount { messages: 1, bytes: delivery.size.into() })
    }

    /// Drops enough of the oldest items to free `wanted`, but at most the first range of the queue's summary. The items are not read from
    /// disk, so their size is estimated from that range's average.
    pub(crate) fn drop_from_oldest_run(&mut self, wanted: Amount) -> Removed {
        let Some(run) = self.runs.first() else { return Removed::default() };
        let average = run.bytes.div_ceil(run.count);
        let messages = wanted.messages.max(wanted.bytes.div_ceil(average.max(1))).clamp(1, run.count);
        self.shorten_first_run(Amount { messages, bytes: average.saturating_mul(messages) })
    }

    /// Whether the backlog has an item at `position`.
    #[must_use]
    pub fn contains(&self, position: u64) -> bool {
        self.index_of_run_with(position).is_some()
    }

    fn index_of_run_with(&self, position: u64) -> Option<usize> {
        let at = self.runs.partition_point(|run| run.positions().end <= position);
        if self.runs.get(at)?.first <= position { Some(at) } else { None }
    }

    /// Removes one item from anywhere in the queue, and returns the freed amount. Returns `None` if there is no such item, or if the gap
    /// would split the summary into more than [`MAX_RUNS`] ranges. Only lists of jobs call this, and they do not track bytes shared with
    /// other queues, so those need no update.
    pub(crate) fn remove(&mut self, position: u64, size: u32) -> Option<Amount> {
        let at = self.index_of_run_with(position)?;
        let before = self.size;
        let run = self.runs[at];
        let items_before = position - run.first;
        let items_after = run.positions().end - position - 1;
        let bytes = run.bytes.saturating_sub(size.into());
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
        let shorter = BacklogRun { count: items_before, bytes: bytes_before, ..run };
        self.replace_run(at, if items_before > 0 { Some(shorter) } else { None });
        Some(Amount { messages: 1, bytes: before.bytes - self.size.bytes })
    }

    /// Whether the summary has room for the gaps that removing these ranges leaves.
    pub(crate) fn may_remove(&self, ranges: &[Gap]) -> bool {
        self.runs.iter().map(|run| run.without(ranges).len()).sum::<usize>() <= MAX_RUNS.max(self.runs.len())
    }

    /// Removes the items in these ranges, which ascend.
    pub(crate) fn remove_ranges(&mut self, ranges: &[Gap]) -> Removed {
        let mut removed = Removed::default();
        let mut kept = Vec::new();
        for run in &self.runs {
            let parts = run.without(ranges);
            removed.size = removed.size.plus(run.size());
            removed.shared += run.shared;
            removed.samples.extend(run.sample.filter(|_| parts.iter().all(|part| part.sample.is_none())));
            for part in parts {
                removed.size.messages -= part.count;
                removed.size.bytes -= part.bytes;
                removed.shared -= part.shared;
                kept.push(part);
            }
        }
        // Each is rounded down by itself.
        removed.shared = removed.shared.min(removed.size.bytes);
        let Self { id, end, qos0_below, chain, is_pulled, unsampled, .. } = *self;
        *self = Self { end, qos0_below, chain, is_pulled, unsampled, ..Self::from_runs(id, kept) };
        removed
    }

    /// Takes the sizes of deleted messages off their runs. Their items stay. `messages` has positions with sizes, ascending.
    pub(crate) fn subtract_sizes(&mut self, mut messages: &[(u64, u32)]) -> Removed {
        let mut removed = Removed::default();
        while let Some(at) = messages.first().and_then(|(position, _)| self.index_of_run_with(*position)) {
            let run = self.runs[at];
            let in_run = messages.iter().take_while(|(position, _)| run.positions().contains(position));
            let bytes = run.bytes.saturating_sub(in_run.clone().map(|(_, size)| u64::from(*size)).sum());
            messages = &messages[in_run.count()..];
            let shared = share_of(run.shared, bytes, run.bytes);
            let freed = self.replace_run(at, Some(BacklogRun { bytes, shared, ..run }));
            removed.size = removed.size.plus(freed.size);
            removed.shared += freed.shared;
        }
        removed
    }

    /// Drops all items and returns their total size. Their positions are not reused.
    pub(crate) fn clear(&mut self) -> Amount {
        core::mem::replace(self, Self::new(self.id, self.end)).size
    }

    /// Drops the newest items: the whole last range of the queue's summary. Dropping fewer would fragment the summary, because positions
    /// are not reused and each gap begins a new range.
    pub(crate) fn drop_newest_run(&mut self) -> Removed {
        match self.runs.len().checked_sub(1) {
            Some(last) => self.replace_run(last, None),
            None => Removed::default(),
        }
    }

    /// Drops one whole range of consecutive items: the newest range that begins within `positions`.
    pub(crate) fn drop_newest_run_starting_in(&mut self, positions: &Range<u64>) -> Removed {
        match self.runs.partition_point(|run| run.first < positions.end).checked_sub(1) {
            Some(at) if self.runs[at].first >= positions.start => self.replace_run(at, None),
            Some(_) | None => Removed::default(),
        }
    }

    /// Drops the range of consecutive items that expires first. The caller checks that its time has come.
    pub(crate) fn drop_first_expiring_run(&mut self) -> Removed {
        match self.runs.iter().position(|run| run.expires_by.is_some() && run.expires_by == self.expires_at) {
            Some(at) => self.replace_run(at, None),
            None => Removed::default(),
        }
    }

    fn shorten_first_run(&mut self, by: Amount) -> Removed {
        let Some(run) = self.runs.first().copied() else { return Removed::default() };
        let first = run.first + by.messages;
        let count = run.count - by.messages;
        let bytes = run.bytes.saturating_sub(by.bytes);
        let shared = share_of(run.shared, bytes, run.bytes);
        self.replace_run(
            0,
            if count > 0 { Some(BacklogRun { first, count, bytes, shared, ..run }) } else { None },
        )
    }

    /// Replaces the range of items at index `at` of the summary, or removes it if `new` is `None`, and updates the totals. Returns the
    /// amount by which the queue has shrunk.
    fn replace_run(&mut self, at: usize, new: Option<BacklogRun>) -> Removed {
        let old = self.runs[at];
        self.digest ^= old.digest_part();
        self.size = Amount { messages: self.size.messages - old.count, bytes: self.size.bytes - old.bytes };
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
        let Some(new) = new else { return Removed::from_runs(&[old]) };
        let size = Amount {
            messages: old.count.saturating_sub(new.count),
            bytes: old.bytes.saturating_sub(new.bytes),
        };
        Removed { size, shared: old.shared - new.shared, ..Removed::default() }
    }

    fn add_to_totals(&mut self, run: &BacklogRun) {
        self.digest ^= run.digest_part();
        self.size.messages += run.count;
        self.size.bytes += run.bytes;
        if let Some(expires_by) = run.expires_by {
            self.expires_at = Some(self.expires_at.map_or(expires_by, |earliest| earliest.min(expires_by)));
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let Self { id, end, qos0_below, chain, is_pulled, unsampled, runs: _, size, expires_at, digest } =
            self;
        let hasher = DigestHasher::new(DigestKind::Backlog).word(id.0).word(*end).word(*qos0_below);
        let hasher = hasher.word(*chain).flag(*is_pulled).word(*digest);
        let hasher = if *unsampled > 0 { hasher.word(*unsampled) } else { hasher };
        hasher.word(size.messages).word(size.bytes).optional(expires_at.map(|at| at.0)).finish()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let Self {
            id,
            end,
            qos0_below,
            chain,
            is_pulled,
            unsampled,
            ref runs,
            size: _,
            expires_at: _,
            digest: _,
        } = *self;
        Self { end, qos0_below, chain, is_pulled, unsampled, ..Self::from_runs(id, runs.clone()) }.digest()
    }
}

/// `amount` times `part / whole`, rounded down.
fn share_of(amount: u64, part: u64, whole: u64) -> u64 {
    let share = (u128::from(amount) * u128::from(part)).checked_div(whole.into());
    share.and_then(|share| share.try_into().ok()).unwrap_or(0)
}

fn first_expiry(runs: &[BacklogRun]) -> Option<Timestamp> {
    runs.iter().filter_map(|run| run.expires_by).min()
}

impl Removed {
    pub(crate) fn from_runs(runs: &[BacklogRun]) -> Self {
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
    fn in_memory_summary_grows_logarithmically_with_the_on_disk_queue() {
        let runs = [1_000, 1_000_000].map(|count| backlog((0..count).map(|_| item(200, None))).runs().len());
        assert!(runs[0] < 160 && runs[1] < 600, "{runs:?}");
    }

    #[test]
    fn estimated_queue_size_is_exact_again_once_a_partly_dropped_range_is_consumed() {
        let mut backlog = backlog([1, 1, 1, 97, 50, 50].map(|size| item(size, None)));
        assert_eq!(
            backlog.drop_from_oldest_run(Amount { messages: 2, bytes: 0 }).size,
            Amount { messages: 2, bytes: 50 }
        );
        backlog.remove_first(&item(1, None));
        backlog.remove_first(&item(97, None));
        assert_eq!(backlog.size(), Amount { messages: 2, bytes: 100 }, "the estimate ends with its run");
        assert_eq!((backlog.first_position(), backlog.digest()), (14, backlog.recompute_digest()));
    }

    #[test]
    fn removing_any_range_keeps_the_other_positions_and_the_totals() {
        for (start, end) in (8..24).flat_map(|start| (start + 1..25).map(move |end| (start, end))) {
            let mut backlog = backlog((1..=12).map(|size| item(size * 7, None)));
            let before = backlog.size();
            let removed = backlog.remove_ranges(&[(start..end, None)]);
            let left = (0..30).filter(|position| backlog.contains(*position));
            assert!(left.eq((10..22).filter(|position| !(start..end).contains(position))));
            assert_eq!(backlog.size().plus(removed.size), before);
            assert_eq!((backlog.end, backlog.digest()), (22, backlog.recompute_digest()));
        }
    }

    #[test]
    fn positions_of_dropped_items_are_not_reused() {
        let mut backlog = backlog((0..6).map(|_| item(1, None)));
        assert_eq!(backlog.drop_newest_run().size.messages, 2);
        assert_eq!(backlog.push(&item(1, None), Timestamp(2), SHORTEST), 16);
        assert_eq!((backlog.message_count(), backlog.count_consecutive_at_front(100)), (5, 4));
    }

    #[test]
    fn range_of_queued_messages_expires_only_when_all_its_messages_have_expired() {
        let times = [Some(9), None, Some(1), Some(1), Some(5), Some(7), Some(6), Some(6), Some(8)];
        let mut backlog = backlog(times.map(|at| item(1, at)));
        assert_eq!(
            (backlog.earliest_run_expiry(), backlog.drop_first_expiring_run().size.messages),
            (Some(Timestamp(7)), 4)
        );
        assert_eq!(
            (backlog.earliest_run_expiry(), backlog.drop_first_expiring_run().size.messages),
            (Some(Timestamp(8)), 1)
        );
        assert_eq!((backlog.earliest_run_expiry(), backlog.message_count()), (None, 4), "one never expires");
    }
}
