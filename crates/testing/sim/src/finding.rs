//! A violation: a broken property, and where it was seen.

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

/// The property that the core counts no errors of its own.
pub(crate) const ACCOUNTS: &str = "the core counts no errors of its own";

/// The property that a panic breaks, also that of a debug assertion.
pub(crate) const PANICS: &str = "nothing panics";

/// A broken property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The property, in fixed words.
    pub property: &'static str,
    /// What was seen, at which client or node.
    pub detail: String,
}

impl Finding {
    /// Whether an application notices it: a message lost, doubled, out of order or unwanted, or a wrong Session Present.
    #[must_use]
    pub fn harms(&self) -> bool {
        HARMS.contains(&self.property)
    }

    /// Whether the run has panicked, so that no checker has found this.
    #[must_use]
    pub fn is_panic(&self) -> bool {
        self.property == PANICS
    }

    /// This property is broken.
    pub(crate) fn new(property: &'static str, detail: String) -> Self {
        Self { property, detail }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.detail)
    }
}
