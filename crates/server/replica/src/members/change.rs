//! The operator's commands on members: add, remove, replace, transfer. Only the leader runs them, one at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{ChangeMembers, raft::Precondition};
use quartet_broker::NodeId;
use quartet_raft_log::{LogId, MemberRecord, Placement};
use quartet_replica_core::sites::layout;

use super::membership_view::{MembershipView, furthest_voter};
use super::{MajorityRule, MembershipChange, empty_disks};
use crate::Error;
use crate::formed::Formed;
use crate::peers::hello::ask;
use crate::peers::proto::{HelloResponse, hello_response::State};
use crate::peers::wire;

/// The time-out for committing a membership change, which needs one or two entries. If it expires, too few voters are answering.
const COMMIT: Duration = Duration::from_secs(10);

/// Adds `name`, which must be waiting with an empty disk at `address`. It becomes a voter once it has caught up, unless it is to stay a
/// learner. A repeated call continues an unfinished one. For an existing learner it changes whether it becomes a voter.
pub(crate) async fn add(
    formed: &Formed,
    name: &str,
    address: &str,
    stays_learner: bool,
) -> Result<MembershipChange, Error> {
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    let hello = greet(formed, name, address).await?;
    let wish = MemberRecord {
        name: name.to_owned(),
        peer_address: address.to_owned(),
        client_address: hello.client_address.clone(),
        stays_learner,
        ..MemberRecord::default()
    };
    let wish = placed(&view, wish, &hello);
    let node = match view.named(name) {
        None => {
            refuse_used_disk(&hello, formed, address)?;
            view.free_id()
        }
        Some((node, member)) => {
            // A voter may have voted before the log recorded its first start, so its id must not be given to another disk.
            let voter = view.voters.contains(&node);
            let began = voter || formed.view.roster.read().highest_boot(NodeId(node)).is_some();
            let there = hello.state() != State::Pristine && hello.node_id == node;
            if began && !there {
                let what = format!(
                    "{name} is a member already (node id {node}), and the disk at {address} is not its own: {}",
                    disk(&hello)
                );
                return Err(refused(what, "if its own disk is lost, use: quartet cluster replace"));
            }
            if !there {
                refuse_used_disk(&hello, formed, address)?;
            }
            if voter && stays_learner {
                let what = format!("{name} is a voter");
                return Err(refused(
                    what,
                    "to make it a learner, remove it and add it again with an empty disk",
                ));
            }
            if *member == wish || (voter && member.peer_address == wish.peer_address) {
                return Ok(MembershipChange { node: NodeId(node), warnings: Vec::new() });
            }
            NodeId(node)
        }
    };
    let change = ChangeMembers::SetNodes(BTreeMap::from([(node.0, wish.clone())]));
    commit(formed, change, view.base).await?;
    tracing::info!(node_id = node.0, "{wish} is a member of this cluster now");
    // The id of an earlier call may have been on another disk, so `empty_disks.rs` gives that learner a new one.
    if view.named(name).is_none() {
        format(formed, node, &wish).await?;
    }
    let mut voters = view.voters.clone();
    if !wish.stays_learner {
        voters.insert(node.0);
    }
    Ok(MembershipChange { node, warnings: Vec::from_iter(warning_about(voters.len())) })
}

/// Removes `name` for good. Without force it is refused if the remaining voters could not commit: Raft cannot undo a change in the log, so
/// nothing would be committed until enough voters return.
pub(crate) async fn remove(
    formed: &Formed,
    name: &str,
    rule: &MajorityRule,
) -> Result<MembershipChange, Error> {
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    let (node, _) = find(&view, name)?;
    let mut warnings = check_removal(&view, node, name, rule)?;
    if node == view.own {
        return Err(Error::Members {
            what: format!("{name} leads and does not remove itself"),
            remedy: "transfer the leadership first",
        });
    }
    let change = if view.voters.contains(&node) {
        warnings.extend(warning_about(view.voters.len() - 1));
        ChangeMembers::RemoveVoters(BTreeSet::from([node]))
    } else {
        ChangeMembers::RemoveNodes(BTreeSet::from([node]))
    };
    commit(formed, change, view.base).await?;
    tracing::info!(node_id = node, "{name} was removed from this cluster");
    Ok(MembershipChange { node: NodeId(node), warnings })
}

/// Gives `name`, which has lost its disk and waits with an empty one, a new Raft id in place of the old one.
pub(crate) async fn replace(
    formed: &Formed,
    name: &str,
    address: Option<&str>,
    rule: &MajorityRule,
) -> Result<MembershipChange, Error> {
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    let (old, member) = find(&view, name)?;
    let address = address.unwrap_or(&member.peer_address);
    let hello = greet(formed, name, address).await?;
    if hello.state() != State::Pristine {
        let ours = hello.is_of_cluster(formed.identity.cluster_id);
        let its_own = ours && hello.node_id == old;
        if its_own && !view.voters.contains(&old) && !member.stays_learner {
            // A repeated call, since the previous leader did not answer: the node already has its new id.
            return Ok(MembershipChange { node: NodeId(old), warnings: Vec::new() });
        }
        let remedy = match its_own {
            true => "that is its own, so there is nothing to replace: see quartet cluster status",
            false => "a node is replaced only by one with an empty disk: empty its data directory first",
        };
        return Err(refused(format!("{name} at {address} has {}", disk(&hello)), remedy));
    }
    let warnings = check_removal(&view, old, name, rule)?;
    let member = MemberRecord { peer_address: address.to_owned(), ..member.clone() };
    let node = give_new_id(formed, &view, old, member.clone(), &hello).await?;
    format(formed, node, &member).await?;
    Ok(MembershipChange { node, warnings })
}

/// Closes the id `old`, and adds `member` as a learner with a new one. `hello` is the answer of its empty node.
pub(super) async fn give_new_id(
    formed: &Formed,
    view: &MembershipView,
    old: u64,
    member: MemberRecord,
    hello: &HelloResponse,
) -> Result<NodeId, Error> {
    let node = view.free_id();
    let wish = placed(view, MemberRecord { client_address: hello.client_address.clone(), ..member }, hello);
    let gone = if view.voters.contains(&old) {
        ChangeMembers::RemoveVoters(BTreeSet::from([old]))
    } else {
        ChangeMembers::RemoveNodes(BTreeSet::from([old]))
    };
    let come = ChangeMembers::AddNodes(BTreeMap::from([(node.0, wish.clone())]));
    commit(formed, ChangeMembers::Batch(vec![gone, come]), view.base).await?;
    tracing::info!(node_id = node.0, old_node_id = old, "{wish} has an empty disk, and joins under a new id");
    Ok(node)
}

async fn format(formed: &Formed, node: NodeId, member: &MemberRecord) -> Result<(), Error> {
    let formatted = empty_disks::format(formed, node, member).await;
    formatted
        .map_err(|why| refused(why, "the node is a learner without a disk: correct that, and add it again"))
}

/// Transfers the leadership to `name`, or to the voter with the most complete log, and waits until it leads.
pub(crate) async fn transfer(formed: &Formed, name: Option<&str>) -> Result<NodeId, Error> {
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    let to = match name {
        None => furthest_voter(formed).map(|node| node.0),
        Some(name) => Some(find(&view, name)?.0),
    };
    let Some(to) = to.filter(|to| view.voters.contains(to)) else {
        let what = name.map_or("no other voter".to_owned(), |name| format!("{name} is no voter"));
        return Err(refused(what, "only voters lead: see quartet cluster status"));
    };
    if to == view.own {
        return Ok(NodeId(to));
    }
    let who = &view.members[&to].name;
    if !view.answers(to) {
        return Err(refused(format!("{who} does not answer"), "start it first, or name another voter"));
    }
    if view.is_behind(to) {
        return Err(refused(
            format!("{who} lags behind the leader"),
            "wait until it has caught up, or name another voter",
        ));
    }
    let stopped = |fatal: openraft::errors::Fatal<_>| Error::Raft { why: fatal.to_string() };
    formed.raft.trigger().transfer_leader(to).await.map_err(stopped)?;
    let mut leadership = formed.leadership.subscribe();
    let leads =
        leadership.wait_for(|now| now.leader.as_ref().is_some_and(|(leader, _)| leader.0 != view.own));
    match tokio::time::timeout(formed.config.timing.shutdown, leads).await {
        Ok(Ok(now)) => match &now.leader {
            Some((leader, _)) if leader.0 == to => Ok(*leader),
            Some((leader, _)) => Err(refused(
                format!("node id {} leads now, not {who}", leader.0),
                "try again, asking that one",
            )),
            None => Err(Error::NotLeader { leader: None }),
        },
        Ok(Err(_)) => Err(Error::Stopped),
        Err(_) => {
            Err(refused(format!("{who} did not take over in time"), "see whether it keeps up, and try again"))
        }
    }
}

/// Writes the new addresses of a member into the membership.
pub(crate) async fn update_addresses(
    formed: &Formed,
    node: NodeId,
    now: &MemberAddresses,
) -> Result<(), Error> {
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    let Some(member) = view.members.get(&node.0) else { return Ok(()) };
    let mut wish = member.clone();
    now.write(&mut wish);
    if let Some(placement) = now.placement.clone() {
        wish = layout::with_placement(wish, placement, view.voters.contains(&node.0), &view.members);
    }
    if *member == wish {
        return Ok(());
    }
    tracing::info!(site = wish.placement.site, "{member} has moved to {}", wish.peer_address);
    commit(formed, ChangeMembers::SetNodes(BTreeMap::from([(node.0, wish)])), view.base).await
}

/// The addresses and placement that a member reports for itself. An address is empty if the member does not know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberAddresses {
    pub(crate) peer_address: String,
    pub(crate) client_address: String,
    /// The member's site and role; `None` until the cluster version supports sites.
    pub(crate) placement: Option<Placement>,
}

impl MemberAddresses {
    /// Whether `member` already has the peer address, site and role that are reported here.
    pub(crate) fn is_where(&self, member: &MemberRecord) -> bool {
        let is_placed = |own: &Placement| {
            own.site == member.placement.site && own.is_witness == member.placement.is_witness
        };
        (self.peer_address.is_empty() || self.peer_address == member.peer_address)
            && self.placement.as_ref().is_none_or(is_placed)
    }

    fn write(&self, member: &mut MemberRecord) {
        let pairs = [
            (&mut member.peer_address, &self.peer_address),
            (&mut member.client_address, &self.client_address),
        ];
        for (known, said) in pairs {
            if !said.is_empty() {
                known.clone_from(said);
            }
        }
    }
}

/// The member with this name. The error lists all members.
pub(crate) fn find<'a>(view: &'a MembershipView, name: &str) -> Result<(u64, &'a MemberRecord), Error> {
    view.named(name).ok_or_else(|| {
        let what = format!("{name:?} is no member; the members are {}", view.names());
        Error::Members { what, remedy: "name one of them" }
    })
}

/// Refuses the removal of `node` if the other voters could not commit. Returns a warning if it is forced.
fn check_removal(
    view: &MembershipView,
    node: u64,
    name: &str,
    rule: &MajorityRule,
) -> Result<Vec<String>, Error> {
    if !view.voters.contains(&node) {
        return Ok(Vec::new());
    }
    let remaining = Vec::from_iter(view.voters.iter().copied().filter(|voter| *voter != node));
    if remaining.is_empty() {
        return Err(refused(format!("{name} is the last voter"), "a cluster has one at least"));
    }
    let Some(objection) = (rule.objection)(node, &remaining) else { return Ok(Vec::new()) };
    if !rule.force {
        let what = format!("without {name} nothing would be acknowledged: {objection}");
        return Err(refused(what, "--force removes it all the same"));
    }
    let warning =
        format!("nothing is acknowledged, and nothing can be changed, until more voters return: {objection}");
    tracing::warn!("{name} is removed by force: {warning}");
    Ok(vec![warning])
}

/// A warning for the operator, if this number of voters is a poor choice.
fn warning_about(voters: usize) -> Option<String> {
    let tolerated = match voters {
        1 => return Some("one voter tolerates the loss of none".to_owned()),
        _ if voters % 2 == 1 => return None,
        2 => "none".to_owned(),
        4 => "1 node".to_owned(),
        _ => format!("{} nodes", voters / 2 - 1),
    };
    Some(format!(
        "{voters} voters tolerate the loss of {tolerated}, as {} would, and each commit waits for more of them; an odd number is better",
        voters - 1
    ))
}

/// Commits a change, if the membership is still the one that it is based on.
pub(super) async fn commit(
    formed: &Formed,
    change: ChangeMembers<u64, MemberRecord>,
    base: Option<LogId>,
) -> Result<(), Error> {
    commit_keeping(formed, change, base, false).await
}

/// Like `commit`. With `keeps`, a node that loses its vote stays as a learner.
pub(super) async fn commit_keeping(
    formed: &Formed,
    change: ChangeMembers<u64, MemberRecord>,
    base: Option<LogId>,
    keeps: bool,
) -> Result<(), Error> {
    let only = Precondition::LastMembershipLogId { last_membership_log_id: base };

    match tokio::time::timeout(COMMIT, formed.raft.change_membership_if(change, keeps, [only])).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(refused(error.to_string(), "look at the members and try again")),
        Err(_) => Err(refused(
            format!("the change is not committed within {} s", COMMIT.as_secs()),
            "it is in the log and goes on when enough voters answer: look at the members",
        )),
    }
}

/// Asks the node at an address for its name and state. If no node listens there yet, the command line tries again.
async fn greet(formed: &Formed, name: &str, address: &str) -> Result<HelloResponse, Error> {
    let hello = ask(&formed.config, name, address)
        .await
        .map_err(|why| Error::Absent { address: address.to_owned(), why })?;
    if hello.name != name {
        let what = format!("the node at {address} is {:?}, not {name:?}", hello.name);
        return Err(refused(what, "name it as its node.name does, or correct the address"));
    }
    let (release, needed) = (hello.release(), formed.view.roster.read().cluster_version());
    let remedy = "install on it the release that the other nodes run";
    if release.cluster_version < needed {
        let knows = release.cluster_version;
        let what = format!("{name} runs {release} and knows behaviour {knows}, this cluster has {needed}");
        return Err(refused(what, remedy));
    }
    if release.is_too_old() {
        return Err(refused(release.too_old_on(name), remedy));
    }
    Ok(hello)
}

/// Refuses a new member whose disk is not empty.
fn refuse_used_disk(hello: &HelloResponse, formed: &Formed, address: &str) -> Result<(), Error> {
    if hello.state() == State::Pristine {
        return Ok(());
    }
    let ours = hello.is_of_cluster(formed.identity.cluster_id);
    let whose = if ours { "it was a member once and was removed" } else { "it belongs to another cluster" };
    let what = format!("the node at {address} has {}: {whose}", disk(hello));
    Err(refused(
        what,
        "a new member begins with an empty data directory, cluster.join = true and no cluster.seeds",
    ))
}

fn disk(hello: &HelloResponse) -> String {
    match hello.state() {
        State::Pristine => "an empty disk".to_owned(),
        State::Formatted | State::Initialised | State::Unspecified => {
            format!("a disk of node id {}", hello.node_id)
        }
    }
}

/// Returns `member` with the site and role that the node reported in `hello`.
fn placed(view: &MembershipView, member: MemberRecord, hello: &HelloResponse) -> MemberRecord {
    let wish = hello.placement.clone().map(wire::placement).unwrap_or_default();
    let is_voter = view.named(&member.name).is_some_and(|(node, _)| view.voters.contains(&node));
    layout::with_placement(member, wish, is_voter, &view.members)
}

pub(super) fn refused(what: String, remedy: &'static str) -> Error {
    Error::Members { what, remedy }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_voter_or_even_number_of_voters_gives_a_warning() {
        let begins = |voters, words| warning_about(voters).is_some_and(|warning| warning.starts_with(words));
        assert_eq!(warning_about(3), None);
        assert!(begins(1, "one voter tolerates the loss of none"));
        assert!(begins(2, "2 voters tolerate the loss of none, as 1 would"));
        assert!(begins(4, "4 voters tolerate the loss of 1 node, as 3"));
        assert!(begins(6, "6 voters tolerate the loss of 2 nodes, as 5"));
    }
}
