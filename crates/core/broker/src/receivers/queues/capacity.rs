//! Whether a queue has room: by its own limits, by those of its user, and by the budget. Expired messages are removed first, and then a
//! queue may give way (`receivers/queues/eviction.rs`).

use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::queues::Queues;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::receiver::QueueName;

/// Most times that others give way for one message. Later messages continue the work.
pub(crate) const GIVING_WAY: u32 = 64;

impl Queues<'_> {
    /// The limit that keeps messages out of a queue, after room was made. `others` counts messages that other sessions of the same user
    /// are about to get.
    pub(crate) fn queue_limit(
        &mut self,
        name: QueueName,
        load: QueueLoad,
        others: u64,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let (mut steps, mut given_way) = (load.count, 0);
        loop {
            let excess = self.ledger().excess(name, load, others)?;
            // For a limit of many queues, an expired message may be in another one.
            let expires = |queues: &mut Self, effects: &mut Effects| match (name, excess.limit) {
                (QueueName::Session(slot), Limit::SessionQueue) => queues.expire_of_session(slot, effects),
                (QueueName::Group(id), Limit::SharedQueue) => queues.expire_of_group(id, effects),
                _ => queues.expire_next(effects),
            };
            if given_way == 0 && self.may_make_room(&mut steps) && expires(self, effects) {
                continue;
            }
            if !self.cluster.has(Capability::Backlogs) || !self.ledger().could_take(name, load) {
                return Some(excess.limit);
            }
            if !self.give_way(name, excess, effects) {
                let is_taken = self.cluster.has(Capability::SharedBytes)
                    && self.takes_newest_anyway(name, excess, load.size, effects);
                return (!is_taken).then_some(excess.limit);
            }
            given_way += 1;
            if given_way == GIVING_WAY {
                return None;
            }
        }
    }

    /// Whether one more expired message may be removed to make room: always one for each new message, and further ones with this entry's
    /// spare work, since the new messages may be larger.
    fn may_make_room(&mut self, steps: &mut u64) -> bool {
        if *steps > 0 {
            *steps -= 1;
            return true;
        }
        let left = self.counts.spare.checked_sub(1);
        self.counts.spare = left.unwrap_or(0);
        left.is_some()
    }

    /// Records that `count` messages were dropped because of this limit.
    pub(crate) fn count_overflow(&mut self, queue: QueueName, limit: Limit, count: u64) {
        self.counts.counters.overflowed += count;
        self.counts.counters.reached.count(limit);
        match queue {
            QueueName::Session(slot) => {
                self.receivers.sessions.change(slot, |session| session.overflowed += count)
            }
            QueueName::Group(id) => self.receivers.groups.change(id, |group| group.overflowed += count),
        };
    }
}
