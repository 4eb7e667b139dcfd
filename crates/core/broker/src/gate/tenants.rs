//! Keeps the ACL's copy of the tenants' names current, by which it keeps clients without a tenant out of their topics.
//!
//! That copy is not stored. It is part of the ACL because every way in and out asks the ACL, also those on the nodes beside the log.

use quartet_acl::AccessList;

use crate::broker::Broker;
use crate::receivers::link::notes::kinds::CLOSED_NOTES;
use crate::stores::registry::RegistryHead;
use crate::values::capability::Capability;
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::tenant::link_tenants::LinkTenants;

impl Broker {
    /// The tenants that the link with this session may reach. For its side queues and dead letters, those of the link. `None`
    /// for a client.
    #[must_use]
    pub fn tenants_of_link(&self, slot: SessionSlot) -> Option<&LinkTenants> {
        let session = self.receivers.sessions.get(slot)?;
        let link = if session.kind() == ReceiverKind::DeadLetters {
            *self.receivers.links.get(session.name())?
        } else {
            self.receivers.link_of(slot)
        };
        self.receivers.sessions.get(link)?.link_tenants()
    }

    /// Gives the ACL the names of all tenants, in a state that was loaded or has just been upgraded.
    pub(crate) fn name_all_tenants_to_acl(&mut self) {
        if !self.cluster.has(Capability::SafeDefaults) {
            return;
        }
        for tenant in self.registry.tenants.after("") {
            self.acl.access.list.add_tenant(&tenant.name);
        }
        for slot in self.receivers.links.values() {
            for (name, _) in self.receivers.notes.family(*slot, &CLOSED_NOTES) {
                self.acl.access.list.add_tenant(name);
            }
        }
        self.acl.access.list.set_tenants_open(self.cluster.settings.open_tenants);
    }

    /// Begins to guard the tenants that a cluster has when it is upgraded.
    pub(crate) fn guard_tenants_after_upgrade(&mut self) {
        if !self.registry.tenants.is_empty() && !self.acl.access.list.may_match_tenants("#") {
            self.name_all_tenants_to_acl();
            self.change_guarded_tenants(|_| {});
        }
    }

    /// Follows a change of the setting `open_tenants`. When it ends, what is queued for clients without the right is checked again.
    pub(crate) fn follow_open_tenants(&mut self) {
        let list = &self.acl.access.list;
        let differs =
            if self.cluster.settings.open_tenants { list.guards_tenants() } else { list.has_open_tenants() };
        if differs {
            self.change_guarded_tenants(|_| {});
            self.recheck_messages();
        }
    }

    /// Forgets a tenant that is removed, unless a stream or a work queue may still have its messages. After the last one, more
    /// consumers of shared subscriptions may take what waits there.
    pub(crate) fn stop_guarding_tenant(&mut self, name: &str) {
        let key = CLOSED_NOTES.key(name);
        let is_kept =
            self.receivers.links.values().any(|slot| self.receivers.notes.value(*slot, &key).is_some());
        if is_kept || self.registry.tenants.named(name).is_some() {
            return;
        }
        let was_guarding = self.acl.access.list.guards_tenants();
        self.change_guarded_tenants(|list| list.remove_tenant(name));
        if was_guarding && !self.acl.access.list.guards_tenants() {
            self.recheck_messages();
        }
    }

    /// Changes the ACL's tenants, and has the nodes take a new copy of it.
    pub(crate) fn change_guarded_tenants(&mut self, change: impl FnOnce(&mut AccessList)) {
        if !self.cluster.has(Capability::SafeDefaults) {
            return;
        }
        change(&mut self.acl.access.list);
        self.acl.access.list.set_tenants_open(self.cluster.settings.open_tenants);
        self.registry.set_head(RegistryHead { regrouped_at: self.cluster.index, ..self.registry.head });
    }
}
