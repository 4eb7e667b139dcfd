//! Frees disk budget when queues share messages, by evicting the same messages from all queues that hold them.
//! `receivers/ledger/freeing.rs` searches for such messages.

use core::ops::Range;

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::freeing::Claim;
use crate::receivers::ledger::largest::clearly_above;
use crate::receivers::ledger::limits::{Excess, LEFT_FOR_OTHERS};
use crate::receivers::queues::Queues;
use crate::stores::budget::SearchPause;
use crate::values::amount::Amount;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, ReceiverKind};
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::Timestamp;

/// The search for messages to evict first looks only at this many ranges of messages at the end of each queue. That is enough when the
/// queues hold the same messages.
const SHALLOW_DEPTH: usize = 2;

/// Limits the time spent on futile searches for messages to evict. After a search finds nothing, searches pause for one millisecond per
/// this many steps taken, which is much longer than the steps took.
const STEPS_PER_PAUSE_MILLISECOND: u64 = 256;

/// An eviction frees this many bytes per step of its search, so that an expensive search is not repeated for the next messages.
const BYTES_PER_STEP: u64 = 64;

/// An eviction frees at most `1 / ADVANCE_PART` of the disk budget in advance for later messages.
const ADVANCE_PART: u64 = 64;

impl Queues<'_> {
    /// Frees disk budget for the queue `name` by evicting from clearly larger receivers. Failing that, a `drop-oldest` queue drops its own
    /// oldest messages. Returns whether anything was evicted.
    pub(crate) fn free_budget_for(&mut self, name: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        let ledger = self.ledger();
        let (rule, claim) = (ledger.limits(name).when_full, ledger.claim_of(name));
        self.free_budget(claim, excess, effects)
            || (rule == WhenQueueFull::DropOldest && self.drop_own_oldest(name, claim, excess, effects))
    }

    /// Makes space for a `drop-oldest` queue, and returns whether anything was evicted. Dropping its oldest messages frees nothing if other
    /// queues hold them too, so queues of similar size then drop them together. If that fails, the queue first uses the rest of the disk
    /// budget. Then it evicts from others as if it held only its newer messages, because the shared older messages cost no extra space.
    fn drop_own_oldest(
        &mut self,
        name: QueueName,
        claim: Claim,
        excess: Excess,
        effects: &mut Effects,
    ) -> bool {
        let ledger = self.ledger();
        if ledger.frees_alone(name) {
            return self.evict_from(name, excess, effects);
        }
        let (weight, all) = (ledger.size_charged_to(name).weight(), ledger.budget_usage());
        let with_equals = Claim { oldest_above: weight - weight / 4, ..claim };
        // `excess` includes the headroom that the queue must leave for others. The budget is full only when that is nearly used up too.
        let is_full = excess.by.bytes + all.budget.unwrap_or(0) / ADVANCE_PART > weight / LEFT_FOR_OTHERS;
        let deep = |ledger: Ledger<'_>| {
            is_full.then(|| Claim {
                above: ledger.newer_weight(name).map_or(claim.above, clearly_above),
                ..with_equals
            })
        };
        self.drop_jointly(with_equals, deep, excess, effects)
    }

    /// Frees disk budget by evicting from the largest receiver above the thresholds in `claim`. If other queues hold the same messages,
    /// that frees nothing, so it searches for messages that all their queues can drop. Returns whether anything was evicted.
    pub(crate) fn free_budget(&mut self, claim: Claim, excess: Excess, effects: &mut Effects) -> bool {
        self.ledger().budget_victims(claim).into_iter().any(|(victim, claim)| {
            if self.ledger().frees_alone(victim) {
                return self.evict_from(victim, excess, effects);
            }
            self.drop_jointly(claim, |_| Some(claim), excess, effects)
        })
    }

    /// Evicts messages from all queues that share them, so that their space becomes free. Returns whether any were found. The first pass
    /// searches only the ends of the queues. If it finds nothing, a second pass searches the whole queues with the thresholds that `deep`
    /// returns, if any.
    fn drop_jointly(
        &mut self,
        claim: Claim,
        deep: impl FnOnce(Ledger<'_>) -> Option<Claim>,
        excess: Excess,
        effects: &mut Effects,
    ) -> bool {
        let (now, tenant) = (self.cluster.time, claim.tenant.map(|(tenant, _)| tenant));
        let pause = self.store.budget.active_eviction_backoff(tenant, now);
        if pause.is_some_and(|pause| {
            claim.oldest_above >= pause.from_weight && (pause.applies_to_lossless || !claim.keeps)
        }) {
            return false;
        }
        let (mut drops, mut steps) = self.ledger().find_evictions(claim, SHALLOW_DEPTH);
        if drops.is_empty()
            && let Some(deep) = deep(self.ledger())
        {
            (drops, steps) = self.ledger().find_evictions(deep, usize::MAX);
        }
        if drops.is_empty() {
            if steps >= STEPS_PER_PAUSE_MILLISECOND {
                let next = SearchPause {
                    until: Timestamp(now.0 + steps / STEPS_PER_PAUSE_MILLISECOND),
                    from_weight: (claim.oldest_above / 3 * 2)
                        .min(pause.map_or(u64::MAX, |pause| pause.from_weight)),
                    applies_to_lossless: claim.keeps || pause.is_some_and(|pause| pause.applies_to_lossless),
                };
                self.store.budget.begin_eviction_backoff(tenant, next, now);
            }
            return false;
        }
        let before = self.ledger().budget_usage();
        let wanted =
            excess.by.bytes.max((steps * BYTES_PER_STEP).min(before.budget.unwrap_or(0) / ADVANCE_PART));
        for holders in drops {
            holders.into_iter().for_each(|(name, positions)| self.drop_positions(name, &positions, effects));
            if self.ledger().budget_usage().used + wanted <= before.used {
                break;
            }
        }
        true
    }

    /// Decides whether a `drop-oldest` queue accepts a new message although no eviction could free disk budget. May drop the queue's oldest
    /// messages in exchange.
    pub(crate) fn takes_newest_anyway(
        &mut self,
        name: QueueName,
        excess: Excess,
        size: u32,
        effects: &mut Effects,
    ) -> bool {
        let ledger = self.ledger();
        if excess.limit != Limit::BacklogBudget || ledger.limits(name).when_full != WhenQueueFull::DropOldest
        {
            return false;
        }
        // Other queues hold the same messages, so this queue takes no space from them. It need not leave any of the budget free.
        let all = ledger.budget_usage();
        if all.budget.is_some_and(|budget| all.used + u64::from(size) < budget) {
            return true;
        }
        // A short on-disk queue has no reference counts, so it is unknown which other queues hold its messages. It drops old messages in
        // exchange for the new message, and so at least does not grow.
        let can_swap = ledger
            .slices(name)
            .next()
            .is_some_and(|slice| slice.shared.is_none() && slice.weight > size.into());
        can_swap
            && self.evict_from(
                name,
                Excess { by: Amount { messages: 1, bytes: size.into() }, ..excess },
                effects,
            )
    }

    fn drop_positions(&mut self, name: QueueName, positions: &Range<u64>, effects: &mut Effects) {
        let in_memory = |queues: &Self| {
            queues
                .receivers
                .queue(name)
                .and_then(|queue| queue.items_at(positions.start).next())
                .is_some_and(|(position, _)| position == positions.start)
        };
        let ledger = self.ledger();
        // A stream cannot lose messages in the middle, and its readers can recover only from losses at the ends of their queues. So evict
        // from the end until the requested positions are gone.
        if ledger.kind(name) == ReceiverKind::Stream
            || ledger.session(name).is_some_and(|session| !session.outbound.cursors.0.is_empty())
        {
            let run =
                Excess { limit: Limit::BacklogBudget, by: Amount { messages: u64::MAX, bytes: u64::MAX } };
            let on_disk = |queues: &Self| {
                queues
                    .receivers
                    .backlog(name)
                    .is_some_and(|all| all.contains(positions.start) || all.contains(positions.end - 1))
            };
            while (in_memory(self) || on_disk(self)) && self.evict_from(name, run, effects) {}
            return;
        }
        let dropped = self.shorten(name, effects, |queues, effects| {
            if in_memory(queues) {
                return queues.drop_queued(name, positions.start, effects);
            }
            let next = || {
                queues.drop_from_backlog(name, |queue| {
                    queue.change_backlog(|all| all.drop_newest_run_starting_in(positions))
                })
            };
            core::iter::repeat_with(next).take_while(|dropped| *dropped > 0).sum()
        });
        self.count_evicted(name, Limit::BacklogBudget, dropped, effects);
    }
}
