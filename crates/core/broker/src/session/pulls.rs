//! Messages that a session can take from its groups, oldest first.
//!
//! Handles count up in publishing order, so the lowest first message has waited longest. Neither the session's own queue nor one of its
//! groups can starve the others.

use alloc::collections::BTreeSet;

use crate::faults::FaultKind;
use crate::session::filters::Filters;
use crate::session::pump_context::{PumpContext, Subscriber};
use crate::session::queue::Delivery;
use crate::shared::consumers::keeps;
use crate::shared::table::Groups;
use crate::{GroupId, GroupSource, MessageHandle, SessionSlot};

/// The groups of one session that have waiting messages.
#[derive(Debug)]
pub(crate) struct Pulls<'a> {
    slot: SessionSlot,
    groups: &'a mut Groups,
    filters: &'a Filters,
    /// The first message of each group.
    fronts: BTreeSet<(MessageHandle, GroupId)>,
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
    /// Looks at each group of the session once; `Settings::maximum_shared_subscriptions` bounds their number.
    pub(crate) fn new(slot: SessionSlot, subscriber: &Subscriber<'a>, groups: &'a mut Groups) -> Self {
        let filters = subscriber.filters;
        let mut fronts = BTreeSet::new();
        if groups.waiting().0 > 0 {
            for (filter, _) in filters.shared().filter(|(_, subscription)| keeps(subscription)) {
                let id = groups.find(filter);
                let id = groups.faults.expect(id, FaultKind::Group);
                let front = id.and_then(|id| Some((groups.get(id)?.front()?.handle, id)));
                fronts.extend(front.filter(|_| subscriber.may_share(filter)));
                id.into_iter().for_each(|id| groups.pull(id));
            }
        }
        Self { slot, groups, filters, fronts }
    }

    /// Takes the message that has waited longest, if it has waited longer than `own`.
    pub(crate) fn next(&mut self, own: Option<MessageHandle>, context: &mut PumpContext<'_>) -> PullOutcome {
        let now = context.now;
        while let Some((handle, id)) = self.fronts.first().copied() {
            if own.is_some_and(|own| own < handle) {
                return PullOutcome::Nothing;
            }
            let (slot, filters) = (self.slot, self.filters);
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
            self.fronts.remove(&(handle, id));
            self.fronts.extend(next.map(|next| (next, id)));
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
