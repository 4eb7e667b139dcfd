//! A link that a file removes, and one that it adds with an equal definition, are one link with a new name.

use quartet_admin::Error;
use quartet_admin::backlog::Holder;
use quartet_admin::links::RenameLink;
use quartet_admin::resources::{Kind, SECRET_FIELDS};
use quartet_link::LinkPlan;
use serde_json::Value;

use super::plan::Change;
use crate::commands::any_member::AnyMember;

/// The field under which a difference shows a link's old and new name.
const NAME: &str = "name";

pub(super) struct Rename {
    pub(super) old: String,
    pub(super) new: String,
}

/// Replaces each such pair in `changes` by a change of the link under its new name. Its limits follow it.
pub(super) fn find(changes: &mut Vec<Change>) -> Vec<Rename> {
    let is_new = |change: &&Change| change.entry.kind == Kind::Link && change.difference.before.is_null();
    let added = Vec::from_iter(
        changes
            .iter()
            .filter(is_new)
            .map(|link| (link.entry.resource.name.clone(), definition(&link.difference.after))),
    );
    let mut renames = Vec::new();
    for (new, wanted) in added {
        // With a table or Kafka topic that is named after the link, equal fields mean another target.
        let plan =
            serde_json::from_value(wanted.clone()).ok().and_then(|read| LinkPlan::new(&new, read).ok());
        if plan.is_none_or(|plan| plan.option_from_name().is_some()) {
            continue;
        }
        let is_its_past = |link: &Change| {
            link.entry.kind == Kind::Link
                && link.difference.after.is_null()
                && definition(&link.difference.before) == wanted
        };
        let Some(past) = changes.iter().position(is_its_past).map(|at| changes.remove(at)) else { continue };
        let old = past.entry.resource.name;
        if let Some(at) = position(changes, Kind::Link, &new) {
            let Change { entry, difference, .. } = &mut changes[at];
            difference.before = past.difference.before;
            if entry.resource.value["paused"].is_null() {
                difference.after["paused"] = difference.before["paused"].clone();
            }
            (difference.before[NAME], difference.after[NAME]) = (old.as_str().into(), new.as_str().into());
        }
        match [&old, &new].map(|name| position(changes, Kind::Limit(Holder::Link), name)) {
            [Some(of_old), Some(of_new)] => {
                changes[of_new].difference.before = changes[of_old].difference.before.take();
                changes.remove(of_old);
            }
            [Some(of_old), None] => changes[of_old].entry.resource.name.clone_from(&new),
            [None, _] => {}
        }
        renames.push(Rename { old, new });
    }
    renames
}

/// Warns of each pair that is no rename, if its new link reads the stream of the removed one from the start.
pub(super) fn repeated_streams(changes: &[Change]) -> Vec<String> {
    let links = || changes.iter().filter(|change| change.entry.kind == Kind::Link);
    let warning = |new: &Change| {
        let after = &new.difference.after;
        let stream = after["from_stream"].as_str().filter(|_| after["since"] != "latest")?;
        let old = links()
            .find(|old| old.difference.after.is_null() && old.difference.before["from_stream"] == stream)?;
        let [old, new] = [old, new].map(|link| &link.entry.resource.name);
        Some(format!(
            "the link {new} is no rename of {old}, so it sends the stream {stream} again, with other keys; \
             to rename a link, change nothing else of it in the same run"
        ))
    };
    links().filter(|link| link.difference.before.is_null()).filter_map(warning).collect()
}

impl Rename {
    pub(super) async fn make(self, member: &mut AnyMember) -> anyhow::Result<()> {
        match member.try_ask(RenameLink { name: self.old, to: self.new }).await {
            // A repeated request finds the link renamed.
            Ok(_) | Err(Error::Absent(_)) => Ok(()),
            Err(error) => Err(member.current().describe(error)),
        }
    }
}

fn position(changes: &[Change], kind: Kind, name: &str) -> Option<usize> {
    changes.iter().position(|change| change.entry.kind == kind && change.entry.resource.name == name)
}

fn definition(link: &Value) -> Value {
    let fields = link
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(field, _)| !["paused", SECRET_FIELDS].contains(&field.as_str()));
    fields.map(|(field, value)| (field, value.clone())).collect()
}
