//! The clients that a rule applies to.

use alloc::string::String;
use core::fmt;

use crate::rule::Quoted;

/// The clients that a rule applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RuleSubject {
    /// Every client.
    Everyone,
    /// Clients without a user name.
    Anonymous,
    /// The user with this name.
    User(String),
    /// The users of this group.
    Group(String),
    /// The client with this client id.
    Client(String),
}

impl fmt::Display for RuleSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Everyone => f.write_str("everyone"),
            Self::Anonymous => f.write_str("anonymous"),
            Self::User(name) => write!(f, "user {}", Quoted(name)),
            Self::Group(name) => write!(f, "group {}", Quoted(name)),
            Self::Client(name) => write!(f, "client {}", Quoted(name)),
        }
    }
}
