//! Indexes and sums over the sessions of each tenant. They are empty in a cluster without tenants.

use alloc::collections::{BTreeMap, BTreeSet};
use core::num::NonZeroU32;

use crate::receivers::queue::copies::TenantCopies;
use crate::stores::user_usage::in_tenant;
use crate::values::amount::Amount;
use crate::values::collections::index::replace;
use crate::values::receiver::SessionSlot;
use crate::values::tenant::TenantId;
use crate::values::tenant::sums::TenantSums;

/// The numbers of sessions and connections of one tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SessionCounts {
    /// All sessions, including ended sessions and the internal sessions of streams and work queues.
    pub(crate) slots: u64,
    /// The sessions of clients, without those that have ended.
    pub(crate) sessions: u64,
    pub(crate) connections: u64,
    pub(crate) subscriptions: u64,
}

/// What one session adds to the totals of its tenant.
#[derive(Clone, Copy)]
pub(super) struct Contribution {
    pub(super) counts: SessionCounts,
    /// The exact size of a client's queue, and the rough size by which the tenant's queues are ordered for eviction.
    pub(super) queue: (Amount, u32),
    pub(super) is_collector: bool,
}

/// The sessions by tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TenantSessions {
    counts: BTreeMap<TenantId, SessionCounts>,
    pub(crate) queues: TenantSums<SessionSlot>,
    pub(crate) copies: TenantCopies<SessionSlot>,
    /// The sessions of streams and work queues.
    pub(crate) collectors: BTreeSet<(TenantId, SessionSlot)>,
    /// Pairs of a user name's hash and a tenant in which that user has sessions.
    users: BTreeSet<(u64, TenantId)>,
}

impl TenantSessions {
    /// A tenant's streams and work queues.
    pub(crate) fn collectors_of(&self, tenant: TenantId) -> impl Iterator<Item = SessionSlot> {
        self.collectors
            .range((tenant, SessionSlot(0))..=(tenant, SessionSlot(u32::MAX)))
            .map(|(_, slot)| *slot)
    }

    pub(crate) fn counts(&self, tenant: TenantId) -> SessionCounts {
        self.counts.get(&tenant).copied().unwrap_or_default()
    }

    /// The tenants in which the user name with this hash has sessions.
    pub(crate) fn with_user(&self, name: u64) -> impl Iterator<Item = TenantId> {
        let all = (name, TenantId(NonZeroU32::MIN))..=(name, TenantId(NonZeroU32::MAX));
        self.users.range(all).map(|(_, tenant)| *tenant)
    }

    /// Updates a tenant's totals after one session has changed. `both` is the session's contribution before and after the change.
    pub(super) fn update(&mut self, tenant: TenantId, slot: SessionSlot, both: [Contribution; 2]) {
        self.queues.update(tenant, slot, both.map(|one| one.queue));
        replace(&mut self.collectors, both.map(|one| one.is_collector.then_some((tenant, slot))));
        let [before, after] = both.map(|one| one.counts);
        if before != after {
            let all = self.counts.entry(tenant).or_default();
            all.slots = all.slots + after.slots - before.slots;
            all.sessions = all.sessions + after.sessions - before.sessions;
            all.connections = all.connections + after.connections - before.connections;
            all.subscriptions = all.subscriptions + after.subscriptions - before.subscriptions;
            if all.slots == 0 {
                self.counts.remove(&tenant);
            }
        }
    }

    /// Records whether a user has sessions in a tenant. `user` is `Session::user`: the hash of the name, combined with the tenant.
    pub(super) fn update_user(&mut self, tenant: TenantId, user: u64, has_sessions: bool) {
        let key = (in_tenant(user, Some(tenant)), tenant);
        replace(&mut self.users, [!has_sessions, has_sessions].map(|is_there| is_there.then_some(key)));
    }
}
