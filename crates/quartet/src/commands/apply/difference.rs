//! The changes of a plan as text: `+` is added, `~` is changed, `-` is removed.

use std::collections::{BTreeSet, HashSet};

use quartet_admin::resources::{Difference, Kind, UNFINISHED};
use serde_json::Value;

use super::plan::Change;
use crate::cluster_file::secrets::is_secret;
use crate::cluster_file::write::toml;
use crate::commands::table::escaped;

fn sign(Difference { before, after, .. }: &Difference) -> char {
    match (before, after) {
        (Value::Null, _) => '+',
        (_, Value::Null) => '-',
        _ => '~',
    }
}

pub(super) fn lines(Change { entry, difference }: &Change) -> String {
    let Difference { before, after, loss, owners } = difference;
    let shown = |field: &str, value: &Value| match value {
        Value::Null => "(default)".to_owned(),
        _ if is_secret(before, field) || is_secret(after, field) => "(hidden)".to_owned(),
        _ => toml(value),
    };
    let of_field = |field: &String| match (&before[field], &after[field]) {
        (old, new) if old == new => None,
        _ if field == UNFINISHED => Some("an interrupted run has not finished it".to_owned()),
        (_, Value::String(how)) if field == "secret" => Some(format!("a {how} secret")),
        (_, new) if before.is_null() => Some(format!("{field} = {}", shown(field, new))),
        (old, new) => Some(format!("{field}: {} -> {}", shown(field, old), shown(field, new))),
    };
    let details = match entry.kind {
        Kind::Acl => Some([only_in('-', before, after), only_in('+', after, before)].concat())
            .filter(|lines| !lines.is_empty())
            .unwrap_or_else(|| vec!["the same lines, in another order or repeated".to_owned()]),
        Kind::Setting => vec![format!("{} -> {}", shown("", before), shown("", after))],
        _ if after.is_null() => Vec::new(),
        _ => {
            let fields = BTreeSet::from_iter(
                [before, after].into_iter().filter_map(Value::as_object).flat_map(|all| all.keys()),
            );
            fields.into_iter().filter_map(of_field).collect()
        }
    };
    let all = [format!("{} {}", sign(difference), entry.title())]
        .into_iter()
        .chain(details)
        .chain(owners.iter().map(|owners| format!("its owners are then {}", owners.join(", "))))
        .chain(loss.iter().map(|loss| format!("needs --force: {loss}")));
    Vec::from_iter(all.map(|line| escaped(&line))).join("\n    ")
}

/// Returns the lines of the ACL `one` that `other` lacks, each prefixed with `sign`.
fn only_in(sign: char, one: &Value, other: &Value) -> Vec<String> {
    let [one, other] = [one, other].map(|text| text.as_str().unwrap_or_default().lines().map(str::trim));
    let known: HashSet<_> = other.chain([""]).collect();
    one.filter(|line| !known.contains(line)).map(|line| format!("{sign} {line}")).collect()
}

pub(super) fn counts(changes: &[Change]) -> String {
    match ['+', '~', '-']
        .map(|wanted| changes.iter().filter(|change| sign(&change.difference) == wanted).count())
    {
        [0, 0, 0] => "the cluster is as the file says".to_owned(),
        [added, changed, removed] => format!("{added} new, {changed} different, {removed} gone"),
    }
}
