//! The client that an ACL is asked about.

use alloc::boxed::Box;

/// The prefix of the user names of operators, and of the ACL groups for their roles. No other client gets a name with this prefix.
pub const OPERATOR_PREFIX: &str = "console:";

/// A client: its authenticated user name, its client id, and the groups of its user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject<'a> {
    /// The user name; empty for an anonymous client.
    pub user: &'a str,
    /// The client id.
    pub client_id: &'a str,
    /// The user's groups according to the cluster's user records. Memberships from the ACL's own `group` lines apply in addition.
    pub groups: &'a [Box<str>],
    /// The name of the client's tenant, if any. The client id and all topics are then given as the tenant sees them, without its prefix.
    pub tenant: Option<&'a str>,
}

impl<'a> Subject<'a> {
    /// Creates a subject without a tenant and without groups from the cluster's user records.
    #[must_use]
    pub fn new(user: &'a str, client_id: &'a str) -> Self {
        Self { user, client_id, groups: &[], tenant: None }
    }

    /// Returns the client with its groups set to `groups`.
    #[must_use]
    pub fn in_groups(self, groups: &'a [Box<str>]) -> Self {
        Self { groups, ..self }
    }

    /// Returns the ACL group for an operator's role, such as `console:read`, or `None` for other clients. The node assigns each operator a
    /// client id that begins with that group and a hyphen.
    pub(crate) fn role_group(self) -> Option<&'a str> {
        let is_operator =
            self.user.starts_with(OPERATOR_PREFIX) && self.client_id.starts_with(OPERATOR_PREFIX);
        is_operator.then(|| self.client_id.split('-').next())?
    }

    /// The level that `%u` stands for, if any.
    pub(crate) fn user_level(self) -> Option<&'a [u8]> {
        level(self.user)
    }

    /// The level that `%c` stands for, if any.
    pub(crate) fn client_level(self) -> Option<&'a [u8]> {
        level(self.client_id)
    }

    /// Whether the user name or client id contains `+` or `#`. Mosquitto's `pattern` rules never match such a client.
    pub(crate) fn is_refused_by_mosquitto(self) -> bool {
        [self.user, self.client_id].iter().any(|name| name.contains(['+', '#']))
    }
}

/// A name as a topic level. `None` if it is empty, contains `/`, or is a wildcard.
fn level(name: &str) -> Option<&[u8]> {
    (!name.is_empty() && !name.contains(['/', '+', '#'])).then_some(name.as_bytes())
}
