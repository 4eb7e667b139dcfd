//! Lets members find each other after they have moved, even if all have moved at once.
//!
//! ```text
//!   this node: its configuration and the membership differ ─► Announce to every member
//!   any peer:  uses the new address while the membership still has the old one, and answers with all addresses that it uses
//!   leader:    writes the new address into the membership
//! ```
//!
//! A peer that does not answer at its known address is looked for at the one in this node's seeds, and at the one that another peer has
//! named. So one current seed is enough for two nodes to meet, and then both know all that either has found. A node that was removed gets a
//! refusal here, even if no peer calls it any more.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quartet_broker::NodeId;
use quartet_raft_log::MemberRecord;
use tokio::time::timeout;

use super::others_led;
use crate::formed::Formed;
use crate::members::change::{self, MemberAddresses};
use crate::peers::hello::{self, ask};
use crate::peers::{proto, wire};
use crate::tick::tick;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A peer that does not answer within this time is called again in the next round. It first calls this node's old address, which may be
/// silent.
const ANSWER: Duration = hello::ANSWER.saturating_mul(2);

/// The address of each member that another peer has named last.
type NamedAddresses = BTreeMap<NodeId, String>;

/// Announces this node's address, and then looks for missing members, until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    let both = async {
        formed.peers.disk_judge.wait_until_members_are_asked().await;
        let mut named = NamedAddresses::new();
        announce(&formed, &mut named).await;
        search(&formed, &mut named).await;
    };
    formed.shutdown.stopping.run_until_cancelled(both).await;
}

/// Calls the peers until one has answered and the membership matches the configuration.
async fn announce(formed: &Formed, named: &mut NamedAddresses) {
    let mut is_heard = false;
    loop {
        let own = own_addresses(formed);
        let mut others = formed.members();
        let record = others.extract_if(.., |(node, _)| *node == formed.node()).next();
        let is_written = record.as_ref().is_some_and(|(_, member)| own.is_where(member));
        if is_written && (is_heard || others.is_empty()) {
            return;
        } else if record.is_some() && !is_written && formed.leadership.borrow().own {
            if let Err(error) = change::update_addresses(formed, formed.node(), &own).await {
                tracing::debug!("this node's new address is not written yet: {error}");
            }
        } else {
            is_heard |= tell_all(formed, &others, &own, named).await;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Keeps calling the missing members for which the seeds have another address. Such a member may start later, and know no current address.
/// Ends when the seeds and the membership agree.
async fn search(formed: &Formed, named: &mut NamedAddresses) {
    let unchanged =
        MemberAddresses { peer_address: String::new(), client_address: String::new(), placement: None };
    loop {
        let mut elsewhere = formed.members();
        elsewhere.retain(|(node, member)| {
            *node != formed.node()
                && seed_address(formed, member).is_some_and(|seed| seed != member.peer_address)
        });
        if elsewhere.is_empty() {
            return;
        }
        if others_led::hears_leader(formed) {
            elsewhere.retain(|(node, _)| !formed.view.roster.read().is_up(*node));
        }
        tell_all(formed, &elsewhere, &unchanged, named).await;
        tick(RETRY_INTERVAL).await;
    }
}

fn own_addresses(formed: &Formed) -> MemberAddresses {
    let config = &formed.config;
    MemberAddresses {
        peer_address: config.peer_address.clone(),
        client_address: config.client_address.clone(),
        placement: Some(config.placement.clone()),
    }
}

fn seed_address<'a>(formed: &'a Formed, member: &MemberRecord) -> Option<&'a str> {
    formed.config.seeds.iter().find(|seed| seed.name == member.name).map(|seed| seed.peer_address.as_str())
}

/// Informs these members at once, and notes the addresses that they name. Returns whether one has answered.
async fn tell_all(
    formed: &Formed,
    members: &[(NodeId, MemberRecord)],
    own: &MemberAddresses,
    named: &mut NamedAddresses,
) -> bool {
    let calls =
        members.iter().map(|(node, member)| find_and_tell(formed, *node, member, own, named.get(node)));
    let answers = Vec::from_iter(join_all(calls).await.into_iter().flatten());
    for proto::MemberAddress { node_id, peer_address } in answers.iter().flat_map(|answer| &answer.members) {
        // A peer that has not found the member yet names the old address, which must not replace a new one.
        if members.iter().any(|(node, member)| node.0 == *node_id && member.peer_address != *peer_address) {
            named.insert(NodeId(*node_id), peer_address.clone());
        }
    }
    !answers.is_empty()
}

/// Informs one peer at its known address, or else where it is found.
async fn find_and_tell(
    formed: &Formed,
    node: NodeId,
    member: &MemberRecord,
    own: &MemberAddresses,
    named: Option<&String>,
) -> Option<proto::AnnounceResponse> {
    if let Some(answer) = tell(formed, node, member, own).await {
        return Some(answer);
    }
    let known = formed.peers.address_of(node, member);
    for address in [seed_address(formed, member), named.map(String::as_str)].into_iter().flatten() {
        // Hello disturbs nobody if an outdated seed leads to another cluster.
        if address != known
            && let Ok(hello) = ask(&formed.config, &member.name, address).await
            && hello.is_from(formed.identity.cluster_id, node)
        {
            tracing::info!("{} is found at {address}", member.name);
            formed.peers.moved(node, &member.peer_address, address);
            return tell(formed, node, member, own).await;
        }
    }
    None
}

async fn tell(
    formed: &Formed,
    node: NodeId,
    member: &MemberRecord,
    own: &MemberAddresses,
) -> Option<proto::AnnounceResponse> {
    let mut client = formed.peers.channels(node, member).ok()?.control.clone();
    let MemberAddresses { peer_address, client_address, placement } = own.clone();
    let placement = placement.as_ref().map(wire::put_placement);
    let request =
        formed.peers.request(node, proto::AnnounceRequest { peer_address, client_address, placement });
    formed.peers.answer(node, timeout(ANSWER, client.announce(request)).await.ok()?).ok()
}

/// Handles the announced address of a peer, and answers with the addresses that this node uses.
pub(crate) fn heard(formed: &Arc<Formed>, node: NodeId, moved: MemberAddresses) -> proto::AnnounceResponse {
    let members = formed.members();
    if let Some((_, member)) = members.iter().find(|(member, _)| *member == node)
        && !moved.is_where(member)
    {
        if !moved.peer_address.is_empty() {
            formed.peers.moved(node, &member.peer_address, &moved.peer_address);
        }
        if formed.leadership.borrow().own {
            tokio::spawn(write_down(Arc::clone(formed), node, moved));
        }
    }
    let members = members.iter().map(|(node, member)| proto::MemberAddress {
        node_id: node.0,
        peer_address: formed.peers.address_of(*node, member),
    });
    proto::AnnounceResponse { members: members.collect() }
}

async fn write_down(formed: Arc<Formed>, node: NodeId, moved: MemberAddresses) {
    if let Err(error) = change::update_addresses(&formed, node, &moved).await {
        tracing::debug!("the new address of node {} is not written yet: {error}", node.0);
    }
}
