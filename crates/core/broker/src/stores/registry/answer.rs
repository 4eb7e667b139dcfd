//! The result of an operator's change to users, tenants, bans or tokens. It is stored, so that the proposing node can read it.

use alloc::string::String;

use crate::values::digest::{DigestHasher, length};
use crate::values::timestamp::LogIndex;

/// The stored result of an operator's change to users, tenants, bans or tokens
/// ([`ChangeRegistry`](crate::commands::registry::ChangeRegistry)).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Answer {
    /// The index of the log entry that applied the change.
    pub index: LogIndex,
    /// Whether the change was made or rejected.
    pub outcome: Result<Changed, Unchanged>,
}

/// The result of an operator's change that succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Changed {
    /// The change's number in the audit trail; 0 if it has none.
    pub record: u64,
    /// The number of users or bans that the change has added, or of the messages that it has deleted.
    pub added: u32,
}

/// The result of an operator's change that was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Unchanged {
    /// The reason for the rejection.
    pub why: RejectReason,
    /// The index of the first rejected edit in the request.
    pub edit: u32,
}

/// Why an operator's change to users, tenants, bans or tokens is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RejectReason {
    /// The name is taken.
    Exists,
    /// There is no such user, ban or token.
    Missing,
    /// A client id that the change would reserve is already reserved for another user.
    ClientIdTaken,
    /// The limit of users, bans, tokens, sign-outs or annotations is reached.
    Full,
    /// A node is short of disk, so no user is added.
    ShortOfDisk,
    /// A tenant cannot be added because a client id or topic already has its prefix, or cannot be removed because it is not empty.
    InUse,
    /// The tenant is removed, or is being removed.
    NoTenant,
    /// The requesting API token may not make this change to this user.
    OutOfScope,
}

/// An existing name that prevents adding a tenant, because it would fall into that tenant's namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameUse {
    /// This client id has the new tenant's prefix, and already has a session.
    Session(String),
    /// This client id has the new tenant's prefix, and is reserved for an existing user.
    OwnedClientId(String),
    /// A client, a bridge, a stream or a work queue already subscribes to topics with this prefix.
    Subscription(String),
    /// This topic has a retained message.
    Retained(String),
}

impl Answer {
    pub(super) fn add_to_digest(self, mixer: DigestHasher) -> DigestHasher {
        let Self { index, outcome } = self;
        let mixer = mixer.word(index.0).flag(outcome.is_ok());
        match outcome {
            Ok(Changed { record, added }) => mixer.word(record).word(added.into()),
            Err(Unchanged { why, edit }) => mixer
                .optional(RejectReason::ALL.iter().position(|one| *one == why).map(length))
                .word(edit.into()),
        }
    }
}

impl RejectReason {
    /// All reasons for a rejection, in the order of their numbers on disk.
    pub const ALL: [Self; 8] = [
        Self::Exists,
        Self::Missing,
        Self::ClientIdTaken,
        Self::Full,
        Self::ShortOfDisk,
        Self::InUse,
        Self::NoTenant,
        Self::OutOfScope,
    ];

    /// Checks a precondition of a change: fails with this reason unless `is_allowed` is true.
    pub(crate) fn unless(self, is_allowed: bool) -> Result<(), Unchanged> {
        is_allowed.then_some(()).ok_or(Unchanged { why: self, edit: 0 })
    }
}
