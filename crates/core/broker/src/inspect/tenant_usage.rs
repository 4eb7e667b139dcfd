//! [`TenantUse`]: the resource usage of one tenant.

use crate::broker::Broker;
use crate::values::digest::length;
use crate::values::receiver::ReceiverKind;
use crate::values::tenant::{Quota, Tenant};

/// The resources that a tenant uses now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantUse {
    /// Connected clients.
    pub connections: u64,
    /// Sessions, connected or not.
    pub sessions: u64,
    /// The subscriptions of all sessions.
    pub subscriptions: u64,
    /// The messages in the tenant's queues and streams, plus its delayed messages.
    pub stored_messages: u64,
    /// The bytes of the tenant's queued, stream and delayed messages, including a fixed overhead for each. [`Quota::StoredBytes`] limits
    /// this value.
    pub stored_bytes: u64,
    /// Delayed messages. They are included in `stored_messages`.
    pub delayed_messages: u64,
    /// The tenant's among the cluster's dead letters. They count towards no quota.
    pub dead_letters: u64,
    /// Retained messages.
    pub retained_messages: u64,
    /// The bytes of the retained messages.
    pub retained_bytes: u64,
    /// Streams.
    pub streams: u64,
    /// Work queues.
    pub queues: u64,
    /// The registered users that belong to the tenant.
    pub users: u64,
}

impl TenantUse {
    /// The usage that counts towards a quota. `None` for what only the nodes know.
    #[must_use]
    pub fn of(&self, quota: Quota) -> Option<u64> {
        match quota {
            Quota::Connections => Some(self.connections),
            Quota::Sessions => Some(self.sessions),
            Quota::StoredBytes => Some(self.stored_bytes),
            Quota::RetainedMessages => Some(self.retained_messages),
            Quota::RetainedBytes => Some(self.retained_bytes),
            Quota::Subscriptions => Some(self.subscriptions),
            Quota::PublishesPerSecond | Quota::Qos0Bytes => None,
        }
    }
}

impl Broker {
    /// Returns a tenant's resource usage. It reads running totals, so its cost does not grow with the tenant's sessions or messages.
    #[must_use]
    pub fn tenant_use(&self, tenant: &Tenant) -> TenantUse {
        let (id, ledger) = (tenant.id, self.ledger());
        let (stored, retained) = (ledger.tenant_size(id), self.store.retained.tenants.of(&tenant.name));
        let sessions = self.receivers.sessions.indexes().tenants();
        let collectors =
            |kind| length(ledger.collectors_of(id).filter(|name| ledger.kind(*name) == kind).count());
        TenantUse {
            connections: sessions.counts(id).connections,
            sessions: sessions.counts(id).sessions,
            subscriptions: sessions.counts(id).subscriptions,
            stored_messages: stored.messages,
            stored_bytes: stored.weight(),
            delayed_messages: self.store.delayed.tenant_totals().of(id).messages,
            dead_letters: self.store.dead_letters.count_of(id),
            retained_messages: retained.messages,
            retained_bytes: retained.bytes,
            streams: collectors(ReceiverKind::Stream),
            queues: collectors(ReceiverKind::WorkQueue),
            users: self.registry.users.count_in(id),
        }
    }
}
