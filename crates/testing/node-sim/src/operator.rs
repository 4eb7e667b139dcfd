//! What an operator does, with the admin client that the command line uses.

pub(crate) mod careless;
pub(crate) mod chores;
pub(crate) mod limits;
mod machines;
pub(crate) mod set_up;
pub(crate) mod upgrade;

use std::time::Duration;

use futures::TryStreamExt;
use quartet_admin::members::{self, Member};
use quartet_admin::membership::{NewMember, RemoveMember, ReplaceMember, TransferLeader};
use quartet_admin::nodes::Backup;
use quartet_admin::sites::PromoteSite;
use quartet_admin::{Address, Error, Operation};
use quartet_operators::admin::address::with_shared_key;
use quartet_replica::BackupExaminer;
use tokio::task::JoinHandle;

use crate::cluster::Cluster;
use crate::node::addresses::{cluster_port, peer_address};
use crate::node::configuration::SHARED_KEY;
use crate::process::fail;
use crate::world::machine::Machine;

/// The pause before the operator repeats a command.
const AGAIN: Duration = Duration::from_secs(1);

/// A change of the members.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    /// `quartet cluster add`, for a new machine.
    Add(Machine),
    /// `quartet cluster remove`
    Remove(Machine),
    /// `quartet cluster replace`, for a node with an empty disk.
    Replace(Machine),
    /// `quartet site promote` for the standby site, while the main site lives.
    SwitchOver,
}

/// Where a node takes operators' requests. They carry no login name, so that a seed runs the same for every user.
pub fn address(node: Machine) -> Address {
    with_shared_key(node.address(cluster_port(node)).to_string(), vec![SHARED_KEY.into()]).for_node()
}

/// What `quartet status` finds at these nodes.
pub async fn status(nodes: Vec<Machine>) -> Vec<Member> {
    members::ask(&Vec::from_iter(nodes.into_iter().map(|node| (Some(node.to_string()), address(node))))).await
}

impl Cluster {
    /// Sends a request to a node, and does not wait.
    pub fn request<O: Operation + Sync>(
        &self,
        node: Machine,
        request: O,
    ) -> JoinHandle<Result<O::Answer, Error>> {
        self.spawn(async move {
            address(node).ask(request).await.inspect_err(|error| tracing::info!("{node} {error}"))
        })
    }

    /// Repeats a request at the leader until it succeeds.
    pub fn ask<O: Operation + Sync>(&mut self, request: impl Fn() -> O) -> O::Answer {
        self.repeat("a request succeeds", |cluster| {
            let asked = cluster.request(cluster.leader().unwrap_or(cluster.voters[0]), request());
            cluster.finish("a request ends", asked).ok()
        })
    }

    fn repeat<T>(&mut self, what: &str, mut attempt: impl FnMut(&mut Self) -> Option<T>) -> T {
        let mut result = None;
        self.until(what, |cluster| {
            result = attempt(cluster);
            if result.is_none() {
                cluster.run_for(AGAIN);
            }
            result.is_some()
        });
        result.expect("the wait has ended")
    }

    /// Repeats `quartet backup create` at a node until it has a whole backup.
    pub fn back_up(&mut self, node: Machine) -> Vec<u8> {
        let backup = self.repeat("a node makes a backup", |cluster| {
            let download = cluster.spawn(async move {
                let parts = address(node)
                    .ask(Backup::default())
                    .await
                    .inspect_err(|error| tracing::info!("{node} {error}"))
                    .ok()?;
                parts
                    .map_ok(|part| part.content.to_vec())
                    .try_concat()
                    .await
                    .inspect_err(|error| tracing::info!("{node} {error}"))
                    .ok()
            });
            cluster.finish("a backup ends", download)
        });
        let mut examiner = BackupExaminer::default();
        if let Err(error) = examiner.push(&backup).and_then(|()| examiner.finish()) {
            fail("a backup is whole", error);
        }
        backup
    }

    /// Gives the command for a change once, and does not wait.
    pub fn begin(&mut self, change: Change) -> JoinHandle<impl Sized + use<>> {
        tracing::info!("operator: {change:?}");
        let leader = self.leader().unwrap_or(self.voters[0]);
        match change {
            Change::Add(node) => {
                if !self.next_voters.contains(&node) {
                    self.next_voters.push(node);
                    self.install(node);
                }
                self.request(
                    leader,
                    NewMember { name: node.to_string(), address: peer_address(node), learner: false },
                )
            }
            Change::Remove(node) if node == leader => {
                self.request(leader, TransferLeader { name: String::new() })
            }
            Change::Remove(node) => {
                self.next_voters.retain(|voter| *voter != node);
                self.node(node).has_own_disk = false;
                self.request(leader, RemoveMember { name: node.to_string(), force: false })
            }
            Change::SwitchOver => {
                self.next_voters.clone_from(&self.standbys);
                let name = if self.standbys == self.west.as_slice() { "west" } else { "east" };
                self.request(leader, PromoteSite { name: name.to_owned() })
            }
            Change::Replace(node) => {
                self.replaced = Some(node);
                self.request(
                    leader,
                    ReplaceMember { name: node.to_string(), address: String::new(), force: false },
                )
            }
        }
    }

    /// Repeats the command for a change until the status shows its result.
    pub fn complete(&mut self, change: Change) {
        self.until("a change of the members ends", |cluster| {
            cluster.shows(change) || {
                let command = cluster.begin(change);
                cluster.finish("a request ends", command);
                cluster.run_for(AGAIN);
                false
            }
        });
        match change {
            Change::Add(node) | Change::Replace(node) => self.node(node).has_own_disk = true,
            Change::Remove(node) => self.node(node).stop(),
            Change::SwitchOver => self.standbys.clone_from(&self.voters),
        }
        self.voters.clone_from(&self.next_voters);
        self.replaced = None;
    }

    /// Whether the status shows the result of a change.
    pub(crate) fn shows(&self, change: Change) -> bool {
        let status = |node: Machine| self.nodes.get(&node)?.ask(|node| node.replica.status());
        let Some(leader) = self
            .leader()
            .and_then(status)
            .filter(|leader| leader.voter_sets.len() <= 1 && leader.serving.is_yes())
        else {
            return false;
        };
        let named = |node: Machine| {
            Vec::from_iter(leader.members.iter().filter(|member| member.name == node.to_string()))
        };
        match change {
            Change::SwitchOver => self.members().into_iter().all(
                |node| matches!(named(node)[..], [member] if member.voter == self.standbys.contains(&node)),
            ),
            Change::Remove(node) => named(node).is_empty(),
            Change::Add(node) | Change::Replace(node) => {
                matches!(named(node)[..], [member] if member.voter && status(node).is_some_and(|own| own.node == Some(member.node)))
            }
        }
    }
}
