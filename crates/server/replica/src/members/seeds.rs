//! Warns while this node's seeds lack members (`replica-core/seeds.rs`).

use std::net::SocketAddr;
use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use quartet_replica_core::seeds::{Candidate, Risk, safer_seeds};

use crate::config::Seed;
use crate::formed::Formed;
use crate::role_watch::RoleWatch;
use crate::status::Advice;

/// Takes note of the seeds of a reloaded configuration. Returns whether they only add to those of the start. Further seeds matter only at
/// the next start, so they need no restart.
pub(crate) fn note_reloaded(formed: &Formed, seeds: &[Seed]) -> bool {
    let started = &formed.config.seeds;
    let is_same = |(old, new): (&Seed, &Seed)| old.name == new.name && old.peer_address == new.peer_address;
    let only_adds = seeds.len() >= started.len() && started.iter().zip(seeds).all(is_same);
    *formed.added_seeds.lock() = if only_adds { seeds[started.len()..].to_vec() } else { Vec::new() };
    only_adds
}

/// Why the seeds are too few and what the operator should change, if they are.
pub(crate) fn advice(formed: &Formed) -> Option<Advice> {
    let stored = Arc::clone(&formed.raft.server_metrics().borrow_watched().membership_config);
    let membership = stored.membership();
    let members = Vec::from_iter(membership.nodes().map(|(node, member)| Candidate {
        name: &member.name,
        votes: membership.voter_ids().any(|voter| voter == *node),
        has_host_name: member.peer_address.parse::<SocketAddr>().is_err(),
    }));
    let added = formed.added_seeds.lock().clone();
    let seeds = Vec::from_iter(formed.config.seeds.iter().chain(&added).map(|seed| seed.name.as_str()));
    let (risk, names) = safer_seeds(&formed.config.name, &seeds, &members)?;
    let with_address = |name| {
        let (_, member) = membership.nodes().find(|(_, member)| member.name == name)?;
        Some(format!("{name}={}", member.peer_address))
    };
    let safer = Vec::from_iter(names.into_iter().filter_map(with_address));
    let started =
        Vec::from_iter(formed.config.seeds.iter().map(|seed| format!("{}={}", seed.name, seed.peer_address)));
    let only_adds = safer.starts_with(&started);
    let harm = match risk {
        Risk::SecondCluster => {
            "with their disks lost and the other members out of reach, they would form a second cluster"
        }
        Risk::LostInAMove => {
            "the other voters may not be found if all machines get new addresses, and a restore leaves them out"
        }
    };
    let step = if only_adds { "reload" } else { "restart" };
    Some(Advice {
        cause: format!("its cluster.seeds are too few: {harm}"),
        remedy: format!("write seeds = {safer:?} under [cluster] on {}, and {step} it", formed.config.name),
    })
}

/// Logs the warning at the start, and whenever a change of the members changes it.
pub(crate) async fn run(formed: Arc<Formed>) {
    let (mut changes, mut said) = (RoleWatch::new(formed.raft.server_metrics()), None);
    loop {
        let now = advice(&formed);
        if now != said
            && let Some(Advice { cause, remedy }) = &now
        {
            tracing::warn!("{}: {cause}; {remedy}", formed.config.name);
        }
        said = now;
        let Some(Some(())) = formed.shutdown.stopping.run_until_cancelled(changes.changed()).await else {
            return;
        };
    }
}
