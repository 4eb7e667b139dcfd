//! Reports the active cluster version (the feature level that all nodes use), and why a newer one is not active yet.

use quartet_admin::members::Member;
use quartet_broker::release_with;
use quartet_units::words;

/// The cluster version as all nodes report it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClusterVersion {
    /// The highest cluster version that is active on any node.
    pub(super) in_force: u32,
    /// The highest cluster version that any node supports.
    pub(super) newest: u32,
    /// A text such as `node-3 runs 0.8.0` for each node that does not support `newest`.
    pub(super) old: Vec<String>,
    /// The nodes that do not answer.
    silent: Vec<String>,
    /// Milliseconds until the leader activates the `newest` cluster version, if that is scheduled.
    within: Option<u64>,
    /// Why the leader does not activate it by itself.
    held: Option<String>,
}

impl ClusterVersion {
    /// Combines the cluster versions that the members report. `None` if no node answers.
    pub(super) fn of(members: &[Member]) -> Option<Self> {
        let answers = || members.iter().filter_map(|member| member.status.as_ref().ok());
        let newest = answers().map(|status| status.newest_cluster_version).max()?;
        let old = members.iter().filter_map(|member| {
            let status =
                member.status.as_ref().ok().filter(|status| status.newest_cluster_version < newest)?;
            Some(format!("{} runs {}", member.name, status.version))
        });
        let silent = members.iter().filter(|member| member.status.is_err());
        Some(Self {
            in_force: answers().map(|status| status.cluster_version).max()?,
            newest,
            old: old.collect(),
            silent: silent.map(|member| format!("{} does not answer", member.name)).collect(),
            within: answers().find_map(|status| status.upgrade_in_milliseconds),
            held: answers().find_map(|status| status.upgrade_held.clone()),
        })
    }

    /// The `behaviour:` line of `quartet cluster status`: the active cluster version, and what delays a newer one.
    pub(super) fn sentence(&self) -> String {
        let Self { in_force, newest, old, silent, within, held } = self;
        let release = u16::try_from(*in_force).ok().and_then(release_with);
        let since =
            release.map_or_else(String::new, |release| format!(" (nodes need release {release} or newer)"));
        let hindering = || [&old[..], silent].concat().join(", ");
        match within {
            _ if newest <= in_force && old.is_empty() => format!("behaviour: {in_force}{since}"),
            _ if newest <= in_force => {
                let (who, release) = (old.join(", "), release.unwrap_or("the release of the others"));
                format!(
                    "behaviour: {in_force}; {who} and is refused by the others: install {release} or newer there"
                )
            }
            _ if !old.is_empty() || !silent.is_empty() => {
                format!("behaviour: {in_force}; {newest} waits: {}", hindering())
            }
            Some(left) => format!(
                "behaviour: {in_force}; {newest} follows in {}, until then any node can go back to {} (at \
                 once: quartet cluster upgrade)",
                words::span(*left),
                release.unwrap_or("the release before")
            ),
            None => match held {
                Some(why) => format!("behaviour: {in_force}; {newest} waits: {why}"),
                None => format!("behaviour: {in_force}; {newest} follows"),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{down, member};
    use super::*;
    use quartet_admin::nodes::Role;

    fn knowing(number: u64, role: Role, newest: u32) -> Member {
        let mut member = member(number, role);
        if let Ok(status) = &mut member.status {
            (status.cluster_version, status.newest_cluster_version) = (8, newest);
            status.version = format!("0.{newest}.0");
        }
        member
    }

    fn sentence(members: &[Member]) -> String {
        ClusterVersion::of(members).expect("a node answers").sentence()
    }

    #[test]
    fn status_line_says_why_a_newer_cluster_version_is_not_active_yet() {
        let old = knowing(3, Role::Follower, 8);
        assert_eq!(sentence(std::slice::from_ref(&old)), "behaviour: 8 (nodes need release 0.8.0 or newer)");
        let mut leader = knowing(1, Role::Leader, 9);
        assert_eq!(
            sentence(&[leader.clone(), down(2), old.clone()]),
            "behaviour: 8; 9 waits: node-3 runs 0.8.0, node-2 does not answer"
        );
        let mut upgraded = leader.clone();
        if let Ok(status) = &mut upgraded.status {
            status.cluster_version = 9;
        }
        assert_eq!(
            sentence(&[upgraded, old]),
            "behaviour: 9; node-3 runs 0.8.0 and is refused by the others: install 0.9.0 or newer there"
        );
        if let Ok(status) = &mut leader.status {
            status.upgrade_in_milliseconds = Some(580_000);
        }
        assert_eq!(
            sentence(&[leader, knowing(2, Role::Follower, 9)]),
            "behaviour: 8; 9 follows in 9 min 40 s, until then any node can go back to 0.8.0 (at once: quartet \
             cluster upgrade)"
        );
    }
}
