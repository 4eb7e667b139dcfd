//! [`MessageLoss`]: the stored messages that a change costs one owner.

use alloc::boxed::Box;

use crate::receivers::ledger::listing::Owner;
use crate::values::receiver::Receiver;

/// Why a change deletes or withholds messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Their link, stream, work queue or tenant is removed.
    Removed,
    /// The operator deletes them, or their session.
    Deleted,
    /// Their stream keeps less.
    Trimmed,
    /// Their stream or session keeps them for less than a further day.
    Shortened,
    /// Their queue gets an age limit of less than a day. That spares the stored messages, so the count is 0.
    Aged,
    /// Their link publishes them under other topics, which may have no subscriber.
    Redirected,
    /// Their link sends them at QoS 0, so nobody acknowledges or keeps them.
    Downgraded,
    /// Their link writes them without a column that it had.
    ColumnsDropped,
    /// Their session ends with its connection, which the change closes.
    Disconnected,
    /// Another user gets the client id of their session.
    Reassigned,
    /// Their client may no longer receive them.
    Denied,
    /// They have control characters in their properties, which are no longer sent.
    Characters,
    /// Their link no longer selects them, or sends them without their content.
    Filtered,
    /// They are delayed, and their publisher may no longer publish them.
    PublisherDenied,
    /// Their queue is above a lower limit.
    OverLimit,
    /// All queues together are above a lower budget, or those of a tenant are above a lower quota.
    OverBudget,
    /// The change may affect them, but the time did not suffice to read them.
    Unchecked,
    /// Their link may leave them out. The time did not suffice to read them, or only its runner can decode them.
    MayBeFiltered,
    /// A reader passes over them. They stay in their stream.
    Skipped,
    /// Their link cannot process them, and keeps them as dead letters.
    SetAside,
    /// No member of their shared subscription, or no worker of their queue, may receive them. They wait.
    Withheld,
    /// They are those of a removed tenant, and stay in a link. It keeps them from a new tenant of that name.
    LeftInLink,
    /// They are dead letters, and may be dropped when those of a removed tenant join them.
    CrowdedOut,
    /// They may become dead letters, but those have no room. Their link then waits.
    NoRoomAside,
    /// They are on their way to a connected client, and would not be sent a second time.
    NotResent,
}

/// Who has the messages of a loss.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loser {
    /// A receiver, or the publisher of delayed messages.
    Owner(Owner),
    /// All receivers, delayed messages and retained messages of this tenant.
    Tenant(Box<str>),
    /// The cluster's dead letters.
    DeadLetters,
    /// The store of retained messages.
    Retained,
}

/// The messages that one owner loses for one cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageLoss {
    /// Who has the messages.
    pub loser: Loser,
    /// Why they are lost.
    pub cause: Cause,
    /// How many they are.
    pub messages: u64,
    /// If false, `messages` is an upper bound.
    pub is_exact: bool,
    /// Whether the loss comes from a `deny` rule, from disabling a user or a tenant, or from ending a secret. Those must not be held up.
    pub is_lock_out: bool,
}

impl MessageLoss {
    /// A loss of exactly this many messages.
    #[must_use]
    pub fn new(loser: impl Into<Loser>, cause: Cause, messages: u64) -> Self {
        Self { loser: loser.into(), cause, messages, is_exact: true, is_lock_out: false }
    }

    pub(super) fn at_most(self) -> Self {
        Self { is_exact: false, ..self }
    }
}

impl From<Owner> for Loser {
    fn from(owner: Owner) -> Self {
        Self::Owner(owner)
    }
}

impl From<Receiver> for Loser {
    fn from(receiver: Receiver) -> Self {
        Owner::Receiver(receiver).into()
    }
}
