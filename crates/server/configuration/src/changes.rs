//! The differences between the running configuration and one that was read again.

use std::collections::BTreeMap;
use std::fmt;

use super::Config;
use super::key::{Applies, Key};

/// One key whose value differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key's path: `limits.receive_maximum`, `listener.0.address`.
    pub path: String,
    /// The running value, in TOML; `None` if there is none.
    pub from: Option<String>,
    /// The new value, in TOML; `None` if the key no longer has one.
    pub to: Option<String>,
    /// When the change takes effect.
    pub applies: Applies,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "nothing".to_owned());
        let outcome = match self.applies {
            Applies::AtOnce => "done",
            Applies::NextConnection => "done, for new connections",
            Applies::Restart => "needs a restart",
            Applies::Formation => "changes nothing: the cluster's value is in force, see `quartet settings`",
        };
        write!(f, "{}: {} -> {}, {outcome}", self.path, value(&self.from), value(&self.to))
    }
}

/// Returns the keys whose values differ between the two configurations, sorted by path.
pub fn changes(running: &Config, read: &Config) -> Vec<Change> {
    let mut changes = BTreeMap::new();
    for (key, is_new) in
        running.keys.iter().map(|key| (key, false)).chain(read.keys.iter().map(|key| (key, true)))
    {
        let Key { applies, value: Some((toml, _)), .. } = key else { continue };
        let path = key.path();
        let new = Change { path: path.clone(), from: None, to: None, applies: *applies };
        let change = changes.entry(path).or_insert(new);
        *if is_new { &mut change.to } else { &mut change.from } = Some(toml.clone());
    }
    changes.into_values().filter(|change| change.from != change.to).collect()
}
