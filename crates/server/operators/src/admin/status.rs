//! Reports the status of this node, and of all nodes of the cluster.

use std::time::Duration;

use quartet_admin::Perform;
use quartet_admin::members::{self, Health};
use quartet_admin::nodes::{
    self, Digests, Drops, GetMetrics, GetNode, KnownMember, ListNodes, Metrics, Node, Nodes, Verdict,
};
use quartet_admin::sites::{ClusterRank, ReplacedCluster, VoterSet};
use quartet_broker::{Broker, DigestVerdict, UndeliveredCounts};
use quartet_replica::{MemberStatus, Predecessor, Role, Serving};
use tonic::Status;

use super::Service;
use super::session::by_reason;
use crate::handle::Handle;
use crate::probes::LOADING;
use crate::rates;

/// How many of the longest queues a node's status lists. `quartet backlog show` lists more.
const QUEUES: usize = 3;

impl Perform<GetNode> for Service {
    async fn perform(&self, _: GetNode) -> Result<Node, Status> {
        Ok(node(&self.handle, self.cluster_id()))
    }
}

impl Perform<ListNodes> for Service {
    async fn perform(&self, _: ListNodes) -> Result<Nodes, Status> {
        let members = members::ask(&[(Some(self.replica().status().name), self.address()?)]).await;
        Ok(members::overview(&members, &Health::of(&members)))
    }
}

impl Perform<GetMetrics> for Service {
    async fn perform(&self, _: GetMetrics) -> Result<Metrics, Status> {
        Ok(Metrics { text: self.handle.metrics_text(&self.replica().status()) })
    }
}

pub(super) fn node(handle: &Handle, cluster_id: String) -> Node {
    let status = handle.replica.status();
    let role = match status.role {
        Role::Forming => nodes::Role::Forming,
        Role::Learner => nodes::Role::Learner,
        Role::Follower => nodes::Role::Follower,
        Role::Candidate => nodes::Role::Candidate,
        Role::Leader => nodes::Role::Leader,
        Role::Stopped => nodes::Role::Stopped,
    };
    let is_loading = status.serving == Serving::Forming && handle.replica.is_formatted();
    let is_held = status.serving.is_yes() && handle.life.holds_clients();
    let serving = status.serving.is_yes() && !is_held;
    let members = status.members.iter().map(|member| KnownMember {
        node_id: member.node.0,
        name: member.name.clone(),
        address: member.peer_address.clone(),
        voter: member.voter,
        is_new: member.boot.is_none(),
        is_behind: member.is_behind,
        stays_learner: member.stays_learner,
        site: member.placement.site.clone(),
        witness: member.placement.is_witness,
        standby: member.placement.is_standby,
        preferred: member.placement.is_preferred,
        standby_lag_milliseconds: member.standby_lag.map(milliseconds),
        client_address: member.client_address.clone(),
    });
    let backlog = handle.backlog.report(&handle.replica, &status.members, QUEUES);
    let [alarms, notices] = handle.alarms.present(handle, &status, &backlog);
    let traffic = handle.metrics.traffic.sum();
    let per_second = |loads: [u64; 3]| loads.map(rates::per_second).to_vec();
    let [received_per_second, sent_per_second] =
        handle.replica.read(Broker::message_loads).map(|both| both.map(per_second)).unwrap_or_default();
    Node {
        cluster_id,
        node_id: status.node.map_or(0, |node| node.0),
        name: status.name.clone(),
        role: role.into(),
        term: status.term,
        leader_id: status.leader.map_or(0, |node| node.0),
        last_log: status.last_log.0,
        last_log_term: status.last_log_term,
        date: handle.replica.read(Broker::date).0,
        predecessors: status.lineage.predecessors.iter().cloned().map(replaced).collect(),
        rank: ClusterRank {
            rank: status.lineage.standing.rank,
            claim: status.lineage.standing.claim(),
            is_replaced: status.serving == Serving::Replaced,
        },
        voter_sets: status
            .voter_sets
            .iter()
            .map(|set| VoterSet { nodes: set.iter().map(|node| node.0).collect() })
            .collect(),
        standing_by: status.serving == Serving::Standby,
        committed: status.committed.0,
        applied: status.applied.0,
        serving,
        not_serving_reason: match (serving, is_loading) {
            (true, _) => String::new(),
            (false, _) if is_held => nodes::HELD_BY_DEV.to_owned(),
            (false, true) => LOADING.to_owned(),
            (false, false) => status.serving.reason().to_owned(),
        },
        is_loading,
        connections: handle.metrics.connections(),
        sessions: status.statistics.sessions,
        subscriptions: status.statistics.subscriptions,
        queued_messages: status.statistics.queued_messages,
        overflowed_messages: status.statistics.counters.overflowed,
        drops: drops(handle, &status.statistics.counters.accounts.undelivered),
        backups_made: Some(status.counters.backups_made),
        poisoned_commands: status.statistics.counters.poisoned,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime_milliseconds: milliseconds(handle.started.elapsed()),
        process_id: std::process::id(),
        boot: status.origin.map_or(0, |origin| origin.boot.0),
        members: members.collect(),
        digests: Some(digests(&status)),
        access_rules: status.access_rules.map(|rules| u32::try_from(rules).unwrap_or(u32::MAX)),
        idempotency_keys: Some(status.statistics.keys).filter(|keys| keys.keys > 0).map(|keys| {
            nodes::IdempotencyKeys {
                keys: keys.keys,
                bytes: keys.bytes,
                room_bytes: keys.capacity,
                lifetime_seconds: keys.lifetime,
            }
        }),
        short_of_disk: status.short_of_disk.iter().map(|node| node.0).collect(),
        cluster_version: status.cluster_version.0.into(),
        newest_cluster_version: status.cluster_version.1.into(),
        upgrade_in_milliseconds: status
            .upgrade_in
            .filter(|_| status.upgrade_held.is_none())
            .map(milliseconds),
        upgrade_held: status.upgrade_held.clone(),
        messages_received: traffic.publishes_received,
        messages_sent: traffic.publishes_sent,
        received_per_second,
        sent_per_second,
        test_switches: quartet_replica::test_switches().into_iter().map(str::to_owned).collect(),
        alarms,
        notices,
        backlog: Some(backlog),
        machine: Some(nodes::Machine {
            memory_bytes: handle.metrics.memory_used.get(),
            memory_mark_bytes: handle.metrics.memory_mark.get(),
            free_disk_bytes: (handle.metrics.disk_reserve.get() > 0).then(|| handle.metrics.disk_room.get()),
            http_address: handle.http.map(|address| address.to_string()),
        }),
        login_files: [handle.context.authentication.versions(), handle.certificates.revocation_lists()]
            .concat(),
    }
}

fn replaced(Predecessor { cluster_id, term, index, date, promoted_site }: Predecessor) -> ReplacedCluster {
    ReplacedCluster { cluster_id: format!("{cluster_id:032x}"), term, index, date, promoted_site }
}

fn digests(status: &quartet_replica::Status) -> Digests {
    let Some((index, verdict)) = &status.voted else { return Digests::default() };
    let (verdict, differing) = match verdict {
        DigestVerdict::Agreed(_) => (Verdict::Agreed, Vec::new()),
        DigestVerdict::Minority { differing, .. } => {
            (Verdict::Minority, differing.iter().map(|node| node.0).collect())
        }
        DigestVerdict::Split => (Verdict::Split, Vec::new()),
        DigestVerdict::Waiting => (Verdict::None, Vec::new()),
    };
    Digests { index: index.0, verdict: verdict.into(), differing }
}

pub(super) fn milliseconds(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// The name of the node with this Raft id.
pub(crate) fn node_name(members: &[MemberStatus], id: u64) -> String {
    let member = members.iter().find(|member| member.node.0 == id);
    member.map_or_else(|| format!("node id {id}"), |member| member.name.clone())
}

/// `None` if no message was dropped.
fn drops(handle: &Handle, undelivered: &UndeliveredCounts) -> Option<Drops> {
    let mut drops = Drops { of_cluster: by_reason(undelivered), of_node: handle.metrics.dropped_by_reason() };
    let between_nodes = handle.replica.qos0_dropped();
    if between_nodes > 0 {
        drops.of_node.insert("peer".to_owned(), between_nodes);
    }
    (drops != Drops::default()).then_some(drops)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_that_is_not_a_member_is_named_by_its_id() {
        assert_eq!(node_name(&[], 5), "node id 5");
    }
}
