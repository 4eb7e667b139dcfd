//! Accounts for a message that is stored once and shared by several backlogs (the on-disk parts of queues).
//!
//! The disk space of a shared message becomes free only when the last queue drops it, but counting references to every message would take
//! unbounded memory. So only some messages, the *samples*, have a reference count. Each stands for the shared bytes before it, and shows
//! when they become free (`stores/samples.rs`).

use core::num::NonZeroU64;

use smallvec::SmallVec;

use crate::gate::fan_out::FanOutRun;
use crate::values::backlog::Sample;
use crate::values::digest::length;
use crate::values::old_rule::OldRule;
use crate::values::receiver::QueueName;

/// A message is large if it has this part of its tenant's quota.
const LARGE_PART: u64 = 256;
/// Each sample ends a range of its queues, and each checkpoint writes them. With this many, large messages get no extra sample.
const MAX_RUNS_FOR_LARGE: usize = 1024;
/// From this size on, as for a piece of a file, a message is also large if its copies together are.
const PIECE_BYTES: u64 = 2048;
/// The most ranges for such pieces. It is lower, because they go to many queues.
const MAX_RUNS_FOR_PIECES: usize = 512;

/// Tracks which queues keep one fan-out's message on disk. The message is stored only once, so its space is not free until all of them have
/// dropped it.
#[derive(Default)]
pub(super) struct Sharing {
    /// Each queue that keeps the message on disk, with the message's position in that queue.
    holders: SmallVec<(QueueName, u64), 2>,
    /// The size in bytes and the name of the largest on-disk queue that gets the message, now or through background work. That queue
    /// decides whether the message gets a reference count.
    largest: Option<(u64, QueueName)>,
    is_shared: bool,
}

impl Sharing {
    pub(super) fn has_holder(&self) -> bool {
        self.is_shared || !self.holders.is_empty()
    }
}

impl FanOutRun<'_> {
    /// Returns whether another queue also keeps this message on disk, so that they share its bytes. If so, marks the first queue's copy as
    /// shared too. Call it before appending the message to a queue on disk.
    pub(super) fn share_bytes(&mut self) -> bool {
        if let (false, Some((first, position))) = (self.sharing.is_shared, self.sharing.holders.first()) {
            self.broker
                .receivers
                .change_backlog(*first, |backlog| backlog.mark_newest_as_shared(*position, self.size));
            self.sharing.is_shared = true;
        }
        self.sharing.is_shared
    }

    /// Records that the message was just appended to the on-disk part of this queue, for the accounting of disk space that queues share.
    pub(super) fn note_holder(&mut self, name: QueueName) {
        if let Some(end) = self.track_largest(name) {
            self.sharing.holders.push((name, end - 1));
        }
    }

    /// Treats the message's disk space as shared between queues, because this queue gets its copy from a very large fan-out that continues
    /// in background work (see `spreading.rs`).
    pub(super) fn note_postponed(&mut self, name: QueueName) {
        self.sharing.is_shared = !self.broker.cluster.replays(OldRule::BeforeSharedBytes);
        self.track_largest(name);
    }

    /// Remembers this queue if its on-disk part is the largest so far to get the message, and returns that part's end position. Returns
    /// `None` if the queue has nothing on disk, or if the cluster version does not track the bytes that queues share.
    fn track_largest(&mut self, name: QueueName) -> Option<u64> {
        let backlog = self
            .broker
            .receivers
            .backlog(name)
            .filter(|_| !self.broker.cluster.replays(OldRule::BeforeSharedBytes))?;
        self.sharing.largest = self.sharing.largest.max(Some((backlog.size().weight(), name)));
        Some(backlog.end)
    }

    /// To estimate when disk space shared by several queues becomes free, only an occasional message (a sample) gets a reference count.
    /// This picks the current message if the largest of its queues has received enough shared bytes since the last pick. Call it after all
    /// copies are delivered.
    pub(super) fn take_sample(&mut self) {
        let Some(handle) = self.in_backlogs.filter(|_| self.sharing.is_shared) else { return };
        let (size, sample_bytes) = (
            u64::from(self.size),
            self.broker.ledger().sample_interval(self.sharing.largest.map_or(0, |(weight, _)| weight)),
        );
        // A tenant's copies of a large message are known to be one only if it is a sample.
        let ledger = self.broker.ledger();
        let quota = self
            .sharing
            .holders
            .iter()
            .filter(|_| self.is_charged)
            .filter_map(|(name, _)| ledger.stored_quota(ledger.tenant_of(*name)?))
            .nth(1);
        let runs = || {
            self.sharing
                .largest
                .and_then(|(_, name)| self.broker.receivers.backlog(name))
                .map_or(0, |backlog| backlog.runs().len())
        };
        let copies = if size < PIECE_BYTES { 0 } else { size * length(self.sharing.holders.len()) };
        let is_large = quota.is_some_and(|quota| {
            (size >= quota / LARGE_PART && runs() < MAX_RUNS_FOR_LARGE)
                || (copies >= quota / LARGE_PART && runs() < MAX_RUNS_FOR_PIECES)
        });
        let sample_bytes = if is_large { size } else { sample_bytes };
        let counted = self.sharing.largest.and_then(|(_, name)| {
            self.broker.receivers.change_backlog(name, |backlog| {
                let bytes = backlog.unsampled + size;
                backlog.unsampled = if bytes < sample_bytes { bytes } else { 0 };
                bytes
            })
        });
        if let Some(bytes) =
            NonZeroU64::new(counted.unwrap_or(size)).filter(|bytes| bytes.get() >= sample_bytes)
        {
            let sample = Sample { number: handle.number(), bytes };
            self.mark_sample(sample);
            let postponed = self
                .broker
                .receivers
                .broadcasts
                .0
                .iter_mut()
                .filter(|broadcast| broadcast.delivery.handle == handle);
            postponed.for_each(|broadcast| broadcast.sample = Some(sample));
        }
    }

    /// Counts a reference to this message for each queue that keeps it on disk. When the last of them drops it, the shared disk space that
    /// `sample` stands for counts as free.
    pub(super) fn mark_sample(&mut self, sample: Sample) {
        for (name, position) in &self.sharing.holders {
            if self
                .broker
                .receivers
                .change_backlog(*name, |backlog| backlog.try_mark_newest_as_refcounted(*position, sample))
                == Some(true)
            {
                self.broker.store.samples.hold(sample);
            }
        }
    }
}
