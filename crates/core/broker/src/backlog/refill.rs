//! [`Refill`]: the next items of backlogs come back into memory, ahead of their readers.

use alloc::vec::Vec;

use crate::faults::FaultKind;
use crate::session::queue::QueueItem;
use crate::{
    BacklogId, Broker, Capability, Delivery, DiskReads, Effects, QueueName, ReceiverKind, Timestamp, mutant,
};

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

/// Items that the leader has read from its store. Each part names its place, so a late or repeated one changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Refill {
    /// One for each queue.
    pub parts: Vec<RefillPart>,
}

/// The next items of one queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RefillPart {
    /// The queue.
    pub queue: QueueName,
    /// The queue's backlog.
    pub backlog: BacklogId,
    /// The place of the first item.
    pub from: u64,
    /// Items at consecutive places.
    pub items: Vec<Delivery>,
}

impl Refill {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        self.parts.into_iter().for_each(|part| part.apply(broker, effects));
    }
}

impl RefillPart {
    fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { queue, backlog, from, mut items } = self;
        let Some(wanted) = broker.disk_reads().refill_of(queue, backlog) else { return };
        // The first items may have been dropped or refilled since they were read.
        let gone = mutant!(
            broker.cluster.mutants,
            RefillRepeated,
            right = wanted.from.checked_sub(from),
            wrong = Some(0)
        );
        let Some(gone) = gone.and_then(|gone| usize::try_from(gone).ok()).filter(|gone| *gone < items.len())
        else {
            return;
        };
        items.drain(..gone);
        items.truncate(usize::try_from(wanted.count).unwrap_or(usize::MAX));
        let next = broker.store.messages.next();
        if !items.iter().all(|item| item.handle.is_in_backlog() && item.handle < next) {
            return broker.counts.faults.count(FaultKind::Queue);
        }
        items.iter().for_each(|item| broker.store.messages.refer(item.handle, item.size, 1));
        if let QueueName::Session(slot) = queue
            && broker.disk_reads().key_queue_refill(slot, backlog).is_some()
        {
            return broker.work_queues().refill_key_queue(slot, backlog, items);
        }
        // The messages that a work queue has inherited from a shared subscription have no time of their own.
        if broker.cluster.has(Capability::CommonGates)
            && broker.ledger().kind(queue) == ReceiverKind::WorkQueue
            && let Some(run) = broker.receivers.queue(queue).and_then(|queue| queue.backlog()?.runs().first())
        {
            items
                .iter_mut()
                .filter(|job| job.link_time == Timestamp(0))
                .for_each(|job| job.link_time = run.since);
        }
        broker.receivers.change_queue(queue, |queue| {
            queue.refill(items.into_iter().map(QueueItem::Message), &mut broker.store.samples)
        });
        match queue {
            QueueName::Session(slot) => broker.pump(slot, effects),
            QueueName::Group(id) => drop(broker.receivers.groups.change(id, |group| group.unpumped = true)),
        }
    }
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
}
