//! The leader gives an identity to each learner that waits with an empty disk.
//!
//! Each empty disk gets a Raft id that no disk has had. An earlier disk may have run under the learner's id without a trace in the log. The
//! nodes that have met it would take the new disk for a stale one, and Raft remembers what it has confirmed.

use std::collections::BTreeSet;

use futures::future::join_all;
use quartet_broker::{Capability, NodeId};
use quartet_raft_log::{Identity, MemberRecord};

use super::change::give_new_id;
use super::formation::{Terms, send_format};
use super::membership_view::MembershipView;
use crate::formed::Formed;
use crate::peers::hello::ask_at_once;
use crate::peers::proto::HelloResponse;
use crate::peers::proto::hello_response::State;

/// The ids that this node has given out in its term as leader, and could not write to their disks. It offers these again, or a disk
/// that cannot be written would use up an id each second. One for each learner at most.
#[derive(Default)]
pub(super) struct UnwrittenIds {
    term: u64,
    ids: BTreeSet<NodeId>,
}

/// Formats the empty disks of the learners that are joining. Returns whether there was one, so that `view` is outdated.
pub(super) async fn welcome(formed: &Formed, view: &MembershipView, unwritten: &mut UnwrittenIds) -> bool {
    let term = formed.leadership.borrow().term;
    if unwritten.term != term {
        *unwritten = UnwrittenIds { term, ids: BTreeSet::new() };
    }
    unwritten
        .ids
        .retain(|node| view.members.contains_key(&node.0) && !formed.peers.peer_check.has_met(*node));
    // Ask them together: one by one, each node of a lost site would cost a time-out. A slow DNS look-up serves a later round.
    let joining = view.members.iter().filter(|(node, member)| may_be_empty(formed, view, **node, member));
    let answers = join_all(joining.map(|(node, member)| async move {
        let hello = ask_at_once(&formed.config, &member.name, &member.peer_address).await.ok()?;
        let is_empty = hello.state() == State::Pristine && hello.name == member.name;
        is_empty.then_some((NodeId(*node), member, hello))
    }));
    let empty = Vec::from_iter(answers.await.into_iter().flatten());
    for (node, member, hello) in &empty {
        if let Err(why) = welcome_one(formed, *node, member, hello, unwritten).await {
            tracing::debug!("{member} is not formatted: {why}");
        }
    }
    !empty.is_empty()
}

/// Whether this member has never run, or is silent while it catches up for its vote. Any other empty disk waits for the operator, who may
/// only have forgotten to mount the right one.
fn may_be_empty(formed: &Formed, view: &MembershipView, node: u64, member: &MemberRecord) -> bool {
    let has_run = formed.view.roster.read().highest_boot(NodeId(node)).is_some();
    !view.voters.contains(&node) && !view.answers(node) && (!has_run || !member.stays_learner)
}

async fn welcome_one(
    formed: &Formed,
    old: NodeId,
    member: &MemberRecord,
    hello: &HelloResponse,
    unwritten: &mut UnwrittenIds,
) -> Result<(), String> {
    let mut node = old;
    if !unwritten.ids.contains(&old) {
        let view = MembershipView::settled(formed).await.map_err(|error| error.to_string())?;
        node = give_new_id(formed, &view, old.0, member.clone(), hello)
            .await
            .map_err(|error| error.to_string())?;
        unwritten.ids.insert(node);
    }
    format(formed, node, member).await?;
    unwritten.ids.remove(&node);
    // This node may have called with the data of another cluster, before it moved that aside.
    formed.peers.strangers.forget_calls();
    Ok(())
}

/// Writes the id `node` to the empty disk of `member`.
pub(super) async fn format(formed: &Formed, node: NodeId, member: &MemberRecord) -> Result<(), String> {
    let identity =
        Identity { cluster_id: formed.identity.cluster_id, node_id: node.0, name: member.name.clone() };
    let is_port_closed = Capability::SafeDefaults.is_in(formed.view.roster.read().cluster_version())
        || formed.config.shared_key.as_ref().is_some_and(|key| !key.calls_unproved());
    let terms = Terms { is_port_closed, ..Terms::default() };
    send_format(&formed.config, &member.peer_address, &identity, terms).await
}
