//! The status of all members of a cluster. Each member is asked for its own status.
//!
//! The command line does so, and a node that gets a request for all members over HTTP.

mod advice;
mod health;
mod majority;
mod overview;
mod troubles;

use anyhow::{anyhow, bail};
use futures::future::join_all;

use crate::client::{Address, Error};
use crate::nodes::{GetNode, KnownMember, Node, Role};
use crate::table::Operation;

pub use advice::advice;
pub use health::Health;
pub use majority::{check_stop, drain};
pub use overview::{backlog, committed, overview, verdict};

/// A member and its status.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its name, or its address if the name is unknown.
    pub name: String,
    /// Its address for operators.
    pub address: Address,
    /// Whether it has a vote, as far as any node says.
    pub voter: bool,
    /// Its status, or why there is none.
    pub status: Result<Node, Error>,
}

impl Member {
    /// Has it carry out an operation.
    ///
    /// # Errors
    /// Its name, and why there is no answer.
    pub async fn ask<O: Operation>(&self, request: O) -> anyhow::Result<O::Answer> {
        self.address.ask(request).await.map_err(|error| anyhow!("{} {error}", self.name))
    }

    /// Its role, if it answers.
    pub fn role(&self) -> Option<Role> {
        self.status.as_ref().ok().map(Node::role)
    }

    /// Whether it answers and serves clients.
    pub fn serving(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.serving)
    }

    /// The fault of a member that does not serve clients.
    pub fn fault(&self) -> Option<String> {
        match &self.status {
            Err(_) => Some(format!("{} does not answer", self.name)),
            Ok(status) if status.serving => None,
            Ok(status) => Some(format!("{} does not serve ({})", self.name, status.not_serving_reason)),
        }
    }
}

/// The member with the highest applied index, of those that answer: it has everything that the others have.
pub fn newest_of(members: &[Member]) -> anyhow::Result<&Member> {
    let answers = members
        .iter()
        .filter_map(|member| member.status.as_ref().ok().map(|status| (status.applied, member)));
    if let Some((_, member)) = answers.max_by_key(|(applied, _)| *applied) {
        return Ok(member);
    }
    let faults = members
        .iter()
        .filter_map(|member| member.status.as_ref().err().map(|error| format!("{} {error}", member.name)));
    bail!("no node answers: {}", faults.collect::<Vec<_>>().join("; "))
}

/// Asks these nodes, and further members that they name.
pub async fn ask(first: &[(Option<String>, Address)]) -> Vec<Member> {
    let mut members =
        ask_each(first.iter().map(|(name, address)| (name.clone(), address.clone(), true))).await;
    let mut others: Vec<(Option<String>, Address, bool)> = Vec::new();
    let answers = members.iter().filter_map(|member| Some((member, member.status.as_ref().ok()?)));
    let named: Vec<_> = answers
        .flat_map(|(member, status)| {
            status.members.iter().map(|known| (member.address.clone(), known.clone()))
        })
        .collect();
    if !named.is_empty() {
        // A node that no member lists is no member: it was removed, or never added.
        for member in &mut members {
            member.voter &= named.iter().any(|(_, known)| known.name == member.name);
        }
    }
    for (asked, known) in named {
        if let Some(member) = members.iter_mut().find(|member| member.name == known.name) {
            member.voter = known.voter;
        } else if !others.iter().any(|(name, ..)| name.as_ref() == Some(&known.name)) {
            others.push((Some(known.name), asked.beside(known.address), known.voter));
        }
    }
    members.extend(ask_each(others).await);
    members.sort_by(|a, b| a.name.cmp(&b.name));
    depose(&mut members);
    members
}

/// Marks leaders that were replaced and have not noticed. Raft cannot step down while its disk hangs.
fn depose(members: &mut [Member]) {
    let leaders =
        members.iter_mut().flat_map(|member| &mut member.status).filter(|node| node.role() == Role::Leader);
    let mut leaders: Vec<&mut Node> = leaders.collect();
    leaders.sort_by_key(|leader| leader.term);
    let Some(newest) = leaders.pop() else { return };
    for old in leaders.into_iter().filter(|old| old.cluster_id == newest.cluster_id) {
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

async fn ask_each(nodes: impl IntoIterator<Item = (Option<String>, Address, bool)>) -> Vec<Member> {
    join_all(nodes.into_iter().map(async |(name, address, voter)| {
        let status = address.ask(GetNode {}).await;
        let said = status.as_ref().ok().map(|status| status.name.clone());
        Member { name: said.or(name).unwrap_or_else(|| address.to_string()), address, voter, status }
    }))
    .await
}

#[cfg(test)]
pub(crate) mod tests {
    //! Members for tests.

    use super::*;

    /// `node-<number>` in this role, serving.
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

    /// Three voters that know each other, of which node-2 leads, after a change of each status.
    pub(crate) fn three(mut change: impl FnMut(&mut Node)) -> [Member; 3] {
        let known = |node_id| KnownMember {
            node_id,
            name: format!("node-{node_id}"),
            voter: true,
            ..Default::default()
        };
        [1, 2, 3].map(|number| {
            let mut member = member(number, if number == 2 { Role::Leader } else { Role::Follower });
            let status = member.status.as_mut().expect("it answers");
            status.members = [1, 2, 3].map(known).into();
            change(status);
            member
        })
    }

    #[test]
    fn there_is_one_leader() {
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

    /// `node-<number>`, which does not answer.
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
