//! Removes a tenant with all that it has, in bounded steps (invariant 12).
//!
//! Its name stays reserved until the last step. No step needs a cursor: each deletes the first thing that is left.

use alloc::format;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::gate::events::SessionEnd;
use crate::inspect::tenant_usage::TenantUse;
use crate::receivers::queue::rules::QueueRule;
use crate::stores::registry::annotation::AnnotationKind;
use crate::stores::registry::answer::Obstacle;
use crate::stores::registry::ban::BanTarget;
use crate::stores::registry::rows::RegistryKey;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::principal::Withdrawal;
use crate::values::tenant::{Tenant, TenantId, TenantState};

/// One unit of work copies so many queue rules.
const RULES_IN_A_UNIT: usize = 64;

impl Broker {
    /// Begins the removal. Without `deletes` the tenant has to be empty.
    pub(crate) fn remove_tenant(&mut self, id: TenantId, deletes: bool) -> Result<(), Obstacle> {
        let tenant = Tenant::clone(self.registry.tenants.get(id).ok_or(Obstacle::Missing)?);
        let tokens = self.registry.tokens().filter(|token| token.tenant == Some(id));
        let tokens = Vec::from_iter(tokens.map(|token| RegistryKey::Token(token.name.clone())));
        let is_empty = tokens.is_empty() && self.tenant_use(&tenant) == TenantUse::default();
        if !(deletes || is_empty || tenant.state == TenantState::Removing) {
            return Err(Obstacle::InUse);
        }
        tokens.into_iter().for_each(|token| _ = self.registry.delete(token));
        self.put_tenant(Tenant { state: TenantState::Removing, ..tenant });
        Ok(())
    }

    /// Left-over work. It has a budget of its own, so that it does not delay the wills of other tenants.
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
                // Ended sessions keep their filters until other left-over work has released them.
                None if self.receivers.sessions.indexes().tenants().counts(tenant.id).slots > 0 => return,
                None => {
                    budget = (budget - 1).saturating_sub(self.note_removed_tenant(&tenant.name));
                    self.store.tenant_quotas.remove(&tenant.id);
                    self.store.retained.tenants.forget(&tenant.name);
                    self.registry.delete_annotation(AnnotationKind::MadeTenant.of(&tenant.name));
                    self.registry.delete(RegistryKey::Tenant(tenant.name.clone()));
                }
            }
        }
    }

    /// Deletes one stream, work queue or session, and returns the work. Queues go first, or the end of their workers would make dead
    /// letters. A shared subscription ends with its last member.
    fn delete_receiver_of(&mut self, tenant: &Tenant, effects: &mut Effects) -> Option<u32> {
        let ledger = self.ledger();
        let collector = ledger.collectors_of(tenant.id).find_map(|name| ledger.session(name));
        if let Some(link) = collector.map(|session| session.kind().link(session.name())) {
            self.remove_link_with_annotations(&link, effects);
            // That may have been as much work as one command does.
            return Some(u32::MAX);
        }
        let (_, slot) = self.receivers.sessions.first_with_prefix(&format!("{}/", tenant.name))?;
        self.take_from_owner(slot, CloseReason::Withdrawn(Withdrawal::WrongTenant), effects);
        Some(1 + self.end_session(slot, SessionEnd::Operator, effects))
    }

    /// Deletes one retained or delayed message.
    fn delete_message_of(&mut self, tenant: &Tenant, effects: &mut Effects) -> Option<u32> {
        if let Some(topic) = self.store.retained.first_of_tenant(&tenant.name) {
            self.store.messages.release(self.store.retained.remove(&topic)?, effects);
        } else {
            let (_, number) = *self.store.delayed.tenants().largest_of(tenant.id).next()?;
            self.forget_delayed(number);
        }
        Some(1)
    }

    /// Deletes one user, or the ban or the queue rule of one client id.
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
        self.receivers.set_queue_rule(&self.cluster, holder, QueueRule::default());
        u32::try_from(1 + self.receivers.queue_rules.iter().len() / RULES_IN_A_UNIT).ok()
    }
}
