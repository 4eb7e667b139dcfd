//! Finds the messages that wait behind a link's window, without taking them from the queue.

use alloc::vec::Vec;

use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::inspector::Inspector;
use crate::receivers::queue::QueueItem;
use crate::values::delivery::Delivery;
use crate::values::receiver::{QueueName, SessionSlot};

/// Consecutive messages of a link's queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueuedAhead {
    /// They are in memory.
    Here(Vec<Delivery>),
    /// This request reads them.
    OnDisk(RefillRequest),
}

impl Inspector<'_> {
    /// Up to `most` queued messages that will get positions above `after`, and the position of the first. `None` if there are none, or if
    /// the link reads the past of a stream, which comes before its queue.
    #[must_use]
    pub fn queued_ahead(self, link: SessionSlot, after: u64, most: u16) -> Option<(u64, QueuedAhead)> {
        let outbound = &self.receivers.sessions.get(link)?.outbound;
        if !outbound.replays().is_empty() || outbound.cursors.0.iter().any(|cursor| cursor.loss.is_some()) {
            return None;
        }
        let (queue, skipped) = (outbound.queue(), after.saturating_sub(outbound.next_sequence()));
        let first = outbound.next_sequence() + skipped + 1;
        let Some(mut skipped) = skipped.checked_sub(queue.len() - queue.on_disk().messages) else {
            let items = queue.iter().skip(skipped.try_into().ok()?).take(most.into());
            return Some((
                first,
                QueuedAhead::Here(items.filter_map(QueueItem::delivery).cloned().collect()),
            ));
        };
        let backlog = queue.backlog()?;
        for run in backlog.runs() {
            if skipped < run.count {
                let (from, count) = (run.first + skipped, (run.count - skipped).min(most.into()));
                let request =
                    RefillRequest { queue: QueueName::Session(link), backlog: backlog.id, from, count };
                return Some((first, QueuedAhead::OnDisk(request)));
            }
            skipped -= run.count;
        }
        None
    }
}
