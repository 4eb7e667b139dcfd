//! [`ChangeRegistry`]: changes the registry, which holds users, bans, tokens, tenants and the audit trail. It also carries other changes
//! that must apply exactly once.
//!
//! A late duplicate of "enable" must not undo a later "disable". So each request has a number and a deadline. Until the deadline, its
//! stored answer shows that it was already applied. After the deadline, the request is ignored.

mod audit;
pub(crate) mod purge;
mod revocation;
pub(crate) mod session;
mod staging;
pub(crate) mod switch;
mod tenant_removal;
pub(crate) mod tenants;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::registry::purge::Purge;
use crate::commands::registry::session::SessionChange;
use crate::commands::registry::switch::Switch;
use crate::commands::registry::tenants::TenantEdit;
use crate::mutant;
use crate::stores::registry::RegistryHead;
use crate::stores::registry::annotation::{AnnotationKey, AnnotationKind};
use crate::stores::registry::answer::{Answer, Changed, RejectReason, Unchanged};
use crate::stores::registry::audit::AuditAction;
use crate::stores::registry::ban::{Ban, BanTarget, MAX_BANS};
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::stores::registry::stage::StagedUser;
use crate::stores::registry::token::{ApiToken, CookieId, MAX_SIGN_OUTS, MAX_TOKENS};
use crate::stores::registry::user::User;
use crate::stores::registry::user_edit::{Expects, UserEdit};
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::principal::Revocation;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// The maximum number of users, tenants or annotations in one change. Applying that many takes a few milliseconds.
pub const MAX_EDITS: usize = 2000;

/// An operator changes users, bans, tokens or tenants, or adds to the audit trail.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ChangeRegistry {
    /// A random request id, under which the proposer finds the [`Answer`].
    pub request: u64,
    /// After this time the command changes nothing.
    pub valid_until: Timestamp,
    /// The wall-clock time of the node that received the request, for display to operators. Replicated time would lag after a long
    /// downtime.
    pub asked_at: Timestamp,
    /// The operator's action, to be recorded in the audit trail if the change succeeds.
    pub action: Option<Box<AuditAction>>,
    /// The change to make.
    pub change: RegistryChange,
}

/// A change to the registry. It is applied completely or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegistryChange {
    /// Adds or changes at most [`MAX_EDITS`] users, in order. A new user must appear only once in the list.
    EditUsers(Vec<UserEdit>),
    /// Removes a user. Its sessions stay.
    RemoveUser(Box<str>),
    /// Removes at most [`MAX_EDITS`] users. Unknown names are ignored.
    RemoveUsers(Vec<Box<str>>),
    /// Edits users on behalf of an API token that is limited to this tenant, or to some groups. Such a token cannot change another tenant's
    /// user, or enable a user that an operator has disabled.
    EditUsersInScope(Option<TenantId>, Vec<UserEdit>),
    /// Removes a user on behalf of an API token that is limited to this tenant, or to some groups.
    RemoveUserInScope(Option<TenantId>, Box<str>),
    /// Adds a ban, or replaces the ban with the same target.
    Ban(Box<Ban>),
    /// Lifts a ban.
    Unban(BanTarget),
    /// Adds an API token. Fails if its name is in use.
    AddToken(Box<ApiToken>),
    /// Removes the API token with this name.
    RemoveToken(Box<str>),
    /// Revokes a sign-in cookie, which would otherwise be valid until this time.
    SignOut(CookieId, Timestamp),
    /// Only adds a record to the audit trail, for an action that changes something outside the registry.
    Record,
    /// Marks the audit record with this number as failed.
    Failed(u64),
    /// Sets at most [`MAX_EDITS`] annotations (metadata about a user, link or other resource) to this text. `None` deletes them.
    Annotate(Vec<AnnotationKey>, Option<Box<str>>),
    /// Adds or changes at most [`MAX_EDITS`] tenants. A new tenant must appear only once in the list.
    EditTenants(Vec<TenantEdit>),
    /// Begins to remove a tenant. Background work completes the removal.
    RemoveTenant {
        /// The tenant to remove.
        id: TenantId,
        /// Whether to delete the tenant's users, sessions and messages too. If false, the tenant must be empty.
        deletes: bool,
    },
    /// Stages the next rights of at most [`MAX_EDITS`] users for the named run of `quartet apply`. Fails while another run has the stage.
    Stage(Box<str>, Vec<(Box<str>, StagedUser)>),
    /// Makes several changes at once.
    Switch(Box<Switch>),
    /// Takes [`MAX_EDITS`] users off the stage of the named run, and frees the stage if it is then empty. Groups and bars that are in force stay.
    Unstage(Box<str>),
    /// Changes the session with this client id.
    ChangeSession(Box<str>, SessionChange),
    /// Deletes messages from anywhere in a stream, and has the nodes erase them.
    Purge(Purge),
    /// Has each node erase all deleted messages from its disk.
    Erase,
}

impl ChangeRegistry {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let is_over =
            self.valid_until < broker.cluster.time || broker.registry.answer(self.request).is_some();
        if broker.cluster.replays(OldRule::BeforeRegistry)
            || is_over && !mutant!(broker.cluster.mutants, ChangeRepeated)
        {
            return;
        }
        let outcome = broker.change_registry(self.change, self.asked_at, effects).map(|added| Changed {
            added,
            record: self.action.map_or(0, |action| broker.record(*action, self.asked_at, effects)),
        });
        let answer = Answer { index: broker.cluster.index, outcome };
        broker.registry.put(RegistryRow::Answer(self.request, self.valid_until, answer));
    }
}

impl Broker {
    /// Applies a change. Returns the number of users, bans or tenants that it added, or of the messages that it deleted.
    fn change_registry(
        &mut self,
        change: RegistryChange,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        let registry = &mut self.registry;
        match change {
            RegistryChange::EditUsers(edits) => return self.edit_users(edits, asked_at, effects),
            RegistryChange::RemoveUser(name) => {
                RejectReason::Missing.unless(self.remove_user(&name, effects))?
            }
            RegistryChange::RemoveUsers(names) => {
                RejectReason::Missing.unless(!self.cluster.replays(OldRule::BeforeAnnotations))?;
                names.iter().for_each(|name| _ = self.remove_user(name, effects));
            }
            RegistryChange::EditUsersInScope(tenant, edits) => {
                return self.edit_users_in_scope(tenant, edits, asked_at, effects);
            }
            RegistryChange::RemoveUserInScope(tenant, name) => {
                RejectReason::OutOfScope.unless(registry.is_in_scope(tenant, &name, true))?;
                RejectReason::Missing.unless(self.remove_user(&name, effects))?;
            }
            RegistryChange::Ban(ban) => return self.ban(*ban, effects),
            RegistryChange::Unban(target) => {
                RejectReason::Missing.unless(registry.delete(RegistryKey::Ban(target)))?
            }
            RegistryChange::AddToken(token) => {
                RejectReason::Exists.unless(!registry.tokens.contains_key(&token.name))?;
                RejectReason::Full.unless(registry.tokens.len() < MAX_TOKENS)?;
                RejectReason::NoTenant.unless(token.tenant.is_none_or(|id| registry.tenants.is_live(id)))?;
                registry.put(RegistryRow::Token(token));
            }
            RegistryChange::RemoveToken(name) => {
                RejectReason::Missing.unless(registry.delete(RegistryKey::Token(name)))?
            }
            RegistryChange::SignOut(cookie, until) => {
                RejectReason::Full.unless(registry.sign_outs.len() < MAX_SIGN_OUTS)?;
                registry.put(RegistryRow::SignOut(cookie, until));
            }
            RegistryChange::Annotate(keys, text) => RejectReason::Full.unless(
                !self.cluster.replays(OldRule::BeforeAnnotations)
                    && registry.annotate(keys, text.as_deref(), self.cluster.cluster_version),
            )?,
            RegistryChange::EditTenants(edits) => return self.edit_tenants(edits, asked_at, effects),
            RegistryChange::RemoveTenant { id, deletes } => {
                self.remove_tenant(id, deletes).map_err(|why| Unchanged { why, edit: 0 })?
            }
            RegistryChange::Stage(run, users) => self.stage(run, users)?,
            RegistryChange::Switch(switch) => return switch.apply(self, asked_at, effects),
            RegistryChange::Unstage(run) => self.unstage(&run, effects),
            RegistryChange::ChangeSession(client_id, change) => {
                return change.apply(&client_id, self, effects);
            }
            RegistryChange::Purge(purge) => return purge.apply(self),
            RegistryChange::Erase => {
                RejectReason::Missing.unless(self.cluster.has(Capability::Erasure))?;
                registry.request_erasure();
            }
            RegistryChange::Record => {}
            RegistryChange::Failed(number) => self.record_failure(number, effects),
        }
        Ok(0)
    }

    /// Removes a user and closes its connections. Returns whether the user existed.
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
        self.registry.delete_annotation(AnnotationKind::ReplacedSecret.of(name));
        self.leave_stage(name, &[]);
        self.recheck_if_regrouped(name, had_groups);
        self.recheck_user(name, Some(Revocation::Removed), effects);
        true
    }

    fn ban(&mut self, ban: Ban, effects: &mut Effects) -> Result<u32, Unchanged> {
        let (target, bans) = (ban.target.clone(), &self.registry.bans);
        let is_new = bans.get(&target).is_none();
        RejectReason::Full.unless(!is_new || bans.len() < MAX_BANS)?;
        self.registry.put(RegistryRow::Ban(Box::new(ban)));
        match target {
            BanTarget::ClientId(client_id) => self.recheck_client(&client_id, effects),
            BanTarget::User(name) => self.recheck_user(&name, None, effects),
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
        RejectReason::OutOfScope.unless(!self.cluster.replays(OldRule::BeforeAnnotations))?;
        let mut disabled = Vec::new();
        for (edit, UserEdit { name, is_disabled, .. }) in (0..).zip(&edits) {
            if !self.registry.is_in_scope(tenant, name, *is_disabled == Some(false)) {
                return Err(Unchanged { why: RejectReason::OutOfScope, edit });
            }
            if *is_disabled == Some(true) && !self.registry.is_disabled_by_operator(name) {
                disabled.push(AnnotationKind::DisabledInScope.of(name));
            }
        }
        let added = self.edit_users(edits, asked_at, effects)?;
        self.registry.annotate(disabled, Some(""), self.cluster.cluster_version);
        Ok(added)
    }

    fn edit_users(
        &mut self,
        edits: Vec<UserEdit>,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        let added = self.check_edits(&edits)?;
        for mut edit in edits {
            if edit.is_disabled.is_some() {
                self.registry.delete_annotation(AnnotationKind::DisabledInScope.of(&edit.name));
            }
            self.finish_user(&mut edit);
            let before = self.registry.users.get(&edit.name).cloned();
            if before.is_none() {
                self.registry.delete_annotation(AnnotationKind::PrunedUser.of(&edit.name));
            }
            let mut user =
                edit.applied_to(before.as_deref(), asked_at).with_expiry_applied(self.cluster.date());
            if before.is_none() && !self.cluster.replays(OldRule::BeforeKeyTable) {
                user.added_milliseconds = u16::try_from(asked_at.0 % 1000).unwrap_or(0);
            }
            if before.as_deref() != Some(&user) {
                self.put_user(user, before.as_deref(), effects);
            }
        }
        Ok(added)
    }

    /// Checks that all edits can be applied. Returns the number of users that they would add.
    ///
    /// # Errors
    /// Names the first edit that would be refused, and why.
    pub fn check_edits(&self, edits: &[UserEdit]) -> Result<u32, Unchanged> {
        let (users, mut added, mut claimed) = (&self.registry.users, 0_u32, BTreeSet::new());
        for (index, edit) in (0..).zip(edits) {
            let before = users.get(&edit.name);
            let is_new = before.is_none();
            added += u32::from(is_new);
            let tenant = edit.tenant.unwrap_or_else(|| before?.tenant);
            let is_taken = |id: &str| {
                users.owner_of(tenant, id).is_some_and(|owner| owner.name != edit.name)
                    || (tenant.is_none() && self.registry.tenants.of_client(id).is_some())
            };
            // A user that moves to another tenant keeps its client ids, so they must be free in that tenant.
            let moved_ids = before.filter(|user| user.tenant != tenant).map(|user| user.client_ids());
            let mut client_ids = edit.client_ids.as_deref().or(moved_ids).into_iter().flatten();
            let why = match (edit.expects, is_new) {
                (Expects::Absent, false) => RejectReason::Exists,
                (Expects::Present, true) => RejectReason::Missing,
                (_, true) if edit.name.is_empty() => RejectReason::Missing,
                (_, true) if self.cluster.proposal_cursors.short_of_disk() => RejectReason::ShortOfDisk,
                (_, true)
                    if length(users.len()) + u64::from(added)
                        > self.cluster.settings.maximum_users.into() =>
                {
                    RejectReason::Full
                }
                _ if tenant.is_some_and(|id| !self.registry.tenants.is_live(id)) => RejectReason::NoTenant,
                _ if client_ids.any(|id| is_taken(id) || !claimed.insert((tenant, id))) => {
                    RejectReason::ClientIdTaken
                }
                _ => continue,
            };
            return Err(Unchanged { why, edit: index });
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
        self.recheck_if_regrouped(&name, is_regrouped);
        self.recheck_user(&name, has_lost_a_secret.then_some(Revocation::SecretEnded), effects);
        client_ids.iter().for_each(|client_id| self.recheck_client(client_id, effects));
    }

    /// Has queued messages checked against the ACL again if the user's groups have changed, because the rights of its sessions depend on
    /// them.
    fn recheck_if_regrouped(&mut self, name: &str, is_regrouped: bool) {
        if is_regrouped && self.inspect().sessions_of(name).0 > 0 {
            self.registry.set_head(RegistryHead { regrouped_at: self.cluster.index, ..self.registry.head });
            self.recheck_messages();
        }
    }
}
