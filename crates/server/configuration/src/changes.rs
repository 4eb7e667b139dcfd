//! The differences between the running configuration and one that was read again.

use std::collections::BTreeMap;
use std::fmt;

use super::Config;
use super::key::{Applies, Key};
use super::layers::join;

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

/// Returns the keys whose values differ between the two configurations, sorted by path. Listeners are compared by their addresses, and
/// have the numbers of `read`. One that is gone is a single change.
pub fn changes(running: &Config, read: &Config) -> Vec<Change> {
    let mut by_path = BTreeMap::new();
    let mut removed = Vec::new();
    for key in &running.keys {
        let Some((toml, _)) = &key.value else { continue };
        let change = |path| Change { path, from: Some(toml.clone()), to: None, applies: key.applies };
        match section_in(read, running, key) {
            Some(section) => {
                let path = join(&section, key.name);
                by_path.insert(path.clone(), change(path));
            }
            None if key.name == "address" => removed.push(change(key.path())),
            None => {}
        }
    }
    for key in &read.keys {
        let Some((toml, _)) = &key.value else { continue };
        let new = Change { path: key.path(), from: None, to: None, applies: key.applies };
        by_path.entry(key.path()).or_insert(new).to = Some(toml.clone());
    }
    removed.extend(by_path.into_values().filter(|change| change.from != change.to));
    removed.sort_by(|one, other| one.path.cmp(&other.path));
    removed
}

/// The section that a key of `running` has in `read`. `None` if it belongs to a listener that is gone.
fn section_in(read: &Config, running: &Config, key: &Key) -> Option<String> {
    let Some(place) = key.section.strip_prefix("listener.").and_then(|number| number.parse::<usize>().ok())
    else {
        return Some(key.section.clone());
    };
    let place_of = |config: &Config, address| config.listeners.iter().position(|one| one.address == address);
    let address = running.listeners.get(place)?.address;
    // A new address in the same place is the same listener, which has moved.
    let has_moved = read.listeners.get(place).is_some_and(|new| place_of(running, new.address).is_none());
    let place = place_of(read, address).or(has_moved.then_some(place))?;
    Some(format!("listener.{place}"))
}
