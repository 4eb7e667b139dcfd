//! Lets a session pull messages from the groups of its shared subscriptions, oldest first.
//!
//! Message handles ascend in publishing order, so the message with the lowest handle has waited longest. Always taking that message ensures
//! that neither the session's own queue nor any group starves the others.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::receivers::groups::consumers::is_acknowledged;
use crate::receivers::groups::group::GroupSource;
use crate::receivers::groups::table::Groups;
use crate::receivers::session::pump_context::{PumpContext, Subscriber};
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::faults::FaultKind;
use crate::values::message::MessageHandle;
use crate::values::receiver::{GroupId, SessionSlot};

/// Finds and takes the oldest waiting messages of one session's shared groups.
pub(crate) struct Pulls<'a> {
    slot: SessionSlot,
    groups: &'a mut Groups,
    subscriber: &'a Subscriber<'a>,
    /// The first waiting message of each of the session's shared subscriptions, oldest first. `None` while it is cheaper to find the oldest
    /// in the cluster-wide index of shared subscriptions.
    fronts: Option<BTreeSet<(MessageHandle, GroupId)>>,
    /// The search for the session's oldest shared message first scans the shared subscriptions of the whole cluster. After skipping this
    /// many more unrelated ones, it lists the session's own in `fronts` instead.
    skips_left: u32,
}

/// The result of trying to take a message from a session's shared groups.
#[derive(Debug)]
pub(crate) enum PullOutcome {
    /// A message for this consumer.
    Message(Delivery, GroupSource),
    /// No group has a message, or the first message of the session's own queue has waited longer.
    Nothing,
    /// The next message has expired, and the log entry has no work budget left to drop it.
    OutOfWork,
}

impl<'a> Pulls<'a> {
    /// Prepares to pull messages for a session, and requests the on-disk messages of its shared groups.
    pub(crate) fn new(slot: SessionSlot, subscriber: &'a Subscriber<'a>, groups: &'a mut Groups) -> Self {
        let skips_left = subscriber.filters.shared_len();
        let pulls = Self { slot, groups, subscriber, fronts: None, skips_left };
        let unpulled = pulls.groups.unpulled();
        if !unpulled.is_empty() && pulls.groups.waiting().0 > 0 {
            let subscribed = if length(unpulled.len()) < skips_left.into() {
                Vec::from_iter(unpulled.iter().copied().filter(|id| pulls.subscribed_filter(*id).is_some()))
            } else {
                Vec::from_iter(pulls.subscribed_groups())
            };
            subscribed.into_iter().for_each(|id| pulls.groups.pull(id));
        }
        pulls
    }

    /// The shared groups that the session subscribes to with QoS 1 or 2. `Settings::maximum_shared_subscriptions` bounds their number.
    fn subscribed_groups(&self) -> impl Iterator<Item = GroupId> {
        let filters =
            self.subscriber.filters.shared().filter(|(_, subscription)| is_acknowledged(subscription));
        filters.filter_map(|(filter, _)| self.groups.find(filter))
    }

    /// The filter of a group, if the session subscribes to it with QoS 1 or 2.
    fn subscribed_filter(&self, id: GroupId) -> Option<&TopicFilter> {
        let filter = &self.groups.get(id)?.filter;
        self.subscriber.filters.get(filter).is_some_and(is_acknowledged).then_some(filter)
    }

    fn may_take(&self, id: GroupId) -> bool {
        self.subscribed_filter(id).is_some_and(|filter| self.subscriber.may_share(filter))
    }

    /// The message that has waited longest in the session's groups.
    fn oldest(&mut self) -> Option<(MessageHandle, GroupId)> {
        if self.fronts.is_none() {
            let mut all = self.groups.fronts().iter();
            while self.skips_left > 0 {
                let front = all.next()?;
                if self.may_take(front.1) {
                    return Some(*front);
                }
                self.skips_left -= 1;
            }
            let fronts =
                self.subscribed_groups().filter_map(|id| Some((self.groups.get(id)?.front()?.handle, id)));
            self.fronts = Some(fronts.filter(|(_, id)| self.may_take(*id)).collect());
        }
        self.fronts.as_ref()?.first().copied()
    }

    /// Takes the oldest message of the session's groups, unless `queue_front`, the first message of the session's own queue, is older.
    pub(crate) fn next(
        &mut self,
        queue_front: Option<MessageHandle>,
        context: &mut PumpContext<'_>,
    ) -> PullOutcome {
        let now = context.now;
        while let Some((handle, id)) = self.oldest() {
            if queue_front.is_some_and(|queue_front| queue_front < handle) {
                return PullOutcome::Nothing;
            }
            let (slot, filters) = (self.slot, self.subscriber.filters);
            let out_of_work = context.work.left == 0;
            let popped = self.groups.change(id, |group| {
                let expired = group.front()?.expired(now);
                if expired && out_of_work {
                    return Some(None);
                }
                let delivery = group.pop()?;
                let next = group.front().map(|front| front.handle);
                if !expired {
                    group.cursor = slot;
                }
                Some(Some((delivery, expired, next, filters.get(&group.filter).copied())))
            });
            let popped = self.groups.faults.expect(popped.flatten(), FaultKind::Queue);
            let Some((delivery, expired, next, subscription)) = popped.flatten() else {
                return PullOutcome::OutOfWork;
            };
            if let Some(fronts) = &mut self.fronts {
                fronts.remove(&(handle, id));
                fronts.extend(next.map(|next| (next, id)));
            }
            match subscription {
                Some(subscription) if !expired => {
                    let from = GroupSource { group: id, qos: delivery.qos, retain: delivery.retain };
                    return PullOutcome::Message(delivery.for_consumer(&subscription), from);
                }
                Some(_) | None => {
                    self.groups.faults.require(expired, FaultKind::Subscription);
                    context.work.left = context.work.left.saturating_sub(1);
                    context.work.expired_in_groups.push(id);
                    context.messages.release(delivery.handle, context.effects);
                }
            }
        }
        PullOutcome::Nothing
    }
}
