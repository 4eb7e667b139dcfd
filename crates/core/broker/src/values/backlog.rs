//! The backlog: the part of a queue that is on disk.
//!
//! ```text
//!          replicated state                                   each node's store, outside apply
//!   new message ─► head has room? ─ no ─► summary ── effects ──► items by place, the message once
//!                      │ yes                 │                            │
//!                      ▼                     ▼                            │ the leader reads ahead
//!   window ◄──────── head ◄────────────── Refill ◄────────────────────────┘
//! ```
//!
//! `apply` decides what is in memory, so that is the same on every node. It never visits an item on disk: expiry, limits and the end of a
//! queue work on the summary. Nothing counts references to the messages of backlogs. Each node finds by itself which are still needed.
//!
//! [`Backlog`]: all that the state knows of the items of one queue that are on disk.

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

/// A run is closed once it has this part of its backlog. So a billion items have about a thousand runs, and whatever is dropped or expires
/// by runs is off by this part at most.
const PARTS: u64 = 64;

/// The same for a run of shared messages that never expire. Its sample usually ends it earlier.
const SHARED_PARTS: u64 = 16;

/// Items are taken from the middle of a run only below so many runs. Each checkpoint writes all runs.
const MOST_RUNS: usize = 4096;

/// The name of a backlog, from its first item until it is empty. It is never used again, and neither is a place in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BacklogId(pub u64);

/// Items at consecutive places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BacklogRun {
    /// The place of the run's first item.
    pub first: u64,
    /// The number of the run's items, at least 1.
    pub count: u64,
    /// Bytes of the run's messages. An estimate after some of them were dropped unseen.
    pub bytes: u64,
    /// When the run's first item was queued, or earlier.
    pub since: Timestamp,
    /// When all have expired; `None` if one never does.
    pub expires_by: Option<Timestamp>,
    /// The part of `bytes` that other backlogs have got too; 0 before cluster version 6.
    pub shared: u64,
    /// The message of the run's last item, if that is a sample.
    pub sample: Option<Sample>,
}

/// The summary of a backlog. Only that of a stream may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Backlog {
    /// The backlog's name.
    pub id: BacklogId,
    /// The place of the next item.
    pub end: u64,
    /// No item from this place on has QoS 0.
    pub qos0_below: u64,
    /// A hash of all items that the backlog ever had, for the digest.
    pub chain: u64,
    /// For a group or a work queue: a consumer has asked for messages since the last refill.
    pub is_pulled: bool,
    /// Shared bytes that the backlog has got as their largest holder, and that no sample stands for yet.
    pub unsampled: u64,
    runs: Vec<BacklogRun>,
    /// This field and the following ones are derived from the runs.
    size: Amount,
    expires_at: Option<Timestamp>,
    digest: u64,
}

impl BacklogRun {
    /// The places of its items.
    #[must_use]
    pub fn places(&self) -> Range<u64> {
        self.first..self.first + self.count
    }

    pub(crate) fn size(&self) -> Amount {
        Amount { messages: self.count, bytes: self.bytes }
    }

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
    /// A backlog with these runs, which ends behind the last one.
    #[must_use]
    pub fn of_runs(id: BacklogId, runs: Vec<BacklogRun>) -> Self {
        let (messages, bytes) =
            (runs.iter().map(|run| run.count).sum(), runs.iter().map(|run| run.bytes).sum());
        Self {
            id,
            end: runs.last().map_or(0, |run| run.places().end),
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

    /// Creates an empty backlog for [`push`](Self::push), whose first item gets this place.
    pub(crate) fn new(id: BacklogId, place: u64) -> Self {
        Self { end: place, ..Self::of_runs(id, vec![]) }
    }

    /// The backlog's runs, ascending. There may be gaps between them.
    #[must_use]
    pub fn runs(&self) -> &[BacklogRun] {
        &self.runs
    }

    /// The number of the backlog's items.
    #[must_use]
    pub fn messages(&self) -> u64 {
        self.size.messages
    }

    pub(crate) fn size(&self) -> Amount {
        self.size
    }

    /// The place of the backlog's first item.
    pub(crate) fn first(&self) -> u64 {
        self.runs.first().map_or(self.end, |run| run.first)
    }

    /// The number of items before the first gap, up to `most`.
    pub(crate) fn consecutive(&self, most: u64) -> u64 {
        let (first, mut count) = (self.first(), 0);
        for run in &self.runs {
            if run.first != first + count || count >= most {
                break;
            }
            count += run.count;
        }
        count.min(most)
    }

    pub(crate) fn holds_qos0(&self) -> bool {
        self.first() < self.qos0_below
    }

    /// When the first run expires.
    pub(crate) fn expires_at(&self) -> Option<Timestamp> {
        self.expires_at
    }

    /// Adds an item and returns its place. A run is not closed below `shortest_run`.
    pub(crate) fn push(&mut self, delivery: &Delivery, now: Timestamp, shortest_run: Amount) -> u64 {
        self.push_to(delivery, now, Some(shortest_run))
    }

    /// Adds an item and returns its place. Without `shortest_run` the item begins a new run.
    pub(crate) fn push_to(
        &mut self,
        delivery: &Delivery,
        now: Timestamp,
        shortest_run: Option<Amount>,
    ) -> u64 {
        let (place, all) = (self.end, self.size.weight());
        let is_open = |run: &BacklogRun| {
            let Some(shortest_run) = shortest_run else { return false };
            let is_short = run.count < shortest_run.messages && run.bytes < shortest_run.bytes;
            let parts =
                if run.shared > run.bytes / 2 && run.expires_by.is_none() { SHARED_PARTS } else { PARTS };
            run.places().end == place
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
                    first: place,
                    count: 1,
                    bytes,
                    since: now,
                    expires_by: delivery.expires_at,
                    shared: 0,
                    sample: None,
                };
                // Most backlogs have one run, and a `Vec` would begin with four.
                self.runs.reserve_exact(1);
                self.runs.push(run);
                self.count_in(&run);
            }
        }
        self.end += 1;
        if delivery.qos == QoS::AtMostOnce {
            self.qos0_below = self.end;
        }
        self.chain = delivery.mix(DigestHasher::new(DigestKind::Backlog).word(self.chain)).finish();
        place
    }

    /// Notes that another backlog has got the message of the newest item, if that is still at this place.
    pub(crate) fn mark_shared(&mut self, place: u64, size: u32) {
        self.change_newest(place, |run| run.shared = run.bytes.min(run.shared + u64::from(size)));
    }

    /// Makes the newest item a sample; false if it is not at this place.
    pub(crate) fn mark_sample(&mut self, place: u64, sample: Sample) -> bool {
        self.change_newest(place, |run| run.sample = Some(sample))
    }

    fn change_newest(&mut self, place: u64, change: impl FnOnce(&mut BacklogRun)) -> bool {
        let Some(run) =
            self.runs.last_mut().filter(|run| run.places().end == place + 1 && run.sample.is_none())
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

    /// Drops the oldest items unseen: enough to make this much room, but no more than the first run.
    pub(crate) fn drop_oldest(&mut self, wanted: Amount) -> Removed {
        let Some(run) = self.runs.first() else { return Removed::default() };
        let average = run.bytes.div_ceil(run.count);
        let messages = wanted.messages.max(wanted.bytes.div_ceil(average.max(1))).clamp(1, run.count);
        self.shorten_first(Amount { messages, bytes: average.saturating_mul(messages) })
    }

    /// Whether the backlog has an item at this place.
    #[must_use]
    pub fn has(&self, place: u64) -> bool {
        self.run_with(place).is_some()
    }

    fn run_with(&self, place: u64) -> Option<usize> {
        let at = self.runs.partition_point(|run| run.places().end <= place);
        self.runs.get(at).filter(|run| run.first <= place).map(|_| at)
    }

    /// Removes the item at a place, if it is there and [`MOST_RUNS`] allows it. Only lists of jobs do so, and they mark nothing as shared.
    pub(crate) fn remove(&mut self, place: u64, size: u32) -> Option<Amount> {
        let (at, before) = (self.run_with(place)?, self.size);
        let run = self.runs[at];
        let (ahead, behind, bytes) =
            (place - run.first, run.places().end - place - 1, run.bytes.saturating_sub(size.into()));
        if ahead > 0 && behind > 0 && self.runs.len() >= MOST_RUNS {
            return None;
        }
        let bytes_ahead = if behind == 0 { bytes } else { bytes / (ahead + behind) * ahead };
        if behind > 0 {
            let rest = BacklogRun { first: place + 1, count: behind, bytes: bytes - bytes_ahead, ..run };
            self.runs.insert(at + 1, rest);
            self.count_in(&rest);
        }
        self.replace(at, (ahead > 0).then_some(BacklogRun { count: ahead, bytes: bytes_ahead, ..run }));
        Some(Amount { messages: 1, bytes: before.bytes - self.size.bytes })
    }

    /// Drops all items. Their places are not used again.
    pub(crate) fn clear(&mut self) -> Amount {
        core::mem::replace(self, Self::new(self.id, self.end)).size
    }

    /// Drops the last run. To drop a part would leave ever more short runs, since the next item begins a new one.
    pub(crate) fn drop_newest(&mut self) -> Removed {
        self.runs.len().checked_sub(1).map_or_else(Removed::default, |last| self.replace(last, None))
    }

    /// Drops the last run that begins within these places.
    pub(crate) fn drop_within(&mut self, places: &Range<u64>) -> Removed {
        let at = self.runs.partition_point(|run| run.first < places.end).checked_sub(1);
        at.filter(|at| self.runs[*at].first >= places.start)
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

    /// Replaces or removes a run, and returns how much less it has now.
    fn replace(&mut self, at: usize, new: Option<BacklogRun>) -> Removed {
        let (before, old) = (self.size, self.runs[at]);
        self.digest ^= old.element();
        self.size = Amount { messages: before.messages - old.count, bytes: before.bytes - old.bytes };
        match new {
            Some(new) => {
                self.runs[at] = new;
                self.count_in(&new);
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

    fn count_in(&mut self, run: &BacklogRun) {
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

/// A message that several backlogs have got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sample {
    /// The message's number.
    pub number: u64,
    /// The shared bytes that it stands for, its own included.
    pub bytes: NonZeroU64,
}

/// What has left a backlog.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    pub(crate) size: Amount,
    /// The bytes of `size` that other backlogs have got too.
    pub(crate) shared: u64,
    pub(crate) samples: SmallVec<[Sample; 1]>,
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
    fn the_summary_grows_with_the_logarithm_of_its_length() {
        let runs = [1_000, 1_000_000].map(|count| backlog((0..count).map(|_| item(200, None))).runs().len());
        assert!(runs[0] < 160 && runs[1] < 600, "{runs:?}");
    }

    #[test]
    fn counts_stay_exact_when_items_are_dropped_unseen() {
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
    fn a_place_is_never_used_twice() {
        let mut backlog = backlog((0..6).map(|_| item(1, None)));
        assert_eq!(backlog.drop_newest().size.messages, 2);
        assert_eq!(backlog.push(&item(1, None), Timestamp(2), SHORTEST), 16);
        assert_eq!((backlog.messages(), backlog.consecutive(100)), (5, 4));
    }

    #[test]
    fn a_run_expires_with_its_last_item() {
        let times = [Some(9), None, Some(1), Some(1), Some(5), Some(7), Some(6), Some(6), Some(8)];
        let mut backlog = backlog(times.map(|at| item(1, at)));
        assert_eq!((backlog.expires_at(), backlog.expire().size.messages), (Some(Timestamp(7)), 4));
        assert_eq!((backlog.expires_at(), backlog.expire().size.messages), (Some(Timestamp(8)), 1));
        assert_eq!((backlog.expires_at(), backlog.messages()), (None, 4), "one never expires");
    }
}
