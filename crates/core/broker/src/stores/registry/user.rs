//! One user of the cluster: a person or a device.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::principal::Withdrawal;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// A user. A fleet has a million, so what few users have is apart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct User {
    /// The user's name: the user name in CONNECT, or the name in a certificate or a JWT.
    pub name: Box<str>,
    /// Without a secret the user needs a certificate or another source to connect.
    pub secret: Option<SecretHash>,
    /// The user's groups in the ACL.
    pub groups: UserGroups,
    /// A disabled user is refused, whatever proves its name.
    pub is_disabled: bool,
    /// The user's only own client id is its name, as in most fleets. That case needs no `UserDetails`.
    pub owns_its_name: bool,
    /// Whether the user may use no client ids but its own.
    pub only_own_client_ids: bool,
    /// When the user was added, in seconds since the Unix epoch.
    pub added: u32,
    /// The milliseconds of that second; 0 before cluster version 6. A script may remove a user and add it again within one second.
    pub added_milliseconds: u16,
    /// The tenant of its clients. Its client ids are then those that the tenant sees.
    pub tenant: Option<TenantId>,
    /// `None` if all of them are empty.
    pub details: Option<Box<UserDetails>>,
}

/// What few users have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct UserDetails {
    /// From this time on it is refused.
    pub until: Option<Timestamp>,
    /// The user has expired, and its connections are closed.
    pub has_ended: bool,
    /// The secret before the present one, while it still counts, and its end.
    pub old_secret: Option<Box<(SecretHash, Option<Timestamp>)>>,
    /// Client ids that no other user may use, ascending; none with [`User::owns_its_name`].
    pub client_ids: Box<[Box<str>]>,
    /// Text of the operator.
    pub note: Box<str>,
}

/// What a node needs to check a secret. The core only compares it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum SecretHash {
    /// SHA-256 of a secret that cannot be guessed.
    Digest([u8; 32]),
    /// Any other hash, as the node writes it.
    Text(Box<str>),
}

/// Names a [`SecretHash`] among those that one user has had.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct SecretId(pub u64);

/// The names of groups, ascending. Users with the same groups share them.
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

    /// The note of the operator.
    #[must_use]
    pub fn note(&self) -> &str {
        self.details.as_ref().map_or("", |details| &details.note)
    }

    /// The secret before the present one, with its end.
    #[must_use]
    pub fn old_secret(&self) -> Option<&(SecretHash, Option<Timestamp>)> {
        self.details.as_ref()?.old_secret.as_deref()
    }

    /// The secrets that count at this time, the newer one first.
    pub fn secrets(&self, now: Timestamp) -> impl Iterator<Item = &SecretHash> {
        let old = self.old_secret().filter(|(_, until)| until.is_none_or(|until| now < until));
        self.secret.iter().chain(old.map(|(secret, _)| secret))
    }

    /// Why the user is refused at this time, whatever its client is.
    #[must_use]
    pub fn withdrawal(&self, now: Timestamp) -> Option<Withdrawal> {
        let has_ended = self.until().is_some_and(|until| until <= now);
        self.is_disabled.then_some(Withdrawal::Disabled).or(has_ended.then_some(Withdrawal::Ended))
    }

    /// Whether a secret that it had before is gone.
    pub(crate) fn lacks_a_secret_of(&self, before: &Self) -> bool {
        let ever = Timestamp(0);
        before.secrets(ever).any(|had| self.secrets(ever).all(|has| has != had))
    }

    pub(super) fn may_use(&self, client_id: &str) -> bool {
        !self.only_own_client_ids || self.client_ids().iter().any(|own| **own == *client_id)
    }

    /// When the user or its old secret expires next.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        let own =
            self.details.as_ref().filter(|details| !details.has_ended).and_then(|details| details.until);
        own.into_iter().chain(self.old_secret().and_then(|(_, until)| *until)).min()
    }

    /// Returns the user without the deadlines that have passed.
    pub(crate) fn at(mut self, now: Timestamp) -> Self {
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

    pub(super) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = TenantId::mix(self.tenant, mixer)
            .bytes(self.name.as_bytes())
            .optional(self.secret.as_ref().map(|secret| secret.id().0))
            .texts(self.groups.names())
            .flag(self.is_disabled)
            .flag(self.owns_its_name)
            .flag(self.only_own_client_ids)
            .word(self.added.into());
        let mixer =
            if self.added_milliseconds > 0 { mixer.word(self.added_milliseconds.into()) } else { mixer };
        let Some(details) = &self.details else { return mixer };
        mixer
            .optional(details.until.map(|at| at.0))
            .flag(details.has_ended)
            .optional(self.old_secret().map(|(secret, _)| secret.id().0))
            .optional(self.old_secret().and_then(|(_, until)| until.map(|at| at.0)))
            .texts(&details.client_ids)
            .bytes(details.note.as_bytes())
    }
}

impl SecretHash {
    /// The secret's name in a [`Login`](crate::stores::registry::admission::Login).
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
    /// The names.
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

/// Names in order, each once.
pub(super) fn sorted(names: impl IntoIterator<Item = impl Into<String>>) -> Vec<Box<str>> {
    let mut names: Vec<Box<str>> = names.into_iter().map(|name| name.into().into()).collect();
    names.sort_unstable();
    names.dedup();
    names
}
