//! Reads the sections from the merged layers (file, environment and flags), and reports every key that no section has read.
//!
//! An unknown key is reported with the nearest known key of its section.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::key::Key;
use super::layers::{Layers, Origin, Setting};
use super::nearest::nearest;
use super::problem::Problem;
use super::section::Section;

/// The maximum number of problems reported at once. Nobody reads more before fixing the first ones.
pub(super) const MAXIMUM_PROBLEMS: usize = 20;

/// Reads settings from the merged layers (file, environment and flags), and collects the problems.
#[derive(Debug, Default)]
pub(crate) struct ConfigReader {
    /// The directory against which relative paths are resolved.
    pub(super) base: PathBuf,
    pub(super) settings: BTreeMap<String, Setting>,
    sections: BTreeMap<String, Origin>,
    /// The keys read so far, in that order.
    pub(super) keys: Vec<Key>,
    known_sections: BTreeSet<String>,
    /// The names of sections that may occur several times, such as `[[listener]]`.
    repeated: BTreeSet<String>,
    problems: Vec<Problem>,
}

impl ConfigReader {
    /// Creates a reader of `layers`. Relative paths are resolved against `base`.
    pub(crate) fn new(layers: Layers, base: impl Into<PathBuf>) -> Self {
        let Layers { settings, sections, problems } = layers;
        Self { base: base.into(), settings, sections, problems, ..Self::default() }
    }

    /// Returns a reader for the section at `path`, even if the configuration omits the section.
    pub(crate) fn section(&mut self, path: impl Into<String>) -> Section<'_> {
        let path = path.into();
        self.known_sections.insert(path.clone());
        Section { reader: self, path }
    }

    /// Returns the number of `[[name]]` sections. Reports a problem if their indexes have a gap.
    pub(crate) fn count(&mut self, name: &str) -> usize {
        self.known_sections.insert(name.to_owned());
        self.repeated.insert(name.to_owned());
        let prefix = format!("{name}.");
        let mut numbers: BTreeMap<usize, Origin> = BTreeMap::new();
        let written =
            self.settings.iter().map(|(path, setting)| (path, &setting.origin)).chain(self.sections.iter());
        for (path, origin) in written {
            let index = path.strip_prefix(&prefix).and_then(|rest| rest.split('.').next());
            if let Some(index) = index.and_then(|index| index.parse().ok()) {
                numbers.entry(index).or_insert_with(|| origin.clone());
            }
        }
        for (expected, (index, origin)) in numbers.iter().enumerate() {
            if expected != *index {
                let text = format!(
                    "{name}.{index} has no {name}.{expected} before it; number them from 0 without gaps"
                );
                self.problems.push(Problem::new(origin.clone(), text));
                return expected;
            }
        }
        numbers.len()
    }

    /// Reports a problem with the setting or section at `path`.
    pub(crate) fn problem(&mut self, path: &str, text: impl Into<String>) {
        let setting = self.settings.get(path).map(|setting| &setting.origin);
        let origin = setting.or_else(|| self.sections.get(path)).cloned().unwrap_or(Origin::Default);
        self.problems.push(Problem::new(origin, text.into()));
    }

    /// Returns all keys in the order in which they were read, and the problems found, including unknown keys and sections.
    pub(crate) fn finish(mut self) -> (Vec<Key>, Vec<Problem>) {
        let known = self.keys.iter().map(Key::path).collect();
        self.unknown_keys(&known);
        self.unknown_sections(&known);
        self.problems.sort_by_key(|problem| match &problem.origin {
            Origin::File { line, column, .. } => (0, *line, *column),
            Origin::Environment(_) => (1, 0, 0),
            Origin::Flag(_) => (2, 0, 0),
            Origin::Default => (3, 0, 0),
        });
        let left_out = self.problems.len().saturating_sub(MAXIMUM_PROBLEMS);
        if left_out > 0 {
            self.problems.truncate(MAXIMUM_PROBLEMS);
            let text = format!("and {left_out} more; fix these first");
            self.problems.push(Problem::new(Origin::Default, text));
        }
        (self.keys, self.problems)
    }

    fn unknown_keys(&mut self, known: &BTreeSet<String>) {
        for (path, setting) in &self.settings {
            if known.contains(path) {
                continue;
            }
            let (section, key) = path.rsplit_once('.').unwrap_or(("", path));
            // Skip the keys of an unknown section: the section itself is reported, once.
            if self.sections.contains_key(section) && !self.known_sections.contains(section) {
                continue;
            }
            let text = if self.repeated.contains(section) {
                format!("{path} stands under [{section}]; there may be several, so write [[{section}]]")
            } else if self.known_sections.contains(path) {
                format!("{path} is a section, not a key; write its keys under [{path}]")
            } else if self.known_sections.contains(section) {
                let prefix = format!("{section}.");
                let keys = || known.iter().filter_map(|known| known.strip_prefix(&prefix));
                match nearest(key, keys()) {
                    Some(meant) => {
                        format!("unknown key {path}; did you mean {meant}? (write {section}.{meant} = …)")
                    }
                    None => {
                        let keys: Vec<&str> = keys().collect();
                        format!("unknown key {path}; the keys of [{section}] are {}", keys.join(", "))
                    }
                }
            } else {
                unknown_section(section, path, known, &self.known_sections)
            };
            self.problems.push(Problem::new(setting.key.clone(), text));
        }
    }

    fn unknown_sections(&mut self, known: &BTreeSet<String>) {
        for (path, origin) in &self.sections {
            let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
            let inside_unknown = self.sections.contains_key(parent) && !self.known_sections.contains(parent);
            let element = self.known_sections.contains(parent);
            if self.known_sections.contains(path) || inside_unknown {
                continue;
            }
            if element && path.rsplit('.').next().is_some_and(|index| index.parse::<usize>().is_ok()) {
                let text = format!("[[{parent}]] is wrong here; there is one section [{parent}]");
                self.problems.push(Problem::new(origin.clone(), text));
                continue;
            }
            let text = unknown_section(path, path, known, &self.known_sections);
            self.problems.push(Problem::new(origin.clone(), text));
        }
    }
}

fn unknown_section(
    section: &str,
    path: &str,
    known: &BTreeSet<String>,
    sections: &BTreeSet<String>,
) -> String {
    let names: BTreeSet<&str> = sections.iter().map(|name| name.split('.').next().unwrap_or(name)).collect();
    if section.is_empty() {
        // The key was written outside any section. Look for a section that has a key of that name.
        let home = known.iter().find(|known| known.rsplit('.').next() == Some(path));
        return match home.and_then(|known| known.rsplit_once('.')) {
            Some((section, key)) => format!("unknown key {path}; {key} belongs under [{section}]"),
            None => format!("unknown key {path}; keys stand in one of the sections {}", list(&names)),
        };
    }
    match nearest(section, names.iter().copied()) {
        Some(meant) => format!("unknown section {section}; did you mean {meant}?"),
        None => format!("unknown section {section}; the sections are {}", list(&names)),
    }
}

fn list(names: &BTreeSet<&str>) -> String {
    names.iter().copied().collect::<Vec<_>>().join(", ")
}
