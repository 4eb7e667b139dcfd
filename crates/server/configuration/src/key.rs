//! The description and current value of a configuration key. The code that reads a key also supplies its description.

use std::fmt;

use super::layers::{Origin, PREFIX, join};

/// When a changed key takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applies {
    /// The change takes effect at the next reload.
    AtOnce,
    /// The change applies to connections accepted after the next reload. Existing ones keep the old value, which their CONNACK may have
    /// announced.
    NextConnection,
    /// The change takes effect at the next start of the node.
    Restart,
    /// The key is used only when the cluster is first formed. Afterwards, only `quartet settings set` changes the value.
    Formation,
}

impl fmt::Display for Applies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AtOnce => "on reload",
            Self::NextConnection => "on reload, for new connections",
            Self::Restart => "on restart",
            Self::Formation => "by `quartet settings set`",
        })
    }
}

/// A configuration key, with its documentation, default and current value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The path of the key's section, such as `limits` or `listener.0`.
    pub section: String,
    /// The key's name in the section.
    pub name: &'static str,
    /// The description of the key.
    pub text: &'static str,
    /// When a change takes effect.
    pub applies: Applies,
    /// A description of the valid values.
    pub expected: String,
    /// The default in TOML; `None` if there is none.
    pub default: Option<String>,
    /// Whether the key must be set.
    pub required: bool,
    /// The value in force in TOML, and where it was written.
    pub value: Option<(String, Origin)>,
}

impl Key {
    /// The key's path: `limits.receive_maximum`, `listener.0.address`.
    pub(crate) fn path(&self) -> String {
        join(&self.section, self.name)
    }

    /// Returns the name of the environment variable that sets this key.
    pub fn environment(&self) -> String {
        format!("{PREFIX}{}", self.path().replace('.', "__").to_uppercase())
    }

    /// Returns the TOML header of the key's section, such as `[limits]` or `[[listener]]`.
    pub fn header(&self) -> String {
        match self.section.rsplit_once('.') {
            Some((name, index)) if index.parse::<usize>().is_ok() => format!("[[{name}]]"),
            _ => format!("[{}]", self.section),
        }
    }
}
