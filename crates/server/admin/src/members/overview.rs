//! The status of a whole cluster, put together from all nodes.

use super::alarms::{alarms, notices};
use super::{Health, Member, advice};
use crate::backlog::Backlog;
use crate::nodes::{Digests, Figures, ListedNode, Node, Nodes, Role};

/// Builds the cluster status that `quartet cluster status --json` and the HTTP API return.
pub fn overview(members: &[Member], health: &Health) -> Nodes {
    let known = || members.iter().flat_map(|member| &member.status);
    let committed = committed(members);
    let listed = |member: &Member| ListedNode {
        name: member.name.clone(),
        address: member.address.to_string(),
        voter: member.voter,
        answers: member.status.is_ok(),
        role: member.role().unwrap_or(Role::Down),
        serving: member.serving(),
        full: member.status.as_ref().is_ok_and(Node::is_full),
        standing_by: member.status.as_ref().is_ok_and(|node| node.standing_by),
        witness: member.status.as_ref().is_ok_and(Node::is_witness),
        error: member.status.as_ref().err().map(ToString::to_string),
        figures: member.status.clone().ok().map(|status| figures(status, committed)),
    };
    // Skip nodes without message rates: a node has none until its state contains the `$SYS` statistics.
    let rated = known().filter(|status| !status.sent_per_second.is_empty());
    let newest = rated.max_by_key(|status| status.applied).cloned().unwrap_or_default();
    Nodes {
        cluster_id: known().next().map(|status| status.cluster_id.clone()),
        health: health.name().to_owned(),
        sentence: health.sentence(),
        cluster_version: known().map(|status| status.cluster_version).max(),
        upgrade_in_milliseconds: known().find_map(|status| status.upgrade_in_milliseconds),
        upgrade_held: known().find_map(|status| status.upgrade_held.clone()),
        access_rules: known().find_map(|status| status.access_rules),
        idempotency_keys: known().filter(|status| status.serving).find_map(|status| status.idempotency_keys),
        digests: verdict(members).unwrap_or_default(),
        nodes: members.iter().map(listed).collect(),
        sites: super::sites(members),
        alarms: alarms(members),
        notices: notices(members),
        backlog: backlog(members).cloned(),
        advice: advice(members, health),
        received_per_second: newest.received_per_second,
        sent_per_second: newest.sent_per_second,
    }
}

fn figures(status: Node, committed: u64) -> Figures {
    Figures {
        node_id: status.node_id,
        boot: status.boot,
        process_id: status.process_id,
        term: status.term,
        leader_id: status.leader_id,
        not_serving_reason: status.not_serving_reason,
        last_log: status.last_log,
        committed: status.committed,
        applied: status.applied,
        connections: status.connections,
        sessions: status.sessions,
        subscriptions: status.subscriptions,
        queued_messages: status.queued_messages,
        overflowed_messages: status.overflowed_messages,
        drops: status.drops,
        poisoned_commands: status.poisoned_commands,
        messages_received: status.messages_received,
        messages_sent: status.messages_sent,
        version: status.version,
        uptime_milliseconds: status.uptime_milliseconds,
        machine: status.machine,
        test_switches: status.test_switches,
        lag: committed.saturating_sub(status.applied),
        cluster_version: status.cluster_version,
        newest_cluster_version: status.newest_cluster_version,
    }
}

/// Returns the statistics of the backlog (the messages that wait on disk). Prefers the serving node with the longest uptime, which has
/// observed the growth longest.
pub fn backlog(members: &[Member]) -> Option<&Backlog> {
    let known = members.iter().flat_map(|member| &member.status).filter(|status| status.backlog.is_some());
    known.max_by_key(|status| (status.serving, status.uptime_milliseconds))?.backlog.as_ref()
}

/// The highest commit index that any node knows. The lag of a node is its distance to it.
pub fn committed(members: &[Member]) -> u64 {
    members.iter().filter_map(|member| member.status.as_ref().ok()).map(|s| s.committed).max().unwrap_or(0)
}

/// Returns the newest result of comparing the nodes' state digests. It is taken from the most up-to-date node, because a lagging node has
/// not seen all votes and may still report `agreed`.
pub fn verdict(members: &[Member]) -> Option<Digests> {
    let statuses = members.iter().filter_map(|member| member.status.as_ref().ok());
    let known = statuses.filter_map(|status| Some((status.digests.as_ref()?, status.applied)));
    let (newest, _) = known.max_by_key(|(digests, applied)| (digests.index, *applied))?;
    (newest.index > 0).then(|| newest.clone())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{cluster_of, down, member};
    use super::*;

    #[test]
    fn lagging_node_does_not_hide_a_state_digest_mismatch() {
        let with = |number, differing| {
            let mut member = member(number, Role::Follower);
            member.status.as_mut().expect("it answers").digests =
                Some(Digests { index: 1000, verdict: 0, differing });
            member
        };
        // Node 2 is one entry behind, so it has not seen the last digest vote.
        for members in [[with(1, vec![3]), with(2, vec![])], [with(2, vec![]), with(1, vec![3])]] {
            assert_eq!(verdict(&members).expect("a verdict").differing, [3]);
        }
    }

    #[test]
    fn json_overview_has_health_role_lag_and_errors_of_nodes() {
        let members = [down(1), cluster_of(2, |_| {}).remove(1)];
        let value = serde_json::json!(overview(&members, &Health::of(&members)));
        assert_eq!(value["health"], "no-quorum");
        assert_eq!(value["nodes"][1]["role"], "leader");
        assert_eq!(value["nodes"][1]["lag"], 2);
        assert_eq!(value["nodes"][0]["answers"], false);
        assert!(
            value["nodes"][0]["error"].as_str().is_some_and(|error| error.contains("connection refused"))
        );
    }
}
