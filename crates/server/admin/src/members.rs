//! The status of all members of a cluster. Each member is asked for its own status.
//!
//! This module is used by the command line, and by a node that gets an HTTP request about all members.

mod advice;
mod alarms;
mod health;
mod majority;
mod overview;
pub mod records;
mod sites;
mod tally;

use anyhow::{anyhow, bail};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quartet_host::net::look_up;

use crate::client::{Address, Error};
use crate::nodes::{GetNode, KnownMember, Node, Role};
use crate::table::Operation;

pub use advice::{advice, further_advice};
pub use health::Health;
pub use majority::{check_stop, tally_at};
pub use overview::{backlog, committed, overview, verdict};
pub use sites::sites;
pub use tally::{Shortfall, Tally};

/// The newest cluster version that 0.8.0 knows.
const VERSION_OF_OLDEST_RELEASE: u32 = 8;

/// The most addresses of one name that are asked.
const MOST_ADDRESSES: usize = 64;

/// A member and its status.
#[derive(Clone, Debug)]
pub struct Member {
    /// The member's name, or its address if the name is unknown.
    pub name: String,
    /// The address for admin requests to the member.
    pub address: Address,
    /// Whether the member is a Raft voter, according to the best available member list. `true` if there is no such list.
    pub voter: bool,
    /// The member's status, or why there is none.
    pub status: Result<Node, Error>,
}

impl Member {
    /// Asks the member to perform an operation.
    ///
    /// # Errors
    /// Fails if the request fails, with the text of [`Self::describe`].
    pub async fn ask<O: Operation>(&self, request: O) -> anyhow::Result<O::Answer> {
        self.address.ask(request).await.map_err(|error| self.describe(error))
    }

    /// Describes a failed request. The text names the member, unless it only says that something does not exist.
    pub fn describe(&self, error: Error) -> anyhow::Error {
        if let Error::Absent(why) = error { anyhow!(why) } else { anyhow!("{} {error}", self.name) }
    }

    /// The member's role, if it answers.
    pub fn role(&self) -> Option<Role> {
        self.status.as_ref().ok().map(Node::role)
    }

    /// Whether the node could serve clients, and waits only for `quartet dev`.
    #[must_use]
    pub fn is_held_by_dev(&self) -> bool {
        self.status.as_ref().is_ok_and(|node| node.not_serving_reason == crate::nodes::HELD_BY_DEV)
    }

    /// Whether the member answers and serves clients.
    pub fn serving(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.serving)
    }

    /// Describes what is wrong with the member. `None` if it serves clients or is a healthy standby.
    pub fn fault(&self) -> Option<String> {
        match &self.status {
            Err(Error::OtherCluster(_)) => Some(format!("{} belongs to another cluster", self.name)),
            Err(Error::TooOld(release)) => Some(format!("{} runs {release}, which is too old", self.name)),
            Err(_) => Some(format!("{} does not answer", self.name)),
            Ok(status) if status.serving || status.standing_by => None,
            Ok(status) => Some(format!("{} does not serve ({})", self.name, status.not_serving_reason)),
        }
    }
}

/// Returns the reachable member with the highest applied index, which has the newest state. A member of a standby site is chosen only as a
/// last resort, because it rejects changes.
pub fn newest_of(members: &[Member]) -> anyhow::Result<&Member> {
    let answers = members.iter().filter_map(|member| {
        member.status.as_ref().ok().map(|status| ((!status.is_standby(), status.applied), member))
    });
    if let Some((_, member)) = answers.max_by_key(|(rank, _)| *rank) {
        return Ok(member);
    }
    let faults = members
        .iter()
        .filter_map(|member| member.status.as_ref().err().map(|error| format!("{} {error}", member.name)));
    bail!("no node answers: {}", faults.collect::<Vec<_>>().join("; "))
}

/// Gets the status of the nodes in `first`, then of the other members that they list. Returns all members, sorted by name.
pub async fn ask(first: &[(Option<String>, Address)]) -> Vec<Member> {
    let mut members = ask_each(first.to_vec()).await;
    let mut others: Vec<(KnownMember, Address)> = Vec::new();
    for asked in &members {
        for known in asked.status.iter().flat_map(|status| &status.members) {
            let mut names =
                members.iter().map(|member| &member.name).chain(others.iter().map(|(other, _)| &other.name));
            if names.all(|name| *name != known.name) {
                others.push((known.clone(), asked.address.beside(known.address.clone())));
            }
        }
    }
    let addresses = others.iter().map(|(known, address)| (Some(known.name.clone()), address.clone()));
    let answers = ask_each(Vec::from_iter(addresses)).await;
    members.extend(others.iter().zip(answers).map(|((known, _), answer)| answer_of(known, answer)));
    for member in &mut members {
        if let Some(error) = member.status.as_ref().ok().and_then(|node| check_release(node).err()) {
            member.status = Err(error);
        }
    }
    reconcile(&mut members);
    members.sort_by(|a, b| a.name.cmp(&b.name));
    members
}

/// Checks that `node` runs 0.8.0 or later. An older node would misread requests, or skip a part of them.
///
/// # Errors
/// [`Error::TooOld`].
pub fn check_release(node: &Node) -> Result<(), Error> {
    if node.newest_cluster_version < VERSION_OF_OLDEST_RELEASE {
        return Err(Error::TooOld(node.version.clone()));
    }
    Ok(())
}

/// Turns the answer at the address of `known` into an error, if it is that of another member. Otherwise `known` would vanish from the list.
fn answer_of(known: &KnownMember, answer: Member) -> Member {
    let Ok(node) = &answer.status else { return answer };
    let is_fellow =
        node.members.iter().any(|member| member.node_id == known.node_id && member.name == known.name);
    if !is_fellow || node.node_id == known.node_id || node.name == known.name {
        return answer;
    }
    let status = Err(Error::AnotherNode(known.address.clone(), node.name.clone()));
    Member { name: known.name.clone(), status, ..answer }
}

/// Corrects each node's own report using the others': marks nodes of other clusters and stale leaders, and determines who votes.
pub fn reconcile(members: &mut [Member]) {
    exclude_other_clusters(members);
    depose(members);
    let known = roster(members).to_vec();
    for member in members.iter_mut().filter(|_| !known.is_empty()) {
        member.voter = known.iter().any(|known| known.voter && known.name == member.name);
    }
}

/// Returns the leader's member list or, without a leader, the list of the node with the newest log.
pub fn roster(members: &[Member]) -> &[KnownMember] {
    best_informed(members.iter().flat_map(|member| &member.status)).map_or(&[], |node| &node.members)
}

/// The leader or, without a leader, the node with the newest log.
fn best_informed<'a>(nodes: impl Iterator<Item = &'a Node>) -> Option<&'a Node> {
    nodes.max_by_key(|node| {
        (node.role() == Role::Leader, node.last_log_term, node.last_log, node.members.len())
    })
}

/// Whether any node reports that another cluster has replaced this one, which therefore serves no clients.
pub fn is_replaced(members: &[Member]) -> bool {
    members.iter().flat_map(|member| &member.status).any(|node| node.rank.is_replaced)
}

/// Sets the status of nodes outside our cluster to `Error::OtherCluster`. Our cluster is the first node's, or its successor if that cluster
/// was replaced.
fn exclude_other_clusters(members: &mut [Member]) {
    let formed =
        || members.iter().flat_map(|member| &member.status).filter(|node| node.role() != Role::Forming);
    let ids = |node: &Node| {
        Vec::from_iter(
            node.predecessors.iter().map(|old| old.cluster_id.clone()).chain([node.cluster_id.clone()]),
        )
    };
    // A successor cluster created before 0.6.0 has no rank to compare, so it always wins over its predecessors.
    let is_replaced = |node: &Node| {
        formed()
            .filter(|other| other.rank.rank == 0)
            .flat_map(|other| &other.predecessors)
            .any(|old| old.cluster_id == node.cluster_id)
    };
    let family = formed().min_by_key(|node| node.members.is_empty()).map(ids).unwrap_or_default();
    let relatives =
        formed().rev().filter(|node| !is_replaced(node) && ids(node).iter().any(|id| family.contains(id)));
    let best = relatives.max_by_key(|node| {
        (node.rank.claim, node.serving || node.standing_by, !node.rank.is_replaced, node.rank.rank)
    });
    let Some(ours) = best.map(|node| node.cluster_id.clone()) else {
        return;
    };
    for Member { status, .. } in members {
        if let Ok(node) = status
            && node.role() != Role::Forming
            && node.cluster_id != ours
        {
            *status = Err(Error::OtherCluster(node.cluster_id.clone()));
        }
    }
}

/// Marks all leaders except the one with the highest term as deposed. A Raft leader cannot step down while its disk hangs.
fn depose(members: &mut [Member]) {
    let leaders =
        members.iter_mut().flat_map(|member| &mut member.status).filter(|node| node.role() == Role::Leader);
    let mut leaders: Vec<&mut Node> = leaders.collect();
    leaders.sort_by_key(|leader| leader.term);
    leaders.pop();
    for old in leaders {
        old.set_role(Role::Deposed);
        old.serving = false;
        old.not_serving_reason =
            "it was replaced and has not noticed: its disk or its network may hang".to_owned();
    }
}

/// The name of the member with this Raft id.
fn name_of<'a>(known: impl IntoIterator<Item = &'a KnownMember>, node: u64) -> String {
    let named = known.into_iter().find(|member| member.node_id == node);
    named.map_or_else(|| format!("node id {node}"), |member| member.name.clone())
}

async fn ask_each(nodes: Vec<(Option<String>, Address)>) -> Vec<Member> {
    Address::wait_for_any(Vec::from_iter(nodes.iter().map(|(_, address)| address))).await;
    join_all(nodes.into_iter().map(async |(name, address)| {
        let (address, status) = match name {
            Some(_) => (address.clone(), address.ask_at_once(GetNode {}).await),
            None => ask_any(address).await,
        };
        let said = status.as_ref().ok().map(|status| status.name.clone());
        Member { name: said.or(name).unwrap_or_else(|| address.to_string()), address, voter: true, status }
    }))
    .await
}

/// Asks each address of a name that stands for any node. A node that belongs to a cluster answers for all: a headless service of
/// Kubernetes also lists the pods that wait to be added.
async fn ask_any(name: Address) -> (Address, Result<Node, Error>) {
    let found = look_up(&name.to_string()).await.unwrap_or_default();
    if found.len() < 2 {
        let status = name.ask_at_once(GetNode {}).await;
        return (name, status);
    }
    let ask = async |address: Address| (address.ask_at_once(GetNode {}).await, address);
    let mut answers = FuturesUnordered::from_iter(
        found.iter().take(MOST_ADDRESSES).map(|at| ask(name.beside(at.to_string()))),
    );
    let mut best = None;
    while let Some((status, address)) = answers.next().await {
        match status {
            Ok(node) if !node.members.is_empty() => return (address, Ok(node)),
            Ok(node) => best = Some((address, Ok(node))),
            Err(_) => {}
        }
    }
    match best {
        Some(best) => best,
        // The name's own error says more than that of an address on which no node listens.
        None => (name.clone(), name.ask_at_once(GetNode {}).await),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    //! Tests, and helpers that build members for the tests of other modules.

    use super::*;

    /// Builds a member named `node-<number>` with this role. It serves clients unless the role is `Forming`.
    pub(crate) fn member(number: u64, role: Role) -> Member {
        let status = Node {
            cluster_id: "c0ffee".into(),
            node_id: number,
            name: format!("node-{number}"),
            role: role.into(),
            term: 3,
            leader_id: 2,
            last_log: 1200,
            committed: 1200,
            applied: 1200 - number,
            serving: role != Role::Forming,
            connections: 10 * number,
            sessions: 64,
            version: "0.1.0".into(),
            uptime_milliseconds: 1000 * 60 * 61 * number,
            process_id: 100,
            ..Node::default()
        };
        Member {
            name: status.name.clone(),
            address: Address::plain(address(number)),
            voter: true,
            status: Ok(status),
        }
    }

    #[test]
    fn node_before_0_8_0_is_too_old() {
        let node = |version: &str, newest_cluster_version| Node {
            version: version.into(),
            newest_cluster_version,
            ..Node::default()
        };
        assert_eq!(check_release(&node("0.8.0", 8)), Ok(()));
        let mut old = member(1, Role::Follower);
        old.status = Err(check_release(&node("0.7.0", 7)).expect_err("too old"));
        assert_eq!(old.fault().as_deref(), Some("node-1 runs 0.7.0, which is too old"));
        let said = advice(&[old], &Health::NoLeader).join("\n");
        assert!(said.contains("stop all nodes") && !said.contains("start node-1"), "{said}");
    }

    /// Builds three voters that know each other, with node-2 as the leader, and applies `change` to each status.
    pub(crate) fn three(change: impl FnMut(&mut Node)) -> [Member; 3] {
        cluster_of(3, change).try_into().expect("three members")
    }

    /// The same, for any number of voters.
    pub(crate) fn cluster_of(voters: u64, mut change: impl FnMut(&mut Node)) -> Vec<Member> {
        let known = |node_id| KnownMember {
            node_id,
            name: format!("node-{node_id}"),
            voter: true,
            ..Default::default()
        };
        Vec::from_iter((1..=voters).map(|number| {
            let mut member =
                member(number, if number == voters.min(2) { Role::Leader } else { Role::Follower });
            let status = member.status.as_mut().expect("it answers");
            status.members = (1..=voters).map(known).collect();
            change(status);
            member
        }))
    }

    #[test]
    fn answer_of_another_member_does_not_hide_the_one_that_was_asked() {
        let [first, second, _] = three(|_| {});
        let known = &roster(std::slice::from_ref(&second))[1];
        assert!(answer_of(known, second.clone()).status.is_ok());
        let wrong = answer_of(known, first);
        assert_eq!(
            (&*wrong.name, wrong.status.err()),
            ("node-2", Some(Error::AnotherNode("".into(), "node-1".into())))
        );
    }

    #[test]
    fn leader_of_an_older_term_is_marked_deposed() {
        let mut members = three(|node| {
            if node.node_id == 3 {
                (node.role, node.term) = (Role::Leader.into(), 2);
            }
        });
        depose(&mut members);
        assert_eq!(
            members.each_ref().map(Member::role),
            [Role::Follower, Role::Leader, Role::Deposed].map(Some)
        );
        assert!(
            Health::of(&members).sentence().starts_with("degraded: node-3 does not serve (it was replaced")
        );
    }

    #[test]
    fn a_standby_is_asked_only_if_no_other_node_answers() {
        let members = three(|node| node.members[0].standby = true);
        assert_eq!(
            [&members[..], &members[..1]].map(|some| &*newest_of(some).expect("one answers").name),
            ["node-2", "node-1"]
        );
    }

    #[test]
    fn nodes_of_a_replaced_or_unrelated_cluster_are_reported_as_foreign() {
        for (replaced, foreign) in [("c0ffee", [true, true, false]), ("other", [false, false, true])] {
            let mut members = three(|node| {
                if node.node_id == 3 {
                    (node.role, node.cluster_id) = (Role::Leader.into(), "new".into());
                    node.predecessors.push(crate::operations::sites::ReplacedCluster {
                        cluster_id: replaced.into(),
                        ..Default::default()
                    });
                    node.members.drain(..2);
                }
            });
            reconcile(&mut members);
            assert_eq!(members.each_ref().map(|member| member.status.is_err()), foreign);
            assert!(Health::of(&members).sentence().contains("belongs to another cluster"));
        }
    }

    /// Builds an unreachable member named `node-<number>`.
    pub(crate) fn down(number: u64) -> Member {
        let status = Err(Error::Refused(address(number)));
        Member {
            name: format!("node-{number}"),
            address: Address::plain(address(number)),
            voter: true,
            status,
        }
    }

    fn address(number: u64) -> String {
        format!("127.0.0.1:{}", 2883 + number)
    }
}
