//! Advice for operators about an unhealthy cluster: what is wrong, and what to do.

use super::alarms::{alarms, line, notices};
use super::{Health, Member, name_of, verdict};
use crate::Error;
use crate::nodes::{Role, Verdict};

/// Returns one line of text for each notice, warning, alarm and suggested remedy.
pub fn advice(members: &[Member], health: &Health) -> Vec<String> {
    let mut lines = Vec::from_iter(notices(members).iter().map(|notice| format!("notice: {}", line(notice))));
    lines.extend(warnings(members));
    lines.extend(alarms(members).iter().map(line));
    if !matches!(health, Health::Unreachable | Health::Forming) {
        lines.extend(members.iter().filter_map(|member| remedy(member, health)));
    }
    lines.extend(general(members, health));
    lines
}

/// Returns the lines of [`advice`] that belong to no alarm, notice or single member.
pub fn further_advice(members: &[Member], health: &Health) -> Vec<String> {
    poisoned(members).into_iter().chain(general(members, health)).collect()
}

fn general(members: &[Member], health: &Health) -> Option<String> {
    let general = match health {
        _ if super::is_replaced(members) => {
            "this cluster has given way to another; if that one is lost: quartet site promote --help"
        }
        Health::Healthy { .. } | Health::Degraded { .. } | Health::Unreachable | Health::TooOld => {
            return None;
        }
        Health::NoQuorum { .. } if super::roster(members).iter().any(|member| member.standby) => {
            "if the main site is lost: quartet site promote --help"
        }
        Health::NoQuorum { .. } => "only if most disks are lost for good: quartet cluster recover --help",
        Health::Stalled { .. } => {
            "check the disks of those nodes and the network to them; a node that catches up needs only time"
        }
        Health::NoLeader => "if this lasts, check the network between the nodes with quartet doctor",
        Health::Forming if members.iter().any(is_loading) => "wait until the nodes have loaded their data",
        Health::Forming => "start every node that cluster.seeds names",
    };
    Some(general.to_owned())
}

fn is_loading(member: &Member) -> bool {
    member.status.as_ref().is_ok_and(|node| node.is_loading)
}

pub(super) fn remedy(member: &Member, health: &Health) -> Option<String> {
    let name = &member.name;
    Some(match member.role() {
        None if matches!(member.status, Err(Error::OtherCluster(_))) => {
            format!("stop {name}; if this cluster has replaced its own, run quartet site rejoin there")
        }
        None if let Err(error @ Error::TooOld(_)) = &member.status => format!("{name} {error}"),
        None => format!("start {name} again, or check the network to {}", member.address),
        Some(_) if is_loading(member) => format!("wait until {name} has loaded its data"),
        Some(Role::Forming) if matches!(health, Health::NoQuorum { .. }) => format!(
            "{name} has an empty disk, and cannot be replaced without a majority: mount its old disk if that exists"
        ),
        Some(Role::Forming) => format!("if {name} has lost its disk: quartet cluster replace {name}"),
        Some(_) if member.fault().is_none() || !matches!(health, Health::Degraded { .. }) => return None,
        Some(_) => format!("if {name} stays so, read its log and run quartet doctor there"),
    })
}

/// Returns warnings about rare past faults: commands that panicked when applied, and nodes whose state differed from the majority's.
fn warnings(members: &[Member]) -> Vec<String> {
    let known = || members.iter().filter_map(|member| member.status.as_ref().ok());
    let mut warnings = Vec::from_iter(poisoned(members));
    if let Some(digests) = verdict(members).filter(|digests| digests.verdict() == Verdict::Minority) {
        let name = |node: &u64| name_of(known().flat_map(|status| &status.members), *node);
        let names: Vec<String> = digests.differing.iter().map(name).collect();
        let (who, index) = (names.join(", "), digests.index);
        warnings.push(format!(
            "the state of {who} differed from the majority's after entry {index}: start it again, and it is rebuilt"
        ));
    }
    warnings
}

fn poisoned(members: &[Member]) -> Option<String> {
    let counts = members.iter().flat_map(|member| &member.status).map(|status| status.poisoned_commands);
    let poisoned = counts.max().filter(|count| *count > 0)?;
    let plural = if poisoned == 1 { "command was" } else { "commands were" };
    Some(format!("{poisoned} {plural} skipped since applying them panicked: report this, with the logs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loading_member_is_not_reported_as_having_an_empty_disk() {
        let mut member = crate::members::tests::member(1, Role::Forming);
        member.status.as_mut().expect("it answers").is_loading = true;
        for health in [Health::NoQuorum { missing: 1 }, Health::NoLeader] {
            assert_eq!(remedy(&member, &health).as_deref(), Some("wait until node-1 has loaded its data"));
        }
    }
}
