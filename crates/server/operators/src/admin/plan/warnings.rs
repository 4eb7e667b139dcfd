//! The warnings of a plan. They depend only on the state before the change and on its intent, so a command, a route, the console and
//! `quartet apply` get the same ones.
//!
//! `find_warnings` collects them. Each other function looks at one subject: links, streams, work queues, users, clients or settings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use quartet_broker::{
    Broker, ChangedQueues, ClosedClients, Closing, Collector, CollectorRules, Intent, LinkChange, Owner,
    Receiver, ReceiverKind, RuleHolder, Settings,
};
use quartet_clients::links::stream_name;
use quartet_host::thread::spawn_blocking;
use quartet_link::{NamedPlan, dropped_filters, dropped_in_words, warnings_of_change};
use quartet_packet::TopicFilter;
use quartet_replica::Replica;
use quartet_units::words;
use tonic::Status;

use super::source::NodeSource;
use crate::admin::links::definition::stored_plan;
use crate::admin::tenants::new_names;
use crate::admin::work_queues::in_words;
use crate::backlog::owner_in_words;
use crate::stalls::cut;

/// How many users a plan names. An import can change thousands alike, and a refusal has to fit into a header of gRPC.
const NAMED_USERS: usize = 10;

pub(super) async fn find_warnings(replica: Replica, intent: Intent) -> Result<Vec<String>, Status> {
    // The plans of links compile their expressions.
    let find = move || {
        let mut all = warnings_for_links(&replica, &intent);
        for (stored_name, change) in &intent.links {
            all.extend(replica.read(|broker| warning_for_nonempty_removal(broker, stored_name, change)));
            all.extend(replica.read(|broker| warning_for_dropped_filters(broker, stored_name, change)));
        }
        all.extend(warnings_for_work_queues(&replica, &intent));
        all.extend(new_names::planned_warnings(&replica, &intent));
        all.extend(replica.read(|broker| warnings_for_users(broker, &intent)));
        let closed = intent.closed_clients(&NodeSource { replica: replica.clone(), until: Instant::now() });
        all.extend(
            closed.iter().map(|(closing, clients)| warning_for_closed_clients(*closing, clients, &intent)),
        );
        all.extend(replica.read(|broker| warnings_for_doubtful_names(broker, &intent)));
        all.extend(replica.read(|broker| warnings_for_unused_rates(broker, &intent)));
        if let Some(after) = &intent.settings {
            all.extend(replica.read(|broker| warning_for_newly_full_receiver(broker, after)));
        }
        all
    };
    spawn_blocking(find).await.map_err(|error| Status::internal(error.to_string()))
}

/// Warns of a name that was probably meant as two, or without its spaces. `what` says what it names, as in "group".
pub(in crate::admin) fn doubtful_name(what: &str, name: &str) -> Option<String> {
    let why = if name.trim() != name {
        "begins or ends with a space, which is a part of it"
    } else if name.contains(',') {
        "has a comma, and is one name and not several"
    } else {
        return None;
    };
    Some(format!("the {what} {:?} {why}", cut(name)))
}

/// Looks at the new groups and client ids of users, and at the new filters of streams and work queues.
fn warnings_for_doubtful_names(broker: &Broker, intent: &Intent) -> Vec<String> {
    let mut all = BTreeSet::new();
    for (name, after) in &intent.users {
        let Some(after) = after else { continue };
        let before = broker.registry().users().get(name);
        let groups = before.map_or(&[][..], |before| before.groups.names());
        let ids = before.map_or(&[][..], |before| before.client_ids());
        for (what, old, new) in
            [("group", groups, after.groups.names()), ("client id", ids, after.client_ids())]
        {
            all.extend(
                new.iter().filter(|name| !old.contains(name)).filter_map(|name| doubtful_name(what, name)),
            );
        }
    }
    for (stored_name, change) in &intent.links {
        let LinkChange::Collect(rules) = change else { continue };
        let name = Receiver::from_suffixed_name(stored_name).name;
        let before = broker.receivers().collector(rules.kind(), name.as_str()).map(Collector::rules);
        let is_new =
            |filter: &&TopicFilter| before.as_ref().is_none_or(|before| !before.filters().contains(filter));
        all.extend(
            rules
                .filters()
                .iter()
                .filter(is_new)
                .filter_map(|filter| doubtful_name("filter", filter.as_str())),
        );
    }
    all.into_iter().take(NAMED_USERS).collect()
}

/// A rate may be set in advance. But one that is meant for a client which floods now must not hit a misspelt name.
fn warnings_for_unused_rates(broker: &Broker, intent: &Intent) -> Vec<String> {
    let mut all = Vec::new();
    for (holder, rule) in &intent.queue_rules {
        let before = broker.receivers().queue_rules().get(holder).unwrap_or_default();
        let (what, name, is_known) = match holder {
            _ if rule.rate.is_none() || rule.rate == before.rate => continue,
            RuleHolder::Session(id) => {
                ("client id", id, broker.inspect().last_connect(id.as_str()).is_some())
            }
            RuleHolder::User(name) => {
                let has_record = broker.registry().users().get(name.as_str()).is_some()
                    || intent.users.contains_key(name.as_str());
                ("user", name, has_record || broker.inspect().sessions_of(name.as_str()).0 > 0)
            }
        };
        if !is_known && all.len() < NAMED_USERS {
            all.push(format!(
                "no session has the {what} {:?} now, so its rate slows nobody yet",
                cut(name.as_str())
            ));
        }
    }
    all
}

fn warning_for_closed_clients(closing: Closing, clients: &ClosedClients, intent: &Intent) -> String {
    let mut named = Vec::from_iter(clients.named.iter().map(|(id, is_connected)| {
        format!("{:?} ({})", cut(id.as_str()), if *is_connected { "connected" } else { "offline" })
    }));
    if let more @ 1.. = clients.count - named.len() as u64 {
        named.push(format!("{more} more"));
    }
    let count = words::count(clients.count, "client");
    let what = match closing {
        Closing::Disabled | Closing::Refused => format!("locks out {count}"),
        Closing::SecretEnds if intent.has_unchecked_secrets => {
            format!("ends the secret of {count}, unless the new one is the same")
        }
        Closing::SecretEnds => format!("ends the secret of {count}"),
        Closing::UserGone | Closing::OtherSecretEnds => format!("closes {count} that can log in again"),
    };
    format!("the change {what}: {}", named.join(", "))
}

fn warning_for_newly_full_receiver(broker: &Broker, after: &Settings) -> Option<String> {
    if broker.ledger().full_receiver_without_tenant().is_some() {
        return None;
    }
    let receiver = broker.ledger().with_settings(after).full_receiver_without_tenant()?;
    Some(format!(
        "{} has no room, so its publishers are refused or held from now on; see quartet backlog show",
        owner_in_words(&Owner::Receiver(receiver))
    ))
}

fn warnings_for_links(replica: &Replica, intent: &Intent) -> Vec<String> {
    let redefined = Vec::from_iter(intent.links.iter().filter(|(name, change)| {
        Receiver::from_suffixed_name(name).kind == ReceiverKind::Link
            && matches!(change, LinkChange::Define { .. } | LinkChange::Remove)
    }));
    if redefined.is_empty() {
        return Vec::new();
    }
    let cluster_id = replica.status().cluster_id;
    let mut before = BTreeMap::new();
    for view in replica.links() {
        let name = view.name.as_str().to_owned();
        if let Some(plan) = stored_plan(&name, &view.link.definition) {
            before
                .insert(name.clone(), NamedPlan { name, stream: Some(stream_name(cluster_id, &view)), plan });
        }
    }
    // Both are by the names before the change.
    let mut after = before.clone();
    for (name, change) in &intent.links {
        match change {
            LinkChange::Define { definition, .. } => {
                let Some(plan) = stored_plan(name, definition) else { continue };
                let stream = before.get(name).and_then(|link| link.stream.clone());
                after.insert(name.clone(), NamedPlan { name: name.clone(), stream, plan });
            }
            LinkChange::Remove => _ = after.remove(name),
            LinkChange::Rename(new) => {
                if let Some(link) = after.get_mut(name) {
                    new.as_str().clone_into(&mut link.name);
                }
            }
            LinkChange::Pause
            | LinkChange::Resume
            | LinkChange::Skip(_)
            | LinkChange::Collect(_)
            | LinkChange::Jobs(..)
            | LinkChange::Note(_) => {}
        }
    }
    let mut all = Vec::new();
    for (name, _) in redefined {
        let others = Vec::from_iter(after.iter().filter(|(other, _)| *other != name).map(|(_, link)| link));
        let texts = warnings_of_change(before.get(name), after.get(name), &others);
        all.extend(texts.iter().map(|text| format!("the link {name}: {text}")));
    }
    all.extend(new_names::of_defined_links(replica, intent));
    all
}

/// Says which kinds of messages a link or a work queue has that is removed.
fn warning_for_nonempty_removal(broker: &Broker, stored_name: &str, change: &LinkChange) -> Option<String> {
    if *change != LinkChange::Remove {
        return None;
    }
    let Receiver { kind, name } = Receiver::from_suffixed_name(stored_name);
    let (what, counts) = if kind == ReceiverKind::Link {
        let view = broker.inspect().link(stored_name)?;
        let waiting = view.queued + view.inflight + broker.inspect().waiting_aside(stored_name);
        ("link", vec![(waiting, "waiting message"), (view.dead_letters, "refused message")])
    } else if kind == ReceiverKind::WorkQueue {
        let view = broker.inspect().work_view(name.as_str())?;
        (
            "queue",
            vec![(view.waiting, "waiting job"), (view.kept, "failed job"), (view.in_doubt, "in-doubt job")],
        )
    } else {
        return None;
    };
    let present = counts.into_iter().filter(|(count, _)| *count > 0);
    let texts = Vec::from_iter(present.map(|(count, kind)| words::count(count, kind)));
    if texts.is_empty() {
        return None;
    }
    Some(format!("the {what} {name} has {}", texts.join(" and ")))
}

/// Names the filters that a stream or a work queue loses.
fn warning_for_dropped_filters(broker: &Broker, stored_name: &str, change: &LinkChange) -> Option<String> {
    let LinkChange::Collect(rules) = change else { return None };
    let name = Receiver::from_suffixed_name(stored_name).name;
    let before = broker.receivers().collector(rules.kind(), name.as_str()).map(Collector::rules)?;
    let gone = dropped_filters(before.filters(), rules.filters());
    let text = dropped_in_words("filters", &gone, "their later messages are not collected")?;
    Some(format!("the {} {name}: {text}", rules.kind().name()))
}

/// The warnings that the changed work queues are going to show.
fn warnings_for_work_queues(replica: &Replica, intent: &Intent) -> Vec<String> {
    let mut changed = ChangedQueues::new();
    for (stored_name, change) in &intent.links {
        let Receiver { kind, name } = Receiver::from_suffixed_name(stored_name);
        if let LinkChange::Collect(CollectorRules::Queue(rules)) = change {
            changed.insert(name.to_string(), Some(rules));
        } else if kind == ReceiverKind::WorkQueue && *change == LinkChange::Remove {
            changed.insert(name.to_string(), None);
        }
    }
    let mut all = Vec::new();
    for (name, rules) in &changed {
        let Some(rules) = rules else { continue };
        let found = replica.read(|broker| broker.receivers().warnings_of_rules(name, rules, &changed));
        all.extend(found.iter().map(|it| format!("the queue {name}: {}", in_words(it, name, rules))));
    }
    all
}

fn warnings_for_users(broker: &Broker, intent: &Intent) -> Vec<String> {
    let lacking = |before: &[Box<str>], after: &[Box<str>]| {
        Vec::from_iter(before.iter().filter(|item| !after.contains(item)).map(ToString::to_string))
    };
    let mut all = Vec::new();
    let mut users = 0;
    for (name, after) in &intent.users {
        let (Some(before), Some(after)) = (broker.registry().users().get(name), after) else { continue };
        let groups = lacking(before.groups.names(), after.groups.names());
        let ids = lacking(before.client_ids(), after.client_ids());
        if groups.is_empty() && ids.is_empty() {
            continue;
        }
        users += 1;
        if users <= NAMED_USERS {
            let texts = [
                dropped_in_words("groups", &groups, "their rules of the ACL no longer apply to it"),
                dropped_in_words("client ids", &ids, "they are no longer reserved for it"),
            ];
            all.extend(texts.into_iter().flatten().map(|text| format!("the user {name:?}: {text}")));
        }
    }
    if users > NAMED_USERS {
        let more = words::count((users - NAMED_USERS) as u64, "more user");
        all.push(format!("the change drops groups or client ids of {more}"));
    }
    all
}
