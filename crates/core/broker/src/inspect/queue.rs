//! Pages of the queue of a session or shared subscription, for operators.

use alloc::vec::Vec;
use core::iter::successors;
use core::ops::Range;

use quartet_packet::TopicFilter;

use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::inspector::Inspector;
use crate::receivers::queue::Queue;
use crate::values::backlog::{Backlog, BacklogRun};
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind};
use crate::values::withdrawal::Withdrawal;

/// A part of a queue, in the order of delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuePage {
    /// The kind of receiver that owns the queue.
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
    /// Messages from this number on have come after the page was read.
    pub next_message: u64,
}

impl Inspector<'_> {
    /// Up to `limit` queued messages of a session, from the index `from` on. `None` if there is no such session.
    #[must_use]
    pub fn queue_page(self, client_id: &str, from: u64, limit: usize) -> Option<QueuePage> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        let session =
            self.receivers.sessions.get(slot).filter(|session| !session.expired(self.cluster.time))?;
        let page =
            self.page_of(session.outbound.queue(), QueueName::Session(slot), session.kind(), from, limit);
        Some(QueuePage { replays: length(session.outbound.replays().len()), ..page })
    }

    /// The messages that wait at these positions of a session's queue, and how many they are. `None` if there is no such session.
    #[must_use]
    pub fn withdrawal(self, client_id: &str, positions: Range<u64>) -> Option<(Withdrawal, u64)> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        let queue = self.receivers.sessions.get(slot)?.outbound.queue();
        let in_memory = queue.items_at(positions.start).take_while(|(position, _)| *position < positions.end);
        let mut count = length(in_memory.count());
        for run in queue.backlog().into_iter().flat_map(Backlog::runs) {
            count += run.positions().end.min(positions.end).saturating_sub(run.first.max(positions.start));
        }
        let backlog = queue.backlog().map(|backlog| (backlog.id, backlog.end));
        Some((
            Withdrawal {
                positions,
                only: Vec::new(),
                first_later_message: self.store.messages.next().number(),
                backlog,
            },
            count,
        ))
    }

    /// Like `queue_page`, for a shared subscription.
    #[must_use]
    pub fn shared_page(self, filter: &TopicFilter, from: u64, limit: usize) -> Option<QueuePage> {
        let id = self.receivers.groups.find(filter)?;
        let queue = self.receivers.groups.get(id)?.queue();
        Some(self.page_of(queue, QueueName::Group(id), ReceiverKind::SharedGroup, from, limit))
    }

    /// Like `shared_page`, for the messages that consumers have returned. They are sent before the queue, and are numbered from 0.
    #[must_use]
    pub fn returned_page(self, filter: &TopicFilter, from: u64, limit: usize) -> Option<QueuePage> {
        let group = self.receivers.groups.get(self.receivers.groups.find(filter)?)?;
        let mut items = (0..).zip(group.returned()).skip_while(|(index, _)| *index < from);
        let in_memory = Vec::from_iter(items.by_ref().take(limit).map(|(index, one)| (index, one.clone())));
        Some(QueuePage {
            kind: ReceiverKind::SharedGroup,
            total: length(group.returned.len()),
            replays: 0,
            in_memory,
            on_disk: None,
            next: items.next().map(|(index, _)| index),
            next_message: self.store.messages.next().number(),
        })
    }

    /// The shared subscriptions from the id `from` on, each with the bytes that wait in it.
    pub fn shared_sizes(self, from: GroupId) -> impl Iterator<Item = (GroupId, u64)> {
        let groups = &self.receivers.groups;
        successors(groups.first_from(from), move |(id, _)| groups.first_from(GroupId(id.0.checked_add(1)?)))
            .map(move |(id, waits)| {
                (id, groups.get(id).filter(|_| waits).map_or(0, |group| group.waiting().1))
            })
    }

    fn page_of(
        self,
        queue: &Queue,
        name: QueueName,
        kind: ReceiverKind,
        from: u64,
        limit: usize,
    ) -> QueuePage {
        let mut items =
            queue.items_at(from).filter_map(|(index, item)| Some((index, item.delivery()?.clone())));
        let in_memory = Vec::from_iter(items.by_ref().take(limit));
        let (free_slots, next) = (length(limit - in_memory.len()), items.next().map(|(index, _)| index));
        let next_message = self.store.messages.next().number();
        let mut page =
            QueuePage { kind, total: queue.len(), replays: 0, in_memory, on_disk: None, next, next_message };
        let Some(backlog) = queue.backlog().filter(|_| next.is_none()) else { return page };
        let runs = || backlog.runs().iter().map(BacklogRun::positions);
        let first_from = |index: u64| runs().find(|run| run.end > index).map(|run| run.start.max(index));
        if let Some(from) = first_from(from) {
            // Dropped messages leave gaps in the queue's indexes on disk. One read covers only consecutive indexes, so the page ends at the
            // first gap.
            let gap = runs().fold(from, |end, run| if run.contains(&end) { run.end } else { end });
            let count = free_slots.min(gap - from);
            page.on_disk =
                (count > 0).then_some(RefillRequest { queue: name, backlog: backlog.id, from, count });
            page.next = first_from(from + count);
        }
        page
    }
}
