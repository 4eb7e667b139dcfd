//! [`Refill`]: moves the next items of backlogs (the on-disk parts of queues) into memory, before their receivers need them.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::queue::QueueItem;
use crate::values::backlog::BacklogId;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::faults::FaultKind;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, ReceiverKind};
use crate::values::timestamp::Timestamp;

/// Queue items that the leader has read from disk. Each part names its position in its queue, so a late or repeated command changes
/// nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Refill {
    /// One part for each queue.
    pub parts: Vec<RefillPart>,
}

/// The next items of one queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RefillPart {
    /// The queue to refill.
    pub queue: QueueName,
    /// The backlog (the on-disk part of the queue) that the items were read from.
    pub backlog: BacklogId,
    /// The position of the first item in the backlog.
    pub from: u64,
    /// The items, at consecutive positions.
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
        items.iter().for_each(|item| broker.store.messages.add_references(item.handle, item.size, 1));
        if let QueueName::Session(slot) = queue
            && broker.disk_reads().key_queue_refill(slot, backlog).is_some()
        {
            return broker.work_queues().refill_key_queue(slot, backlog, items);
        }
        // A job needs an arrival time, but messages that a work queue took over from a shared subscription have none. Give them the time of
        // the oldest messages in the queue's on-disk part.
        if !broker.cluster.replays(OldRule::BeforeCommonGates)
            && broker.ledger().kind(queue) == ReceiverKind::WorkQueue
            && let Some(run) = broker.receivers.queue(queue).and_then(|queue| queue.backlog()?.runs().first())
        {
            items
                .iter_mut()
                .filter(|job| job.link_time == Timestamp(0))
                .for_each(|job| job.link_time = run.since);
        }
        let held_qos0 =
            matches!(queue, QueueName::Session(slot) if broker.receivers.has_qos0_for_connection(slot));
        broker.receivers.change_queue(queue, |queue| {
            queue.refill(items.into_iter().map(QueueItem::Message), &mut broker.store.samples)
        });
        match queue {
            QueueName::Session(slot) => {
                // New QoS 0 messages must go through the log while older ones are queued for the client. Of the queue's on-disk part we
                // knew only that it might hold one. If the refill shows that none is left, they may bypass the log again.
                if held_qos0 && !broker.receivers.has_qos0_for_connection(slot) {
                    effects.push(Effect::Route(RouteChange::Drained { session: slot }));
                }
                broker.pump(slot, effects);
            }
            QueueName::Group(id) => drop(broker.receivers.groups.change(id, |group| group.unpumped = true)),
        }
    }
}
