//! One user of the cluster: a person or a device.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::principal::Revocation;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// A user. A fleet may have a million users, so rarely used fields are boxed in `details`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct User {
    /// The user's name: the user name in CONNECT, or the name in a certificate or a JWT.
    pub name: Box<str>,
    /// The hash of the user's password. With `None` the user must authenticate in another way, such as by a certificate.
    pub secret: Option<SecretHash>,
    /// The user's groups in the ACL.
    pub groups: UserGroups,
    /// A disabled user is rejected, however it authenticates.
    pub is_disabled: bool,
    /// Whether exactly one client id is reserved for the user, and it equals the user name. This is common for devices, and the flag saves
    /// allocating a list of ids.
    pub owns_its_name: bool,
    /// Whether the user may connect only with its reserved client ids.
    pub only_own_client_ids: bool,
    /// When the user was added, in seconds since the Unix epoch.
    pub added: u32,
    /// The millisecond within the second in which the user was added; 0 before cluster version 6. It distinguishes two users of one name
    /// when a script removes and re-adds the user within a second.
    pub added_milliseconds: u16,
    /// The user's tenant, if any. The user's client ids are stored without the tenant's prefix.
    pub tenant: Option<TenantId>,
    /// The rarely used fields. `None` if they all have their default values.
    pub details: Option<Box<UserDetails>>,
}

/// The fields that few users have, kept apart to save memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct UserDetails {
    /// When the user expires. `None` if it never does.
    pub until: Option<Timestamp>,
    /// Whether the user has expired and the broker has acted on that, so that closing its connections is triggered only once.
    pub has_ended: bool,
    /// The previous secret, which stays valid during a rotation, and its expiry date if it has one.
    pub old_secret: Option<Box<(SecretHash, Option<Timestamp>)>>,
    /// The client ids that only this user may use, ascending. If the only such id is the user name, the list is empty and
    /// [`User::owns_its_name`] is set instead.
    pub client_ids: Box<[Box<str>]>,
    /// A free-text note from the operator.
    pub note: Box<str>,
}

/// The hash of a user's password or generated secret. Nodes verify logins against it; the state machine only compares hashes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum SecretHash {
    /// The SHA-256 of a random secret, which cannot be guessed and so needs no slow hash.
    Digest([u8; 32]),
    /// Any other password hash, in a text format that the node defines.
    Text(Box<str>),
}

/// A short fingerprint of a [`SecretHash`], which distinguishes the secrets of one user.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct SecretId(pub u64);

/// The names of a user's groups, ascending. Users with the same groups share one allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserGroups(Option<Arc<Vec<Box<str>>>>);

impl User {
    /// When the user expires.
    #[must_use]
    pub fn until(&self) -> Option<Timestamp> {
        self.details.as_ref()?.until
    }

    /// The client ids that only the user may use.
    #[must_use]
    pub fn client_ids(&self) -> &[Box<str>] {
        if self.owns_its_name {
            return core::slice::from_ref(&self.name);
        }
        self.details.as_ref().map_or(&[], |details| &details.client_ids)
    }

    /// The operator's free-text remark about this user. Empty if there is none.
    #[must_use]
    pub fn note(&self) -> &str {
        self.details.as_ref().map_or("", |details| &details.note)
    }

    /// The previous secret during a rotation, and its expiry date if it has one.
    #[must_use]
    pub fn old_secret(&self) -> Option<&(SecretHash, Option<Timestamp>)> {
        self.details.as_ref()?.old_secret.as_deref()
    }

    /// The secrets that are valid at the date `now`, the newer one first.
    pub fn secrets(&self, now: Timestamp) -> impl Iterator<Item = &SecretHash> {
        let old = self.old_secret().filter(|(_, until)| until.is_none_or(|until| now < until));
        self.secret.iter().chain(old.map(|(secret, _)| secret))
    }

    /// Returns why all clients of this user are rejected at the date `now`: the user is disabled or has expired. Otherwise `None`.
    #[must_use]
    pub fn revocation(&self, now: Timestamp) -> Option<Revocation> {
        let has_ended = self.until().is_some_and(|until| until <= now);
        self.is_disabled.then_some(Revocation::Disabled).or(has_ended.then_some(Revocation::Ended))
    }

    /// Whether any secret of `before`, an earlier version of this user, has been revoked.
    pub(crate) fn lacks_a_secret_of(&self, before: &Self) -> bool {
        let ever = Timestamp(0);
        before.secrets(ever).any(|had| self.secrets(ever).all(|has| has != had))
    }

    pub(crate) fn may_use(&self, client_id: &str) -> bool {
        !self.only_own_client_ids || self.client_ids().iter().any(|own| **own == *client_id)
    }

    /// The next time at which the user expires, or the previous secret of a password rotation does. `None` if neither will.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        let own =
            self.details.as_ref().filter(|details| !details.has_ended).and_then(|details| details.until);
        own.into_iter().chain(self.old_secret().and_then(|(_, until)| *until)).min()
    }

    /// Applies the expiry dates up to `now`: marks an expired user, and drops an expired previous secret.
    pub(crate) fn with_expiry_applied(mut self, now: Timestamp) -> Self {
        if let Some(details) = &mut self.details {
            details.has_ended = details.until.is_some_and(|until| until <= now);
            details.old_secret.take_if(|old| old.1.is_some_and(|until| until <= now));
        }
        self.details.take_if(|details| **details == UserDetails::default());
        self
    }

    /// The date on which the user was added.
    pub(crate) fn added_at(&self) -> Timestamp {
        Timestamp(u64::from(self.added) * 1000 + u64::from(self.added_milliseconds))
    }

    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self {
            name,
            secret,
            groups,
            is_disabled,
            owns_its_name,
            only_own_client_ids,
            added,
            added_milliseconds,
            tenant,
            details,
        } = self;
        let mixer = TenantId::add_to_digest(*tenant, mixer)
            .bytes(name.as_bytes())
            .optional(secret.as_ref().map(|secret| secret.id().0))
            .texts(groups.names())
            .flag(*is_disabled)
            .flag(*owns_its_name)
            .flag(*only_own_client_ids)
            .word((*added).into());
        let mixer = if *added_milliseconds > 0 { mixer.word((*added_milliseconds).into()) } else { mixer };
        let Some(UserDetails { until, has_ended, old_secret, client_ids, note }) = details.as_deref() else {
            return mixer;
        };
        mixer
            .optional(until.map(|at| at.0))
            .flag(*has_ended)
            .optional(old_secret.as_deref().map(|(secret, _)| secret.id().0))
            .optional(old_secret.as_deref().and_then(|(_, until)| until.map(|at| at.0)))
            .texts(client_ids)
            .bytes(note.as_bytes())
    }
}

impl SecretHash {
    /// A short fingerprint of this secret. A connection's [`Login`](crate::stores::registry::admission::Login) records it, so that the
    /// connection can be closed when the secret is revoked.
    #[must_use]
    pub fn id(&self) -> SecretId {
        let bytes = match self {
            Self::Digest(digest) => digest,
            Self::Text(text) => text.as_bytes(),
        };
        SecretId(DigestHasher::new(DigestKind::Registry).bytes(bytes).finish())
    }
}

impl fmt::Debug for SecretHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretHash(…)")
    }
}

impl fmt::Debug for SecretId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretId(…)")
    }
}

impl UserGroups {
    /// The group names, ascending.
    #[must_use]
    pub fn names(&self) -> &[Box<str>] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }
}

impl<T: Into<String>> FromIterator<T> for UserGroups {
    fn from_iter<I: IntoIterator<Item = T>>(names: I) -> Self {
        let names = sorted(names);
        Self((!names.is_empty()).then(|| Arc::new(names)))
    }
}

/// Sorts the names and removes duplicates.
pub(super) fn sorted(names: impl IntoIterator<Item = impl Into<String>>) -> Vec<Box<str>> {
    let mut names: Vec<Box<str>> = names.into_iter().map(|name| name.into().into()).collect();
    names.sort_unstable();
    names.dedup();
    names
}
