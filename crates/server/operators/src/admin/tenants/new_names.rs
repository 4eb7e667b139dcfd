//! Checks the names of new tenants: whether a name is already in use as a prefix, and which ACL rules and links could access its topics.

use std::collections::{BTreeMap, BTreeSet};

use quartet_acl::{AccessList, Rule, Scope};
use quartet_broker::{
    Broker, Capability, Intent, LinkChange, LinkTenants, NameUse, Namespace, Receiver, ReceiverKind,
    filter_for_all_tenants,
};
use quartet_link::LinkDefinition;
use quartet_replica::Replica;

use super::links::beyond_its_right;
use crate::admin::links::definition::stored_plan;

/// How many delayed messages are read from the state at a time, so that log entries can be applied in between.
const STEP: usize = 8192;

/// The maximum number of ACL lines that a warning quotes.
const QUOTED: usize = 5;

/// Returns the `names` that a new tenant cannot have, each with the reason. Scans all sessions once, and reads the disk.
pub(in crate::admin) fn obstacles(
    replica: &Replica,
    mut names: BTreeSet<String>,
) -> BTreeMap<String, String> {
    replica.read(|broker| names.retain(|name| broker.registry().tenants().named(name).is_none()));
    let mut found = BTreeMap::new();
    if names.is_empty() {
        return found;
    }
    let mut note = |name: &str, user: String| {
        found
            .entry(name.to_owned())
            .or_insert_with(|| format!("{name}/ is in use: {user}; delete that first, or take another name"));
    };
    let is_new = |namespace: Namespace<'_>| names.contains(namespace.0);
    let mut from = Some(String::new());
    while let Some(at) = from {
        let page = replica.read(|broker| broker.inspect().topics_in(is_new, &at));
        for (receiver, topic) in &page.items {
            let name = Namespace::of_topic(topic).map_or("", |namespace| namespace.0);
            note(
                name,
                format!(
                    "the {} {:?} subscribes or will publish to {topic:?}",
                    receiver.kind.name(),
                    receiver.name
                ),
            );
        }
        from = page.next;
    }
    each_delayed_topic(replica, |topic| {
        if let Some(namespace) = Namespace::of_topic(topic).filter(|namespace| is_new(*namespace)) {
            note(namespace.0, format!("a delayed message waits as {topic:?}"));
        }
    });
    for name in &names {
        note(
            name,
            match replica.read(|broker| broker.name_use(name)) {
                None => continue,
                Some(NameUse::Session(id)) => format!("a session has the client id {id:?}"),
                Some(NameUse::OwnedClientId(id)) => format!("a user owns the client id {id:?}"),
                Some(NameUse::Subscription(start)) => {
                    format!("a subscription begins with {:?}", start.trim_end_matches('/'))
                }
                Some(NameUse::Retained(topic)) => format!("{topic:?} has a retained message"),
            },
        );
    }
    found
}

/// Visits the delayed messages that belong to no tenant.
fn each_delayed_topic(replica: &Replica, mut visit: impl FnMut(&str)) {
    let (calendar, mut place) = (replica.read(|broker| broker.calendar().clone()), None);
    loop {
        let rows = replica.read(|broker| {
            Vec::from_iter(broker.delayed().in_due_order_after(place, &calendar).take(STEP).cloned())
        });
        let unowned = rows.iter().filter(|row| row.by.as_ref().is_none_or(|by| by.tenant.is_none()));
        unowned
            .filter_map(|row| replica.message(row.handle()))
            .for_each(|message| visit(message.topic.as_str()));
        let Some(last) = rows.get(STEP - 1) else { return };
        place = Some((last.due_time(&calendar), last.number));
    }
}

/// Returns warnings about ACL rules and links that can access these new tenants' topics from outside, and about rules that already name the
/// tenants.
pub(in crate::admin) fn warnings(replica: &Replica, names: &[Box<str>]) -> Vec<String> {
    warnings_after(replica, names, &Intent::default())
}

/// The same for the tenants that a change is going to add.
pub(in crate::admin) fn planned_warnings(replica: &Replica, intent: &Intent) -> Vec<String> {
    let mut names = Vec::from_iter(intent.tenants.iter().map(|edit| edit.name.clone()));
    replica.read(|broker| names.retain(|name| broker.registry().tenants().named(name).is_none()));
    if names.is_empty() {
        return Vec::new();
    }
    warnings_after(replica, &names, intent)
}

fn warnings_after(replica: &Replica, names: &[Box<str>], intent: &Intent) -> Vec<String> {
    let acl = intent.acl.clone().unwrap_or_else(|| replica.read(|broker| broker.access().list.clone()));
    let are_open = replica.read(|broker| are_tenants_open(broker, intent));
    let mut collecting = replica.read(|broker| Vec::from_iter(broker.inspect().collecting_all_tenants()));
    let mut links = replica.read(|broker| {
        BTreeMap::from_iter(
            broker
                .inspect()
                .links()
                .map(|view| (view.name.to_string(), (view.link.definition, view.link.tenants))),
        )
    });
    for (name, change) in &intent.links {
        let receiver = Receiver::from_suffixed_name(name);
        let filters = match change {
            LinkChange::Define { definition, filters, tenants, .. } => {
                links.insert(name.clone(), (definition.clone(), tenants.clone()));
                &filters[..]
            }
            LinkChange::Collect(rules) => rules.filters(),
            LinkChange::Remove => {
                links.remove(name);
                &[]
            }
            LinkChange::Pause
            | LinkChange::Resume
            | LinkChange::Skip(_)
            | LinkChange::Jobs(..)
            | LinkChange::Note(_)
            | LinkChange::Rename(_) => continue,
        };
        collecting.retain(|(other, _)| *other != receiver);
        collecting.extend(filter_for_all_tenants(filters.iter()).map(|filter| (receiver, filter)));
    }
    let mut all = of_acl(&acl, names, are_open);
    for (Receiver { kind, name }, filter) in collecting {
        let is_kept_out = !are_open
            && kind == ReceiverKind::Link
            && links.get(name.as_str()).is_some_and(|(_, tenants)| !tenants.all);
        if is_kept_out {
            continue;
        }
        let more = if kind == ReceiverKind::WorkQueue && !are_open {
            "; its workers need the right to them"
        } else {
            ""
        };
        all.push(format!(
            "the {} {name} gets messages of all tenants, by its filter {filter:?}{more}",
            kind.name()
        ));
    }
    for (link, (definition, tenants)) in &links {
        if are_open || tenants.all {
            all.extend(of_publishing_link(link, definition, names));
        } else if !intent.links.iter().any(|(changed, _)| changed == link) {
            all.extend(of_link_without_right(link, definition, tenants, |name| {
                names.iter().any(|new| **new == *name)
            }));
        }
    }
    all
}

fn are_tenants_open(broker: &Broker, intent: &Intent) -> bool {
    intent.settings.as_ref().unwrap_or(broker.settings()).open_tenants
        || !Capability::SafeDefaults.is_in(broker.cluster_version())
}

/// Warns of each link that a change defines, if it matches topics of tenants that it may not reach.
pub(in crate::admin) fn of_defined_links(replica: &Replica, intent: &Intent) -> Vec<String> {
    let is_guarded = |broker: &Broker| {
        !(are_tenants_open(broker, intent)
            || broker.registry().tenants().is_empty() && intent.tenants.is_empty())
    };
    let mut all = Vec::new();
    if replica.read(is_guarded) {
        for (link, change) in &intent.links {
            if let LinkChange::Define { definition, tenants, .. } = change {
                all.extend(of_link_without_right(link, definition, tenants, |_| false));
            }
        }
    }
    all
}

fn of_link_without_right(
    link: &str,
    definition: &str,
    tenants: &LinkTenants,
    is_tenant: impl Fn(&str) -> bool,
) -> Option<String> {
    let plan = stored_plan(link, definition)?;
    let pattern = beyond_its_right(&plan, tenants, is_tenant)?;
    Some(format!(
        "the link {link} leaves out the topics of tenants that match {pattern:?}; if it is meant for them, give it --all-tenants"
    ))
}

/// Warns of a link that publishes under the name of a new tenant, which then reads its messages.
fn of_publishing_link(link: &str, definition: &str, names: &[Box<str>]) -> Option<String> {
    let definition = LinkDefinition::from_json(definition).ok()?;
    let topic = definition.topic.filter(|_| definition.to.starts_with("local:"));
    let prefix = definition.local_prefix.filter(|_| !definition.remote_filters.is_empty());
    let start = topic.or(prefix)?;
    let Namespace(name) =
        Namespace::of_topic(&start).filter(|space| names.iter().any(|name| **name == *space.0))?;
    Some(format!("the link {link} publishes to {start:?}, so the clients of {name} get its messages"))
}

fn of_acl(acl: &AccessList, names: &[Box<str>], are_open: bool) -> Vec<String> {
    let (rules, names) = (acl.rules(), BTreeSet::from_iter(names.iter().map(|name| &**name)));
    let reaches = |rule: &&Rule| {
        let level = Namespace::of_topic(&rule.filter).map_or(rule.filter.as_str(), |namespace| namespace.0);
        let is_open = ["+", "#"].contains(&level) || (rule.substitutes && level.contains('%'));
        let admits = match rule.scope {
            None | Some(Scope::NoTenant) if are_open => rule.allows(),
            _ => rule.gives_right_to_tenants(),
        };
        admits && (is_open || names.contains(level))
    };
    let from_outside = if are_open && acl.default_allows() {
        let why = if acl.is_loaded() { "the ACL allows by default" } else { "there is no ACL" };
        Some(format!(
            "{why}, so each client without a tenant can read and write the topics of all tenants; see docs/tenants.md"
        ))
    } else {
        quote("let a client without a tenant reach the tenant's topics", rules.iter().filter(reaches))
    };
    let named = rules
        .iter()
        .filter(|rule| matches!(&rule.scope, Some(Scope::Tenant(name)) if names.contains(name.as_str())));
    let inherited = quote("name the tenant already, and may be meant for an earlier one of that name", named);
    from_outside.into_iter().chain(inherited).collect()
}

/// A warning about these rules, if there are any.
fn quote<'a>(what: &str, rules: impl Iterator<Item = &'a Rule>) -> Option<String> {
    let mut lines = rules.map(|rule| format!("line {} ({rule})", rule.line));
    let quoted = Vec::from_iter(lines.by_ref().take(QUOTED)).join(", ");
    let more = if lines.next().is_some() { ", and more" } else { "" };
    (!quoted.is_empty()).then(|| format!("these rules of the ACL {what}: {quoted}{more}"))
}
