//! The actions that an ACL decides about.

use core::fmt;

/// An action of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Publish to a topic, by PUBLISH or by a will.
    Publish,
    /// Receive a message of a topic.
    Receive,
    /// Subscribe to a topic. For a single topic, the ACL treats this like [`Receive`](Self::Receive).
    Subscribe,
}

impl Action {
    /// The action's keyword.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Publish => "publish",
            Self::Receive => "receive",
            Self::Subscribe => "subscribe",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
