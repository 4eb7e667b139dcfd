//! A node prepares to join another cluster, while it still runs on its own data. If anything fails, it has lost nothing.
//!
//! ```text
//!   recovering/: the new state and an empty log ─► the file `successor` ─► the node starts anew, and swaps (disk/fenced.rs)
//! ```

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Mutants, NodeId};
use quartet_raft_log::{Identity, Vote};
use quartet_replica_core::sites::MemberRecord;
use quartet_replica_core::sites::fence::Greeting;
use quartet_replica_core::sites::rejoin::{JoinMethod, join_method};

use crate::Error;
use crate::config::MemoryShares;
use crate::disk::checkpoint::Checkpoints;
use crate::disk::{blocking, data_directory, fenced, new_cluster};
use crate::formed::Formed;
use crate::peers::connect::bulk_client;
use crate::peers::peer_identity::request_for;
use crate::peers::{proto, rebuild};

/// The pause after a failed attempt to copy the other cluster's state. The next attempt starts from scratch.
const AGAIN: Duration = Duration::from_secs(2);

/// Prepares to join the cluster of `source`, then stops the replica with [`Error::Follows`]. `source_id` is the Raft id of `source` in
/// that cluster. `free_id` is this node's, or 0 if none is available.
pub(super) async fn follow(
    formed: &Formed,
    source: &MemberRecord,
    source_id: NodeId,
    other: &Greeting,
    free_id: u64,
) {
    let Some(way) = join_method(other, free_id > 0, Mutants::default()) else { return };
    let steps = async {
        let config = Arc::clone(&formed.config);
        blocking(move || new_cluster::begin(&config)).await??;
        if way == JoinMethod::Copy {
            tracing::warn!("the cluster of {source} takes the place of this one: copying its state");
            copy(
                formed,
                source,
                source_id,
                Identity {
                    cluster_id: other.lineage.cluster_id,
                    node_id: free_id,
                    name: formed.config.name.clone(),
                },
            )
            .await?;
        }
        fenced::name_successor(&formed.config, &other.lineage)
    };
    match steps.await {
        Ok(()) => formed.shutdown.fail(Error::Follows),
        Err(error) => {
            tracing::warn!(
                "this node keeps its data, and tries again to join the cluster of {source}: {error}"
            );
            // Delete the partial copy, which may be filling the disk.
            let config = Arc::clone(&formed.config);
            blocking(move || data_directory::finish_recovery(&config)).await.ok();
            tokio::time::sleep(AGAIN).await;
        }
    }
}

async fn copy(
    Formed { config, .. }: &Formed,
    source: &MemberRecord,
    source_id: NodeId,
    identity: Identity,
) -> Result<(), Error> {
    let failed = |status: tonic::Status| Error::Members {
        what: status.message().to_owned(),
        remedy: "check that node and the network",
    };
    let mut client = bulk_client(config, &source.name, &source.peer_address).map_err(failed)?;
    let parts = client
        .copy_state(request_for(source_id, proto::CopyStateRequest { name: config.name.clone() }))
        .await
        .map_err(failed)?
        .into_inner();
    let (dir, memory) = (
        data_directory::checkpoints_below(&data_directory::recovering_dir(config)),
        MemoryShares::of(config),
    );
    let (checkpoints, _) =
        blocking(move || Checkpoints::open(&dir, identity.cluster_id, Arc::default(), false, memory))
            .await??;
    let (meta, _) = rebuild::receive(parts, &Arc::new(checkpoints)).await?.map_err(failed)?;
    // Store a vote for node 0, which does not exist, so that any leader of that term is accepted.
    new_cluster::create_log(
        config,
        &identity,
        &Vote::new(meta.last_log_id.map_or(0, |last| last.leader_id.term), 0),
        &[],
    )
    .await
}
