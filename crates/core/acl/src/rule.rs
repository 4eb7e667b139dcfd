//! A parsed ACL rule, before it is compiled into the trie.

use alloc::string::String;
use core::fmt;

use crate::{LineNumber, RuleSubject, Scope};

/// The syntax in which an ACL is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// Quartet's own format, with lines such as `allow user ann publish presses/#`.
    Quartet,
    /// Mosquitto's `acl_file`.
    Mosquitto,
}

/// The priority of a rule. Among several matching rules the lowest rank wins, and then the earliest line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Rank {
    /// `deny` in Quartet's format; a user's `topic deny` in Mosquitto's.
    Deny,
    /// `allow` in Quartet's format; a user's `topic` in Mosquitto's.
    Allow,
    /// A `pattern deny` line in Mosquitto's format. A user's own `topic` line takes precedence over it.
    PatternDeny,
    /// A `pattern` line in Mosquitto's format that allows access.
    PatternAllow,
}

impl Rank {
    pub(crate) const fn allows(self) -> bool {
        match self {
            Self::Allow | Self::PatternAllow => true,
            Self::Deny | Self::PatternDeny => false,
        }
    }
}

/// One parsed rule of an ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The rule's line.
    pub line: LineNumber,
    pub(crate) rank: Rank,
    /// Restricts the rule to clients of one tenant, of any tenant, or of no tenant. `None` means no restriction.
    pub scope: Option<Scope>,
    /// The clients that the rule applies to.
    pub subject: RuleSubject,
    /// Whether the rule concerns publishing.
    pub publish: bool,
    /// Whether the rule concerns receiving and subscribing.
    pub receive: bool,
    /// The topics: a filter without `$share`.
    pub filter: String,
    /// Whether `%u` and `%c` in the filter stand for the user name and client id. `false` for Mosquitto's `topic` lines.
    pub substitutes: bool,
}

impl Rule {
    /// Whether the rule allows; otherwise it denies.
    #[must_use]
    pub const fn allows(&self) -> bool {
        self.rank.allows()
    }
}

/// Prints the rule in Quartet's format.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.allows() { "allow" } else { "deny" };
        let right = match (self.publish, self.receive) {
            (true, false) => "publish",
            (false, true) => "receive",
            (true, true) | (false, false) => "all",
        };
        match &self.scope {
            None => write!(f, "{verb} {}", self.subject)?,
            Some(scope) if self.subject == RuleSubject::Everyone => write!(f, "{verb} {scope}")?,
            Some(scope) => write!(f, "{verb} {scope} {}", self.subject)?,
        }
        write!(f, " {right} {}", Quoted(&self.filter))
    }
}

/// Prints a name, in quotation marks where the parser needs them.
pub(crate) struct Quoted<'a>(pub(crate) &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plain = |c: char| !c.is_whitespace() && !c.is_control() && c != '"' && c != '\\';
        if !self.0.is_empty() && self.0.chars().all(plain) {
            return f.write_str(self.0);
        }
        f.write_str("\"")?;
        for character in self.0.chars() {
            match character {
                '"' | '\\' => write!(f, "\\{character}")?,
                // A line break would begin a new rule.
                '\n' => f.write_str("\\n")?,
                '\r' => f.write_str("\\r")?,
                other => write!(f, "{other}")?,
            }
        }
        f.write_str("\"")
    }
}
