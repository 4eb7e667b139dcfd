//! [`Backlog`]: all that the state knows of the items of one queue that are on disk.

use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use quartet_packet::QoS;

use super::weight;
use crate::stored::digest::{DigestHasher, DigestKind};
use crate::{Delivery, Timestamp};

/// A run is closed once it has this part of its backlog. So a billion items have about a thousand runs, and whatever is dropped or expires
/// by runs is off by this part at most.
const PARTS: u64 = 64;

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
    runs: Vec<BacklogRun>,
    /// This field and the following ones are derived from the runs.
    size: Amount,
    expires_at: Option<Timestamp>,
    digest: u64,
}

/// A number of messages, and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Amount {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Amount {
    pub(crate) fn weight(self) -> u64 {
        weight(self.messages, self.bytes)
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self { messages: self.messages + other.messages, bytes: self.bytes + other.bytes }
    }

    /// Replaces a part of this sum.
    pub(crate) fn follow(&mut self, before: Self, after: Self) {
        self.messages = self.messages + after.messages - before.messages;
        self.bytes = self.bytes + after.bytes - before.bytes;
    }
}

impl BacklogRun {
    /// The places of its items.
    #[must_use]
    pub fn places(&self) -> Range<u64> {
        self.first..self.first + self.count
    }

    fn element(&self) -> u64 {
        let hasher =
            DigestHasher::new(DigestKind::Backlog).word(self.first).word(self.count).word(self.bytes);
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
            run.places().end == place && (is_short || weight(run.count, run.bytes) < all / PARTS)
        };
        let bytes = u64::from(delivery.size);
        match self.runs.last().copied().filter(is_open) {
            Some(run) => {
                let expires_by = run.expires_by.zip(delivery.expires_at).map(|(one, other)| one.max(other));
                let longer = BacklogRun { count: run.count + 1, bytes: run.bytes + bytes, expires_by, ..run };
                self.replace(self.runs.len() - 1, Some(longer));
            }
            None => {
                let run =
                    BacklogRun { first: place, count: 1, bytes, since: now, expires_by: delivery.expires_at };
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

    /// Removes the first item, which was read from disk.
    pub(crate) fn take_first(&mut self, delivery: &Delivery) {
        if let Some(run) = self.runs.first_mut() {
            self.digest ^= run.element();
            run.since = run.since.max(delivery.link_time);
            self.digest ^= run.element();
        }
        self.shorten_first(Amount { messages: 1, bytes: delivery.size.into() });
    }

    /// Drops the oldest items unseen: enough to make this much room, but no more than the first run.
    pub(crate) fn drop_oldest(&mut self, wanted: Amount) -> Amount {
        let Some(run) = self.runs.first() else { return Amount::default() };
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

    /// Removes the item at a place, if it is there and [`MOST_RUNS`] allows it.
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
    pub(crate) fn drop_newest(&mut self) -> Amount {
        self.runs.len().checked_sub(1).map_or_else(Amount::default, |last| self.replace(last, None))
    }

    /// Drops the run that expires first.
    pub(crate) fn expire(&mut self) -> Amount {
        let at =
            self.runs.iter().position(|run| run.expires_by.is_some() && run.expires_by == self.expires_at);
        at.map_or_else(Amount::default, |at| self.replace(at, None))
    }

    fn shorten_first(&mut self, by: Amount) -> Amount {
        let Some(run) = self.runs.first().copied() else { return Amount::default() };
        let (first, count, bytes) =
            (run.first + by.messages, run.count - by.messages, run.bytes.saturating_sub(by.bytes));
        self.replace(0, (count > 0).then_some(BacklogRun { first, count, bytes, ..run }))
    }

    /// Replaces or removes a run, and returns how much less it has now.
    fn replace(&mut self, at: usize, new: Option<BacklogRun>) -> Amount {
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
        Amount {
            messages: before.messages.saturating_sub(self.size.messages),
            bytes: before.bytes.saturating_sub(self.size.bytes),
        }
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
        hasher
            .word(self.size.messages)
            .word(self.size.bytes)
            .optional(self.expires_at.map(|at| at.0))
            .finish()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let Self { id, end, qos0_below, chain, is_pulled, .. } = *self;
        Self { end, qos0_below, chain, is_pulled, ..Self::of_runs(id, self.runs.clone()) }.digest()
    }
}

fn first_expiry(runs: &[BacklogRun]) -> Option<Timestamp> {
    runs.iter().filter_map(|run| run.expires_by).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MessageHandle;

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
        assert_eq!(backlog.drop_oldest(Amount { messages: 2, bytes: 0 }), Amount { messages: 2, bytes: 50 });
        backlog.take_first(&item(1, None));
        backlog.take_first(&item(97, None));
        assert_eq!(backlog.size(), Amount { messages: 2, bytes: 100 }, "the estimate ends with its run");
        assert_eq!((backlog.first(), backlog.digest()), (14, backlog.recompute_digest()));
    }

    #[test]
    fn a_place_is_never_used_twice() {
        let mut backlog = backlog((0..6).map(|_| item(1, None)));
        assert_eq!(backlog.drop_newest().messages, 2);
        assert_eq!(backlog.push(&item(1, None), Timestamp(2), SHORTEST), 16);
        assert_eq!((backlog.messages(), backlog.consecutive(100)), (5, 4));
    }

    #[test]
    fn a_run_expires_with_its_last_item() {
        let times = [Some(9), None, Some(1), Some(1), Some(5), Some(7), Some(6), Some(6), Some(8)];
        let mut backlog = backlog(times.map(|at| item(1, at)));
        assert_eq!((backlog.expires_at(), backlog.expire().messages), (Some(Timestamp(7)), 4));
        assert_eq!((backlog.expires_at(), backlog.expire().messages), (Some(Timestamp(8)), 1));
        assert_eq!((backlog.expires_at(), backlog.messages()), (None, 4), "one never expires");
    }
}
