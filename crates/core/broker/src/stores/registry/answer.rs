//! The result of a change to the registry. It is stored, so that the node that proposed the change can read it.

use alloc::string::String;

use crate::values::digest::{DigestHasher, length};
use crate::values::timestamp::LogIndex;

/// The answer to a [`ChangeRegistry`](crate::commands::registry::ChangeRegistry).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Answer {
    /// The entry that applied the change.
    pub index: LogIndex,
    /// What became of the change.
    pub outcome: Result<Changed, Unchanged>,
}

impl Answer {
    pub(super) fn mix(self, mixer: DigestHasher) -> DigestHasher {
        let mixer = mixer.word(self.index.0).flag(self.outcome.is_ok());
        match self.outcome {
            Ok(Changed { record, added }) => mixer.word(record).word(added.into()),
            Err(Unchanged { why, edit }) => {
                mixer.optional(Obstacle::ALL.iter().position(|one| *one == why).map(length)).word(edit.into())
            }
        }
    }
}

/// A change that was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Changed {
    /// The change's number in the audit trail; 0 if it has none.
    pub record: u64,
    /// How many users or bans are new.
    pub added: u32,
}

/// A change that was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Unchanged {
    /// Why.
    pub why: Obstacle,
    /// The place of the first edit that it concerns.
    pub edit: u32,
}

/// Why a change is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    /// The name is taken.
    Exists,
    /// There is no such user, ban or token.
    Missing,
    /// Another user has one of the client ids.
    ClientIdTaken,
    /// The limit of users, bans, tokens, sign-outs or annotations is reached.
    Full,
    /// A node is short of disk, so no user is added.
    ShortOfDisk,
    /// The names of a new tenant are in use, or a tenant that is to be removed is not empty.
    InUse,
    /// The tenant is removed, or is being removed.
    NoTenant,
    /// The token that asks may not do that to this user.
    OutOfScope,
}

impl Obstacle {
    /// All obstacles, in the order of their numbers on disk.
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

    pub(crate) fn unless(self, is_free: bool) -> Result<(), Unchanged> {
        is_free.then_some(()).ok_or(Unchanged { why: self, edit: 0 })
    }
}

/// Something that has a name which a new tenant would get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameUse {
    /// A session has this client id.
    Session(String),
    /// A user owns this client id.
    OwnedClientId(String),
    /// A client, a link, a stream or a work queue has a filter that begins like this.
    Subscription(String),
    /// This topic has a retained message.
    Retained(String),
}
