//! Which queue loses messages when there is no room, and their removal.
//!
//! At the budget and at a user's limit the longest queue gives way first, so that a forgotten subscriber costs nobody else a message.

use super::summary::Amount;
use crate::session::queue::Queue;
use crate::session::queue::room::Excess;
use crate::{
    Broker, Effect, Effects, Limit, MessageHandle, QueueName, RouteChange, Undelivered, Weakness,
    WhenQueueFull,
};

/// Most of the longest queues that are asked to give way for one message. Only those that keep say no, and links are fewer.
const ASKED: usize = 256;

/// For a queue that keeps, any queue above this part of the budget gives way too, even if it is shorter.
const LARGE_PART: u64 = 4;

/// A queue that is read and lighter than this is in no index of sizes: its size changes with every message.
const LIGHT: u64 = 256 << 10;

/// The place of a queue in an index of sizes, in eight steps for each doubling; 0 if it has none.
pub(crate) fn size_class(queue: &Queue, is_read: bool) -> u32 {
    let weight = queue.size().weight();
    if weight == 0 || (is_read && weight < LIGHT && queue.backlog().is_none()) {
        return 0;
    }
    let doublings = weight.ilog2();
    doublings * 8 + u32::try_from((weight >> doublings.saturating_sub(3)) & 7).unwrap_or(0)
}

impl Broker {
    /// Sessions and groups with the longest queues, about the longest first.
    pub(crate) fn longest(&self) -> impl Iterator<Item = QueueName> {
        let mut sessions = self.sessions.indexes().by_size().iter().rev().peekable();
        let mut groups = self.groups.by_size().iter().rev().peekable();
        core::iter::from_fn(move || match (sessions.peek(), groups.peek()) {
            (Some((one, _)), Some((other, _))) if one < other => {
                groups.next().map(|(_, id)| QueueName::Group(*id))
            }
            (Some(_), _) => sessions.next().map(|(_, slot)| QueueName::Session(*slot)),
            (None, _) => groups.next().map(|(_, id)| QueueName::Group(*id)),
        })
    }

    /// Drops some messages to make room in the queue `name`; false if no queue gives way.
    pub(crate) fn give_way(&mut self, name: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        if excess.limit == Limit::BacklogBudget
            && self.stream_gives_way(excess.by.bytes, self.stream_to_beat(name))
        {
            return true;
        }
        let drops_own = || (self.limits_of(name).when_full == WhenQueueFull::DropOldest).then_some(name);
        let Some(loser) = self.longer_queue(name, excess.limit).or_else(drops_own) else { return false };
        let is_oldest = self.limits_of(loser).when_full == WhenQueueFull::DropOldest;
        let Some(queue) = self.queue(loser) else { return false };
        let (head, has_backlog) = (queue.places(), queue.backlog().is_some());
        let in_memory = match (head.is_empty(), is_oldest) {
            (false, true) => Some(head.start),
            (false, false) if !has_backlog => Some(head.end - 1),
            _ => None,
        };
        let dropped = self.shorten(loser, effects, |broker, effects| match in_memory {
            Some(place) => broker.remove_queued(loser, place).map_or(0, |handle| {
                broker.messages.release(handle, effects);
                1
            }),
            None if is_oldest => broker
                .drop_from_backlog(loser, |queue| queue.change_backlog(|all| all.drop_oldest(excess.by))),
            None => {
                broker.drop_from_backlog(loser, |queue| queue.change_backlog(crate::Backlog::drop_newest))
            }
        });
        if dropped > 0 && !self.weaknesses.has(Weakness::GivingWayUncounted) {
            self.count_overflow(loser, excess.limit, dropped);
            self.count_undelivered(loser, Undelivered::QueueFull, dropped, effects);
        }
        dropped > 0
    }

    /// A stream that is larger than this gives way for the queue `name`. For one that keeps, any stream does: history counts less than an
    /// acknowledged message that nobody has got.
    fn stream_to_beat(&self, name: QueueName) -> u64 {
        let keeps = self.limits_of(name).when_full == WhenQueueFull::Keep;
        self.longest()
            .next()
            .filter(|_| !keeps)
            .and_then(|longest| self.queue(longest))
            .map_or(0, |queue| queue.size().weight())
    }

    /// The queue that gives way for `name`. It must be clearly longer, or queues of one length would take turns in dropping runs.
    fn longer_queue(&self, name: QueueName, limit: Limit) -> Option<QueueName> {
        let weight = |name| self.queue(name).map_or(0, |queue| queue.size().weight());
        let mut least = weight(name) + weight(name) / 4;
        let rule = |name| self.limits_of(name).when_full;
        if limit == Limit::BacklogBudget {
            if rule(name) == WhenQueueFull::Keep {
                least = least.min(self.backlog_use().budget? / LARGE_PART);
            }
            let mut longer = self.longest().take(ASKED).take_while(|other| weight(*other) > least);
            return longer.find(|other| rule(*other) != WhenQueueFull::Keep);
        }
        let (QueueName::Session(slot), Limit::UserQueue) = (name, limit) else { return None };
        let session = self.sessions.get(slot)?;
        // Absent sessions do not count for a connected one, so their messages would make no room.
        let kinds: &[bool] = if session.connection.is_some() { &[true] } else { &[false, true] };
        let longest_of = |is_connected: &bool| {
            let of_user =
                self.sessions.indexes().of_user_by_size(session.user, *is_connected).map(QueueName::Session);
            let mut longer = of_user.take(ASKED).take_while(|other| weight(*other) > least);
            longer.find(|other| matches!(rule(*other), WhenQueueFull::Drop | WhenQueueFull::DropOldest))
        };
        kinds.iter().filter_map(longest_of).max_by_key(|other| weight(*other))
    }

    /// Removes messages that no reader has taken, and lets a session's reader go on with what is behind them.
    pub(crate) fn shorten<R>(
        &mut self,
        name: QueueName,
        effects: &mut Effects,
        remove: impl FnOnce(&mut Self, &mut Effects) -> R,
    ) -> R {
        let QueueName::Session(slot) = name else { return remove(self, effects) };
        let read = |broker: &Self| {
            let session = broker.sessions.get(slot).filter(|session| session.connection.is_some())?;
            Some((session.outbound.holds_qos0(), session.outbound.queue().first_place()))
        };
        let before = read(self);
        let result = remove(self, effects);
        if let Some(((held_qos0, first), (holds_qos0, first_now))) = before.zip(read(self)) {
            if held_qos0 && !holds_qos0 {
                effects.push(Effect::Route(RouteChange::Drained { session: slot }));
            }
            if first != first_now {
                self.sessions.change(slot, |session| session.unpumped = true);
            }
        }
        result
    }

    /// Removes items from a backlog, and returns their number.
    pub(crate) fn drop_from_backlog(
        &mut self,
        name: QueueName,
        drop: impl FnOnce(&mut Queue) -> Option<Amount>,
    ) -> u64 {
        if self.queue(name).is_none_or(|queue| queue.backlog().is_none()) {
            return 0;
        }
        let dropped = self.change_queue(name, drop).flatten().unwrap_or_default();
        self.room.free(dropped);
        dropped.messages
    }

    fn remove_queued(&mut self, name: QueueName, place: u64) -> Option<MessageHandle> {
        match name {
            QueueName::Session(slot) => self.sessions.remove_queued(slot, place),
            QueueName::Group(id) => self.groups.remove_queued(id, place),
        }
    }
}
