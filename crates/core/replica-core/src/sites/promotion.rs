//! Which node takes over when the main site is lost, and the cluster that it makes of its state.
//!
//! The newest log may be in another site. That node then begins as the only voter, and a switch-over to the promoted site follows.

use alloc::string::ToString;
use alloc::vec::Vec;

use quartet_broker::{Broker, Capability, Effects, ForkKind, LogIndex, Mutants, NodeId, Timestamp, mutant};

use super::{MemberRecord, Members, Predecessor, layout};

/// Most predecessors that a cluster remembers. Each membership has the list once for each member.
const PREDECESSORS: usize = 16;

/// A node that answers and has a state.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// The term and the index of its last entry.
    pub last: (u64, u64),
    /// It is in the promoted site, and no witness.
    pub is_wanted: bool,
}

/// The node with the newest log. With equal logs, nothing has to cross the network between the sites.
pub fn choose<T>(candidates: impl IntoIterator<Item = (T, Candidate)>, mutants: Mutants) -> Option<T> {
    let allowed =
        candidates.into_iter().filter(|(_, one)| one.is_wanted || !mutant!(mutants, NewerLogPassedOver));
    allowed.max_by_key(|(_, one)| (one.last, one.is_wanted)).map(|(node, _)| node)
}

/// A node that makes a new cluster of all its log.
#[derive(Clone, Copy, Debug)]
pub struct Founder<'a> {
    /// Its old cluster.
    pub cluster_id: u128,
    /// Its old Raft id.
    pub node: u64,
    /// Its name.
    pub name: &'a str,
    /// The term and the index of its last entry.
    pub last: (u64, u64),
    /// `None` for a recovery, which keeps no other member.
    pub promoted_site: Option<&'a str>,
    /// The rank of the cluster that has fenced its disk, or 0.
    pub fenced_by: u64,
}

impl Founder<'_> {
    /// Turns the state into that of the new cluster, at the date `now`. Returns the members under new ids. The first is this node, and the
    /// only voter.
    pub fn found(self, broker: &mut Broker, mut members: Members, now: Timestamp) -> Members {
        let predecessors = self.predecessors(broker, &members);
        let old_ids = Vec::from_iter(members.keys().copied().chain([self.node]));
        let highest =
            broker.boots().map(|(origin, _)| origin.node.0).chain(old_ids.iter().copied()).max().unwrap_or(0);
        if let Some(site) = self.promoted_site {
            broker.fork(now, ForkKind::Promotion);
            broker.extend_sessions(now);
            broker.record_restore("site promote", self.name, now);
            layout::promote(&mut members, site, broker.cluster_version(), broker.mutants());
        } else {
            broker.fork(now, ForkKind::Recovery { fenced_by: self.fenced_by });
            members.retain(|node, _| *node == self.node);
            for MemberRecord { placement, .. } in members.values_mut() {
                (placement.is_standby, placement.is_grouped, placement.was_learner) = (false, false, false);
            }
        }
        // Removing the old nodes ends their connections. The sessions are released in steps when the node runs.
        broker.begin_entry(LogIndex(self.last.1), broker.time());
        old_ids.into_iter().for_each(|node| broker.remove_node(NodeId(node), &mut Effects::of(None)));
        let own = members.remove(&self.node).unwrap_or_default();
        let own =
            MemberRecord { name: self.name.to_string(), stays_learner: own.placement.is_standby, ..own };
        let all = [own].into_iter().chain(members.into_values().filter(|other| other.name != self.name));
        (highest + 1..)
            .zip(all.map(|member| MemberRecord { predecessors: predecessors.clone(), ..member }))
            .collect()
    }

    fn predecessors(self, broker: &Broker, members: &Members) -> Vec<Predecessor> {
        let mut all = members.values().next().map(|member| member.predecessors.clone()).unwrap_or_default();
        if Capability::Sites.is_in(broker.cluster_version()) {
            all.drain(..all.len().saturating_sub(PREDECESSORS - 1));
            let ((term, index), promoted_site) =
                (self.last, self.promoted_site.unwrap_or_default().to_string());
            all.push(Predecessor {
                cluster_id: self.cluster_id,
                term,
                index,
                date: broker.date().0,
                promoted_site,
            });
        }
        all
    }
}
