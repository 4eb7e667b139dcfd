//! Evicts queued messages to make space for new messages. `receivers/ledger/largest.rs` chooses the receiver that loses them.

use crate::mutant;
use crate::receivers::ledger::limits::Excess;
use crate::receivers::link::spans::DropNote;
use crate::receivers::queue::Queue;
use crate::receivers::queues::Queues;
use crate::receivers::session::cursors::Loss;
use crate::values::amount::Amount;
use crate::values::backlog::{Backlog, Removed};
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;
use crate::values::undelivered::Undelivered;

impl Queues<'_> {
    /// Evicts some messages, from any eligible receiver, to make space for the queue `name`. Returns false if nothing can be evicted.
    pub(crate) fn evict_for(&mut self, name: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        if excess.limit == Limit::BacklogBudget
            && (self.cluster.replays(OldRule::BeforeEvictionBySize)
                || mutant!(self.cluster.mutants, SmallerStreamEvicted))
            && self.trim_largest_stream(None, excess.by.bytes, self.stream_eviction_threshold(name))
        {
            return true;
        }
        if excess.limit == Limit::BacklogBudget && !self.cluster.replays(OldRule::BeforeSharedBytes) {
            return self.free_budget_for(name, excess, effects);
        }
        let drops_own =
            || (self.ledger().limits(name).when_full == WhenQueueFull::DropOldest).then_some(name);
        let victim = self.ledger().eviction_victim(name, excess.limit).or_else(drops_own);
        victim.is_some_and(|victim| self.evict_from(victim, excess, effects))
    }

    /// Makes space for a stream, or for a user's delayed messages, of `weight` bytes by evicting from a larger receiver. Returns false if
    /// nothing can be evicted.
    pub(crate) fn evict_from_larger(
        &mut self,
        tenant: Option<TenantId>,
        weight: u64,
        excess: Excess,
        effects: &mut Effects,
    ) -> bool {
        let claim = self.ledger().claim(tenant, weight, false);
        let victim = match tenant.filter(|_| excess.limit == Limit::TenantStorage) {
            Some(tenant) => self.ledger().largest_of(tenant, claim.above),
            None if !self.cluster.replays(OldRule::BeforeSharedBytes) => {
                return self.free_budget(claim, excess, effects);
            }
            None => self.ledger().largest_above(claim.above),
        };
        victim.is_some_and(|victim| self.evict_from(victim, excess, effects))
    }

    /// Evicts some of the oldest or newest messages of `victim`, according to its policy. Returns false if nothing can be evicted.
    pub(crate) fn evict_from(&mut self, victim: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        let is_oldest = self.ledger().limits(victim).when_full == WhenQueueFull::DropOldest;
        let outside_queue = match victim {
            QueueName::Group(_) if !excess.limit.is_shared_budget() => None,
            QueueName::Group(id) => self.evict_returned(id, is_oldest, effects),
            QueueName::Session(slot) => match self.ledger().kind(victim) {
                ReceiverKind::Client
                | ReceiverKind::SharedGroup
                | ReceiverKind::Link
                | ReceiverKind::DeadLetters
                | ReceiverKind::SideQueue => None,
                ReceiverKind::Stream => return self.trim_stream(slot, excess.by.bytes),
                ReceiverKind::WorkQueue => self.evict_from_key_queue(slot, is_oldest, excess.by, effects),
            },
        };
        let dropped =
            outside_queue.unwrap_or_else(|| self.evict_from_queue(victim, is_oldest, excess, effects));
        self.count_evicted(victim, excess.limit, dropped, effects);
        dropped > 0
    }

    /// Records that `dropped` messages were evicted from `victim` because of `limit`.
    pub(crate) fn count_evicted(
        &mut self,
        victim: QueueName,
        limit: Limit,
        dropped: u64,
        effects: &mut Effects,
    ) {
        if dropped > 0 && !mutant!(self.cluster.mutants, EvictionUncounted) {
            let is_oldest = self.ledger().limits(victim).when_full == WhenQueueFull::DropOldest;
            // Record the loss, unless the session reads a stream and can reread the dropped messages from there.
            if self.ledger().session(victim).is_some_and(|session| session.outbound.cursors.0.is_empty()) {
                self.note_drop(victim, if is_oldest { DropNote::Oldest } else { DropNote::Newest });
            }
            self.count_overflow(victim, limit, dropped);
            self.count_undelivered(victim, Undelivered::QueueFull, dropped, effects);
        }
    }

    /// Evicts jobs from the largest per-key queue of a work queue, and returns their number. Returns `None` if the caller should evict from
    /// the new jobs instead, which are not yet sorted by key.
    fn evict_from_key_queue(
        &mut self,
        slot: SessionSlot,
        is_oldest: bool,
        wanted: Amount,
        effects: &mut Effects,
    ) -> Option<u64> {
        if self.cluster.replays(OldRule::BeforeKeyQueuesCharged)
            || mutant!(self.cluster.mutants, KeyQueuesUncounted)
            || !(is_oldest || self.receivers.queue(QueueName::Session(slot))?.is_empty())
        {
            return None;
        }
        let (job, on_disk) = self.receivers.collectors.queue_mut(slot)?.evict(is_oldest, wanted)?;
        job.iter().for_each(|job| self.store.messages.release(job.handle, effects));
        self.store.budget.subtract_dropped(on_disk);
        Some(on_disk.messages + u64::from(job.is_some()))
    }

    /// Evicts one message that a consumer has returned to its shared subscription. Returns `None` if the caller should evict from the
    /// subscription's queue instead.
    fn evict_returned(&mut self, id: GroupId, is_oldest: bool, effects: &mut Effects) -> Option<u64> {
        if self.cluster.replays(OldRule::BeforeReturnedCharged)
            || mutant!(self.cluster.mutants, ReturnedUnowned)
        {
            return None;
        }
        self.store.messages.release(self.receivers.groups.remove_returned(id, is_oldest)?, effects);
        Some(1)
    }

    fn evict_from_queue(
        &mut self,
        victim: QueueName,
        is_oldest: bool,
        excess: Excess,
        effects: &mut Effects,
    ) -> u64 {
        if let QueueName::Session(slot) = victim
            && self.receivers.sessions.get(slot).is_some_and(|session| !session.outbound.cursors.0.is_empty())
        {
            self.receivers.sessions.change(slot, |session| {
                session.outbound.cursors.lose(if is_oldest { Loss::Oldest } else { Loss::Newest })
            });
        }
        let Some(queue) = self.receivers.queue(victim) else { return 0 };
        let (head, has_backlog) = (queue.positions(), queue.backlog().is_some());
        let in_memory = match (head.is_empty(), is_oldest) {
            (false, true) => Some(head.start),
            (false, false) if !has_backlog => Some(head.end - 1),
            _ => None,
        };
        self.shorten(victim, effects, |queues, effects| match in_memory {
            Some(position) => queues.drop_queued(victim, position, effects),
            None if is_oldest => queues.drop_from_backlog(victim, |queue| {
                queue.change_backlog(|backlog| backlog.drop_from_oldest_run(excess.by))
            }),
            None => queues.drop_from_backlog(victim, |queue| queue.change_backlog(Backlog::drop_newest_run)),
        })
    }

    /// The size in bytes that a stream must exceed to lose messages in favour of the queue `name`. It is 0 if that queue has the policy
    /// `keep`. Used only before cluster version 5.
    fn stream_eviction_threshold(&self, name: QueueName) -> u64 {
        let keeps = self.ledger().limits(name).when_full == WhenQueueFull::Keep;
        self.ledger()
            .longest()
            .next()
            .filter(|_| !keeps)
            .and_then(|longest| self.receivers.queue(longest))
            .map_or(0, |queue| queue.size().weight())
    }

    /// Runs `remove`, which drops unsent messages from a queue. If a connected session then has a new first message, schedules sending. If
    /// its last queued QoS 0 message is gone, tells the nodes that its QoS 0 messages may bypass the log again.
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
            Some((session.outbound.has_queued_qos0(), session.outbound.queue().first_position()))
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

    /// Runs `drop` on a queue that has an on-disk part, and credits the freed bytes to the budget. Returns the number of dropped items.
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

    /// Drops the in-memory item at `position`. Returns 1, or 0 if there is no such item.
    pub(crate) fn drop_queued(&mut self, name: QueueName, position: u64, effects: &mut Effects) -> u64 {
        let handle = match name {
            QueueName::Session(slot) => self.receivers.sessions.remove_queued(slot, position),
            QueueName::Group(id) => self.receivers.groups.remove_queued(id, position),
        };
        handle.inspect(|handle| self.store.messages.release(*handle, effects)).is_some().into()
    }
}
