//! `Finding`, the report of a property that a simulation run has violated.

use core::fmt;

/// The properties whose violation an application notices.
const HARMS: [&str; 9] = [
    "no acknowledged message is lost",
    "no message twice at qos 2",
    "an identifier names one message until it is released",
    "publishing order per publisher, topic and qos",
    "no refused message",
    crate::withdrawals::PROPERTY,
    "nothing new after unsubscribe",
    "session present is true",
    "a subscriber has the retained messages",
];

/// The name of the property that is violated when the broker core or a connection counts an internal error.
pub(crate) const ACCOUNTS: &str = "the core counts no errors of its own";

/// The name of the property that any panic violates, including a failed debug assertion.
pub(crate) const PANICS: &str = "nothing panics";

/// A violation of a property, found in a simulation run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the violated property, a fixed string.
    pub property: &'static str,
    /// A description of the violation, with the client or node at which it was seen.
    pub detail: String,
}

impl Finding {
    /// Whether an application would notice this violation: a message is lost, duplicated, out of order or unwanted, or Session Present is
    /// wrong.
    #[must_use]
    pub fn harms(&self) -> bool {
        HARMS.contains(&self.property)
    }

    /// Whether this finding comes from a panic, rather than from a checker.
    #[must_use]
    pub fn is_panic(&self) -> bool {
        self.property == PANICS
    }

    /// Creates a finding for a violation of `property`.
    pub(crate) fn new(property: &'static str, detail: String) -> Self {
        Self { property, detail }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.detail)
    }
}
