//! The receivers that tenants can fill, and that no quota of theirs covers.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind};
use crate::values::tenant::TenantId;

/// A link or a work queue of the operator that takes messages of tenants.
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
    /// Finds the operator's links and work queues that take messages of tenants.
    #[must_use]
    pub fn filled_by_tenants(&self) -> Vec<FilledByTenants> {
        let ledger = self.ledger();
        let own = self.receivers.linked().filter(|(slot, session)| {
            matches!(session.kind(), ReceiverKind::Link | ReceiverKind::WorkQueue)
                && ledger.tenant_of(QueueName::Session(*slot)).is_none()
        });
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
                bytes: ledger.size(name).weight(),
                limit: ledger.limits(name).bytes,
            })
        })
        .collect()
    }
}
