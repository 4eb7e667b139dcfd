//! Accounts for a message that is stored once and shared by several backlogs (the on-disk parts of queues).
//!
//! Each backlog records which of its bytes are shared. Only some shared messages, the *samples*, have a reference count. A sample stands
//! for the shared bytes before it, and shows when they become free (`stores/samples.rs`).

use core::num::NonZeroU64;

use smallvec::SmallVec;

use crate::gate::fan_out::FanOutRun;
use crate::values::backlog::Sample;
use crate::values::capability::Capability;
use crate::values::receiver::QueueName;

/// The backlogs (on-disk parts of queues) that hold the message of one fan-out.
#[derive(Default)]
pub(super) struct Sharing {
    /// Each queue that holds the message, with the message's position in its backlog.
    holders: SmallVec<[(QueueName, u64); 2]>,
    /// The size in bytes and the name of the largest backlog that gets the message, including those whose copy is postponed.
    largest: Option<(u64, QueueName)>,
    is_shared: bool,
}

impl Sharing {
    pub(super) fn has_holder(&self) -> bool {
        self.is_shared || !self.holders.is_empty()
    }
}

impl FanOutRun<'_> {
    /// Call before adding the message to a backlog. Returns whether another backlog has it too, and marks the first holder's copy as shared
    /// if so.
    pub(super) fn share_bytes(&mut self) -> bool {
        if let (false, Some((first, position))) = (self.sharing.is_shared, self.sharing.holders.first()) {
            self.broker.receivers.change_backlog(*first, |backlog| backlog.mark_shared(*position, self.size));
            self.sharing.is_shared = true;
        }
        self.sharing.is_shared
    }

    /// Records that the message was just appended to this queue's backlog.
    pub(super) fn note_holder(&mut self, name: QueueName) {
        if let Some(end) = self.track_largest(name) {
            self.sharing.holders.push((name, end - 1));
        }
    }

    /// Records that this queue's backlog gets a postponed copy of the message (see `spreading.rs`).
    pub(super) fn note_postponed(&mut self, name: QueueName) {
        self.sharing.is_shared = self.broker.cluster.has(Capability::SharedBytes);
        self.track_largest(name);
    }

    /// Updates `largest` with this queue's backlog, and returns the backlog's end position. Returns `None` if the queue has no backlog, or
    /// if the cluster version does not track shared bytes.
    fn track_largest(&mut self, name: QueueName) -> Option<u64> {
        let backlog = self
            .broker
            .receivers
            .backlog(name)
            .filter(|_| self.broker.cluster.has(Capability::SharedBytes))?;
        self.sharing.largest = self.sharing.largest.max(Some((backlog.size().weight(), name)));
        Some(backlog.end)
    }

    /// Makes a shared message a sample (a message whose references are counted) if the largest backlog that holds it has received enough
    /// shared bytes since its last sample. Call it after all copies are delivered.
    pub(super) fn take_sample(&mut self) {
        let Some(handle) = self.in_backlogs.filter(|_| self.sharing.is_shared) else { return };
        let (size, sample_bytes) = (
            u64::from(self.size),
            self.broker.ledger().sample_interval(self.sharing.largest.map_or(0, |(weight, _)| weight)),
        );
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

    /// Records the sample in each backlog that holds the message, and counts these references.
    pub(super) fn mark_sample(&mut self, sample: Sample) {
        for (name, position) in &self.sharing.holders {
            if self.broker.receivers.change_backlog(*name, |backlog| backlog.mark_sample(*position, sample))
                == Some(true)
            {
                self.broker.store.samples.hold(sample);
            }
        }
    }
}
