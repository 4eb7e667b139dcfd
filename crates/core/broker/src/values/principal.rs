//! Who a client is, and why it may lose its access.

use quartet_packet::Utf8String;

/// The client's identity, as the front end found it; empty for anonymous. A session belongs to its principal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal(pub Utf8String);

/// Why the registry refuses a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Withdrawal {
    /// The client id, the user or the address is banned.
    Banned,
    /// The client's user is disabled.
    Disabled,
    /// The client's user has expired.
    Ended,
    /// The client's user is removed.
    Removed,
    /// The secret that the client has used is no longer valid.
    SecretEnded,
    /// The client's client id is another user's or a tenant's, or not one of its own.
    ClientId,
    /// The client's tenant does not exist, or is not that of its user.
    WrongTenant,
    /// The client's tenant is disabled.
    TenantDisabled,
}

impl Withdrawal {
    /// The reason in events.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Banned => "banned",
            Self::Disabled => "user-disabled",
            Self::Ended => "user-ended",
            Self::Removed => "user-removed",
            Self::SecretEnded => "secret-ended",
            Self::ClientId => "client-id-reserved",
            Self::WrongTenant => "wrong-tenant",
            Self::TenantDisabled => "tenant-disabled",
        }
    }
}
