//! Makes room in the budget by drops that free some (`receivers/ledger/freeing.rs` finds them).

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

/// A search first looks at so many slices of each receiver. That is enough where queues hold the same messages.
const SHALLOW: usize = 2;

/// A search that found nothing pauses for a millisecond after so many steps, which take a small part of that time.
const STEPS_IN_A_MILLISECOND: u64 = 256;

/// A search frees so many bytes for each step, so that the next messages need none.
const BYTES_FOR_A_STEP: u64 = 64;

/// It frees no more than this part of the budget in advance.
const ADVANCE_PART: u64 = 64;

impl Queues<'_> {
    /// Frees some of the budget for the queue `name`: from clearly larger receivers, or else by its own oldest messages.
    pub(crate) fn free_budget_for(&mut self, name: QueueName, excess: Excess, effects: &mut Effects) -> bool {
        let ledger = self.ledger();
        let (rule, claim) = (ledger.limits(name).when_full, ledger.claim_of(name));
        self.free_budget(claim, excess, effects)
            || (rule == WhenQueueFull::DropOldest && self.drop_own_oldest(name, claim, excess, effects))
    }

    /// If others keep the queue's oldest messages, those cost no room. It first uses what is left of the budget. Then it claims room like a
    /// queue that has only its newer messages.
    fn drop_own_oldest(
        &mut self,
        name: QueueName,
        claim: Claim,
        excess: Excess,
        effects: &mut Effects,
    ) -> bool {
        let ledger = self.ledger();
        if ledger.frees_alone(name) {
            return self.shed(name, excess, effects);
        }
        let (weight, all) = (ledger.size(name).weight(), ledger.usage());
        let with_equals = Claim { oldest_above: weight - weight / 4, ..claim };
        // The excess has the eighth that the queue would leave to the others.
        let is_full = excess.by.bytes + all.budget.unwrap_or(0) / ADVANCE_PART > weight / LEFT_FOR_OTHERS;
        let deep = |ledger: Ledger<'_>| {
            is_full.then(|| Claim {
                above: ledger.newer_weight(name).map_or(claim.above, clearly_above),
                ..with_equals
            })
        };
        self.drop_jointly(with_equals, deep, excess, effects)
    }

    /// Drops messages of the largest owner if that frees room, and otherwise whatever does within the claim.
    pub(crate) fn free_budget(&mut self, claim: Claim, excess: Excess, effects: &mut Effects) -> bool {
        self.ledger().budget_losers(claim).into_iter().any(|(loser, claim)| {
            if self.ledger().frees_alone(loser) {
                return self.shed(loser, excess, effects);
            }
            self.drop_jointly(claim, |_| Some(claim), excess, effects)
        })
    }

    /// Searches the ends of the queues for the claim, and then all of them for the `deep` claim, if there is one.
    fn drop_jointly(
        &mut self,
        claim: Claim,
        deep: impl FnOnce(Ledger<'_>) -> Option<Claim>,
        excess: Excess,
        effects: &mut Effects,
    ) -> bool {
        let (now, tenant) = (self.cluster.time, claim.tenant.map(|(tenant, _)| tenant));
        let pause = self.store.room.pause(tenant, now);
        if pause.is_some_and(|pause| {
            claim.oldest_above >= pause.from_weight && (pause.holds_for_keeping || !claim.keeps)
        }) {
            return false;
        }
        let (mut drops, mut steps) = self.ledger().joint_drops(claim, SHALLOW);
        if drops.is_empty()
            && let Some(deep) = deep(self.ledger())
        {
            (drops, steps) = self.ledger().joint_drops(deep, usize::MAX);
        }
        if drops.is_empty() {
            if steps >= STEPS_IN_A_MILLISECOND {
                let next = SearchPause {
                    until: Timestamp(now.0 + steps / STEPS_IN_A_MILLISECOND),
                    from_weight: (claim.oldest_above / 3 * 2)
                        .min(pause.map_or(u64::MAX, |pause| pause.from_weight)),
                    holds_for_keeping: claim.keeps || pause.is_some_and(|pause| pause.holds_for_keeping),
                };
                self.store.room.begin_pause(tenant, next, now);
            }
            return false;
        }
        let before = self.ledger().usage();
        let wanted =
            excess.by.bytes.max((steps * BYTES_FOR_A_STEP).min(before.budget.unwrap_or(0) / ADVANCE_PART));
        for holders in drops {
            holders.into_iter().for_each(|(name, places)| self.drop_places(name, &places, effects));
            if self.ledger().usage().used + wanted <= before.used {
                break;
            }
        }
        true
    }

    /// A queue that drops its oldest messages has found no drop that frees room. Returns whether it takes a new message all the same.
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
        // Others hold its messages, so it takes no room from them by its size.
        let all = ledger.usage();
        if all.budget.is_some_and(|budget| all.used + u64::from(size) < budget) {
            return true;
        }
        // No sample tells who else holds the messages of a short queue. It swaps old for new, and does not grow.
        let can_swap = ledger
            .slices(name)
            .next()
            .is_some_and(|slice| slice.shared.is_none() && slice.weight > size.into());
        can_swap
            && self.shed(name, Excess { by: Amount { messages: 1, bytes: size.into() }, ..excess }, effects)
    }

    fn drop_places(&mut self, name: QueueName, places: &Range<u64>, effects: &mut Effects) {
        let in_memory = |queues: &Self| {
            queues
                .receivers
                .queue(name)
                .and_then(|queue| queue.items_at(places.start).next())
                .is_some_and(|(place, _)| place == places.start)
        };
        let ledger = self.ledger();
        // A stream has no gaps, and its readers are told only of losses at the ends of their queues.
        if ledger.kind(name) == ReceiverKind::Stream
            || ledger.session(name).is_some_and(|session| !session.outbound.cursors.0.is_empty())
        {
            let run =
                Excess { limit: Limit::BacklogBudget, by: Amount { messages: u64::MAX, bytes: u64::MAX } };
            let on_disk = |queues: &Self| {
                queues
                    .receivers
                    .backlog(name)
                    .is_some_and(|all| all.has(places.start) || all.has(places.end - 1))
            };
            while (in_memory(self) || on_disk(self)) && self.shed(name, run, effects) {}
            return;
        }
        let dropped = self.shorten(name, effects, |queues, effects| {
            if in_memory(queues) {
                return queues.drop_queued(name, places.start, effects);
            }
            let next = || {
                queues.drop_from_backlog(name, |queue| queue.change_backlog(|all| all.drop_within(places)))
            };
            core::iter::repeat_with(next).take_while(|dropped| *dropped > 0).sum()
        });
        self.count_given_way(name, Limit::BacklogBudget, dropped, effects);
    }
}
