//! Notes in the backlogs that get one message that they share it, and makes it a sample when one is due (`stores/samples.rs`).

use core::num::NonZeroU64;

use smallvec::SmallVec;

use crate::gate::fan_out::FanOutRun;
use crate::values::backlog::Sample;
use crate::values::capability::Capability;
use crate::values::receiver::QueueName;

/// The backlogs that have got the message of a fan-out.
#[derive(Default)]
pub(super) struct Sharing {
    /// Each with the place of its item.
    holders: SmallVec<[(QueueName, u64); 2]>,
    /// The largest one, also among those that get the message later, and its weight.
    largest: Option<(u64, QueueName)>,
    is_shared: bool,
}

impl Sharing {
    pub(super) fn has_holder(&self) -> bool {
        self.is_shared || !self.holders.is_empty()
    }
}

impl FanOutRun<'_> {
    /// Another backlog is about to get the message. Returns whether it shares it.
    pub(super) fn share_bytes(&mut self) -> bool {
        if let (false, Some((first, place))) = (self.sharing.is_shared, self.sharing.holders.first()) {
            self.broker.receivers.change_backlog(*first, |backlog| backlog.mark_shared(*place, self.size));
            self.sharing.is_shared = true;
        }
        self.sharing.is_shared
    }

    /// A backlog has got the message as its newest item.
    pub(super) fn note_holder(&mut self, name: QueueName) {
        if let Some(end) = self.weigh(name) {
            self.sharing.holders.push((name, end - 1));
        }
    }

    /// A backlog gets the message as a part of a broadcast.
    pub(super) fn note_postponed(&mut self, name: QueueName) {
        self.sharing.is_shared = self.broker.cluster.has(Capability::SharedBytes);
        self.weigh(name);
    }

    /// Follows the largest holder. Returns the end of this one's backlog.
    fn weigh(&mut self, name: QueueName) -> Option<u64> {
        let backlog = self
            .broker
            .receivers
            .backlog(name)
            .filter(|_| self.broker.cluster.has(Capability::SharedBytes))?;
        self.sharing.largest = self.sharing.largest.max(Some((backlog.size().weight(), name)));
        Some(backlog.end)
    }

    /// All have got the message. Its largest holder counts it, and decides whether it is a sample.
    pub(super) fn take_sample(&mut self) {
        let Some(handle) = self.in_backlogs.filter(|_| self.sharing.is_shared) else { return };
        let (size, due) = (
            u64::from(self.size),
            self.broker.ledger().bytes_of_sample(self.sharing.largest.map_or(0, |(weight, _)| weight)),
        );
        let counted = self.sharing.largest.and_then(|(_, name)| {
            self.broker.receivers.change_backlog(name, |backlog| {
                let bytes = backlog.unsampled + size;
                backlog.unsampled = if bytes < due { bytes } else { 0 };
                bytes
            })
        });
        if let Some(bytes) = NonZeroU64::new(counted.unwrap_or(size)).filter(|bytes| bytes.get() >= due) {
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

    pub(super) fn mark_sample(&mut self, sample: Sample) {
        for (name, place) in &self.sharing.holders {
            if self.broker.receivers.change_backlog(*name, |backlog| backlog.mark_sample(*place, sample))
                == Some(true)
            {
                self.broker.store.samples.hold(sample);
            }
        }
    }
}
