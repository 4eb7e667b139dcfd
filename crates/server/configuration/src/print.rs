//! The configuration in force, as TOML that says where each value comes from.

use std::fmt;

use super::Config;
use super::layers::Origin;

impl fmt::Display for Config {
    /// Writes every key with its value, and with its origin unless it is the default. The output parses to the same configuration.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = || self.keys.iter().filter_map(|key| Some((key, key.value.as_ref()?)));
        let width =
            values().map(|(key, (toml, _))| key.name.len() + toml.len() + 3).max().unwrap_or(0).min(60);
        let mut section = None;
        for (key, (toml, origin)) in values() {
            if section != Some(&key.section) {
                let gap = if section.is_some() { "\n" } else { "" };
                writeln!(f, "{gap}{}", key.header())?;
                section = Some(&key.section);
            }
            let line = format!("{} = {toml}", key.name);
            match origin {
                Origin::Default => writeln!(f, "{line}")?,
                origin => writeln!(f, "{line:width$}  # {origin}")?,
            }
        }
        Ok(())
    }
}
