//! Chooses the node that takes over when the main site is lost, and creates a new cluster from that node's state.
//!
//! The node with the newest log may be outside the promoted site. It then starts as the only voter, and a switch-over to the promoted site
//! follows.

use alloc::string::ToString;
use alloc::vec::Vec;

use quartet_broker::{Broker, Effects, ForkKind, LogIndex, Mutants, NodeId, Timestamp, mutant};

use super::{MemberRecord, Members, Predecessor, layout};

/// Each site failover or recovery replaces the cluster with a new one, which remembers at most this many of its ancestors. The limit is
/// small because the membership repeats the list for each member.
const MAX_PREDECESSORS: usize = 16;

/// A reachable node from whose state a new cluster could start after the main site is lost.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// The term and the index of the node's last log entry.
    pub last: (u64, u64),
    /// Whether the node is in the site that takes over, and can serve clients (it is not a vote-only witness).
    pub is_wanted: bool,
}

/// Chooses the candidate with the newest log. On a tie, a node in the promoted site wins, so that no state has to be copied between sites.
pub fn choose<T>(candidates: impl IntoIterator<Item = (T, Candidate)>, mutants: Mutants) -> Option<T> {
    let allowed = candidates
        .into_iter()
        .filter(|(_, candidate)| candidate.is_wanted || !mutant!(mutants, NewerLogPassedOver));
    allowed.max_by_key(|(_, candidate)| (candidate.last, candidate.is_wanted)).map(|(node, _)| node)
}

/// The node that starts a new cluster from its whole log after the old cluster has lost its majority.
#[derive(Clone, Copy, Debug)]
pub struct Founder<'a> {
    /// The id of the node's old cluster.
    pub cluster_id: u128,
    /// The node's Raft id in the old cluster.
    pub node: u64,
    /// The node's name.
    pub name: &'a str,
    /// The term and the index of the node's last log entry.
    pub last: (u64, u64),
    /// The site that takes over from the lost main site. `None` for a recovery from this node alone, which keeps no other member.
    pub promoted_site: Option<&'a str>,
    /// If this node was stopped because another cluster had replaced its own: that cluster's rank (precedence in a split brain), which a
    /// recovered cluster must exceed. Otherwise 0.
    pub fenced_by: u64,
}

impl Founder<'_> {
    /// Turns `broker` into the initial state of the new cluster, at the date `now`. Returns the members under new Raft ids. The first
    /// member is this node, which is the only voter.
    pub fn found(self, broker: &mut Broker, mut members: Members, now: Timestamp) -> Members {
        let predecessors = self.predecessors(broker, &members);
        let old_ids = Vec::from_iter(members.keys().copied().chain([self.node]));
        let highest =
            broker.boots().map(|(origin, _)| origin.node.0).chain(old_ids.iter().copied()).max().unwrap_or(0);
        broker.note_links_of(self.cluster_id);
        if let Some(site) = self.promoted_site {
            broker.fork(now, ForkKind::Promotion);
            broker.extend_sessions(now);
            broker.record_restore("site promote", self.name, now);
            layout::promote(&mut members, site, broker.mutants());
        } else {
            broker.fork(now, ForkKind::Recovery { fenced_by: self.fenced_by });
            members.retain(|node, _| *node == self.node);
            for MemberRecord { placement, .. } in members.values_mut() {
                (placement.is_standby, placement.is_grouped, placement.was_learner) = (false, false, false);
            }
        }
        // Remove the old cluster's nodes from the state, which ends their clients' connections. The sessions are detached over several
        // entries once the new cluster runs.
        broker.begin_entry(LogIndex(self.last.1), broker.time());
        old_ids.into_iter().for_each(|node| broker.remove_node(NodeId(node), &mut Effects::of(None)));
        let local = members.remove(&self.node).unwrap_or_default();
        let local =
            MemberRecord { name: self.name.to_string(), stays_learner: local.placement.is_standby, ..local };
        let all = [local].into_iter().chain(members.into_values().filter(|other| other.name != self.name));
        (highest + 1..)
            .zip(all.map(|member| MemberRecord { predecessors: predecessors.clone(), ..member }))
            .collect()
    }

    fn predecessors(self, broker: &Broker, members: &Members) -> Vec<Predecessor> {
        let mut all = members.values().next().map(|member| member.predecessors.clone()).unwrap_or_default();
        all.drain(..all.len().saturating_sub(MAX_PREDECESSORS - 1));
        let ((term, index), promoted_site) = (self.last, self.promoted_site.unwrap_or_default().to_string());
        all.push(Predecessor {
            cluster_id: self.cluster_id,
            term,
            index,
            date: broker.date().0,
            promoted_site,
        });
        all
    }
}
