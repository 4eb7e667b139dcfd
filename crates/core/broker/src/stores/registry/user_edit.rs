//! A change of one user. It names only what changes, so that two operators do not undo each other's changes.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::stores::registry::user::{SecretHash, User, UserGroups, sorted};
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// A change of one user. A field that is `None` is left unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct UserEdit {
    /// The name of the user to add or change.
    pub name: Box<str>,
    /// Whether the user must already exist, or must not.
    pub expects: Expects,
    /// What happens to the user's secrets.
    pub secret: Option<SecretEdit>,
    /// Replaces the user's groups.
    pub groups: Option<UserGroups>,
    /// Whether the user is disabled.
    pub is_disabled: Option<bool>,
    /// When the user expires; `Some(None)` means never.
    pub until: Option<Option<Timestamp>>,
    /// Replaces the client ids that are reserved for the user.
    pub client_ids: Option<Vec<Box<str>>>,
    /// Whether the user may connect only with the client ids that are reserved for it.
    pub only_own_client_ids: Option<bool>,
    /// Replaces the operator's free-text remark about the user.
    pub note: Option<Box<str>>,
    /// The user's new tenant. `Some(None)` takes the user out of its tenant.
    pub tenant: Option<Option<TenantId>>,
}

/// The precondition of an edit: whether the user or tenant must already exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Expects {
    /// No precondition: the edit creates or updates.
    #[default]
    Either,
    /// The name must be unused: the edit only creates.
    Absent,
    /// The user or tenant must exist: the edit only updates.
    Present,
}

/// A change of a user's secrets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SecretEdit {
    /// This secret replaces all others.
    Replace(SecretHash),
    /// Sets a new secret. The current one stays valid, until the given time if there is one. An older one is revoked.
    Rotate(SecretHash, Option<Timestamp>),
    /// Sets this secret, unless the user has one.
    IfNone(SecretHash),
    /// Revokes the previous secret, which completes a rotation.
    EndOld,
    /// Revokes all of the user's secrets.
    EndAll,
    /// Moves the end of the previous secret. Needs cluster version 7.
    KeepOld(Option<Timestamp>),
}

impl UserEdit {
    /// Whether the edit makes a difference to this user at this date.
    #[must_use]
    pub fn changes(&self, user: &User, now: Timestamp) -> bool {
        self.clone().applied_to(Some(user), now).with_expiry_applied(now) != *user
    }

    /// Returns the edited user. If `user` is `None`, creates a user that is added at the date `now`.
    #[must_use]
    pub fn applied_to(self, user: Option<&User>, now: Timestamp) -> User {
        let added = u32::try_from(now.0 / 1000).unwrap_or(u32::MAX);
        let mut user = user.cloned().unwrap_or(User { name: self.name, added, ..User::default() });
        let mut details = user.details.take().map(|details| *details).unwrap_or_default();
        match self.secret {
            Some(SecretEdit::Replace(secret)) => (user.secret, details.old_secret) = (Some(secret), None),
            // A repeated rotation is ignored. It would otherwise revoke the previous secret, which devices still use.
            Some(SecretEdit::Rotate(secret, until)) if user.secret.as_ref() != Some(&secret) => {
                details.old_secret = user.secret.replace(secret).map(|old| Box::new((old, until)));
            }
            Some(SecretEdit::IfNone(secret)) => user.secret = user.secret.or(Some(secret)),
            Some(SecretEdit::KeepOld(until)) => details.old_secret.iter_mut().for_each(|old| old.1 = until),
            Some(SecretEdit::EndOld) => details.old_secret = None,
            Some(SecretEdit::EndAll) => (user.secret, details.old_secret) = (None, None),
            Some(SecretEdit::Rotate(..)) | None => {}
        }
        user.tenant = self.tenant.unwrap_or(user.tenant);
        user.groups = self.groups.unwrap_or(user.groups);
        user.is_disabled = self.is_disabled.unwrap_or(user.is_disabled);
        details.until = self.until.unwrap_or(details.until);
        if let Some(ids) = self.client_ids.map(sorted) {
            user.owns_its_name = ids == core::slice::from_ref(&user.name);
            details.client_ids = if user.owns_its_name { Box::default() } else { ids.into() };
        }
        user.only_own_client_ids = self.only_own_client_ids.unwrap_or(user.only_own_client_ids);
        details.note = self.note.unwrap_or(details.note);
        User { details: Some(Box::new(details)), ..user }
    }
}
