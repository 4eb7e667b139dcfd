//! The items of backlogs that their receivers need in memory next.

use crate::receivers::disk_reads::DiskReads;
use crate::stores::cluster::ClusterState;
use crate::values::backlog::BacklogId;
use crate::values::receiver::{QueueName, SessionSlot};

/// A reader gets this many windows at once, and the next refill is read when two are left.
const WINDOWS: u64 = 4;

/// A reader gets at least this many items, since even a short refill costs a read and a log entry.
const FEWEST: u64 = 128;

/// Most items of one refill: about a millisecond of `apply`.
const MOST: u64 = 4096;

/// The items that a queue needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RefillRequest {
    /// The queue.
    pub queue: QueueName,
    /// The queue's backlog.
    pub backlog: BacklogId,
    /// The place of the first item.
    pub from: u64,
    /// The number of items. Their places are consecutive.
    pub count: u64,
}

impl DiskReads<'_> {
    /// The queues whose readers need items from disk, in a circle that begins behind `after`.
    pub fn refill_requests(self, after: Option<QueueName>) -> impl Iterator<Item = RefillRequest> {
        let sessions =
            self.receivers.sessions.indexes().needing_refill().iter().copied().map(QueueName::Session);
        let all =
            sessions.chain(self.receivers.groups.needing_refill().iter().copied().map(QueueName::Group));
        let later = all.clone().skip_while(move |name| Some(*name) <= after);
        later
            .chain(all.take_while(move |name| Some(*name) <= after))
            .filter_map(move |name| self.refill_request(name))
            .chain(self.receivers.collectors.queues().flat_map(move |(slot, _)| self.key_queue_refills(slot)))
    }

    /// What this backlog of a queue has to give, if anything. A work queue has one for each long key queue too.
    #[must_use]
    pub fn refill_of(self, queue: QueueName, backlog: BacklogId) -> Option<RefillRequest> {
        let of_key_queue =
            || if let QueueName::Session(slot) = queue { self.key_queue_refill(slot, backlog) } else { None };
        self.refill_request(queue).filter(|wanted| wanted.backlog == backlog).or_else(of_key_queue)
    }

    /// What this queue needs from disk, if anything.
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
        let most = (WINDOWS * window).clamp(FEWEST, MOST).min(self.cluster.longest_head().max(window));
        Some(RefillRequest {
            queue,
            backlog: backlog.id,
            from: backlog.first(),
            count: backlog.consecutive(most),
        })
    }

    /// The key queues of a queue that need items from disk.
    pub(crate) fn key_queue_refills(self, slot: SessionSlot) -> impl Iterator<Item = RefillRequest> {
        let needing_refill = self
            .receivers
            .collectors
            .queue(slot)
            .into_iter()
            .flat_map(|queue| queue.indexes.needing_refill.keys());
        needing_refill.filter_map(move |backlog| self.key_queue_refill(slot, *backlog))
    }

    /// What the key queue with this backlog needs, if anything.
    pub(crate) fn key_queue_refill(self, slot: SessionSlot, id: BacklogId) -> Option<RefillRequest> {
        let queue = self.receivers.collectors.queue(slot)?;
        let backlog = queue.key_queues.get(queue.indexes.needing_refill.get(&id)?)?.backlog.as_ref()?;
        let count = backlog.consecutive(queue.key_queue_length());
        Some(RefillRequest { queue: QueueName::Session(slot), backlog: id, from: backlog.first(), count })
    }
}

/// One queue may have this part of `Settings::queued_in_memory`.
const QUEUE_PART: u64 = 8;

impl ClusterState {
    /// The most messages that one queue keeps in memory without a need.
    pub(crate) fn longest_head(&self) -> u64 {
        u64::from(self.settings.queued_in_memory) / QUEUE_PART
    }
}
