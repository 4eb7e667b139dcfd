//! Generates the reference of all configuration keys, from the descriptions in the code that reads them.

use std::fmt;
use std::path::Path;

use super::Config;
use super::layers::Layers;
use super::reader::ConfigReader;

pub use super::key::{Applies, Key};

/// Returns all configuration keys, in the order in which the reference lists them.
pub fn keys() -> Vec<Key> {
    let mut layers = Layers::default();
    // Read a minimal file to collect the keys. One listener is enough, and `join = true` keeps `seeds` from being listed as required.
    layers.file(Path::new(""), "[[listener]]\n[cluster]\njoin = true\n");
    let mut reader = ConfigReader::new(layers, "");
    Config::sections(&mut reader);
    reader.finish().0
}

/// The reference as Markdown, for `docs/configuration.md`.
pub struct Markdown<'a>(pub &'a [Key]);

impl fmt::Display for Markdown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEAD}")?;
        let mut section = "";
        for key in self.0 {
            if key.section != section {
                section = &key.section;
                writeln!(f, "\n## `{}`\n", key.header())?;
                writeln!(
                    f,
                    "| Key | Default | What it is for | What may be written | A change takes effect |"
                )?;
                writeln!(f, "|---|---|---|---|---|")?;
            }
            let default = match (&key.default, key.required) {
                (_, true) => "must be written".to_owned(),
                (Some(toml), false) => format!("`{}`", cell(toml)),
                (None, false) => "none".to_owned(),
            };
            let (name, text, expected) = (key.name, cell(key.text), cell(&key.expected));
            writeln!(f, "| `{name}` | {default} | {text} | {expected} | {} |", key.applies)?;
        }
        Ok(())
    }
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

const HEAD: &str = "\
# Configuration

Made by `quartet config reference --markdown` from the program itself; a test holds that it is up to date.

A node reads the file of `--config` (TOML), then the environment, then its `--set section.key=value` flags. A later value replaces an earlier one.
The environment variable of a key is `QUARTET__SECTION__KEY`: `QUARTET__LIMITS__RECEIVE_MAXIMUM`, or `QUARTET__LISTENER__0__ADDRESS` for the
first listener. There and in a flag, a list is `a,b`, or `[\"a,b\", \"c\"]` if an entry has a comma.
`quartet config check` lists all faults, and `quartet config print` shows each value in force and where it was written.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_reference_in_docs_is_up_to_date() {
        let made = Markdown(&keys()).to_string();
        let path = "../../../docs/configuration.md";
        if std::env::var_os("QUARTET_BLESS").is_some() {
            std::fs::write(path, &made).expect("written");
        }
        let kept = std::fs::read_to_string(path).unwrap_or_default();
        assert!(kept == made, "write it with `quartet config reference --markdown > docs/configuration.md`");
    }
}
