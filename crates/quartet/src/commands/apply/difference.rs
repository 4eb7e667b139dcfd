//! The changes of a plan as text: `+` is added, `~` is changed, `-` is removed.

use std::collections::HashSet;

use quartet_admin::resources::{Difference, Kind, UNFINISHED, changed_fields};
use serde::Serialize;
use serde_json::Value;

use super::plan::Change;
use crate::cluster_file::secrets::is_secret;
use crate::cluster_file::write::toml;
use crate::commands::table::escaped;

/// One change, without secrets.
#[derive(Serialize)]
pub(super) struct ShownChange {
    action: Action,
    /// The resource's place in the file, such as `streams`.
    section: &'static str,
    name: String,
    /// What differs, in words.
    details: Vec<String>,
    /// The resource's owners afterwards, if they change.
    owners: Option<Vec<String>>,
    needs_force: Option<String>,
    #[serde(skip)]
    title: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    Add,
    Change,
    Remove,
}

impl ShownChange {
    pub(super) fn of(Change { entry, difference, .. }: &Change) -> Self {
        let action = match (&difference.before, &difference.after) {
            (Value::Null, _) => Action::Add,
            (_, Value::Null) => Action::Remove,
            _ => Action::Change,
        };
        Self {
            action,
            section: entry.kind.section(),
            name: entry.resource.name.clone(),
            details: details(entry.kind, difference),
            owners: difference.owners.clone(),
            needs_force: difference.loss.clone(),
            title: entry.title(),
        }
    }

    pub(super) fn lines(&self) -> String {
        let sign = match self.action {
            Action::Add => '+',
            Action::Change => '~',
            Action::Remove => '-',
        };
        let mut all = vec![format!("{sign} {}", self.title)];
        all.extend_from_slice(&self.details);
        all.extend(self.owners.iter().map(|owners| format!("its owners are then {}", owners.join(", "))));
        all.extend(self.needs_force.iter().map(|loss| format!("needs --force: {loss}")));
        Vec::from_iter(all.iter().map(|line| escaped(line))).join("\n    ")
    }
}

fn details(kind: Kind, Difference { before, after, .. }: &Difference) -> Vec<String> {
    let shown = |field: &str, value: &Value| match value {
        Value::Null => "(default)".to_owned(),
        _ if is_secret(before, field) || is_secret(after, field) => "(hidden)".to_owned(),
        _ => toml(value),
    };
    let of_field = |field: &str| match (&before[field], &after[field]) {
        _ if field == UNFINISHED => "an interrupted run has not finished it".to_owned(),
        (_, Value::String(how)) if field == "secret" => format!("a {how} secret"),
        (_, new) if before.is_null() => format!("{field} = {}", shown(field, new)),
        (old, new) => format!("{field}: {} -> {}", shown(field, old), shown(field, new)),
    };
    match kind {
        Kind::Acl => Some([only_in('-', before, after), only_in('+', after, before)].concat())
            .filter(|lines| !lines.is_empty())
            .unwrap_or_else(|| vec!["the same lines, in another order or repeated".to_owned()]),
        Kind::Setting => vec![format!("{} -> {}", shown("", before), shown("", after))],
        _ if after.is_null() => Vec::new(),
        _ => changed_fields(before, after).into_iter().map(of_field).collect(),
    }
}

/// Returns the lines of the ACL `one` that `other` lacks, each prefixed with `sign`.
fn only_in(sign: char, one: &Value, other: &Value) -> Vec<String> {
    let [one, other] = [one, other].map(|text| text.as_str().unwrap_or_default().lines().map(str::trim));
    let known: HashSet<_> = other.chain([""]).collect();
    one.filter(|line| !known.contains(line)).map(|line| format!("{sign} {line}")).collect()
}

pub(super) fn counts(changes: &[ShownChange]) -> String {
    match [Action::Add, Action::Change, Action::Remove]
        .map(|wanted| changes.iter().filter(|change| change.action == wanted).count())
    {
        [0, 0, 0] => "the cluster is as the file says".to_owned(),
        [added, changed, removed] => format!("{added} new, {changed} different, {removed} gone"),
    }
}
