//! What an operator should know and do about a cluster that is not well.

use super::{Health, Member, verdict};
use crate::nodes::{Role, Verdict};

/// One line for each matter; none for a cluster that is well.
pub fn advice(members: &[Member], health: &Health) -> Vec<String> {
    let mut lines = warnings(members);
    if !matches!(health, Health::Unreachable | Health::Forming) {
        lines.extend(members.iter().filter_map(|member| remedy(member, health)));
    }
    let general = match health {
        Health::Healthy { .. } | Health::Degraded { .. } | Health::Unreachable => return lines,
        Health::NoQuorum { .. } => "only if most disks are lost for good: quartet cluster recover --help",
        Health::NoLeader => "if this lasts, check the network between the nodes with quartet doctor",
        Health::Forming => "start every node that cluster.seeds names",
    };
    lines.push(general.to_owned());
    lines
}

fn remedy(member: &Member, health: &Health) -> Option<String> {
    let name = &member.name;
    Some(match member.role() {
        None => format!("start {name} again, or check the network to {}", member.address),
        Some(Role::Forming) => format!("if {name} has lost its disk: quartet cluster replace {name}"),
        Some(_) if member.serving() || !matches!(health, Health::Degraded { .. }) => return None,
        Some(_) => format!("if {name} stays so, read its log and run quartet doctor there"),
    })
}

/// Warnings about rare faults.
fn warnings(members: &[Member]) -> Vec<String> {
    let known = || members.iter().filter_map(|member| member.status.as_ref().ok());
    let mut warnings = Vec::new();
    let poisoned = known().map(|status| status.poisoned_commands).max().unwrap_or(0);
    if poisoned > 0 {
        let plural = if poisoned == 1 { "command was" } else { "commands were" };
        warnings.push(format!(
            "{poisoned} {plural} skipped since applying them panicked: report this, with the logs"
        ));
    }
    let name = |node: &u64| {
        let named = known().flat_map(|status| &status.members).find(|member| member.node_id == *node);
        named.map_or_else(|| format!("node id {node}"), |member| member.name.clone())
    };
    let short = known().max_by_key(|status| status.applied).map(|status| &status.short_of_disk);
    if let Some(short) = short.filter(|short| !short.is_empty()) {
        let names: Vec<String> = short.iter().map(name).collect();
        warnings.push(format!(
            "short of disk: {}; messages at QoS 1 and 2, new sessions and new subscriptions are refused until there is room",
            names.join(", ")
        ));
    }
    match verdict(members) {
        Some(digests) if digests.verdict() == Verdict::Split => {
            warnings
                .push(format!("no majority agrees on the state after entry {}: report this", digests.index));
        }
        Some(digests) if digests.verdict() == Verdict::Minority => {
            let names: Vec<String> = digests.differing.iter().map(name).collect();
            let (who, index) = (names.join(", "), digests.index);
            warnings.push(format!(
                "the state of {who} differed from the majority's after entry {index}: start it again, and it is rebuilt"
            ));
        }
        Some(_) | None => {}
    }
    warnings
}
