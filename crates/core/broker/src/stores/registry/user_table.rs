//! The table of users, with its indexes.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::ops::Bound;

use crate::stores::registry::stage::{Bar, Stage, StagedUser};
use crate::stores::registry::user::{User, UserGroups};
use crate::values::digest::length;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// The users by name.
#[derive(Clone, Debug, Default)]
pub struct UserTable {
    by_name: BTreeSet<ByName>,
    /// The user for whom each client id is reserved. An id that equals its user's name is left out to save memory: that case is common, and
    /// a look-up by name finds it.
    by_client_id: BTreeMap<Box<str>, Arc<User>>,
    deadlines: BTreeSet<(Timestamp, ByName)>,
    /// How many users have each set of groups, by tenant.
    groups: BTreeMap<UserGroups, BTreeMap<Option<TenantId>, u64>>,
    by_tenant: BTreeMap<TenantId, BTreeSet<ByName>>,
    pub(crate) stage: Stage,
}

/// Orders users by name, so that a set can look them up without a second copy of the name.
#[derive(Clone, Debug)]
struct ByName(Arc<User>);

impl UserTable {
    /// The user with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<User>> {
        self.by_name.get(name).map(|user| &user.0)
    }

    /// The number of users.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there are no users.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The users whose names sort after `name`, ascending.
    pub fn after(&self, name: &str) -> impl Iterator<Item = &Arc<User>> + use<'_> {
        self.by_name.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).map(|user| &user.0)
    }

    /// The user for whom this client id is reserved within `tenant`. `client_id` has no tenant prefix.
    #[must_use]
    pub fn owner_of(&self, tenant: Option<TenantId>, client_id: &str) -> Option<&Arc<User>> {
        let named = || {
            self.get(client_id).filter(|user| user.tenant == tenant && user.client_ids().contains(&user.name))
        };
        self.by_client_id.get(&*id_key(tenant, client_id)).or_else(named)
    }

    /// Finds a client id that starts with `prefix` and is reserved for a user without a tenant. Such an id prevents adding a tenant with
    /// that prefix.
    pub(crate) fn owned_id_with_prefix(&self, prefix: &str) -> Option<&str> {
        let mut named = self.after(prefix).take_while(|user| user.name.starts_with(prefix));
        let named = named.find(|user| self.owner_of(None, &user.name).is_some()).map(|user| &*user.name);
        let mut others = self.by_client_id.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        named.or_else(|| others.next().map(|(id, _)| &**id).filter(|id| id.starts_with(prefix)))
    }

    /// The users of a tenant whose names sort after `after`, ascending.
    pub fn of_tenant(&self, tenant: TenantId, after: &str) -> impl Iterator<Item = &Arc<User>> + use<'_> {
        let users = self
            .by_tenant
            .get(&tenant)
            .map(|all| all.range::<str, _>((Bound::Excluded(after), Bound::Unbounded)));
        users.into_iter().flatten().map(|user| &user.0)
    }

    /// The number of a tenant's users.
    #[must_use]
    pub fn count_in(&self, tenant: TenantId) -> u64 {
        length(self.by_tenant.get(&tenant).map_or(0, BTreeSet::len))
    }

    /// The groups of a user. Empty if the user is unknown.
    #[must_use]
    pub fn groups_of(&self, name: &str) -> &[Box<str>] {
        self.groups_in_force(name).map_or(&[], UserGroups::names)
    }

    /// The groups by which the ACL judges a user. Staged ones come before those of its record.
    #[must_use]
    pub fn groups_in_force(&self, name: &str) -> Option<&UserGroups> {
        let own = || if self.groups.is_empty() { None } else { self.get(name).map(|user| &user.groups) };
        self.switched(name).map(|staged| &staged.groups).or_else(own)
    }

    /// The rights that `quartet apply` has put into force for a user, and has yet to write to its record.
    pub(crate) fn switched(&self, name: &str) -> Option<&StagedUser> {
        self.stage.in_force(name)
    }

    /// Whether `quartet apply` has changed this user's rights, and its record does not show that yet.
    #[must_use]
    pub fn is_unfinished(&self, name: &str) -> bool {
        self.switched(name).is_some() || self.stage.bar(name) != Bar::None
    }

    /// The name of one such user.
    #[must_use]
    pub fn first_unfinished(&self) -> Option<&str> {
        self.stage.first_unfinished()
    }

    /// The distinct combinations of groups that users have.
    #[must_use]
    pub fn groups_in_use(&self) -> Vec<UserGroups> {
        self.groups.keys().cloned().collect()
    }

    /// Counts the users of `tenant` whose ACL groups satisfy `test`. Users without groups are not indexed, so a `test` that accepts the
    /// empty list must accept every list.
    pub fn count_where(&self, tenant: Option<TenantId>, test: impl Fn(&[Box<str>]) -> bool) -> u64 {
        if let Some(tenant) = tenant.filter(|_| test(&[])) {
            return self.count_in(tenant);
        }
        let passing = self.groups.iter().filter(|(groups, _)| test(groups.names()));
        passing.filter_map(|(_, by_tenant)| by_tenant.get(&tenant)).sum()
    }

    /// The user that expires next, or whose previous secret from a password rotation does, with the time.
    pub(crate) fn first_deadline(&self) -> Option<(Timestamp, &Arc<User>)> {
        self.deadlines.first().map(|(at, user)| (*at, &user.0))
    }

    /// Whether the indexes are consistent with the users. Only for tests, because it rebuilds the whole table.
    pub(crate) fn is_indexed(&self) -> bool {
        let mut fresh = Self::default();
        self.by_name.iter().for_each(|user| drop(fresh.insert(Arc::clone(&user.0))));
        (&fresh.by_client_id, &fresh.deadlines, &fresh.groups, &fresh.by_tenant)
            == (&self.by_client_id, &self.deadlines, &self.groups, &self.by_tenant)
    }

    /// Adds a user, whose name must be unused. Returns the stored user, which shares its group list with other users.
    pub(super) fn insert(&mut self, mut user: Arc<User>) -> Arc<User> {
        if !user.groups.names().is_empty() {
            if let Some((shared, _)) = self.groups.get_key_value(&user.groups) {
                Arc::make_mut(&mut user).groups = shared.clone();
            }
            *self.groups.entry(user.groups.clone()).or_default().entry(user.tenant).or_default() += 1;
        }
        for client_id in user.client_ids().iter().filter(|id| **id != user.name) {
            self.by_client_id.insert(id_key(user.tenant, client_id).into(), Arc::clone(&user));
        }
        if let Some(tenant) = user.tenant {
            self.by_tenant.entry(tenant).or_default().insert(ByName(Arc::clone(&user)));
        }
        self.deadlines.extend(user.deadline().map(|at| (at, ByName(Arc::clone(&user)))));
        self.by_name.insert(ByName(Arc::clone(&user)));
        user
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Arc<User>> {
        let ByName(user) = self.by_name.take(name)?;
        if let Some(counts) = self.groups.get_mut(&user.groups) {
            let left = counts.remove(&user.tenant).map_or(0, |count| count - 1);
            counts.extend((left > 0).then_some((user.tenant, left)));
            if counts.is_empty() {
                self.groups.remove(&user.groups);
            }
        }
        for client_id in user.client_ids().iter().filter(|id| **id != user.name) {
            self.by_client_id.remove(&*id_key(user.tenant, client_id));
        }
        if let Some(tenant) = user.tenant
            && let Some(all) = self.by_tenant.get_mut(&tenant)
            && all.remove(name)
            && all.is_empty()
        {
            self.by_tenant.remove(&tenant);
        }
        if let Some(at) = user.deadline() {
            self.deadlines.remove(&(at, ByName(Arc::clone(&user))));
        }
        Some(user)
    }
}

/// The key of a client id in `by_client_id`. Client ids cannot contain NUL, so the keys of different tenants never collide.
fn id_key(tenant: Option<TenantId>, client_id: &str) -> Cow<'_, str> {
    tenant.map_or(client_id.into(), |tenant| format!("\0{}\0{client_id}", tenant.0).into())
}

impl Borrow<str> for ByName {
    fn borrow(&self) -> &str {
        &self.0.name
    }
}

impl Ord for ByName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name.cmp(&other.0.name)
    }
}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByName {
    fn eq(&self, other: &Self) -> bool {
        self.0.name == other.0.name
    }
}

impl Eq for ByName {}
