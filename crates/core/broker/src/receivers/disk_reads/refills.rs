//! Determines the *refills* that queues need: the items to load next from a backlog (the on-disk part of a queue) into memory.

use crate::receivers::disk_reads::DiskReads;
use crate::stores::cluster::ClusterState;
use crate::values::backlog::BacklogId;
use crate::values::receiver::{QueueName, SessionSlot};

/// One read from disk loads enough of a queue to fill the client's send window this many times. The next read starts when two windows'
/// worth is left in memory.
const WINDOWS_PER_REFILL: u64 = 4;

/// The lower bound for the size of a read from disk, in items. Even a short read costs a disk access and a log entry.
const MIN_REFILL_ITEMS: u64 = 128;

/// The maximum number of items in one read from disk. Applying that many takes about a millisecond.
const MAX_REFILL_ITEMS: u64 = 4096;

/// One queue may hold only `1 / QUEUE_PART` of the messages that all queues together may keep in memory (`Settings::queued_in_memory`). The
/// rest of it stays on disk.
const QUEUE_PART: u64 = 8;

/// Asks the leader to load the next items of a queue from disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RefillRequest {
    /// The queue that needs the items.
    pub queue: QueueName,
    /// The id of the queue's on-disk part.
    pub backlog: BacklogId,
    /// The position of the first item to load.
    pub from: u64,
    /// The number of items to load. Their positions are consecutive.
    pub count: u64,
}

impl DiskReads<'_> {
    /// The requests of all queues that need items from disk, in round-robin order from the queue that follows `after`. The per-key queues
    /// of work queues come last.
    pub fn refill_requests(self, after: Option<QueueName>) -> impl Iterator<Item = RefillRequest> {
        let sessions =
            self.receivers.sessions.indexes().needing_refill().iter().copied().map(QueueName::Session);
        let all =
            sessions.chain(self.receivers.groups.needing_refill().iter().copied().map(QueueName::Group));
        let later = all.clone().skip_while(move |name| Some(*name) <= after);
        later
            .chain(all.take_while(move |name| Some(*name) <= after))
            .filter_map(move |name| self.refill_request(name))
            .chain(
                self.receivers
                    .collectors
                    .queues_with_pending_work()
                    .flat_map(move |(slot, _)| self.key_queue_refills(slot)),
            )
    }

    /// The items that `queue` needs from the on-disk list `backlog`, or `None` if it needs none. The id is required because a work queue
    /// has an additional list for each key with many jobs.
    #[must_use]
    pub fn refill_of(self, queue: QueueName, backlog: BacklogId) -> Option<RefillRequest> {
        let of_key_queue =
            || if let QueueName::Session(slot) = queue { self.key_queue_refill(slot, backlog) } else { None };
        self.refill_request(queue).filter(|wanted| wanted.backlog == backlog).or_else(of_key_queue)
    }

    /// The items that a queue needs from disk next. `None` if it needs none now.
    fn refill_request(self, queue: QueueName) -> Option<RefillRequest> {
        let window = match queue {
            QueueName::Session(slot) => {
                match self
                    .receivers
                    .sessions
                    .get(slot)
                    .filter(|session| session.needs_refill())?
                    .reader_window()
                {
                    0 => self.cluster.settings.maximum_inflight,
                    window => window,
                }
            }
            QueueName::Group(id) => {
                self.receivers.groups.get(id).filter(|group| group.needs_refill())?;
                self.cluster.settings.maximum_inflight
            }
        };
        let (window, backlog) = (u64::from(window).max(1), self.receivers.queue(queue)?.backlog()?);
        let max_items = (WINDOWS_PER_REFILL * window)
            .clamp(MIN_REFILL_ITEMS, MAX_REFILL_ITEMS)
            .min(self.cluster.longest_head().max(window));
        Some(RefillRequest {
            queue,
            backlog: backlog.id,
            from: backlog.first_position(),
            count: backlog.count_consecutive_at_front(max_items),
        })
    }

    /// The disk reads that a work queue needs now: one for each ordering key that has jobs on disk and is running out of jobs in memory.
    pub(crate) fn key_queue_refills(self, slot: SessionSlot) -> impl Iterator<Item = RefillRequest> {
        let needing_refill = self
            .receivers
            .collectors
            .queue(slot)
            .into_iter()
            .flat_map(|queue| queue.indexes.needing_refill.keys());
        needing_refill.filter_map(move |backlog| self.key_queue_refill(slot, *backlog))
    }

    /// The disk read that loads the next jobs of one ordering key of a work queue. `id` identifies that key's jobs on disk. `None` if no
    /// read is needed now.
    pub(crate) fn key_queue_refill(self, slot: SessionSlot, id: BacklogId) -> Option<RefillRequest> {
        let queue = self.receivers.collectors.queue(slot)?;
        let backlog = queue.key_queues.get(queue.indexes.needing_refill.get(&id)?)?.backlog.as_ref()?;
        let count = backlog.count_consecutive_at_front(queue.key_queue_length());
        Some(RefillRequest {
            queue: QueueName::Session(slot),
            backlog: id,
            from: backlog.first_position(),
            count,
        })
    }
}

impl ClusterState {
    /// The maximum number of messages that one queue keeps in memory, unless its client's in-flight window needs more.
    pub(crate) fn longest_head(&self) -> u64 {
        u64::from(self.settings.queued_in_memory) / QUEUE_PART
    }
}
