//! The answers of the simulated nodes to `quartet status`.

use quartet_admin::members::{self, Member};
use quartet_admin::nodes::{KnownMember, Node, Role};
use quartet_admin::sites::{ClusterRank, ReplacedCluster, VoterSet};
use quartet_admin::{Address, Error};

use super::World;
use super::log::machine_of;

impl World {
    /// Collects the status of node `asked` and of all members that it knows.
    pub(super) fn status(&self, asked: usize) -> Vec<Member> {
        let named = self.state_of(asked).into_iter().flat_map(|state| state.members.values()).map(machine_of);
        let member = |at: usize| Member {
            name: at.to_string(),
            address: Address::plain(at.to_string()),
            voter: true,
            status: if self.reaches(asked, at) {
                Ok(self.answer(at))
            } else {
                Err(Error::Refused(at.to_string()))
            },
        };
        let mut all = Vec::from_iter([asked].into_iter().chain(named.filter(|at| *at != asked)).map(member));
        members::reconcile(&mut all);
        all
    }

    fn answer(&self, at: usize) -> Node {
        let empty = Node { name: at.to_string(), role: Role::Forming.into(), ..Node::default() };
        let Some(disk) = self.machines[at].disk else { return empty };
        let formatted = Node {
            cluster_id: disk.cluster.to_string(),
            node_id: disk.id,
            role: Role::Follower.into(),
            ..empty
        };
        let Some(state) = self.state_of(at) else { return formatted };
        let members = state.members.iter().map(|(node, member)| KnownMember {
            node_id: *node,
            name: member.name.clone(),
            voter: state.voters.iter().all(|set| set.contains(node)),
            stays_learner: member.stays_learner,
            site: member.placement.site.clone(),
            witness: member.placement.is_witness,
            standby: member.placement.is_standby,
            preferred: member.placement.is_preferred,
            ..KnownMember::default()
        });
        let (standing, is_well) = (state.lineage.standing, self.serves(at));
        Node {
            role: if self.clusters[disk.cluster].leader == Some(at) { Role::Leader } else { Role::Follower }
                .into(),
            last_log: state.broker.index().0,
            applied: state.broker.index().0,
            serving: is_well && state.has_vote(disk.id),
            standing_by: is_well && !state.has_vote(disk.id),
            members: members.collect(),
            predecessors: state
                .lineage
                .predecessors
                .iter()
                .map(|old| ReplacedCluster {
                    cluster_id: old.cluster_id.to_string(),
                    ..ReplacedCluster::default()
                })
                .collect(),
            rank: ClusterRank {
                rank: standing.rank,
                claim: standing.claim(),
                is_replaced: self.is_replaced(at),
            },
            voter_sets: state
                .voters
                .iter()
                .map(|set| VoterSet { nodes: set.iter().copied().collect() })
                .collect(),
            ..formatted
        }
    }
}
