//! The command that changes the registry.
//!
//! A late copy of "enable" must not undo the "disable" after it. So a request has a number and an end: its answer is remembered until the
//! end, and after the end it changes nothing.

mod audit;
mod revocation;
mod tenant_removal;
pub(crate) mod tenants;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::registry::tenants::TenantEdit;
use crate::mutant;
use crate::stores::registry::RegistryHead;
use crate::stores::registry::annotation::{AnnotationKey, AnnotationKind};
use crate::stores::registry::answer::{Answer, Changed, Obstacle, Unchanged};
use crate::stores::registry::audit::Deed;
use crate::stores::registry::ban::{Ban, BanTarget, MAXIMUM_BANS};
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::stores::registry::token::{ApiToken, CookieId, MAXIMUM_SIGN_OUTS, MAXIMUM_TOKENS};
use crate::stores::registry::user::User;
use crate::stores::registry::user_edit::{Expects, UserEdit};
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::principal::Withdrawal;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// Most users in one change: some milliseconds of `apply`.
pub const MAXIMUM_EDITS: usize = 2000;

/// An operator changes the registry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ChangeRegistry {
    /// A random number, under which the [`Answer`] is found.
    pub request: u64,
    /// After this time the command changes nothing.
    pub valid_until: Timestamp,
    /// The wall clock of the node that was asked, for operators. After a long downtime replicated time is behind it.
    pub asked_at: Timestamp,
    /// What the audit trail gets, if the change is made.
    pub deed: Option<Box<Deed>>,
    /// The change.
    pub change: RegistryChange,
}

/// A change of the registry. It is made whole or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegistryChange {
    /// Adds or changes users: at most [`MAXIMUM_EDITS`], in order. A new user comes once.
    EditUsers(Vec<UserEdit>),
    /// Removes a user. Its sessions stay.
    RemoveUser(Box<str>),
    /// Removes those of at most [`MAXIMUM_EDITS`] users that exist.
    RemoveUsers(Vec<Box<str>>),
    /// Edits for a token of this tenant, or of some groups. It cannot reach another tenant's user, or enable one against an operator.
    EditUsersInScope(Option<TenantId>, Vec<UserEdit>),
    /// A removal for such a token.
    RemoveUserInScope(Option<TenantId>, Box<str>),
    /// Adds a ban, or replaces that of its target.
    Ban(Box<Ban>),
    /// Lifts a ban.
    Unban(BanTarget),
    /// Adds a token whose name is free.
    AddToken(Box<ApiToken>),
    /// Removes a token.
    RemoveToken(Box<str>),
    /// Ends a cookie that would hold until this time.
    SignOut(CookieId, Timestamp),
    /// Nothing but the record, for a change of something else.
    Record,
    /// The change of the record with this number has failed.
    Failed(u64),
    /// Gives at most [`MAXIMUM_EDITS`] annotations this text, or deletes them.
    Annotate(Vec<AnnotationKey>, Option<Box<str>>),
    /// Adds or changes tenants: at most [`MAXIMUM_EDITS`]. A new tenant comes once.
    EditTenants(Vec<TenantEdit>),
    /// Begins to remove a tenant.
    RemoveTenant {
        /// The tenant.
        id: TenantId,
        /// Whether all that it has is deleted. Otherwise it has to be empty.
        deletes: bool,
    },
}

impl ChangeRegistry {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let is_over =
            self.valid_until < broker.cluster.time || broker.registry.answer(self.request).is_some();
        if !broker.cluster.has(Capability::Registry)
            || is_over && !mutant!(broker.cluster.mutants, ChangeRepeated)
        {
            return;
        }
        let outcome = broker.change_registry(self.change, self.asked_at, effects).map(|added| Changed {
            added,
            record: self.deed.map_or(0, |deed| broker.record(*deed, self.asked_at, effects)),
        });
        let answer = Answer { index: broker.cluster.index, outcome };
        broker.registry.put(RegistryRow::Answer(self.request, self.valid_until, answer));
    }
}

impl Broker {
    /// Returns how many users or bans are new.
    fn change_registry(
        &mut self,
        change: RegistryChange,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        let registry = &mut self.registry;
        match change {
            RegistryChange::EditUsers(edits) => return self.edit_users(edits, asked_at, effects),
            RegistryChange::RemoveUser(name) => Obstacle::Missing.unless(self.remove_user(&name, effects))?,
            RegistryChange::RemoveUsers(names) => {
                Obstacle::Missing.unless(self.cluster.has(Capability::Annotations))?;
                names.iter().for_each(|name| _ = self.remove_user(name, effects));
            }
            RegistryChange::EditUsersInScope(tenant, edits) => {
                return self.edit_users_in_scope(tenant, edits, asked_at, effects);
            }
            RegistryChange::RemoveUserInScope(tenant, name) => {
                Obstacle::OutOfScope.unless(registry.is_in_scope(tenant, &name, true))?;
                Obstacle::Missing.unless(self.remove_user(&name, effects))?;
            }
            RegistryChange::Ban(ban) => return self.ban(*ban, effects),
            RegistryChange::Unban(target) => {
                Obstacle::Missing.unless(registry.delete(RegistryKey::Ban(target)))?
            }
            RegistryChange::AddToken(token) => {
                Obstacle::Exists.unless(!registry.tokens.contains_key(&token.name))?;
                Obstacle::Full.unless(registry.tokens.len() < MAXIMUM_TOKENS)?;
                Obstacle::NoTenant.unless(token.tenant.is_none_or(|id| registry.tenants.stays(id)))?;
                registry.put(RegistryRow::Token(token));
            }
            RegistryChange::RemoveToken(name) => {
                Obstacle::Missing.unless(registry.delete(RegistryKey::Token(name)))?
            }
            RegistryChange::SignOut(cookie, until) => {
                Obstacle::Full.unless(registry.sign_outs.len() < MAXIMUM_SIGN_OUTS)?;
                registry.put(RegistryRow::SignOut(cookie, until));
            }
            RegistryChange::Annotate(keys, text) => Obstacle::Full.unless(
                self.cluster.has(Capability::Annotations) && registry.annotate(keys, text.as_deref()),
            )?,
            RegistryChange::EditTenants(edits) => return self.edit_tenants(edits, asked_at),
            RegistryChange::RemoveTenant { id, deletes } => {
                self.remove_tenant(id, deletes).map_err(|why| Unchanged { why, edit: 0 })?
            }
            RegistryChange::Record => {}
            RegistryChange::Failed(number) => self.record_failure(number, effects),
        }
        Ok(0)
    }

    /// Returns whether there was one.
    pub(crate) fn remove_user(&mut self, name: &str, effects: &mut Effects) -> bool {
        let had_groups = !self.registry.users.groups_of(name).is_empty();
        if self.registry.users.get(name).is_some_and(|user| user.tenant.is_some()) {
            self.registry.add_former_member(name, self.cluster.date());
        }
        if !self.registry.delete(RegistryKey::User(name.into())) {
            return false;
        }
        self.registry.delete_annotation(AnnotationKind::MadeUser.of(name));
        self.registry.delete_annotation(AnnotationKind::DisabledInScope.of(name));
        self.follow_groups(name, had_groups);
        self.judge_user(name, Some(Withdrawal::Removed), effects);
        true
    }

    fn ban(&mut self, ban: Ban, effects: &mut Effects) -> Result<u32, Unchanged> {
        let (target, bans) = (ban.target.clone(), &self.registry.bans);
        let is_new = bans.get(&target).is_none();
        Obstacle::Full.unless(!is_new || bans.len() < MAXIMUM_BANS)?;
        self.registry.put(RegistryRow::Ban(Box::new(ban)));
        match target {
            BanTarget::ClientId(client_id) => self.judge_client(&client_id, effects),
            BanTarget::User(name) => self.judge_user(&name, None, effects),
            BanTarget::Address(_) => self.begin_sweep(),
        }
        Ok(is_new.into())
    }

    fn edit_users_in_scope(
        &mut self,
        tenant: Option<TenantId>,
        edits: Vec<UserEdit>,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        Obstacle::OutOfScope.unless(self.cluster.has(Capability::Annotations))?;
        let mut disabled = Vec::new();
        for (edit, UserEdit { name, is_disabled, .. }) in (0..).zip(&edits) {
            if !self.registry.is_in_scope(tenant, name, *is_disabled == Some(false)) {
                return Err(Unchanged { why: Obstacle::OutOfScope, edit });
            }
            if *is_disabled == Some(true) && !self.registry.is_disabled_by_operator(name) {
                disabled.push(AnnotationKind::DisabledInScope.of(name));
            }
        }
        let added = self.edit_users(edits, asked_at, effects)?;
        self.registry.annotate(disabled, Some(""));
        Ok(added)
    }

    fn edit_users(
        &mut self,
        edits: Vec<UserEdit>,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        let added = self.check_edits(&edits)?;
        for edit in edits {
            if edit.is_disabled.is_some() {
                self.registry.delete_annotation(AnnotationKind::DisabledInScope.of(&edit.name));
            }
            let before = self.registry.users.get(&edit.name).cloned();
            let mut user = edit.applied_to(before.as_deref(), asked_at).at(self.cluster.date());
            if before.is_none() && self.cluster.has(Capability::KeyTable) {
                user.added_milliseconds = u16::try_from(asked_at.0 % 1000).unwrap_or(0);
            }
            if before.as_deref() != Some(&user) {
                self.put_user(user, before.as_deref(), effects);
            }
        }
        Ok(added)
    }

    /// Returns how many users are new.
    fn check_edits(&self, edits: &[UserEdit]) -> Result<u32, Unchanged> {
        let (users, mut added, mut claimed) = (&self.registry.users, 0_u32, BTreeSet::new());
        for (place, edit) in (0..).zip(edits) {
            let before = users.get(&edit.name);
            let is_new = before.is_none();
            added += u32::from(is_new);
            let tenant = edit.tenant.unwrap_or_else(|| before?.tenant);
            let is_taken = |id: &str| {
                users.owner_of(tenant, id).is_some_and(|owner| owner.name != edit.name)
                    || (tenant.is_none() && self.registry.tenants.of_client(id).is_some())
            };
            // A user takes its client ids along to another tenant.
            let moved_ids = before.filter(|user| user.tenant != tenant).map(|user| user.client_ids());
            let mut client_ids = edit.client_ids.as_deref().or(moved_ids).into_iter().flatten();
            let why = match (edit.expects, is_new) {
                (Expects::Absent, false) => Obstacle::Exists,
                (Expects::Present, true) => Obstacle::Missing,
                (_, true) if edit.name.is_empty() => Obstacle::Missing,
                (_, true) if self.cluster.proposal_cursors.short_of_disk() => Obstacle::ShortOfDisk,
                (_, true)
                    if length(users.len()) + u64::from(added)
                        > self.cluster.settings.maximum_users.into() =>
                {
                    Obstacle::Full
                }
                _ if tenant.is_some_and(|id| !self.registry.tenants.stays(id)) => Obstacle::NoTenant,
                _ if client_ids.any(|id| is_taken(id) || !claimed.insert((tenant, id))) => {
                    Obstacle::ClientIdTaken
                }
                _ => continue,
            };
            return Err(Unchanged { why, edit: place });
        }
        Ok(added)
    }

    fn put_user(&mut self, user: User, before: Option<&User>, effects: &mut Effects) {
        let is_regrouped = user.groups.names() != before.map_or(&[][..], |before| before.groups.names());
        let has_lost_a_secret = before.is_some_and(|before| user.lacks_a_secret_of(before));
        let tenant = user.tenant.and_then(|id| self.registry.tenants.get(id));
        let stored_id = |id: &str| {
            tenant.map_or_else(|| id.try_into().ok(), |tenant| tenant.namespace().stored_client_id(id))
        };
        let (name, client_ids) =
            (user.name.clone(), Vec::from_iter(user.client_ids().iter().filter_map(|id| stored_id(id))));
        self.registry.forget_former_member(&name);
        self.registry.put(RegistryRow::User(Arc::new(user)));
        self.registry.set_head(RegistryHead { has_had_users: true, ..self.registry.head });
        self.follow_groups(&name, is_regrouped);
        self.judge_user(&name, has_lost_a_secret.then_some(Withdrawal::SecretEnded), effects);
        client_ids.iter().for_each(|client_id| self.judge_client(client_id, effects));
    }

    /// Other groups are other rights for the sessions of a user.
    fn follow_groups(&mut self, name: &str, is_regrouped: bool) {
        if is_regrouped && self.inspect().sessions_of(name).0 > 0 {
            self.registry.set_head(RegistryHead { regrouped_at: self.cluster.index, ..self.registry.head });
            self.recheck_messages();
        }
    }
}
