//! Moves the items of a [`Queue`] to its *backlog* (the on-disk part), and back into memory. Moving them back is called a *refill*.

use alloc::boxed::Box;

use crate::receivers::queue::{ExpiryChange, Queue, QueueItem};
use crate::stores::samples::Samples;
use crate::values::amount::Amount;
use crate::values::backlog::{Backlog, BacklogId, Removed};
use crate::values::delivery::Delivery;
use crate::values::timestamp::Timestamp;

/// The pseudo-position that represents a queue's whole backlog (its on-disk part) in the expiry index.
pub(crate) const IN_BACKLOG: u64 = u64::MAX;

/// Dropped items can leave a gap in positions between a queue's in-memory and on-disk parts. If it is wider than this, loading from disk
/// waits until the in-memory part is empty. Otherwise a checkpoint would have to delete rows across the whole gap, one position at a time.
const MAX_REFILL_GAP: u64 = 4096;

/// A queue with many consumers is refilled from disk when it has fewer items than this in memory. That is twice the
/// largest usual send window.
const SHARED_REFILL_THRESHOLD: u64 = 2048;

impl Queue {
    /// Whether the consumers of a group, or the workers of a work queue, will soon need items from disk.
    pub(crate) fn consumers_need_refill(&self) -> bool {
        self.backlog().is_some_and(|backlog| backlog.is_pulled) && self.needs_refill(SHARED_REFILL_THRESHOLD)
    }

    pub(crate) fn backlog(&self) -> Option<&Backlog> {
        self.content.backlog.as_deref()
    }

    pub(crate) fn on_disk(&self) -> Amount {
        self.backlog().map(Backlog::size).unwrap_or_default()
    }

    pub(crate) fn size(&self) -> Amount {
        Amount { messages: self.len(), bytes: self.bytes() }
    }

    /// The position of the first item, in memory or on disk. `None` if the queue is empty.
    pub(crate) fn first_position(&self) -> Option<u64> {
        if self.content.len > 0 {
            Some(self.head_position)
        } else {
            self.backlog().map(Backlog::first_position)
        }
    }

    /// Whether items should be read from disk now, in order to have `wanted` items in memory.
    pub(crate) fn needs_refill(&self, wanted: u64) -> bool {
        self.backlog().is_some_and(|backlog| {
            self.content.len < wanted
                && (self.content.len == 0
                    || backlog.first_position() - self.positions().end <= MAX_REFILL_GAP)
        })
    }

    /// Appends an item to the backlog (the on-disk part), at position `from` or later. Returns the backlog's id and the item's position.
    pub(crate) fn spill(
        &mut self,
        from: u64,
        delivery: &Delivery,
        now: Timestamp,
        shortest_run: Amount,
        new_id: impl FnOnce() -> BacklogId,
    ) -> Option<(BacklogId, u64)> {
        let position = from.max(self.positions().end);
        self.content.backlog.get_or_insert_with(|| Box::new(Backlog::new(new_id(), position)));
        self.change_backlog(|backlog| (backlog.id, backlog.push(delivery, now, shortest_run)))
    }

    /// Moves the oldest on-disk items, which have been read as `items`, to the in-memory part of the queue.
    pub(crate) fn refill(&mut self, items: impl Iterator<Item = QueueItem>, samples: &mut Samples) {
        for item in items {
            let position = self.change_backlog(|backlog| {
                let position = backlog.first_position();
                backlog.is_pulled = false;
                for sample in
                    item.delivery().into_iter().flat_map(|delivery| backlog.remove_first(delivery).samples)
                {
                    samples.release(sample);
                }
                position
            });
            position.into_iter().zip([item]).for_each(|(position, item)| self.push(position, item));
        }
    }

    /// Forgets all items on disk.
    pub(crate) fn drop_backlog(&mut self) -> Option<Removed> {
        self.take_backlog().map(|backlog| Removed::from_runs(backlog.runs()))
    }

    pub(crate) fn take_backlog(&mut self) -> Option<Box<Backlog>> {
        self.content
            .backlog
            .take()
            .inspect(|backlog| self.record_backlog_expiry(backlog.earliest_run_expiry(), None))
    }

    /// Takes over the backlog (the on-disk part) of another queue. This queue must have no backlog, and its items must
    /// all have lower positions.
    pub(crate) fn adopt_backlog(&mut self, backlog: Box<Backlog>) {
        self.record_backlog_expiry(None, backlog.earliest_run_expiry());
        self.content.backlog = Some(backlog);
    }

    /// Changes the backlog (the on-disk part), and removes it if it is empty afterwards. `None` if the queue has no backlog.
    pub(crate) fn change_backlog<R>(&mut self, change: impl FnOnce(&mut Backlog) -> R) -> Option<R> {
        let backlog = self.content.backlog.as_deref_mut()?;
        let before = backlog.earliest_run_expiry();
        let result = change(backlog);
        let after = backlog.earliest_run_expiry();
        self.content.backlog.take_if(|backlog| backlog.message_count() == 0);
        self.record_backlog_expiry(before, after);
        Some(result)
    }

    fn record_backlog_expiry(&mut self, before: Option<Timestamp>, after: Option<Timestamp>) {
        if before != after {
            let change = |is_added| move |at| ExpiryChange { at, position: IN_BACKLOG, is_added };
            self.content
                .expiries
                .extend(before.map(change(false)).into_iter().chain(after.map(change(true))));
        }
    }
}
