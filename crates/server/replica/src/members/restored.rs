//! The first steps of a restored node: it looks for rivals (`replica-core/restores.rs`), and names the members that it lacks.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quartet_broker::NodeId;
use quartet_replica_core::restores::{Rival, Step, UnusedRestore};
use quartet_replica_core::sites::MemberRecord;

use super::follow;
use crate::disk::backup::notes;
use crate::formed::Formed;
use crate::peers::hello::ask;
use crate::peers::proto::HelloResponse;
use crate::peers::wire;
use crate::proposing::gates::Gates;
use crate::status::Advice;
use crate::tick::wall_clock;

/// How long a restore's notice stays. The operator may have left those members out on purpose.
const NOTICE_FOR: Duration = Duration::from_hours(7 * 24);

/// Takes the next step after the members' `answers`. Returns whether this node may serve, which is always so after it has once.
pub(super) async fn settle(
    formed: &Formed,
    gates: &Gates,
    answers: &[(MemberRecord, HelloResponse)],
) -> bool {
    let Some(own) = *gates.unused_restore.lock() else { return true };
    let mut rivals = Vec::new();
    for (member, hello) in answers {
        if waits_for_this_node(formed, hello).await {
            rivals.push(as_rival(member, hello));
        }
    }
    if !rivals.is_empty() {
        gates.has_met_relative.store(true, Ordering::Release);
    }
    let step = own.next_step(&formed.config.name, &rivals);
    let gives_way = matches!(step, Step::GiveWay(_) | Step::Join(_));
    *gates.unused_restore.lock() = Some(UnusedRestore { gives_way, ..own });
    match step {
        Step::Serve => match notes::note_use(&formed.log).await {
            Ok(()) => *gates.unused_restore.lock() = None,
            Err(error) => formed.shutdown.fail(error),
        },
        Step::GiveWay(first) if !own.gives_way => {
            tracing::warn!(
                "a backup was restored on {first} too; this node waits until that one serves, and then joins it"
            );
        }
        Step::GiveWay(_) | Step::Wait => {}
        Step::Join(name) => {
            if let Some((member, hello)) = answers.iter().find(|(member, _)| member.name == name)
                && let Some(greeting) = wire::greeting(hello)
            {
                tracing::warn!(
                    "the restored cluster of {member} waits for this node, which moves its own restored data aside"
                );
                // As an empty node, so that the leader notes its site before it can get a vote.
                follow::follow(formed, member, NodeId(hello.node_id), &greeting, 0).await;
            }
        }
    }
    gates.unused_restore.lock().is_none()
}

/// Whether another cluster has answered, which waits for this node. A drill may have only the name of the awaited node.
async fn waits_for_this_node(formed: &Formed, hello: &HelloResponse) -> bool {
    let config = &formed.config;
    if hello.free_id == 0 || hello.is_of_cluster(formed.identity.cluster_id) {
        return false;
    }
    if hello.free_address.is_empty() || hello.free_address == config.peer_address {
        return true;
    }
    let answer = ask(config, &config.name, &hello.free_address).await;
    answer.is_ok_and(|answer| answer.is_from(formed.identity.cluster_id, formed.node()))
}

fn as_rival<'a>(member: &'a MemberRecord, hello: &HelloResponse) -> Rival<'a> {
    let unused = hello.unused_restore.map(|unused| UnusedRestore {
        backup_made: unused.backup_made,
        is_auxiliary: unused.is_auxiliary,
        gives_way: unused.gives_way,
    });
    Rival { name: &member.name, unused }
}

/// Names the members of the backup that this node's restore has left out, until they are added.
pub(crate) fn advice(formed: &Formed) -> Option<Advice> {
    let left_out = &formed.left_out;
    let missing = Vec::from_iter(
        left_out.members.iter().filter(|member| formed.view.roster.read().named(&member.name).is_none()),
    );
    let age = Duration::from_millis(wall_clock().0.saturating_sub(left_out.restored.0));
    if missing.is_empty() || age >= NOTICE_FOR {
        return None;
    }
    let names = Vec::from_iter(missing.iter().map(|member| member.name.as_str())).join(", ");
    let commands = Vec::from_iter(missing.iter().map(|member| member.command())).join("; ");
    Some(Advice {
        cause: format!("its restore has left out members of the backup that are no seeds: {names}"),
        remedy: format!("to have them back, start them with empty data directories, and run: {commands}"),
    })
}
