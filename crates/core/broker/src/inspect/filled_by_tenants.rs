//! The receivers that tenants can fill, and that no quota of theirs covers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::ledger::largest::MAX_CANDIDATES;
use crate::receivers::session::Session;
use crate::values::digest::length;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind, RuleHolder, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// A link, a work queue or a session of the operator that takes messages of tenants, and keeps them all.
#[derive(Clone, Debug)]
pub struct FilledByTenants {
    /// Its kind and name.
    pub receiver: Receiver,
    /// The tenant, if this is a link that takes only that tenant's topics.
    pub owner: Option<TenantId>,
    /// The bytes in its queue.
    pub bytes: u64,
    /// The limit of those bytes.
    pub limit: u64,
}

impl Broker {
    /// Finds the operator's receivers that keep messages of tenants.
    #[must_use]
    pub fn filled_by_tenants(&self) -> Vec<FilledByTenants> {
        let ledger = self.ledger();
        let linked = self
            .receivers
            .linked()
            .filter(|(_, session)| matches!(session.kind(), ReceiverKind::Link | ReceiverKind::WorkQueue));
        let own = linked
            .chain(self.keeping_sessions())
            .filter(|(slot, _)| ledger.tenant_of(QueueName::Session(*slot)).is_none());
        let tenant_of = |pattern: &str| self.registry.tenants.of_topic(pattern).map(|tenant| tenant.id);
        own.filter_map(|(slot, session)| {
            let patterns = || session.filters.iter().map(|(filter, _)| filter.pattern());
            let first =
                patterns().find(|pattern| pattern.starts_with(['+', '#']) || tenant_of(pattern).is_some())?;
            let is_owned = session.kind() == ReceiverKind::Link
                && patterns().all(|other| tenant_of(other) == tenant_of(first));
            let name = QueueName::Session(slot);
            Some(FilledByTenants {
                receiver: session.receiver(),
                owner: tenant_of(first).filter(|_| is_owned),
                bytes: ledger.size_charged_to(name).weight(),
                limit: ledger.limits(name).bytes,
            })
        })
        .collect()
    }

    /// Clients' sessions from which nothing is evicted. There may be millions, so these are only the ones with limits of their own, and
    /// those with the longest queues.
    fn keeping_sessions(&self) -> impl Iterator<Item = (SessionSlot, &Session)> {
        let (ledger, sessions) = (self.ledger(), &self.receivers.sessions);
        let with_rule = self.receivers.queue_rules.iter().filter_map(|(holder, _)| match holder {
            RuleHolder::Session(client_id) => sessions.find(client_id.as_bytes()),
            RuleHolder::User(_) => None,
        });
        let longest = ledger.longest().take(MAX_CANDIDATES).filter_map(|name| match name {
            QueueName::Session(slot) => Some(slot),
            QueueName::Group(_) => None,
        });
        BTreeSet::from_iter(with_rule.chain(longest)).into_iter().filter_map(move |slot| {
            let session = sessions.get(slot).filter(|session| session.link.is_none())?;
            (ledger.queue_limits(slot).when_full == WhenQueueFull::Keep).then_some((slot, session))
        })
    }

    /// The bytes that links hold for each tenant: in its side queues, in dead letters, and in the links that take only its topics.
    #[must_use]
    pub fn bytes_in_links(&self) -> BTreeMap<TenantId, u64> {
        let (ledger, mut sums) = (self.ledger(), BTreeMap::new());
        let mut add = |tenant: Option<TenantId>, bytes| {
            tenant.into_iter().for_each(|id| *sums.entry(id).or_default() += bytes)
        };
        self.filled_by_tenants().iter().for_each(|link| add(link.owner, link.bytes));
        for (slot, session) in self.receivers.linked() {
            if session.kind() == ReceiverKind::SideQueue {
                add(self.receivers.tenant_of_side_queue(slot), ledger.size_with_sent(slot).weight());
            } else if session.kind() == ReceiverKind::DeadLetters {
                ledger
                    .tenants_with_dead_letters(slot)
                    .for_each(|id| add(Some(id), ledger.dead_letter_bytes(slot, id)));
            }
        }
        sums
    }

    /// The most that one tenant can have in the side queues and the dead letters of all links, beside its quota.
    #[must_use]
    pub fn most_aside_for_a_tenant(&self) -> u64 {
        let is_isolating = |(slot, session): &(_, &Session)| {
            session.kind().has_runner() && self.receivers.isolation(*slot).is_some_and(|it| it.is_on)
        };
        let quota = self.store.tenant_quotas.values().flatten().max().copied().unwrap_or(0);
        quota.saturating_mul(2 * length(self.receivers.linked().filter(is_isolating).count()))
    }
}
