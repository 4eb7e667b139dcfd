//! Releases the messages and subscriptions of sessions that have ended, in bounded steps.

use crate::receivers::queues::Queues;
use crate::receivers::session::outbound::acknowledgements::Released;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::faults::FaultKind;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::undelivered::Undelivered;

impl Queues<'_> {
    /// Releases the subscriptions and messages of ended sessions until the work `budget` is used up.
    pub(crate) fn release_ended(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some(slot) = self.receivers.sessions.indexes().first_ending() {
            if *budget == 0 {
                return;
            }
            self.release_content(slot, budget, effects);
        }
    }

    /// Releases the subscriptions and messages of an ended session, each for one unit of the work `budget`. Frees the session's slot once
    /// nothing is left.
    pub(crate) fn release_content(&mut self, slot: SessionSlot, budget: &mut u32, effects: &mut Effects) {
        let (groups, messages, subscriptions) =
            (&mut self.receivers.groups, &mut self.store.messages, &mut self.receivers.subscriptions);
        let (faults, mut without_group) = (&mut self.counts.faults, 0);
        let released = self.receivers.sessions.change(slot, |session| {
            while *budget > 0 && !session.is_released() {
                *budget -= 1;
                // An ended session has already left its shared subscriptions, so the index of consumers needs no update.
                if let Some(filter) = session.filters.first().cloned() {
                    session.filters.remove(filter.as_bytes());
                    faults.require(subscriptions.remove(&filter, slot), FaultKind::Subscription);
                    let session = slot;
                    effects.push(Effect::Route(RouteChange::Unsubscribed { session, filter }));
                    continue;
                }
                match session.outbound.release_next() {
                    Some(Released::Message(handle)) => messages.release(handle, effects),
                    Some(Released::Back(id, delivery)) => {
                        without_group += u64::from(!groups.give_back(id, delivery, messages, effects))
                    }
                    Some(Released::Nothing) | None => {}
                }
            }
            session.is_released()
        });
        self.count_undelivered(QueueName::Session(slot), Undelivered::NoMember, without_group, effects);
        if released == Some(true) {
            self.receivers.sessions.remove(slot);
            self.receivers.full_queues.forget(QueueName::Session(slot));
        }
    }

    /// Releases as much of an ended session as the current log entry's work limit allows.
    pub(crate) fn release_session(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let mut work_left = self.counts.work_left;
        self.release_content(slot, &mut work_left, effects);
        self.counts.work_left = work_left;
    }
}
