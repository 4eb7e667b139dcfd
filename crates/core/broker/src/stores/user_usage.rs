//! The usage that per-user limits apply to: totals over a user's sessions, and over the retained messages that the user published.
//!
//! A user is a [`Principal`](crate::values::principal::Principal), identified by a keyed hash so that retained messages need not keep its
//! name. Per-user limits do not apply to anonymous clients. The usage is derived from sessions and retained messages, so it is not
//! stored.

use alloc::collections::BTreeMap;
use core::hash::Hasher;

use siphasher::sip::SipHasher13;

use crate::values::amount::Amount;
use crate::values::digest::length;
use crate::values::tenant::TenantId;

/// The value that stands in for the hash of the user name if a client has none. Per-user limits do not apply to it.
pub(crate) const ANONYMOUS: u64 = 0;

/// The sessions, connections and messages of one user, which are checked against the per-user limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UserUsage {
    /// The number of sessions that have not ended.
    pub(crate) sessions: u64,
    /// The number of sessions with a connection.
    pub(crate) connections: u64,
    /// The messages in the queues of the user's sessions.
    pub(crate) queued: Amount,
    /// The queued messages of sessions that have a connection.
    pub(crate) queued_connected: Amount,
    pub(crate) retained: u64,
    pub(crate) retained_bytes: u64,
}

impl UserUsage {
    /// What one session that has not ended counts towards its user's limits.
    pub(crate) fn of_session(queued: Amount, is_connected: bool) -> Self {
        let queued_connected = if is_connected { queued } else { Amount::default() };
        Self { sessions: 1, connections: is_connected.into(), queued, queued_connected, ..Self::default() }
    }
}

/// The usage of each user, by the hash of its name. Users that use nothing have no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Users {
    by_user: BTreeMap<u64, UserUsage>,
    queued: Amount,
}

impl Users {
    pub(crate) fn of(&self, user: u64) -> UserUsage {
        self.by_user.get(&user).copied().unwrap_or_default()
    }

    /// The queued messages of all users.
    pub(crate) fn queued(&self) -> Amount {
        self.queued
    }

    /// Updates a user's totals: subtracts `before` and adds `after`.
    pub(crate) fn update(&mut self, user: u64, before: UserUsage, after: UserUsage) {
        if user == ANONYMOUS || before == after {
            return;
        }
        self.queued.replace_part(before.queued, after.queued);
        let usage = self.by_user.entry(user).or_default();
        usage.sessions = usage.sessions + after.sessions - before.sessions;
        usage.connections = usage.connections + after.connections - before.connections;
        usage.queued.replace_part(before.queued, after.queued);
        usage.queued_connected.replace_part(before.queued_connected, after.queued_connected);
        usage.retained = usage.retained + after.retained - before.retained;
        usage.retained_bytes = usage.retained_bytes + after.retained_bytes - before.retained_bytes;
        if *usage == UserUsage::default() {
            self.by_user.remove(&user);
        }
    }
}

/// The hash of a user's name.
pub(crate) fn user(seed: u64, name: &[u8]) -> u64 {
    if name.is_empty() {
        return ANONYMOUS;
    }
    let mut hasher = SipHasher13::new_with_keys(seed, length(name.len()));
    hasher.write(name);
    hasher.finish().max(ANONYMOUS + 1)
}

/// Combines a user's hash with its tenant. JWTs of two tenants may carry the same user name, and those users must not share limits. This
/// is an XOR, so a second call returns the original hash.
pub(crate) fn in_tenant(user: u64, tenant: Option<TenantId>) -> u64 {
    tenant.filter(|_| user != ANONYMOUS).map_or(user, |tenant| user ^ u64::from(tenant.0.get()))
}
