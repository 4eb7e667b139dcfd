//! Puts all that traffic meets into force in one log entry. The records of users are written afterwards.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::bail;
use quartet_admin::resources::{Attempt, Kind, NextRights, StageUsers, SwitchResources};
use quartet_broker::MAX_EDITS;
use serde::Serialize;

use super::plan::{BATCH_BYTES, Change, tenant_of};
use crate::commands::any_member::AnyMember;

/// The size of a switch. It holds the largest ACL and thousands of limits, and leaves room in a request for a page of users.
const LARGEST: usize = 3 << 20;

/// How often a switch is tried while other changes overtake it.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_millis(200);

/// Which changes the switch carries. That is all but users and removed tenants, as far as they fit.
pub(super) struct Division {
    /// For each change.
    pub(super) is_carried: Vec<bool>,
    /// How many do not fit.
    pub(super) left_over: usize,
}

pub(super) fn divide(changes: &[Change]) -> Division {
    let collectors = changes.iter().filter(|change| change.entry.kind != Kind::User);
    let needed: HashSet<_> = collectors
        .filter_map(|Change { entry, .. }| tenant_of(entry.kind, &entry.resource.name, &entry.resource.value))
        .collect();
    let (mut bytes, mut tenants, mut left_over) = (0, needed.len(), 0);
    let is_carried = |Change { entry, difference, .. }: &Change| {
        if !entry.kind.is_switched(&entry.resource) {
            return false;
        }
        if entry.kind == Kind::Tenant && !needed.contains(entry.resource.name.as_str()) {
            tenants += 1;
            if tenants > MAX_EDITS {
                // A new tenant has no traffic yet.
                left_over += usize::from(!difference.before.is_null());
                return false;
            }
        }
        bytes += size(&(entry.kind, &entry.resource));
        left_over += usize::from(bytes > LARGEST);
        bytes <= LARGEST
    };
    Division { is_carried: changes.iter().map(is_carried).collect(), left_over }
}

/// Stages the users, and switches. Returns warnings.
pub(super) async fn make(
    member: &mut AnyMember,
    switch: SwitchResources,
    users: &[NextRights],
) -> anyhow::Result<Vec<String>> {
    'attempts: for attempt in 0..ATTEMPTS {
        tokio::time::sleep(attempt * PAUSE).await;
        for page in pages(users, MAX_EDITS) {
            let Attempt::Made(_) =
                member.ask(StageUsers { run: switch.run.clone(), users: page.to_vec() }).await?
            else {
                continue 'attempts;
            };
        }
        if let Attempt::Made(switched) = member.ask(switch.clone()).await? {
            return Ok(switched.warnings);
        }
    }
    bail!(
        "another operator changes the same things, or messages have arrived for a link, stream or queue that the file removes"
    )
}

/// Splits items into requests.
pub(super) fn pages<T: Serialize>(items: &[T], most: usize) -> Vec<&[T]> {
    let (mut count, mut bytes) = (0, 0);
    let stays = |last: &T, _: &T| {
        (count, bytes) = (count + 1, bytes + size(last));
        let has_room = count < most && bytes < BATCH_BYTES;
        if !has_room {
            (count, bytes) = (0, 0);
        }
        has_room
    };
    items.chunk_by(stays).collect()
}

fn size(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |json| json.len())
}
