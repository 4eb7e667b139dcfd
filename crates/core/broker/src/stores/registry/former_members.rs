//! The names of removed users that had a tenant.
//!
//! A TLS certificate, a JWT or a password file may still authenticate a user that was removed from its tenant. Without the user record the
//! client would have no tenant, and so would see the topics of all tenants. It is rejected instead, until a user with that name is added
//! again.

use crate::stores::registry::Registry;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::stores::user_usage::user;
use crate::values::timestamp::Timestamp;

/// How many names of users that were removed from a tenant are remembered, at about 70 bytes each. Beyond that the oldest is forgotten.
const MAX_NAMES: usize = 1_000_000;

impl Registry {
    pub(super) fn is_former_member(&self, name: &str) -> bool {
        self.former_members.len() > 0 && self.former_members.get(hash(name)).is_some()
    }

    /// Remembers that a tenant's user was removed on this date, so that its clients cannot log in without a tenant and see all topics.
    pub(crate) fn add_former_member(&mut self, name: &str, date: Timestamp) {
        if let Some(oldest) = self.former_members.first().filter(|_| self.former_members.len() >= MAX_NAMES) {
            self.delete(RegistryKey::FormerMember(oldest));
        }
        self.put(RegistryRow::FormerMember(hash(name), date));
    }

    pub(crate) fn forget_former_member(&mut self, name: &str) {
        self.delete(RegistryKey::FormerMember(hash(name)));
    }
}

fn hash(name: &str) -> u64 {
    user(0, name.as_bytes())
}
