//! Describes ACL decisions, and the differences between two ACLs, in human-readable text.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::{AccessList, Decision, Format};

impl AccessList {
    /// Explains a decision, in words meant to follow "allowed" or "denied": for example "by line 3: …".
    #[must_use]
    pub fn reason(&self, decision: Decision) -> String {
        match decision.rule {
            _ if decision == Decision::NO_RIGHT_TO_TENANTS => {
                "since it concerns the topics of a tenant, and no rule with the scope no-tenant allows it"
                    .into()
            }
            Some(line) => format!("by line {line}: {}", self.line(line).unwrap_or_default()),
            None if !self.is_loaded() => "since there is no access list".into(),
            None => "by default: no rule matches".into(),
        }
    }

    /// Compares this ACL with `new`. Maps the text of each changed rule to how often it was added (positive) or removed (negative).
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

/// Returns the rules of an ACL as one line of text each. An ACL in Quartet's format yields its own lines. In Mosquitto's format a line
/// depends on earlier lines, so the rules are translated to Quartet's format.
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
