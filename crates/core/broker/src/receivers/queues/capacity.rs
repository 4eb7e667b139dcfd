//! Makes space for new messages in a queue that has reached a limit. Expired messages are removed first, and then other messages may be
//! evicted (`eviction.rs`).

use crate::receivers::ledger::limits::{Excess, QueueLoad};
use crate::receivers::queues::Queues;
use crate::values::amount::Amount;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::QueueName;

/// The maximum number of evictions for one new message. If more are needed, later messages continue the work.
pub(crate) const MAX_EVICTIONS: u32 = 64;

impl Queues<'_> {
    /// Tries to make space for `load` by expiry and eviction. Returns the limit that still rejects the messages, or `None` if they may be
    /// queued. `others` is the number of messages that other sessions of the same user are about to get.
    pub(crate) fn queue_limit(
        &mut self,
        name: QueueName,
        load: QueueLoad,
        others: u64,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let (mut steps, mut evictions, mut size_before) = (load.count, 0, None);
        loop {
            let excess = self.ledger().excess(name, load, others)?;
            if excess.limit == Limit::TenantStorage {
                self.counts.at_quotas.note(excess.limit, self.ledger().tenant_of(name), self.cluster.time);
            }
            // If the limit covers several queues, removing an expired message from another queue can help too.
            let expires = |queues: &mut Self, effects: &mut Effects| match (name, excess.limit) {
                (QueueName::Session(slot), Limit::SessionQueue) => queues.expire_of_session(slot, effects),
                (QueueName::Group(id), Limit::SharedQueue) => queues.expire_of_group(id, effects),
                _ => queues.expire_next(effects),
            };
            if evictions == 0 && self.take_expiry_step(&mut steps) && expires(self, effects) {
                continue;
            }
            if self.cluster.replays(OldRule::BeforeBacklogs) || !self.ledger().could_take(name, load) {
                return Some(excess.limit);
            }
            if excess.limit == Limit::TenantStorage && !self.cluster.replays(OldRule::BeforeTenantIsolation) {
                let (ledger, bytes) = (self.ledger(), self.ledger().size_charged_to(name).bytes);
                if ledger.is_beyond_quota(ledger.tenant_of(name), load.size) {
                    return Some(excess.limit);
                }
                // What a queue has dropped becomes free only when the others have dropped it too. Meanwhile it uses its headroom.
                let has_swapped = bytes + u64::from(load.size) <= *size_before.get_or_insert(bytes);
                if has_swapped
                    && ledger.tenant_of(name).is_some_and(|tenant| {
                        ledger.surplus_of(tenant) > 0
                            && ledger.over_quota(tenant, QueueLoad::new(0, 0), 0).is_none()
                    })
                {
                    return None;
                }
            }
            if !self.evict_for(name, excess, effects) {
                let is_taken = !self.cluster.replays(OldRule::BeforeSharedBytes)
                    && self.takes_newest_anyway(name, excess, load.size, effects);
                return (!is_taken).then_some(excess.limit);
            }
            evictions += 1;
            if evictions == MAX_EVICTIONS {
                return None;
            }
        }
    }

    /// Evicts as much from a queue as one new message of `size` bytes takes. What has moved there beyond its limit keeps its room.
    pub(crate) fn evict_for_one(
        &mut self,
        name: QueueName,
        excess: Excess,
        size: u32,
        effects: &mut Effects,
    ) {
        let rest = self.ledger().size_charged_to(name).bytes.saturating_sub(excess.by.bytes.min(size.into()));
        for _ in 0..MAX_EVICTIONS {
            let by = Amount { messages: 1, bytes: 0 };
            if !self.evict_from(name, Excess { by, ..excess }, effects)
                || self.ledger().size_charged_to(name).bytes <= rest
            {
                return;
            }
        }
    }

    /// Limits how many expired messages are removed to make space, and returns whether one more may be. `steps` allows one removal per new
    /// message. New messages may be larger than expired ones, so further removals are charged to the log entry's work limit.
    fn take_expiry_step(&mut self, steps: &mut u64) -> bool {
        if *steps > 0 {
            *steps -= 1;
            return true;
        }
        let left = self.counts.work_left.checked_sub(1);
        self.counts.work_left = left.unwrap_or(0);
        left.is_some()
    }

    /// Records that `count` messages were dropped because of this limit.
    pub(crate) fn count_overflow(&mut self, queue: QueueName, limit: Limit, count: u64) {
        self.counts.counters.overflowed += count;
        self.counts.counters.reached.count(limit);
        if limit == Limit::TenantStorage {
            self.counts.at_quotas.dropped += count;
            self.counts.at_quotas.note(limit, self.ledger().tenant_of(queue), self.cluster.time);
        }
        match queue {
            QueueName::Session(slot) => {
                self.receivers.sessions.change(slot, |session| session.overflowed += count)
            }
            QueueName::Group(id) => self.receivers.groups.change(id, |group| group.overflowed += count),
        };
    }
}
