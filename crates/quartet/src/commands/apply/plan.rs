//! Compares a cluster file with the cluster, to find all changes and all errors before anything is changed.

use std::collections::BTreeMap;
use std::collections::{HashMap, HashSet};

use anyhow::Context;
use quartet_admin::backlog::Holder;
use quartet_admin::resources::{
    CompareResources, Difference, GENERATED, Kind, NextRights, Resource, SecretChange, UserChange,
};
use quartet_broker::MAX_EDITS;
use quartet_operators::admin::MAXIMUM_SLOW;
use serde_json::Value;

use super::listed;
use crate::cluster_file::write::title;
use crate::cluster_file::{ClusterFile, Entry, Mistake, report};
use crate::commands::any_member::AnyMember;
use crate::commands::table::escaped;

/// The size in bytes at which a request is full. All users in a request become one log entry.
pub(super) const BATCH_BYTES: usize = 512 << 10;

/// Maximum number of resources in a request, for the kinds where each resource needs its own log entries.
const ONE_BY_ONE: usize = 20;

#[derive(Default)]
pub(super) struct Plan {
    /// The changes, in the order in which they are applied. Removals come last, so that a renamed stream misses no message.
    pub(super) changes: Vec<Change>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Resources without a difference, of which the cluster has yet to note that this file declares them.
    pub(super) unnoted: Vec<Entry>,
}

pub(super) struct Change {
    pub(super) entry: Entry,
    pub(super) difference: Difference,
    /// What it means for the rights and the secret, if the resource is a user.
    pub(super) user: UserEffect,
}

#[derive(Default)]
pub(super) struct UserEffect {
    pub(super) next_rights: Option<NextRights>,
    pub(super) is_regrouped: bool,
    pub(super) needs_secret: bool,
}

impl Change {
    fn new(entry: Entry, difference: Difference) -> anyhow::Result<Self> {
        let mut user = UserEffect::default();
        if entry.kind == Kind::User {
            let change = UserChange::of(&difference)
                .context("this version of quartet cannot read the node's users")?;
            user = UserEffect {
                next_rights: change.next_rights(&entry.resource.name),
                is_regrouped: change.is_regrouped(),
                needs_secret: change.after.is_some_and(|after| after.secret == Some(SecretChange::Generated)),
            };
        }
        Ok(Self { entry, difference, user })
    }
}

pub(super) async fn make(
    member: &mut AnyMember,
    file: ClusterFile,
    prunes: bool,
    adopts: bool,
) -> anyhow::Result<Plan> {
    let (mut removals, mut others) = (Vec::new(), Vec::new());
    let is_needed =
        |kind: &Kind| prunes || matches!(kind, Kind::Tenant | Kind::Stream | Kind::Queue | Kind::Link);
    for kind in Kind::ALL.into_iter().rev().map(|(kind, _)| kind).filter(is_needed) {
        for (resource, owners) in
            listed(member, kind).await?.into_iter().filter(|(resource, _)| !file.has(kind, &resource.name))
        {
            if prunes && owners.contains(&file.owner) {
                removals.push(Entry::removal(kind, resource.name.clone()));
            }
            if !prunes || owners != [file.owner.as_str()] {
                others.push((kind, resource));
            }
        }
    }
    let mut mistakes = [broken_references(&file, &others), taken_client_ids(&file, &others)].concat();
    let plan =
        compare(member, &file.owner, adopts, file.entries.into_iter().chain(removals), &mut mistakes).await?;
    if !mistakes.is_empty() {
        return Err(report(&file.path, mistakes));
    }
    let note = |same: &[(Kind, Resource)]| {
        let more = if same.len() > 1 { format!(" and {} more", same.len() - 1) } else { String::new() };
        let why = if same[0].0 == Kind::Acl {
            "that would open the cluster"
        } else {
            "made by hand, or named by another owner"
        };
        format!("not pruned ({why}): {}{more}", escaped(&title(same[0].0, &same[0].1.name)))
    };
    Ok(Plan {
        notes: others.chunk_by(|one, other| one.0 == other.0).filter(|_| prunes).map(note).collect(),
        ..plan
    })
}

async fn compare(
    member: &mut AnyMember,
    owner: &str,
    adopts: bool,
    entries: impl Iterator<Item = Entry>,
    mistakes: &mut Vec<Mistake>,
) -> anyhow::Result<Plan> {
    let (mut plan, mut earlier, mut added) = (Plan::default(), Vec::new(), HashMap::<_, usize>::new());
    let mut of_tenants = BTreeMap::<String, u64>::new();
    for (kind, batch) in batches(entries) {
        let resources = batch.iter().map(|entry| entry.resource.clone()).collect();
        let pruned = batch
            .iter()
            .filter(|_| kind == Kind::Tenant)
            .filter_map(|entry| of_tenants.remove_entry(&entry.resource.name))
            .collect();
        let answer = member
            .ask(CompareResources {
                kind,
                resources,
                earlier: earlier.clone(),
                owner: owner.to_owned(),
                adopts,
                is_planned: true,
                pruned,
            })
            .await?;
        let added = added.entry(shares_room_with(kind)).or_default();
        plan.warnings.extend(answer.warnings);
        for (place, (entry, result)) in batch.into_iter().zip(answer.results).enumerate() {
            let Ok(Some(difference)) = result.map_err(|said| mistakes.extend(entry.mistakes(&said))) else {
                plan.unnoted.extend(answer.unnoted.binary_search(&place).ok().map(|_| entry));
                continue;
            };
            if let Some(tenant) = tenant_of(kind, &entry.resource.name, &difference.before)
                .filter(|_| difference.after.is_null())
            {
                *of_tenants.entry(tenant.to_owned()).or_default() += 1;
            }
            if difference.before.is_null() {
                if *added == answer.room {
                    mistakes.extend(entry.mistakes(&format!(
                        "the cluster has room for only {added} more of its kind; see docs/limits.md"
                    )));
                }
                *added += 1;
            }
            earlier.extend(matches!(kind, Kind::Acl | Kind::Setting).then(|| (kind, entry.resource.clone())));
            plan.changes.push(Change::new(entry, difference)?);
        }
    }
    Ok(plan)
}

/// The tenant to which a resource belongs.
pub(super) fn tenant_of<'a>(kind: Kind, name: &'a str, value: &'a Value) -> Option<&'a str> {
    match kind {
        Kind::User => value["tenant"].as_str().filter(|name| !name.is_empty()),
        Kind::Stream | Kind::Queue => Some(name.split_once(':')?.0),
        _ => None,
    }
}

fn shares_room_with(kind: Kind) -> Kind {
    match kind {
        Kind::Queue => Kind::Stream,
        Kind::Limit(_) => Kind::Limit(Holder::User),
        _ => kind,
    }
}

/// Finds references to tenants, streams, links and queues that would not exist after the file is applied. `others` are the cluster's
/// resources that stay although the file lacks them.
fn broken_references(file: &ClusterFile, others: &[(Kind, Resource)]) -> Vec<Mistake> {
    let staying: HashSet<_> = others.iter().map(|(kind, resource)| (*kind, resource.name.as_str())).collect();
    let missing = |kind: Kind, resource: &Resource| {
        let (kind, name) = match kind {
            Kind::User | Kind::Stream | Kind::Queue => {
                (Kind::Tenant, tenant_of(kind, &resource.name, &resource.value)?)
            }
            Kind::Link => (Kind::Stream, resource.value["from_stream"].as_str()?),
            Kind::Limit(Holder::Link) => (Kind::Link, resource.name.as_str()),
            Kind::Limit(Holder::Queue) => (Kind::Queue, resource.name.as_str()),
            _ => return None,
        };
        (!file.has(kind, name) && !staying.contains(&(kind, name)))
            .then(|| format!("it needs [{}]; write that into the file", title(kind, name)))
    };
    let of_file = file
        .entries
        .iter()
        .filter_map(|entry| Some(entry.mistakes(&missing(entry.kind, &entry.resource)?)))
        .flatten();
    let links = others.iter().filter(|(kind, _)| *kind == Kind::Link);
    of_file
        .chain(links.filter_map(|(kind, link)| {
            Some((0, format!("the cluster has the link {}, and {}", link.name, missing(*kind, link)?)))
        }))
        .collect()
}

fn taken_client_ids(file: &ClusterFile, others: &[(Kind, Resource)]) -> Vec<Mistake> {
    let staying: HashSet<_> =
        others.iter().filter(|(kind, _)| *kind == Kind::Tenant).map(|(_, one)| one.name.as_str()).collect();
    let (mut owners, mut mistakes) = (HashMap::new(), Vec::new());
    for entry in &file.entries {
        for id in entry.resource.value["client_ids"].as_array().into_iter().flatten() {
            if let Some((tenant, _)) = id.as_str().and_then(|id| id.split_once('/'))
                && (file.has(Kind::Tenant, tenant) || staying.contains(tenant))
                && tenant_of(entry.kind, "", &entry.resource.value).is_none()
            {
                mistakes.extend(entry.mistakes(&format!("client_ids: {id} belongs to the tenant {tenant}; choose another, or put the user into that tenant")));
            }
            if let Some(other) = owners.insert((&entry.resource.value["tenant"], id), entry) {
                mistakes.extend(entry.mistakes(&format!("client_ids: {} has {id} already", other.title())));
            }
        }
    }
    mistakes
}

/// Splits entries into requests, in their order.
pub(super) fn batches(entries: impl Iterator<Item = Entry>) -> impl Iterator<Item = (Kind, Vec<Entry>)> {
    let mut entries = entries.peekable();
    std::iter::from_fn(move || {
        let (kind, mut work, mut bytes) = (entries.peek()?.kind, 0, 0);
        let mut fits = |Entry { kind: own, resource: Resource { name, value }, .. }: &Entry| {
            let is_slow = value["password"].is_string()
                || (value["secret"].is_string() || value[GENERATED].is_string()) && value["scram"] == true;
            work += match own {
                // Count three slow hash operations for each password: it is verified twice, and then hashed.
                Kind::User if is_slow => 3 * MAX_EDITS / MAXIMUM_SLOW,
                Kind::User | Kind::Setting => 1,
                Kind::Tenant if !value.is_null() => 1,
                _ => MAX_EDITS / ONE_BY_ONE,
            };
            let had_room = bytes < BATCH_BYTES;
            bytes += name.len() + value.to_string().len();
            *own == kind && work <= MAX_EDITS && had_room
        };
        Some((kind, std::iter::from_fn(|| entries.next_if(&mut fits)).collect()))
    })
}
