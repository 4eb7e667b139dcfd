//! The tokens with which operators authenticate to the admin API and the web console.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use crate::stores::registry::user::User;
use crate::values::digest::DigestHasher;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// The maximum number of API tokens. Each request's token is compared with all of them.
pub const MAX_TOKENS: usize = 1000;

/// How many cookies of signed-out web console sessions are remembered. Far fewer people sign out within a cookie's lifetime.
pub(crate) const MAX_SIGN_OUTS: usize = 65_536;

/// What a token may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TokenRole {
    /// Read-only access.
    Read,
    /// Full access.
    Write,
    /// Manage users, and nothing else.
    Users,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ApiToken {
    /// The name of the token's operator.
    pub name: Box<str>,
    /// What the token may do.
    pub role: TokenRole,
    /// The hash that verifies the token's secret.
    pub digest: TokenDigest,
    /// The hash that verifies the cookie of a web console session that signed in with this token. A part of the cookie is derived from the
    /// token's secret, so a copy of the state is not enough to forge one.
    pub cookie_digest: TokenDigest,
    /// When the token was made.
    pub since: Timestamp,
    /// When the token expires. `None` if it never does.
    pub until: Option<Timestamp>,
    /// Restricts a token for user management to those users whose ACL groups are all in this list. Empty means no such restriction.
    pub groups: Vec<Box<str>>,
    /// If the token manages only some groups or one tenant, the user names and client ids that it assigns must begin with this prefix.
    pub prefix: Box<str>,
    /// Limits a token with the role `users` to the users of this tenant.
    pub tenant: Option<TenantId>,
}

/// A SHA-256 hash that is hidden in `Debug` output.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TokenDigest(pub [u8; 32]);

/// The hash of a web console cookie, by which a session that has signed out is recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CookieId(pub [u8; 16]);

impl TokenRole {
    /// All roles, in the order of their numbers on disk.
    pub const ALL: [Self; 3] = [Self::Read, Self::Write, Self::Users];

    /// The role's name for operators.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Users => "users",
        }
    }
}

impl ApiToken {
    /// Whether the token manages only some users.
    #[must_use]
    pub fn is_scoped(&self) -> bool {
        !self.groups.is_empty() || self.tenant.is_some()
    }

    /// For a token that is limited to a tenant or to some groups: whether this user is within those limits.
    #[must_use]
    pub fn manages(&self, user: &User) -> bool {
        user.tenant == self.tenant
            && (self.groups.is_empty() || Self::covers(&self.groups, user.groups.names()))
    }

    /// Whether a token that is limited to the groups `scope` may manage a user. The user needs at least one group, and none outside
    /// `scope`.
    #[must_use]
    pub fn covers(scope: &[Box<str>], groups: &[Box<str>]) -> bool {
        !groups.is_empty() && groups.iter().all(|group| scope.contains(group))
    }

    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { name, role, digest, cookie_digest, since, until, groups, prefix, tenant } = self;
        let mixer = mixer.bytes(name.as_bytes()).bytes(role.name().as_bytes());
        let mixer = mixer.bytes(&digest.0).bytes(&cookie_digest.0);
        let mixer = groups.iter().fold(mixer, |mixer, group| mixer.bytes(group.as_bytes()));
        let mixer = if prefix.is_empty() { mixer } else { mixer.flag(true).bytes(prefix.as_bytes()) };
        TenantId::add_to_digest(*tenant, mixer).word(since.0).optional(until.map(|at| at.0))
    }
}

impl fmt::Debug for TokenDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenDigest(…)")
    }
}
