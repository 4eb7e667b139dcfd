//! The largest owners, for operators.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::receivers::collectors::Collector;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::largest::ASKED;
use crate::receivers::ledger::limits::LEFT_FOR_OTHERS;
use crate::receivers::queue::rules::{QueueLimits, QueueRules};
use crate::stores::user_usage::ANONYMOUS;
use crate::values::amount::{Amount, weight};
use crate::values::receiver::{QueueName, Receiver};
use crate::values::settings::WhenQueueFull;

/// Whom stored bytes belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The bytes wait for this receiver.
    Receiver(Receiver),
    /// The bytes are the delayed messages of this user. The name is empty for all publishers without one.
    Delayed(Arc<str>),
}

/// What one owner has, and may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The owner.
    pub owner: Owner,
    /// The number of the owner's messages.
    pub messages: u64,
    /// The bytes of their topics, properties and payloads.
    pub bytes: u64,
    /// The number of the owner's messages that are not in memory.
    pub on_disk: u64,
    /// The owner's limits.
    pub limits: QueueLimits,
}

impl Holding {
    /// The owner's bytes as the budget counts them.
    #[must_use]
    pub fn weight(&self) -> u64 {
        weight(self.messages, self.bytes)
    }
}

impl Ledger<'_> {
    /// Up to `most` owners, the largest first. Short queues that are being read are left out.
    #[must_use]
    pub fn largest(&self, most: usize) -> Vec<Holding> {
        // The index is coarse, so some more are compared.
        let receivers =
            BTreeSet::from_iter(self.longest().take(most.saturating_mul(4)).chain(self.beyond_queues(most)));
        let delayed = self.store.delayed.largest_users().take(most).map(|user| {
            let Amount { messages, bytes } = self.store.delayed.of_user(user);
            Holding {
                owner: Owner::Delayed(Arc::clone(user)),
                messages,
                bytes,
                on_disk: messages,
                limits: self.delayed_limits(user),
            }
        });
        let all = receivers.into_iter().filter_map(|name| self.holding(name)).chain(delayed);
        let mut all = Vec::from_iter(all.filter(|holding| holding.messages > 0));
        all.sort_by_key(|holding| Reverse(holding.bytes));
        all.truncate(most);
        all
    }

    /// What one receiver has.
    #[must_use]
    pub fn holding(&self, name: QueueName) -> Option<Holding> {
        let (receiver, collector) = match name {
            QueueName::Session(slot) => {
                (self.receivers.sessions.get(slot)?.receiver(), self.receivers.collectors.get(slot))
            }
            QueueName::Group(id) => (self.receivers.groups.get(id)?.receiver(), None),
        };
        let Amount { messages, bytes } = self.size(name);
        let on_disk = self
            .receivers
            .queue(name)?
            .on_disk()
            .plus(collector.map(Collector::on_disk).unwrap_or_default())
            .messages
            .min(messages);
        Some(Holding {
            owner: Owner::Receiver(receiver),
            messages,
            bytes,
            on_disk,
            limits: self.limits(name),
        })
    }

    /// The number of a user's delayed messages.
    #[must_use]
    pub fn delayed_of(&self, user: &str) -> u64 {
        self.store.delayed.of_user(user).messages
    }

    /// The receivers that have more than `rules` allow and would drop it, each with what it may keep. Only the `most` largest are asked.
    pub fn over_limits<'a>(
        &'a self,
        rules: &'a QueueRules,
        most: usize,
    ) -> impl Iterator<Item = (QueueName, (u64, u64))> + 'a {
        let is_over = |has: Amount, (messages, bytes)| has.messages > messages || has.bytes > bytes;
        self.longest().take(most).chain(self.beyond_queues(most)).filter_map(move |name| {
            let limits = self.limits_by(rules, name);
            let own = Some((limits.messages, limits.bytes)).filter(|own| {
                limits.when_full == WhenQueueFull::DropOldest && is_over(self.size(name), *own)
            });
            let of_user = || {
                let session = self
                    .session(name)
                    .filter(|session| session.user != ANONYMOUS && limits.when_full != WhenQueueFull::Keep)?;
                let has = self.receivers.sessions.indexes().users().of(session.user).queued;
                Some(self.user_limits_by(rules, &session.principal.0)).filter(|most| is_over(has, *most))
            };
            Some((name, own.or_else(of_user)?))
        })
    }

    /// If the budget is too low for what is stored: the most bytes that would be deleted, and who would lose them, the largest first.
    #[must_use]
    pub fn at_risk(&self) -> Option<(u64, Vec<Holding>)> {
        let (all, mut owners) = (self.usage(), self.largest(ASKED));
        let needed = all.used + owners.first()?.weight() / LEFT_FOR_OTHERS;
        let missing = needed.saturating_sub(all.budget?).min(all.used);
        owners.retain(|owner| owner.limits.when_full != WhenQueueFull::Keep);
        (missing > 0 && !owners.is_empty()).then_some((missing, owners))
    }
}
