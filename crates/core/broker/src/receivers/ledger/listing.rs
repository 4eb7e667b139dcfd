//! Lists for operators which receivers and users store the most, and which would lose messages under lower limits.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::receivers::collectors::Collector;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::largest::MAX_CANDIDATES;
use crate::receivers::ledger::limits::LEFT_FOR_OTHERS;
use crate::receivers::queue::rules::{QueueLimits, QueueRules};
use crate::stores::user_usage::ANONYMOUS;
use crate::values::amount::{Amount, weight};
use crate::values::receiver::{QueueName, Receiver};
use crate::values::settings::WhenQueueFull;

/// The receiver or user to which stored bytes are charged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The bytes are queued for this receiver.
    Receiver(Receiver),
    /// The bytes are the delayed messages of this user. The name is empty for anonymous publishers.
    Delayed(Arc<str>),
}

/// The storage use and the limits of one receiver, or of one user's delayed messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The receiver or user to which the messages are charged.
    pub owner: Owner,
    /// The number of the owner's messages.
    pub messages: u64,
    /// The total size of the messages' topics, properties and payloads.
    pub bytes: u64,
    /// The number of the owner's messages that are not in memory.
    pub on_disk: u64,
    /// The owner's limits.
    pub limits: QueueLimits,
}

impl Holding {
    /// The bytes charged to the disk budget: the size of the messages plus a fixed overhead for each.
    #[must_use]
    pub fn weight(&self) -> u64 {
        weight(self.messages, self.bytes)
    }
}

impl Ledger<'_> {
    /// Up to `max` receivers and users that store the most bytes, largest first. Short queues that are being read are omitted.
    #[must_use]
    pub fn largest(&self, max: usize) -> Vec<Holding> {
        // The size index is only approximately sorted, so take extra candidates and sort them exactly.
        let receivers =
            BTreeSet::from_iter(self.longest().take(max.saturating_mul(4)).chain(self.beyond_queues(max)));
        let delayed = self.store.delayed.largest_users().take(max).map(|user| {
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
        all.truncate(max);
        all
    }

    /// The storage use and the limits of one receiver. `None` if there is no such receiver.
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

    /// The receivers that exceed the limits in `rules` and would drop messages, each with the exceeded limit as (messages, bytes). Of the
    /// ordinary queues, only the `max` largest are checked.
    pub fn over_limits<'a>(
        &'a self,
        rules: &'a QueueRules,
        max: usize,
    ) -> impl Iterator<Item = (QueueName, (u64, u64))> + 'a {
        let is_over = |used: Amount, (messages, bytes)| used.messages > messages || used.bytes > bytes;
        self.longest().take(max).chain(self.beyond_queues(max)).filter_map(move |name| {
            let limits = self.limits_by(rules, name);
            let own = Some((limits.messages, limits.bytes)).filter(|own| {
                limits.when_full == WhenQueueFull::DropOldest && is_over(self.size(name), *own)
            });
            let of_user = || {
                let session = self
                    .session(name)
                    .filter(|session| session.user != ANONYMOUS && limits.when_full != WhenQueueFull::Keep)?;
                let used = self.receivers.sessions.indexes().users().of(session.user).queued;
                Some(self.user_limits_by(rules, &session.principal.0)).filter(|max| is_over(used, *max))
            };
            Some((name, own.or_else(of_user)?))
        })
    }

    /// Estimates what a budget that is too low would delete: the maximum number of bytes, and the receivers that could lose them, largest
    /// first. Returns `None` if everything fits or nothing can be evicted.
    #[must_use]
    pub fn at_risk(&self) -> Option<(u64, Vec<Holding>)> {
        let (all, mut owners) = (self.usage(), self.largest(MAX_CANDIDATES));
        let needed = all.used + owners.first()?.weight() / LEFT_FOR_OTHERS;
        let missing = needed.saturating_sub(all.budget?).min(all.used);
        owners.retain(|owner| owner.limits.when_full != WhenQueueFull::Keep);
        (missing > 0 && !owners.is_empty()).then_some((missing, owners))
    }
}
