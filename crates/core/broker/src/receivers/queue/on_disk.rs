//! The backlog of a [`Queue`]: how items go there and come back.

use alloc::boxed::Box;

use crate::receivers::queue::{ExpiryChange, Queue, QueueItem};
use crate::stores::samples::Samples;
use crate::values::amount::Amount;
use crate::values::backlog::{Backlog, BacklogId, Removed};
use crate::values::delivery::Delivery;
use crate::values::timestamp::Timestamp;

/// Stands for the backlog in the index of expiries.
pub(crate) const IN_BACKLOG: u64 = u64::MAX;

/// A wider gap between head and backlog is crossed only once the head is empty: a checkpoint deletes the head's rows place by place.
const WIDEST_GAP: u64 = 4096;

/// A queue that many read is refilled below this many items in memory: two of the widest usual windows.
const AHEAD: u64 = 2048;

impl Queue {
    /// Whether the consumers of a group, or the workers of a work queue, will soon need items from disk.
    pub(crate) fn is_pulled_dry(&self) -> bool {
        self.backlog().is_some_and(|backlog| backlog.is_pulled) && self.needs_refill(AHEAD)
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

    /// The place of the first item, wherever it is.
    pub(crate) fn first_place(&self) -> Option<u64> {
        if self.content.len > 0 { Some(self.passed) } else { self.backlog().map(Backlog::first) }
    }

    /// Whether the queue should be refilled, to have so many items in memory.
    pub(crate) fn needs_refill(&self, wanted: u64) -> bool {
        self.backlog().is_some_and(|backlog| {
            self.content.len < wanted
                && (self.content.len == 0 || backlog.first() - self.places().end <= WIDEST_GAP)
        })
    }

    /// Adds an item to the backlog, at the place `from` or a later one. Returns where it is.
    pub(crate) fn spill(
        &mut self,
        from: u64,
        delivery: &Delivery,
        now: Timestamp,
        shortest_run: Amount,
        name: impl FnOnce() -> BacklogId,
    ) -> Option<(BacklogId, u64)> {
        let place = from.max(self.places().end);
        self.content.backlog.get_or_insert_with(|| Box::new(Backlog::new(name(), place)));
        self.change_backlog(|backlog| (backlog.id, backlog.push(delivery, now, shortest_run)))
    }

    /// Moves the first items of the backlog into memory.
    pub(crate) fn refill(&mut self, items: impl Iterator<Item = QueueItem>, samples: &mut Samples) {
        for item in items {
            let place = self.change_backlog(|backlog| {
                let place = backlog.first();
                backlog.is_pulled = false;
                for sample in
                    item.delivery().into_iter().flat_map(|delivery| backlog.take_first(delivery).samples)
                {
                    samples.release(sample);
                }
                place
            });
            place.into_iter().zip([item]).for_each(|(place, item)| self.push(place, item));
        }
    }

    /// Forgets all items on disk.
    pub(crate) fn drop_backlog(&mut self) -> Option<Removed> {
        self.take_backlog().map(|backlog| Removed::of(backlog.runs()))
    }

    pub(crate) fn take_backlog(&mut self) -> Option<Box<Backlog>> {
        self.content.backlog.take().inspect(|backlog| self.follow_backlog_expiry(backlog.expires_at(), None))
    }

    /// Continues with the backlog of another queue. This one must have none, and end before its first place.
    pub(crate) fn adopt_backlog(&mut self, backlog: Box<Backlog>) {
        self.follow_backlog_expiry(None, backlog.expires_at());
        self.content.backlog = Some(backlog);
    }

    /// Changes the backlog, if there is one. It ends when it is empty.
    pub(crate) fn change_backlog<R>(&mut self, change: impl FnOnce(&mut Backlog) -> R) -> Option<R> {
        let backlog = self.content.backlog.as_deref_mut()?;
        let before = backlog.expires_at();
        let result = change(backlog);
        let after = backlog.expires_at();
        self.content.backlog.take_if(|backlog| backlog.messages() == 0);
        self.follow_backlog_expiry(before, after);
        Some(result)
    }

    fn follow_backlog_expiry(&mut self, before: Option<Timestamp>, after: Option<Timestamp>) {
        if before != after {
            let change = |waits| move |at| ExpiryChange { at, place: IN_BACKLOG, waits };
            self.content
                .expiries
                .extend(before.map(change(false)).into_iter().chain(after.map(change(true))));
        }
    }
}
