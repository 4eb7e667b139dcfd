//! Warns while this node's seeds alone could found a second cluster (`replica-core/seeds.rs`).

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use quartet_replica_core::seeds::safer_seeds;

use crate::formed::Formed;
use crate::role_watch::RoleWatch;

/// Why too few seeds are a danger.
pub const SEEDS_TOO_FEW: &str = "its cluster.seeds are too few: with their disks lost and the other members out of reach, they would form a second cluster";

/// What the operator should change, if the seeds are too few.
pub(crate) fn remedy(formed: &Formed) -> Option<String> {
    let stored = Arc::clone(&formed.raft.server_metrics().borrow_watched().membership_config);
    let membership = stored.membership();
    let votes = |node| membership.voter_ids().any(|voter| voter == node);
    let members =
        Vec::from_iter(membership.nodes().map(|(node, member)| (member.name.as_str(), votes(*node))));
    let seeds = Vec::from_iter(formed.config.seeds.iter().map(|seed| seed.name.as_str()));
    let with_address = |name| {
        let (_, member) = membership.nodes().find(|(_, member)| member.name == name)?;
        Some(format!("{name}={}", member.peer_address))
    };
    let safer = Vec::from_iter(
        safer_seeds(&formed.config.name, &seeds, &members)?.into_iter().filter_map(with_address),
    );
    Some(format!("write seeds = {safer:?} under [cluster] on {}, and restart it", formed.config.name))
}

/// Logs the warning at the start, and whenever a change of the members changes it.
pub(crate) async fn run(formed: Arc<Formed>) {
    let (mut changes, mut said) = (RoleWatch::new(formed.raft.server_metrics()), None);
    loop {
        let now = remedy(&formed);
        if now != said
            && let Some(remedy) = &now
        {
            tracing::warn!("{}: {SEEDS_TOO_FEW}; {remedy}", formed.config.name);
        }
        said = now;
        let Some(Some(())) = formed.shutdown.stopping.run_until_cancelled(changes.changed()).await else {
            return;
        };
    }
}
