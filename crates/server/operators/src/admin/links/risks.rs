//! What a change of links costs outside the cluster, where no forecast can count it: secrets on the network, and messages at another
//! broker. All of it needs force.

use std::collections::BTreeMap;

use quartet_admin::plan::PlannedLoss;
use quartet_broker::{Intent, LinkChange, LinkView, LogIndex, Receiver, ReceiverKind};
use quartet_clients::links::stream_name;
use quartet_link::mqtt::Unkept;
use quartet_link::{NamedPlan, abandoned_messages};
use quartet_replica::Replica;

use super::definition::stored_plan;

/// The losses that the intent's changes of links may cause at the other side.
pub(in crate::admin) fn losses(replica: &Replica, intent: &Intent) -> Vec<PlannedLoss> {
    let is_link = |name: &str| Receiver::from_suffixed_name(name).kind == ReceiverKind::Link;
    let changes = Vec::from_iter(intent.links.iter().filter(|(name, _)| is_link(name)));
    if changes.is_empty() {
        return Vec::new();
    }
    let views =
        BTreeMap::from_iter(replica.links().into_iter().map(|view| (view.name.as_str().to_owned(), view)));
    let mut before = BTreeMap::new();
    for (name, view) in &views {
        before.extend(named_plan(replica, name, &view.link.definition, Some(view)).map(|plan| (name, plan)));
    }
    let mut after = before.clone();
    for (name, change) in &changes {
        if let LinkChange::Define { definition, .. } = change {
            after.extend(named_plan(replica, name, definition, views.get(name)).map(|plan| (name, plan)));
        } else if *change == LinkChange::Remove {
            after.remove(name);
        }
    }
    let mut all = Vec::new();
    for (name, change) in changes {
        let loss = |cause: &str, messages, what: String| PlannedLoss {
            cause: cause.to_owned(),
            messages,
            exact: true,
            can_be_saved: messages == 0,
            needs_force: true,
            text: format!("the link {name} {what}"),
        };
        let (old, new) = (before.get(name), after.get(name));
        match change {
            LinkChange::Note(note) if note.key == Unkept::NOTE => {
                all.push(loss(
                    "skipped",
                    1,
                    "deletes a message at the other broker, and keeps no copy".to_owned(),
                ));
            }
            LinkChange::Define { .. } | LinkChange::Remove => {
                let others = Vec::from_iter(after.values().filter(|other| other.name != *name));
                let exposed = new.and_then(|new| new.plan.new_exposure(old.map(|old| &old.plan)));
                let abandoned = old.and_then(|old| abandoned_messages(old, new, &others));
                all.extend(exposed.map(|what| loss("plain-text", 0, what)));
                all.extend(abandoned.map(|what| loss("left-behind", 0, what)));
            }
            // An import writes its links into the state, paused. So their first start is the first that a plan sees of them.
            LinkChange::Resume if views.get(name).is_some_and(has_never_run) => {
                let Some(link) =
                    old.filter(|_| old.map(|it| &it.plan.definition) == new.map(|it| &it.plan.definition))
                else {
                    continue;
                };
                all.extend(link.plan.new_exposure(None).map(|what| loss("plain-text", 0, what)));
                all.extend(link.plan.retired_messages().map(|what| loss("left-behind", 0, what)));
            }
            _ => {}
        }
    }
    all
}

fn has_never_run(view: &LinkView) -> bool {
    view.link.paused && view.taken_at <= view.link.added_at
}

/// A definition as the link `view` would run it, or else as a new link would.
fn named_plan(replica: &Replica, name: &str, definition: &str, view: Option<&LinkView>) -> Option<NamedPlan> {
    let mut plan = stored_plan(name, definition)?;
    plan.added_as(name, LogIndex(0), view.map_or(replica.cluster_version(), |view| view.added_in));
    let stream = view.map(|view| stream_name(replica.status().cluster_id, view));
    Some(NamedPlan { name: name.to_owned(), stream, plan })
}
