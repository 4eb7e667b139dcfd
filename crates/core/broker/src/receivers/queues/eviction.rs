//! Removes the messages of the receiver that gives way. The ledger chooses it (`receivers/ledger/largest.rs`).

use crate::mutant;
use crate::receivers::ledger::limits::Excess;
use crate::receivers::queue::Queue;
use crate::receivers::queues::Queues;
use crate::receivers::queues::link_drops::DropNote;
use crate::receivers::session::cursors::Loss;
use crate::values::amount::Amount;
use crate::values::backlog::{Backlog, Removed};
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::limit::Limit;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;
use crate::values::undelivered::Undelivered;

impl Queues<'_> {
    /// Drops some messages to make room in the queue `name`; false if no queue gives way.
    pub(crate) fn give_way(&mut self, name: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        if excess.limit == Limit::BacklogBudget
            && (!self.cluster.has(Capability::EvictionBySize)
                || mutant!(self.cluster.mutants, SmallerStreamGivesWay))
            && self.stream_gives_way(None, excess.by.bytes, self.stream_to_beat(name))
        {
            return true;
        }
        if excess.limit == Limit::BacklogBudget && self.cluster.has(Capability::SharedBytes) {
            return self.free_budget_for(name, excess, effects);
        }
        let drops_own =
            || (self.ledger().limits(name).when_full == WhenQueueFull::DropOldest).then_some(name);
        let loser = self.ledger().loser(name, excess.limit).or_else(drops_own);
        loser.is_some_and(|loser| self.shed(loser, excess, effects))
    }

    /// Like `give_way`, for an owner of `weight` bytes that has no queue: a stream, or a user's delayed messages.
    pub(crate) fn larger_gives_way(
        &mut self,
        tenant: Option<TenantId>,
        weight: u64,
        excess: Excess,
        effects: &mut Effects,
    ) -> bool {
        let claim = self.ledger().claim(tenant, weight, false);
        let loser = match tenant.filter(|_| excess.limit == Limit::TenantStorage) {
            Some(tenant) => self.ledger().largest_of(tenant, claim.above),
            None if self.cluster.has(Capability::SharedBytes) => {
                return self.free_budget(claim, excess, effects);
            }
            None => self.ledger().largest_above(claim.above),
        };
        loser.is_some_and(|loser| self.shed(loser, excess, effects))
    }

    /// Drops some messages of a receiver, by its own rule.
    pub(crate) fn shed(&mut self, loser: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        let is_oldest = self.ledger().limits(loser).when_full == WhenQueueFull::DropOldest;
        let beside_queue = match loser {
            QueueName::Group(_) if !excess.limit.is_shared_room() => None,
            QueueName::Group(id) => self.shed_returned(id, is_oldest, effects),
            QueueName::Session(slot) => match self.ledger().kind(loser) {
                ReceiverKind::Client
                | ReceiverKind::SharedGroup
                | ReceiverKind::Link
                | ReceiverKind::DeadLetters => None,
                ReceiverKind::Stream => return self.trim_stream(slot, excess.by.bytes),
                ReceiverKind::WorkQueue => self.shed_key_queue(slot, is_oldest, excess.by, effects),
            },
        };
        let dropped = beside_queue.unwrap_or_else(|| self.shed_queue(loser, is_oldest, excess, effects));
        self.count_given_way(loser, excess.limit, dropped, effects);
        dropped > 0
    }

    pub(crate) fn count_given_way(
        &mut self,
        loser: QueueName,
        limit: Limit,
        dropped: u64,
        effects: &mut Effects,
    ) {
        if dropped > 0 && !mutant!(self.cluster.mutants, GivingWayUncounted) {
            let is_oldest = self.ledger().limits(loser).when_full == WhenQueueFull::DropOldest;
            // A reader gets these messages from its stream again.
            if self.ledger().session(loser).is_some_and(|session| session.outbound.cursors.0.is_empty()) {
                self.note_drop(loser, if is_oldest { DropNote::Oldest } else { DropNote::Newest });
            }
            self.count_overflow(loser, limit, dropped);
            self.count_undelivered(loser, Undelivered::QueueFull, dropped, effects);
        }
    }

    /// Drops jobs of the longest key queue of a work queue, unless it is the turn of the newer jobs that are in no key queue yet.
    fn shed_key_queue(
        &mut self,
        slot: SessionSlot,
        is_oldest: bool,
        wanted: Amount,
        effects: &mut Effects,
    ) -> Option<u64> {
        if !self.cluster.has(Capability::KeyQueuesCharged)
            || mutant!(self.cluster.mutants, KeyQueuesUncounted)
            || !(is_oldest || self.receivers.queue(QueueName::Session(slot))?.is_empty())
        {
            return None;
        }
        let (job, on_disk) = self.receivers.collectors.queue_mut(slot)?.shed(is_oldest, wanted)?;
        job.iter().for_each(|job| self.store.messages.release(job.handle, effects));
        self.store.room.free(on_disk);
        Some(on_disk.messages + u64::from(job.is_some()))
    }

    /// Drops a message that a consumer has returned to its group, unless it is the turn of the group's queue.
    fn shed_returned(&mut self, id: GroupId, is_oldest: bool, effects: &mut Effects) -> Option<u64> {
        if !self.cluster.has(Capability::ReturnedCharged) || mutant!(self.cluster.mutants, ReturnedUnowned) {
            return None;
        }
        self.store.messages.release(self.receivers.groups.remove_returned(id, is_oldest)?, effects);
        Some(1)
    }

    fn shed_queue(
        &mut self,
        loser: QueueName,
        is_oldest: bool,
        excess: Excess,
        effects: &mut Effects,
    ) -> u64 {
        if let QueueName::Session(slot) = loser
            && self.receivers.sessions.get(slot).is_some_and(|session| !session.outbound.cursors.0.is_empty())
        {
            self.receivers.sessions.change(slot, |session| {
                session.outbound.cursors.lose(if is_oldest { Loss::Oldest } else { Loss::Newest })
            });
        }
        let Some(queue) = self.receivers.queue(loser) else { return 0 };
        let (head, has_backlog) = (queue.places(), queue.backlog().is_some());
        let in_memory = match (head.is_empty(), is_oldest) {
            (false, true) => Some(head.start),
            (false, false) if !has_backlog => Some(head.end - 1),
            _ => None,
        };
        self.shorten(loser, effects, |queues, effects| match in_memory {
            Some(place) => queues.drop_queued(loser, place, effects),
            None if is_oldest => queues
                .drop_from_backlog(loser, |queue| queue.change_backlog(|all| all.drop_oldest(excess.by))),
            None => queues.drop_from_backlog(loser, |queue| queue.change_backlog(Backlog::drop_newest)),
        })
    }

    /// Before cluster version 5, a stream that is larger than this gives way for the queue `name`. For one that keeps, any stream does.
    fn stream_to_beat(&self, name: QueueName) -> u64 {
        let keeps = self.ledger().limits(name).when_full == WhenQueueFull::Keep;
        self.ledger()
            .longest()
            .next()
            .filter(|_| !keeps)
            .and_then(|longest| self.receivers.queue(longest))
            .map_or(0, |queue| queue.size().weight())
    }

    /// Removes messages that no reader has taken, and lets a session's reader go on with what is behind them.
    pub(crate) fn shorten<R>(
        &mut self,
        name: QueueName,
        effects: &mut Effects,
        remove: impl FnOnce(&mut Self, &mut Effects) -> R,
    ) -> R {
        let QueueName::Session(slot) = name else { return remove(self, effects) };
        let read = |queues: &Self| {
            let session =
                queues.receivers.sessions.get(slot).filter(|session| session.connection.is_some())?;
            Some((session.outbound.holds_qos0(), session.outbound.queue().first_place()))
        };
        let before = read(self);
        let result = remove(self, effects);
        if let Some(((held_qos0, first), (holds_qos0, first_now))) = before.zip(read(self)) {
            if held_qos0 && !holds_qos0 {
                effects.push(Effect::Route(RouteChange::Drained { session: slot }));
            }
            if first != first_now {
                self.receivers.sessions.change(slot, |session| session.unpumped = true);
            }
        }
        result
    }

    /// Removes items from a backlog, and returns their number.
    pub(crate) fn drop_from_backlog(
        &mut self,
        name: QueueName,
        drop: impl FnOnce(&mut Queue) -> Option<Removed>,
    ) -> u64 {
        if self.receivers.queue(name).is_none_or(|queue| queue.backlog().is_none()) {
            return 0;
        }
        let dropped = self.receivers.change_queue(name, drop).flatten().unwrap_or_default();
        self.free(&dropped);
        dropped.size.messages
    }

    /// Drops an item that is in memory, and returns the number of dropped items.
    pub(crate) fn drop_queued(&mut self, name: QueueName, place: u64, effects: &mut Effects) -> u64 {
        let handle = match name {
            QueueName::Session(slot) => self.receivers.sessions.remove_queued(slot, place),
            QueueName::Group(id) => self.receivers.groups.remove_queued(id, place),
        };
        handle.inspect(|handle| self.store.messages.release(*handle, effects)).is_some().into()
    }
}
