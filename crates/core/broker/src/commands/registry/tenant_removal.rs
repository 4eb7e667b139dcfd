//! Removes a tenant and all its data, in bounded steps (invariant 12).
//!
//! The tenant's name stays reserved until the last step. The progress is not stored, because each step deletes the first item that is left.

use alloc::format;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::gate::events::SessionEnd;
use crate::inspect::tenant_usage::TenantUse;
use crate::receivers::queue::rules::QueueRule;
use crate::stores::registry::annotation::AnnotationKind;
use crate::stores::registry::answer::RejectReason;
use crate::stores::registry::ban::BanTarget;
use crate::stores::registry::rows::RegistryKey;
use crate::values::capability::Capability;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::principal::Revocation;
use crate::values::tenant::{Tenant, TenantId, TenantState};

/// Deleting one of a tenant's per-queue limits copies the whole table of such rules. Copying this many rules costs one unit of a log
/// entry's work budget.
const RULES_PER_UNIT: usize = 64;

impl Broker {
    /// Deletes a tenant's API tokens, and marks the tenant for removal by background work. Unless `deletes` is set, the tenant must be
    /// empty.
    pub(crate) fn remove_tenant(&mut self, id: TenantId, deletes: bool) -> Result<(), RejectReason> {
        let tenant = Tenant::clone(self.registry.tenants.get(id).ok_or(RejectReason::Missing)?);
        let tokens = self.registry.tokens().filter(|token| token.tenant == Some(id));
        let tokens = Vec::from_iter(tokens.map(|token| RegistryKey::Token(token.name.clone())));
        let is_empty = tokens.is_empty() && self.tenant_use(&tenant) == TenantUse::default();
        if !(deletes || is_empty || tenant.state == TenantState::Removing) {
            return Err(RejectReason::InUse);
        }
        tokens.into_iter().for_each(|token| _ = self.registry.delete(token));
        self.put_tenant(Tenant { state: TenantState::Removing, ..tenant });
        Ok(())
    }

    /// Background work: deletes the data of tenants that are being removed. It has its own budget, so that it does not delay the wills of
    /// other tenants.
    pub(crate) fn continue_removals(&mut self, mut budget: u32, effects: &mut Effects) {
        while budget > 0
            && let Some(tenant) = self.registry.tenants.first_removing().cloned()
        {
            let work = self
                .delete_receiver_of(&tenant, effects)
                .or_else(|| self.delete_message_of(&tenant, effects))
                .or_else(|| self.delete_definition_of(&tenant, effects));
            match work {
                Some(work) => budget = budget.saturating_sub(work),
                // Wait until other background work has released the tenant's ended sessions, which still hold their filters.
                None if self.receivers.sessions.indexes().tenants().counts(tenant.id).slots > 0 => return,
                None => {
                    budget = (budget - 1).saturating_sub(self.note_removed_tenant(&tenant.name));
                    self.remove_incoming_side_queues(&tenant.name, effects);
                    self.store.tenant_quotas.remove(&tenant.id);
                    self.store.retained.tenants.forget(&tenant.name);
                    self.registry.delete_annotation(AnnotationKind::MadeTenant.of(&tenant.name));
                    self.registry.delete(RegistryKey::Tenant(tenant.name.clone()));
                    self.keep_collectors_closed_for(&tenant.name);
                    self.stop_guarding_tenant(&tenant.name);
                    if self.cluster.has(Capability::Erasure) {
                        self.registry.request_erasure();
                    }
                }
            }
        }
    }

    /// Deletes one stream, work queue or session of the tenant. Returns the cost in work units, or `None` if none is left.
    ///
    /// Work queues are deleted before sessions, because ending a worker's session could fail its jobs and create dead letters. Shared
    /// subscriptions need no step: each ends with its last member.
    fn delete_receiver_of(&mut self, tenant: &Tenant, effects: &mut Effects) -> Option<u32> {
        let ledger = self.ledger();
        let collector = ledger.collectors_of(tenant.id).find_map(|name| ledger.session(name));
        if let Some(link) = collector.map(|session| session.kind().name_with_suffix(session.name())) {
            self.remove_link_with_annotations(&link, effects);
            // Removing a stream or work queue can cost as much as a whole command, so it uses up this entry's budget.
            return Some(u32::MAX);
        }
        let (_, slot) = self.receivers.sessions.first_with_prefix(&format!("{}/", tenant.name))?;
        self.take_from_owner(slot, CloseReason::Revoked(Revocation::WrongTenant), effects);
        Some(1 + self.end_session(slot, SessionEnd::Operator, effects))
    }

    /// Deletes one retained or delayed message or dead letter of the tenant. Returns the cost in work units, or `None` if none is left.
    fn delete_message_of(&mut self, tenant: &Tenant, effects: &mut Effects) -> Option<u32> {
        if let Some(topic) = self.store.retained.first_of_tenant(&tenant.name) {
            self.store.messages.release(self.store.retained.remove(&topic)?, effects);
        } else if let Some(number) = self.store.dead_letters.any_of(tenant.id) {
            self.delete_letter(number, effects);
        } else {
            let (_, number) = *self.store.delayed.tenant_totals().largest_of(tenant.id).next()?;
            self.forget_delayed(number);
        }
        Some(1)
    }

    /// Deletes one user of the tenant, or the ban or queue rule of one of its client ids. Returns the cost in work units, or `None` if none
    /// is left.
    fn delete_definition_of(&mut self, tenant: &Tenant, effects: &mut Effects) -> Option<u32> {
        let user = self.registry.users.of_tenant(tenant.id, "").next().cloned();
        if let Some(user) = user {
            self.remove_user(&user.name, effects);
            return Some(1);
        }
        let prefix = format!("{}/", tenant.name);
        let ban = self
            .registry
            .bans
            .after(Some(&BanTarget::ClientId(prefix.as_str().into())))
            .next()
            .map(|ban| ban.target.clone());
        if let Some(target) =
            ban.filter(|target| matches!(target, BanTarget::ClientId(id) if id.starts_with(&prefix)))
        {
            self.registry.delete(RegistryKey::Ban(target));
            return Some(1);
        }
        let holder = self.receivers.queue_rules.first_with_prefix(&prefix)?.clone();
        self.registry.delete_annotation((&holder).into());
        self.receivers.set_queue_rules(&self.cluster, [(holder, QueueRule::default())]);
        u32::try_from(1 + self.receivers.queue_rules.iter().len() / RULES_PER_UNIT).ok()
    }
}
