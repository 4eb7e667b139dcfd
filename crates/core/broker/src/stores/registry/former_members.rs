//! The names of removed users that had a tenant.
//!
//! A certificate, a JWT or a password file may still prove such a name. Without its user the client would have no tenant, and so would see
//! all tenants. It is refused instead, until the name has a user again.

use crate::stores::registry::Registry;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::stores::user_usage::user;
use crate::values::timestamp::Timestamp;

/// Most names, at about 70 bytes each. Beyond it the oldest is forgotten.
const MAXIMUM_NAMES: usize = 1_000_000;

impl Registry {
    pub(super) fn is_former_member(&self, name: &str) -> bool {
        self.former_members.len() > 0 && self.former_members.get(hash(name)).is_some()
    }

    pub(crate) fn add_former_member(&mut self, name: &str, date: Timestamp) {
        if let Some(oldest) =
            self.former_members.first().filter(|_| self.former_members.len() >= MAXIMUM_NAMES)
        {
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
