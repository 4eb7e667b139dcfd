//! Chooses a consumer for each message of a shared group and sends the message. Also removes the groups that have no consumers left.

use alloc::vec::Vec;
use core::cell::RefCell;

use quartet_packet::{QoS, TopicFilter};

use crate::receivers::all::Receivers;
use crate::receivers::groups::consumers::ConsumerChoice;
use crate::receivers::groups::group::GroupSource;
use crate::receivers::queue::Queue;
use crate::receivers::sharing::SharedGroups;
use crate::stores::acl::Rights;
use crate::stores::cluster::ClusterState;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::faults::FaultKind;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::undelivered::Undelivered;

impl SharedGroups<'_> {
    /// Chooses the consumer for the group's next message with this QoS. The group must have consumers.
    pub(crate) fn choose_consumer(&mut self, id: GroupId, qos: QoS) -> ConsumerChoice {
        let found = self.receivers.find_consumer(self.cluster, self.rights, id, qos);
        let choice = found.map(|(choice, denied)| {
            for slot in denied {
                if let Some(group) = self.receivers.groups.get(id) {
                    self.receivers.sessions.deny_consumer(&group.filter, slot, self.rights.version);
                }
            }
            choice
        });
        self.counts.faults.expect(choice, FaultKind::Group).unwrap_or(ConsumerChoice::Nobody)
    }

    /// Sends a group's message to a consumer with a free slot in its window. The consumer's session takes over the
    /// reference to the message.
    pub(crate) fn begin_with_consumer(
        &mut self,
        id: GroupId,
        slot: SessionSlot,
        delivery: Delivery,
        effects: &mut Effects,
    ) {
        let filter = self.receivers.groups.change(id, |group| {
            group.cursor = slot;
            group.filter.clone()
        });
        let to = self.receivers.sessions.get(slot).and_then(|session| self.cluster.live(session));
        let Some((filter, to)) = self.counts.faults.expect(filter.zip(to), FaultKind::Group) else {
            return;
        };
        let now = self.cluster.time;
        let begun = self.receivers.sessions.change(slot, |session| {
            let subscription = session.filters.get(&filter)?;
            let from = GroupSource { group: id, qos: delivery.qos, retain: delivery.retain };
            let delivery = delivery.for_consumer(subscription);
            session.outbound.begin_handshake(delivery, Some(from), to, now, effects);
            Some(())
        });
        self.counts.faults.expect(begun.flatten(), FaultKind::Subscription);
    }

    /// Cleans up the shared groups of a session that has ended, because it may have been their last consumer.
    pub(crate) fn leave_groups(&mut self, slot: SessionSlot) {
        let session = self.receivers.sessions.get(slot);
        let filters = session.into_iter().flat_map(|session| session.filters.shared());
        let filters: Vec<TopicFilter> = filters.map(|(filter, _)| filter.clone()).collect();
        for filter in filters {
            self.settle_group(&filter);
        }
    }

    /// Cleans up a group after a consumer left or lowered its QoS. If no QoS 1 or 2 consumer remains, the waiting messages are given up. If
    /// no consumer remains at all, the group is removed too.
    pub(crate) fn settle_group(&mut self, filter: &TopicFilter) {
        let consumers = self.receivers.sessions.consumers().of(filter);
        let (consumers, acknowledging) = consumers.map_or((0, 0), |consumers| consumers.counts());
        let Some(id) = self.counts.faults.expect(self.receivers.groups.find(filter), FaultKind::Group) else {
            return;
        };
        let waits = self.receivers.groups.get(id).is_some_and(|group| group.has_messages());
        if acknowledging > 0 || (consumers > 0 && !waits) {
            return;
        }
        self.receivers.groups.change(id, |group| {
            group.abandoned = true;
            group.unpumped = false;
        });
        if !waits {
            self.remove_group(id);
        }
        if consumers > 0 {
            self.receivers.groups.begin(filter, self.rights.tenants.of_share(filter));
        }
    }

    fn remove_group(&mut self, id: GroupId) {
        self.receivers.groups.remove(id);
        self.receivers.full_queues.forget(QueueName::Group(id));
    }

    /// Background work: sends the waiting messages of groups to consumers that are ready. Each message uses one unit of `budget`.
    pub(crate) fn pump_groups(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some(id) = self.receivers.groups.first_unpumped() {
            loop {
                let now = self.cluster.time;
                let front = self.receivers.groups.get(id).and_then(|group| group.front());
                // If no message is left in memory, ask for more from disk.
                let Some(expired) = front.map(|front| front.expired(now)) else {
                    self.receivers.groups.pull(id);
                    break;
                };
                let choice = self.choose_consumer(id, QoS::AtLeastOnce);
                let slot = match choice {
                    ConsumerChoice::Begin(slot) => slot,
                    ConsumerChoice::Wait | ConsumerChoice::SendQos0(_) | ConsumerChoice::Nobody => break,
                };
                if *budget == 0 {
                    return;
                }
                *budget -= 1;
                let popped = self.receivers.groups.change(id, |group| group.pop()).flatten();
                let Some(delivery) = self.counts.faults.expect(popped, FaultKind::Queue) else {
                    break;
                };
                if expired {
                    self.queues().count_expired(QueueName::Group(id), 1, effects);
                    self.store.messages.release(delivery.handle, effects);
                } else {
                    self.begin_with_consumer(id, slot, delivery, effects);
                }
            }
            self.receivers.groups.change(id, |group| group.unpumped = false);
        }
    }

    /// Background work: drops the messages of groups without consumers. Each message in memory uses one unit of `budget`.
    pub(crate) fn release_abandoned(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some(id) = self.receivers.groups.first_abandoned() {
            let on_disk = self.queues().drop_from_backlog(QueueName::Group(id), Queue::drop_backlog);
            self.counts.counters.abandoned += on_disk;
            self.queues().count_undelivered(QueueName::Group(id), Undelivered::NoMember, on_disk, effects);
            while let Some(delivery) = {
                if *budget == 0 {
                    return;
                }
                self.receivers.groups.change(id, |group| group.pop()).flatten()
            } {
                *budget -= 1;
                self.counts.counters.abandoned += 1;
                self.queues().count_undelivered(QueueName::Group(id), Undelivered::NoMember, 1, effects);
                self.store.messages.release(delivery.handle, effects);
            }
            self.remove_group(id);
        }
    }
}

impl Receivers {
    /// Chooses the consumer for a shared subscription's next message. Also returns the consumers that were skipped because they lack the
    /// right to read it. `None` if the group does not exist or has no consumers.
    pub(crate) fn find_consumer(
        &self,
        cluster: &ClusterState,
        rights: Rights<'_>,
        id: GroupId,
        qos: QoS,
    ) -> Option<(ConsumerChoice, Vec<SessionSlot>)> {
        let group = self.groups.get(id)?;
        let consumers = self.sessions.consumers().of(&group.filter)?.candidates(rights.version);
        let (alive, denied) = (|origin| cluster.proposal_cursors.alive(origin), RefCell::new(Vec::new()));
        let is_allowed = |slot| {
            let is_allowed = self
                .sessions
                .get(slot)
                .is_some_and(|session| rights.may_share(session.client(), &group.filter));
            denied.borrow_mut().extend((!is_allowed).then_some(slot));
            is_allowed
        };
        let choice = match qos {
            QoS::AtMostOnce => consumers.choose_for_qos0(group.cursor, alive, is_allowed),
            QoS::AtLeastOnce | QoS::ExactlyOnce => {
                consumers.choose(group.cursor, alive, is_allowed, |slot| self.sessions.load(slot))
            }
        };
        Some((choice, denied.into_inner()))
    }
}
