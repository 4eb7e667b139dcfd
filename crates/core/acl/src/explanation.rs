//! Decisions and changes of a list, for people.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::{AccessList, Decision, Format};

impl AccessList {
    /// Why the list has decided so. The text follows "allowed" or "denied".
    #[must_use]
    pub fn reason(&self, decision: Decision) -> String {
        match decision.rule {
            Some(line) => format!("by line {line}: {}", self.line(line).unwrap_or_default()),
            None if !self.is_loaded() => "since there is no access list".into(),
            None => "by default: no rule matches".into(),
        }
    }

    /// The rules that `new` adds (a positive count) or removes (a negative one).
    #[must_use]
    pub fn changes_to(&self, new: &Self) -> BTreeMap<String, i64> {
        let mut counts = BTreeMap::new();
        for (list, count) in [(self, -1), (new, 1)] {
            rules(list).into_iter().for_each(|line| *counts.entry(line).or_default() += count);
        }
        counts.retain(|_, count| *count != 0);
        counts
    }
}

/// The rules of a list, as text. They are its own lines in quartet's format. In Mosquitto's format lines depend on each other, so its rules
/// are written in quartet's format.
fn rules(list: &AccessList) -> Vec<String> {
    match list.format() {
        Some(Format::Quartet) => {
            let lines = list.text().lines().map(str::trim);
            let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
            lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
        }
        Some(Format::Mosquitto) => list.rules().iter().map(ToString::to_string).collect(),
        None => Vec::new(),
    }
}
