//! A node whose cluster has been replaced stops for good (invariant 34).
//!
//! ```text
//!   the node starts, or meets another cluster ─► Hello to each member that it knows ─► one names this cluster as a predecessor
//!        ─► the other members are told ─► the node fails, and notes that on its disk (disk/fenced.rs)
//! ```
//! Only an answer from the address of a member counts. So a copy of a disk that is recovered elsewhere fences nobody.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quartet_broker::NodeId;
use quartet_raft_log::codec::decode_predecessor;
use quartet_raft_log::{MemberRecord, Predecessor};
use quartet_replica_core::Serving;
use tokio::time::{sleep, timeout};

use super::formation::ask;
use crate::Error;
use crate::formed::Formed;
use crate::peers::{proto, wire};
use crate::proposing::gates::Gates;

/// The pause between two rounds of questions. A node of another cluster may call ten times a second.
const PAUSE: Duration = Duration::from_millis(500);

/// How long the other members are told. One that misses it meets the new cluster by itself.
const TELLING: Duration = Duration::from_millis(500);

/// Asks whenever that is needed, until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>, gates: Arc<Gates>) {
    let watch = async {
        loop {
            if let Some(predecessor) = find_successor(&formed).await {
                formed.view.set_serving(Serving::Stopping);
                timeout(TELLING, tell_others(&formed, &predecessor)).await.ok();
                return heard(&formed, predecessor);
            }
            gates.has_asked_members.store(true, Ordering::Release);
            sleep(PAUSE).await;
            formed.peers.met_other_cluster.notified().await;
        }
    };
    formed.shutdown.stopping.run_until_cancelled(watch).await;
}

pub(crate) fn heard(formed: &Formed, predecessor: Predecessor) {
    if predecessor.cluster_id == formed.identity.cluster_id {
        formed.shutdown.fail(Error::Fenced(predecessor));
    }
}

/// Whether this cluster has replaced that one.
pub(crate) fn is_predecessor(view: &crate::view::View, cluster_id: u128) -> bool {
    view.roster.read().predecessors().iter().any(|old| old.cluster_id == cluster_id)
}

/// Raft's metrics are still empty right after its start, so Raft itself is asked.
async fn others(formed: &Formed) -> Vec<(NodeId, MemberRecord)> {
    let all = formed
        .raft
        .with_raft_state(|state| {
            Vec::from_iter(
                state
                    .membership_state
                    .effective()
                    .membership()
                    .nodes()
                    .map(|(node, member)| (NodeId(*node), member.clone())),
            )
        })
        .await;
    all.into_iter().flatten().filter(|(node, _)| *node != formed.node()).collect()
}

async fn find_successor(formed: &Formed) -> Option<Predecessor> {
    let mut answers =
        FuturesUnordered::from_iter(others(formed).await.into_iter().map(|(_, member)| async move {
            let hello = ask(&formed.config, &member.name, &member.peer_address)
                .await
                .ok()
                .filter(|hello| hello.name == member.name)?;
            hello
                .predecessors
                .iter()
                .flat_map(|bytes| decode_predecessor(bytes))
                .find(|old| old.cluster_id == formed.identity.cluster_id)
        }));
    loop {
        if let Some(found) = answers.next().await? {
            return Some(found);
        }
    }
}

async fn tell_others(formed: &Formed, predecessor: &Predecessor) {
    join_all(others(formed).await.into_iter().map(|(node, member)| async move {
        let request =
            formed.peers.request(proto::FenceRequest { predecessor: wire::put_predecessor(predecessor) });
        formed.peers.channels(node, &member)?.control.clone().fence(request).await
    }))
    .await;
}
