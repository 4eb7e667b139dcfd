//! Reassigns a message of a shared subscription from the consumer that was first chosen to another consumer.
//!
//! - The QoS 1 messages of a consumer that stays offline return to the group. The consumer may have received them, so they can arrive
//!   twice. QoS 2 messages stay with the consumer ([MQTT-4.8.2-4]).
//! - A message that is too large for its consumer goes directly to a consumer that accepts its size. At the front of the group's queue,
//!   it would block the consumers that cannot accept it.

use quartet_packet::TopicFilter;

use crate::receivers::all::Receivers;
use crate::receivers::groups::consumers::ConsumerChoice;
use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::sharing::SharedGroups;
use crate::receivers::subscriptions::share::large_enough;
use crate::stores::cluster::ClusterState;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::{NEVER, Timestamp};
use crate::values::undelivered::Undelivered;

impl Receivers {
    /// The next time at which an offline consumer has to give its unacknowledged QoS 1 messages back to its shared subscriptions, and that
    /// consumer.
    pub(crate) fn next_return(&self, cluster: &ClusterState) -> Option<(Timestamp, SessionSlot)> {
        let (left_at, slot) = self.sessions.indexes().first_consumer_away()?;
        let seconds = cluster.settings.return_shared_messages_after;
        (seconds != NEVER && !cluster.replays(OldRule::BeforePassingOn))
            .then(|| (left_at.plus_seconds(seconds), slot))
    }
}

impl SharedGroups<'_> {
    /// Returns the unacknowledged messages of consumers that stay offline to their groups. Each message uses one unit of `budget`.
    pub(crate) fn return_shared_messages(&mut self, budget: &mut u32) {
        while *budget > 0
            && let Some((at, slot)) = self.receivers.next_return(self.cluster)
            && at <= self.cluster.time
        {
            let groups = &mut self.receivers.groups;
            let taken = self
                .receivers
                .sessions
                .change(slot, |session| session.outbound.return_to_groups(*budget, groups));
            *budget = budget.saturating_sub(taken.unwrap_or(0).max(1));
        }
    }

    /// Reassigns a message that was too large for the consumer in `slot`, together with its reference. Drops it if no
    /// other consumer can take it.
    pub(crate) fn pass_on(
        &mut self,
        slot: SessionSlot,
        id: GroupId,
        delivery: Delivery,
        effects: &mut Effects,
    ) {
        let size = delivery.size;
        // Lower the consumer's size limit, whatever its CONNECT declared, so that it is not chosen for this message again.
        self.receivers.sessions.change(slot, |session| {
            session.set_maximum_packet_size(Some(
                session.maximum_packet_size().map_or(size, |max| max.min(size)),
            ));
        });
        let (receiver, reason) = match large_enough(size, |size| self.consumer_above(id, size)) {
            Some((other, true)) => return self.begin_with_consumer(id, other, delivery, effects),
            Some((other, false)) if self.queue_for_consumer(id, other, &delivery, effects) => return,
            Some((other, false)) => (other, Undelivered::QueueFull),
            None => (slot, Undelivered::TooLarge),
        };
        self.queues().count_undelivered(QueueName::Session(receiver), reason, 1, effects);
        self.store.messages.release(delivery.handle, effects);
    }

    /// A consumer that accepts packets larger than `size` bytes. The bool is true if the consumer can be sent a message at once.
    fn consumer_above(&self, id: GroupId, size: u32) -> Option<(SessionSlot, bool)> {
        let group = self.receivers.groups.get(id).filter(|group| !group.abandoned)?;
        let consumers = self.receivers.sessions.consumers().of(&group.filter)?;
        let alive = |origin| self.cluster.proposal_cursors.alive(origin);
        let is_allowed = |slot| self.takes_share(slot, &group.filter, size);
        match consumers.choose(group.cursor, alive, is_allowed, |slot| self.receivers.sessions.load(slot)) {
            ConsumerChoice::Begin(slot) => Some((slot, true)),
            ConsumerChoice::Wait | ConsumerChoice::SendQos0(_) | ConsumerChoice::Nobody => {
                consumers.choose_to_queue(group.cursor, alive, is_allowed).map(|slot| (slot, false))
            }
        }
    }

    /// Whether a consumer may read a shared subscription, and accepts packets larger than `size` bytes.
    pub(crate) fn takes_share(&self, slot: SessionSlot, filter: &TopicFilter, size: u32) -> bool {
        self.receivers.sessions.get(slot).is_some_and(|session| {
            session.maximum_packet_size().is_none_or(|max| max > size)
                && self.rights.may_share(session.client(), filter)
        })
    }

    /// A connected consumer that accepts a QoS 0 message of `size` bytes, preferably `chosen`. The size is checked in advance, because a
    /// QoS 0 message cannot be reassigned later.
    pub(crate) fn consumer_for_qos0(
        &self,
        id: GroupId,
        chosen: SessionSlot,
        size: u32,
    ) -> Option<SessionSlot> {
        let group = self.receivers.groups.get(id)?;
        let consumers = self.receivers.sessions.consumers().of(&group.filter)?;
        large_enough(size, |size| {
            let is_allowed = |slot| self.takes_share(slot, &group.filter, size);
            if is_allowed(chosen) {
                return Some(chosen);
            }
            match consumers.choose_for_qos0(
                chosen,
                |origin| self.cluster.proposal_cursors.alive(origin),
                is_allowed,
            ) {
                ConsumerChoice::SendQos0(other) => Some(other),
                ConsumerChoice::Begin(_) | ConsumerChoice::Wait | ConsumerChoice::Nobody => None,
            }
        })
    }

    /// Puts a group's message into a consumer's own queue. Returns false if that queue is full.
    fn queue_for_consumer(
        &mut self,
        id: GroupId,
        slot: SessionSlot,
        delivery: &Delivery,
        effects: &mut Effects,
    ) -> bool {
        let load = QueueLoad::new(1, delivery.size);
        // The message is stored already, so a queue that drops nothing takes it beyond its limit.
        let keeps = !self.cluster.replays(OldRule::BeforeKeepDropsNothing)
            && self.ledger().limits(QueueName::Session(slot)).when_full == WhenQueueFull::Keep;
        if !keeps && let Some(limit) = self.queues().queue_limit(QueueName::Session(slot), load, 0, effects) {
            self.queues().count_overflow(QueueName::Session(slot), limit, 1);
            return false;
        }
        let filter = self.receivers.groups.change(id, |group| {
            group.cursor = slot;
            group.filter.clone()
        });
        let Some((session, filter)) = self.receivers.sessions.get(slot).zip(filter) else { return false };
        let Some(subscription) = session.filters.get(&filter) else { return false };
        let delivery = Delivery { passed_on: true, ..delivery.clone().for_consumer(subscription) };
        let to = self.cluster.live(session);
        if (to.is_none() || !session.outbound.can_send_at_once())
            && self.ledger().spills(QueueName::Session(slot))
        {
            let handle = self.queues().copy_for_backlogs(delivery.handle, delivery.size, effects);
            self.store.messages.release(delivery.handle, effects);
            self.queues().spill(QueueName::Session(slot), Delivery { handle, ..delivery }, false, effects);
        } else {
            self.receivers.sessions.deliver(slot, delivery, to, self.cluster.time, effects);
        }
        true
    }
}
