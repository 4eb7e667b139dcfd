//! A configuration key: its description, which the call that reads it gives, and its value.

use std::fmt;

use super::layers::{Origin, PREFIX, join};

/// When a changed key takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applies {
    /// With the next reload.
    AtOnce,
    /// With the next reload, for connections accepted from then on. Others keep the old value, which their CONNACK may have announced.
    NextConnection,
    /// With the next start of the node.
    Restart,
    /// Never: the cluster is formed with it, and `quartet settings set` changes the value in force.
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

/// One key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The path of its section: `limits`, `listener.0`.
    pub section: String,
    /// The key's name in the section.
    pub name: &'static str,
    /// The description of the key.
    pub text: &'static str,
    /// When a change takes effect.
    pub applies: Applies,
    /// What may be written.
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

    /// The environment variable that sets it.
    pub fn environment(&self) -> String {
        format!("{PREFIX}{}", self.path().replace('.', "__").to_uppercase())
    }

    /// The key's section as the file has it: `[limits]`, `[[listener]]`.
    pub fn header(&self) -> String {
        match self.section.rsplit_once('.') {
            Some((name, index)) if index.parse::<usize>().is_ok() => format!("[[{name}]]"),
            _ => format!("[{}]", self.section),
        }
    }
}
