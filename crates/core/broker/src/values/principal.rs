//! Who a client is, and why it may lose its access.

use quartet_packet::Utf8String;

/// The authenticated identity of a client, which is empty for an anonymous client. Each session belongs to one principal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal(pub Utf8String);

/// Why the registry of users, bans and tenants rejects a client or revokes its access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Revocation {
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
    /// The client id is reserved for another user or a tenant, or is not among the ids that the client's user may use.
    ClientId,
    /// The client's tenant does not exist, or differs from the tenant of the client's user.
    WrongTenant,
    /// The client's tenant is disabled.
    TenantDisabled,
}

impl Revocation {
    /// The name of the reason in `$events/` messages.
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
