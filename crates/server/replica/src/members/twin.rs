//! The checks with which a starting node finds out by itself that its disk is a copy, or that of another member.
//!
//! The peers refuse a copy too (`peers/admission.rs`), also one that cannot reach its original. But a copy of the only voter needs no peer.

use std::time::Duration;

use quartet_broker::NodeId;
use quartet_raft_log::{Identity, MemberRecord};
use tokio::time::timeout;

use crate::Error;
use crate::config::Config;
use crate::disk::copy_mark;
use crate::peers::hello::ask;
use crate::peers::proto::HelloResponse;
use crate::view::View;

/// How often a node that has moved calls its old address. A busy original can miss one call, and nobody can tell it from a dead machine.
const CALLS_AFTER_A_MOVE: u32 = 3;

/// How long an ordinary start waits for its own address. Behind NAT a node may never reach that, and its restart should stay quick.
const ORDINARY_START: Duration = Duration::from_millis(300);

/// Fails if another process answers with this node's identity at its address in the membership, or if the configuration names another
/// member than the disk. Call it before contacting any peer.
pub(crate) async fn check(
    config: &Config,
    view: &View,
    identity: &Identity,
    incarnation: u64,
) -> Result<(), Error> {
    let node = NodeId(identity.node_id);
    let Some(own) = view.roster.read().member(node).cloned() else { return Ok(()) };
    if let Some(answer) = ask_own_address(config, &own).await
        && answer.is_from(identity.cluster_id, node)
        && answer.incarnation != incarnation
    {
        return Err(copy_mark::error(config, &own.peer_address));
    }
    // A node at its disk's own address has only a new name. Another member may have given that name up, which the membership does not show.
    let is_name_of_another = view.roster.read().named(&config.name).is_some_and(|named| named != node);
    if is_name_of_another && config.peer_address != own.peer_address {
        return Err(Error::DiskOfAnother { owner: own.name, name: config.name.clone() });
    }
    Ok(())
}

async fn ask_own_address(config: &Config, own: &MemberRecord) -> Option<HelloResponse> {
    let call = || ask(config, &own.name, &own.peer_address);
    if own.peer_address != config.peer_address {
        for _ in 0..CALLS_AFTER_A_MOVE {
            if let Ok(answer) = call().await {
                return Some(answer);
            }
        }
        return None;
    }
    if config.placement.site.is_empty() {
        return timeout(ORDINARY_START, call()).await.ok()?.ok();
    }
    // The original may be in a distant site.
    call().await.ok()
}
