//! The room in a queue that belongs to publishers who wait for it, and whether there is enough for the next of them.

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::session::Session;
use crate::receivers::waiters::{LAST_PLACE, Line, Place};
use crate::values::amount::Amount;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::LogIndex;
use crate::values::waiting::{Leeway, Obstacle, Wait, WaitStep};

/// So many of the largest messages at shared limits have room kept for them. Smaller ones find room sooner by themselves.
const MAX_LARGE_WAITERS: usize = 8;

/// What a message may claim beside those that wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Standing {
    place: Place,
    /// Whether the room that is kept for those who were called is also this message's.
    is_called: bool,
    pub(crate) leeway: Leeway,
}

impl Standing {
    /// A message that has not waited.
    pub(crate) const NEWCOMER: Self = Self { place: LAST_PLACE, is_called: false, leeway: Leeway::None };

    /// A message that cannot wait in a line, and so takes any room that there is.
    pub(crate) const AHEAD: Self = Self::ahead(Leeway::None);

    pub(crate) const fn ahead(leeway: Leeway) -> Self {
        Self { place: (LogIndex(0), SessionSlot(0)), is_called: true, leeway }
    }

    pub(crate) fn of_waiter(slot: SessionSlot, wait: &Wait) -> Self {
        if wait.leeway == Leeway::UpToBudget {
            return Self::ahead(wait.leeway);
        }
        let is_called = matches!(wait.step, WaitStep::Called { .. } | WaitStep::Passing);
        Self { place: (wait.place, slot), is_called, leeway: wait.leeway }
    }
}

impl Ledger<'_> {
    /// The limit at which `load` has to wait because others have waited longer for the same room.
    pub(crate) fn limit_behind_others(
        &self,
        name: QueueName,
        load: QueueLoad,
        standing: Standing,
    ) -> Option<Limit> {
        let waiters = &self.receivers.waiters;
        if waiters.is_empty() {
            return None;
        }
        let line = Line::Queue(name);
        if let Some(first) = waiters.first_in(line)
            && first < standing.place
        {
            return self.receivers.wait_of(first.1)?.obstacle.limit();
        }
        if standing.is_called {
            return None;
        }
        let promised = waiters.promised_in(line);
        if promised.messages > 0
            && let Some(excess) = self.excess(name, load.plus(promised), 0)
        {
            return Some(excess.limit);
        }
        let mut larger = waiters.largest_at_shared_limits().take(MAX_LARGE_WAITERS);
        larger.find_map(|place| self.limit_behind_larger(name, load, standing, place))
    }

    /// At a limit that queues share, small messages for one queue would take all room before it is enough for a large message to another.
    /// So a queue leaves room for an older, larger message to a queue that holds no more than itself.
    fn limit_behind_larger(
        &self,
        name: QueueName,
        load: QueueLoad,
        standing: Standing,
        place: Place,
    ) -> Option<Limit> {
        let wait = self.receivers.wait_of(place.1)?;
        let Obstacle::Queue(other, limit) = wait.obstacle else { return None };
        if place >= standing.place || wait.message.size <= load.size {
            return None;
        }
        let user_of = |name| self.session(name).map(|session| session.user);
        let is_same_room = limit == Limit::BacklogBudget
            || limit == Limit::TenantStorage && self.tenant_of(name) == self.tenant_of(other)
            || limit == Limit::UserQueue && user_of(name) == user_of(other);
        if !is_same_room || self.size_charged_to(name).weight() < self.size_charged_to(other).weight().max(1)
        {
            return None;
        }
        let both = load.plus(Amount::of_equal_messages(1, wait.message.size));
        (self.excess(name, both, 0)?.limit == limit).then_some(limit)
    }

    /// Whether the obstacle of a waiter has room for `count` messages like its first, beside the room that is kept for others. This is
    /// quick, since it neither matches the topic nor frees anything.
    pub(crate) fn has_room_for_waiter(&self, slot: SessionSlot, count: u64) -> bool {
        let Some(session) = self.receivers.sessions.get(slot) else { return false };
        let Some(wait) = &session.wait else { return false };
        let waiters = &self.receivers.waiters;
        let line = Line::of(wait.obstacle, session);
        // The one message of a receiver that keeps up does not come out of what the others share.
        let has_own_room =
            matches!(wait.obstacle, Obstacle::Queue(name, Limit::BacklogBudget) if self.keeps_up(name));
        let promised =
            if has_own_room { waiters.promised_in(line) } else { waiters.promised_at(wait.obstacle, line) };
        self.has_room_beside(promised, session, wait, count)
    }

    /// Whether the obstacle of a waiter is full even without the room that is kept for others.
    pub(crate) fn is_obstacle_full(&self, slot: SessionSlot) -> bool {
        let Some(session) = self.receivers.sessions.get(slot) else { return false };
        session.wait.as_ref().is_some_and(|wait| !self.has_room_beside(Amount::default(), session, wait, 1))
    }

    fn has_room_beside(&self, promised: Amount, session: &Session, wait: &Wait, count: u64) -> bool {
        let size = wait.message.size;
        match wait.obstacle {
            Obstacle::Queue(name, _) => {
                // An empty queue takes a message of any size.
                let is_idle =
                    count == 1 && promised.messages == 0 && self.size_charged_to(name).messages == 0;
                let load = QueueLoad::new(count, size).plus(promised).with_leeway(wait.leeway);
                is_idle || self.excess(name, load, 0).is_none()
            }
            Obstacle::Retained(_) => {
                let others = promised.plus(Amount::of_equal_messages(count.saturating_sub(1), size));
                let retained = &self.store.retained;
                retained
                    .exceeded_limit(&wait.message.topic, size, session.user, others, self.settings)
                    .is_none()
            }
            Obstacle::Disk => !self.cluster.proposal_cursors.short_of_disk(),
            // Their room cannot be counted in advance, so one waiter tries at a time.
            Obstacle::Delayed(_) | Obstacle::Keys => promised.messages == 0,
        }
    }
}
