//! Messages that a session can take from its groups, oldest first.
//!
//! Handles count up in publishing order, so the lowest first message has waited longest. Neither the session's own queue nor one of its
//! groups can starve the others.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::receivers::groups::consumers::keeps;
use crate::receivers::groups::group::GroupSource;
use crate::receivers::groups::table::Groups;
use crate::receivers::session::pump_context::{PumpContext, Subscriber};
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::faults::FaultKind;
use crate::values::message::MessageHandle;
use crate::values::receiver::{GroupId, SessionSlot};

/// The groups of one session that have waiting messages.
pub(crate) struct Pulls<'a> {
    slot: SessionSlot,
    groups: &'a mut Groups,
    subscriber: &'a Subscriber<'a>,
    /// The first message of each group of the session. It is listed only when the index of all groups has proved to be the longer way.
    fronts: Option<BTreeSet<(MessageHandle, GroupId)>>,
    /// The groups of other sessions that may still be passed in that index.
    patience: u32,
}

/// The result of a pull.
#[derive(Debug)]
pub(crate) enum PullOutcome {
    /// A message for this consumer.
    Message(Delivery, GroupSource),
    /// There is none, or the session's own queue has waited longer.
    Nothing,
    /// An expired message is next, and the work budget is used up.
    OutOfWork,
}

impl<'a> Pulls<'a> {
    /// Asks for the backlogs of the session's groups.
    pub(crate) fn new(slot: SessionSlot, subscriber: &'a Subscriber<'a>, groups: &'a mut Groups) -> Self {
        let patience = subscriber.filters.shared_len();
        let pulls = Self { slot, groups, subscriber, fronts: None, patience };
        let unpulled = pulls.groups.unpulled();
        if !unpulled.is_empty() && pulls.groups.waiting().0 > 0 {
            let own = if length(unpulled.len()) < patience.into() {
                Vec::from_iter(unpulled.iter().copied().filter(|id| pulls.own_filter(*id).is_some()))
            } else {
                Vec::from_iter(pulls.own_groups())
            };
            own.into_iter().for_each(|id| pulls.groups.pull(id));
        }
        pulls
    }

    /// The groups whose messages wait for this session. `Settings::maximum_shared_subscriptions` bounds their number.
    fn own_groups(&self) -> impl Iterator<Item = GroupId> {
        let filters = self.subscriber.filters.shared().filter(|(_, subscription)| keeps(subscription));
        filters.filter_map(|(filter, _)| self.groups.find(filter))
    }

    /// The filter of a group, if that is one of them.
    fn own_filter(&self, id: GroupId) -> Option<&TopicFilter> {
        let filter = &self.groups.get(id)?.filter;
        self.subscriber.filters.get(filter).is_some_and(keeps).then_some(filter)
    }

    fn may_take(&self, id: GroupId) -> bool {
        self.own_filter(id).is_some_and(|filter| self.subscriber.may_share(filter))
    }

    /// The message that has waited longest in the session's groups.
    fn oldest(&mut self) -> Option<(MessageHandle, GroupId)> {
        if self.fronts.is_none() {
            let mut all = self.groups.fronts().iter();
            while self.patience > 0 {
                let front = all.next()?;
                if self.may_take(front.1) {
                    return Some(*front);
                }
                self.patience -= 1;
            }
            let fronts = self.own_groups().filter_map(|id| Some((self.groups.get(id)?.front()?.handle, id)));
            self.fronts = Some(fronts.filter(|(_, id)| self.may_take(*id)).collect());
        }
        self.fronts.as_ref()?.first().copied()
    }

    /// Takes the message that has waited longest, if it has waited longer than `own`.
    pub(crate) fn next(&mut self, own: Option<MessageHandle>, context: &mut PumpContext<'_>) -> PullOutcome {
        let now = context.now;
        while let Some((handle, id)) = self.oldest() {
            if own.is_some_and(|own| own < handle) {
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
