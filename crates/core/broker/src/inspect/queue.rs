//! Pages of a session's queue, for operators.

use alloc::vec::Vec;

use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::inspector::Inspector;
use crate::values::backlog::BacklogRun;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::receiver::{QueueName, ReceiverKind};

/// A part of a session's queue, in the order of delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuePage {
    /// The kind of receiver that owns the session.
    pub kind: ReceiverKind,
    /// The number of messages in the whole queue.
    pub total: u64,
    /// The number of subscriptions that are still to get retained or stream messages, which are not in the queue.
    pub replays: u64,
    /// The page's messages that are in memory, each with its index in the queue.
    pub in_memory: Vec<(u64, Delivery)>,
    /// The rest of the page, which follows `in_memory` and which the caller must read from disk.
    pub on_disk: Option<RefillRequest>,
    /// The index at which the next page starts; `None` on the last page.
    pub next: Option<u64>,
}

impl Inspector<'_> {
    /// Up to `limit` queued messages of a session, from the index `from` on. `None` if there is no such session.
    #[must_use]
    pub fn queue_page(self, client_id: &str, from: u64, limit: usize) -> Option<QueuePage> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        let session =
            self.receivers.sessions.get(slot).filter(|session| !session.expired(self.cluster.time))?;
        let queue = session.outbound.queue();
        let mut items =
            queue.items_at(from).filter_map(|(index, item)| Some((index, item.delivery()?.clone())));
        let in_memory = Vec::from_iter(items.by_ref().take(limit));
        let (free_slots, next) = (length(limit - in_memory.len()), items.next().map(|(index, _)| index));
        let mut page = QueuePage {
            kind: session.kind(),
            total: queue.len(),
            replays: length(session.outbound.replays().len()),
            in_memory,
            on_disk: None,
            next,
        };
        let Some(backlog) = queue.backlog().filter(|_| next.is_none()) else { return Some(page) };
        let runs = || backlog.runs().iter().map(BacklogRun::positions);
        let first_from = |index: u64| runs().find(|run| run.end > index).map(|run| run.start.max(index));
        if let Some(from) = first_from(from) {
            // Dropped messages leave gaps in the queue's indexes on disk. One read covers only consecutive indexes, so the page ends at the
            // first gap.
            let gap = runs().fold(from, |end, run| if run.contains(&end) { run.end } else { end });
            let (queue, count) = (QueueName::Session(slot), free_slots.min(gap - from));
            page.on_disk = (count > 0).then_some(RefillRequest { queue, backlog: backlog.id, from, count });
            page.next = first_from(from + count);
        }
        Some(page)
    }
}
