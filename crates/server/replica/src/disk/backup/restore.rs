//! Restores a backup as a new cluster. This is done on one stopped node with an empty data directory.
//!
//! ```text
//!   this node                  the only voter, so that it serves as soon as it runs
//!   the other seeds            members without data: the leader formats their empty disks, sends them the state, and promotes
//!                              them to voters (members/complete_changes.rs)
//! ```
//!
//! So one command restores a cluster of three. The other seeds cannot form a second cluster: a node with an empty disk asks every seed
//! first, and this one answers that it belongs to a cluster (`formation.rs`). A seed that was restored too joins as well
//! (`members/restored.rs`).
//!
//! Members of the backup that are no seeds are left out, and named. The restore may be a drill, which must not call them.
//!
//! Replicated time moves on to the present. Message expiry counts the time since the backup, because it limits how long the content is
//! useful. Session expiry starts anew, because it limits how long a client may stay away from a broker that is running.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use openraft::Membership;
use quartet_raft_log::{Identity, MemberRecord, Placement, StoredMembership};

use super::contents::{BackupContents, BackupExaminer};
use super::notes::{self, LeftOut, LeftOutMember};
use crate::Error;
use crate::config::{Config, MemoryShares, Seed};
use crate::disk::checkpoint::{CheckpointSource, Checkpoints, meta};
use crate::disk::{blocking, data_directory, new_cluster};
use crate::shared_key::CLOSED_NOTE;
use crate::state::Applier;
use crate::state::lock::StateLock;
use crate::tick::wall_clock;

const READ_BYTES: usize = 1 << 20;

/// The result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredCluster {
    /// The identity of this node in the new cluster.
    pub identity: Identity,
    /// The contents of the backup.
    pub contents: BackupContents,
    /// The names of the other members, which the operator must start with empty disks.
    pub awaited: Vec<String>,
    /// The members of the backup that are not in the new cluster. Empty if it has none of their names, as in a drill.
    pub left_out: Vec<LeftOutMember>,
}

/// Reads a backup into the empty data directory of a node that is not running. The result is durable when this returns. A crash before
/// that leaves the directory empty.
///
/// # Errors
/// [`Error::Log`]: another process uses the directory, even if it is empty.
/// [`Error::Backup`]: the directory or the configuration does not allow it, or the backup is not whole.
/// [`Error::Checkpoint`]: the state cannot be written.
pub async fn restore(config: &Config, backup: impl Read + Send + 'static) -> Result<RestoredCluster, Error> {
    let _held = new_cluster::hold(config).await?;
    check_restorable(config)?;
    let writing = config.clone();
    let restored = blocking(move || {
        let written = write_new_cluster_from_backup(&writing, backup).and_then(|restored| {
            // Check again: a node started in the meantime would have found the directory empty, and may have joined a cluster.
            data_directory::check_no_node(&writing)?;
            Ok(restored)
        });
        // The files of a failed restore are removed.
        written.or_else(|error| data_directory::finish_recovery(&writing).and(Err(error)))
    });
    let restored = restored.await??;
    let left_out = LeftOut { restored: wall_clock(), members: restored.left_out.clone() };
    let mut slots = notes::slots(restored.contents.made, &left_out);
    // However old the backup is, this cluster is new, and has no peers of an earlier release to admit.
    slots.push((data_directory::PORT_CLOSED_SLOT, CLOSED_NOTE.to_vec()));
    new_cluster::complete(config, &restored.identity, restored.contents.last.0, &slots).await?;
    Ok(restored)
}

/// Refuses a directory with data of a node, and a configuration in which other nodes would not find this one.
fn check_restorable(config: &Config) -> Result<(), Error> {
    let refuse = |what: String, remedy| Err(Error::Backup { what, remedy });
    data_directory::check_unused(config)?;
    let listed = config.seeds.iter().any(|seed| seed.name == config.name);
    if !listed && !config.seeds.is_empty() {
        let what = format!("{} is not among its seeds, which would form a cluster of their own", config.name);
        return refuse(what, "restore on one of the seeds");
    }
    if config.peer_address.is_empty() {
        let what = "nothing says where other nodes would reach this one".to_owned();
        return refuse(what, "set cluster.seeds, or cluster.advertised_address");
    }
    Ok(())
}

/// Writes the checkpoint of the new cluster. Blocks.
fn write_new_cluster_from_backup(config: &Config, backup: impl Read) -> Result<RestoredCluster, Error> {
    let dir = data_directory::checkpoints_below(&new_cluster::begin(config)?);
    let cluster_id = rand::random();
    let (checkpoints, _) = Checkpoints::open(
        &dir,
        cluster_id,
        Arc::default(),
        config.verify_checkpoints,
        MemoryShares::of(config),
    )?;
    let (contents, mut applier) = import_backup_as_checkpoint(&checkpoints, backup)?;
    let own = new_cluster::free_id(&applier);
    let left_out = members_left_out(config, &applier);
    let closed = new_cluster::members(&applier);
    applier.broker.note_links_of(contents.cluster_id);
    applier.broker.restore(wall_clock(), closed);
    applier.broker.record_restore("backup restore", &config.name, wall_clock());
    let others: Vec<&Seed> = config.seeds.iter().filter(|seed| seed.name != config.name).collect();
    let member = MemberRecord {
        name: config.name.clone(),
        peer_address: config.peer_address.clone(),
        client_address: config.client_address.clone(),
        placement: Placement { is_standby: false, ..config.placement.clone() },
        ..MemberRecord::default()
    };
    // Restoring on a standby node makes its site the main one. The other seeds become standbys, unless they turn out to be in the same
    // site.
    let is_standby = config.placement.is_standby;
    let elsewhere = Placement { is_standby, is_grouped: is_standby, ..Placement::default() };
    let awaited = others.iter().map(|seed| MemberRecord {
        name: seed.name.clone(),
        peer_address: seed.peer_address.clone(),
        client_address: seed.client_address.clone(),
        stays_learner: elsewhere.is_standby,
        placement: elsewhere.clone(),
        ..MemberRecord::default()
    });
    let members: BTreeMap<u64, MemberRecord> = (own..).zip([member].into_iter().chain(awaited)).collect();
    let membership = Membership::new(vec![BTreeSet::from([own])], members);
    let membership = membership.map_err(|error| Error::Raft { why: error.to_string() })?;
    applier.membership = StoredMembership::new(applier.last_applied, membership);
    // Writes the changes since the rows were received: the times, and the new cluster and members.
    let source = CheckpointSource { applier: &StateLock::new(applier), stopped: &|| false };
    checkpoints.write(&source)?;
    Ok(RestoredCluster {
        identity: Identity { cluster_id, node_id: own, name: config.name.clone() },
        contents,
        awaited: others.into_iter().map(|seed| seed.name.clone()).collect(),
        left_out,
    })
}

fn members_left_out(config: &Config, backup: &Applier) -> Vec<LeftOutMember> {
    let is_kept = |name: &str| name == config.name || config.seeds.iter().any(|seed| seed.name == name);
    let members = || backup.membership.membership().nodes().map(|(_, member)| member);
    if !members().any(|member| is_kept(&member.name)) {
        return Vec::new();
    }
    let others = members().filter(|member| !is_kept(&member.name));
    others
        .map(|member| LeftOutMember { name: member.name.clone(), peer_address: member.peer_address.clone() })
        .collect()
}

/// Reads a backup into the directory of checkpoints. Errors name the position in the backup.
fn import_backup_as_checkpoint(
    checkpoints: &Checkpoints,
    mut backup: impl Read,
) -> Result<(BackupContents, Applier), Error> {
    let mut examiner = BackupExaminer::default();
    let mut incoming = checkpoints.receive_foreign()?;
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let length = match backup.read(&mut buffer) {
            Ok(0) => break,
            Ok(length) => length,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => {
                let what = format!("reading the backup: {error}");
                return Err(Error::Backup {
                    what,
                    remedy: "nothing was restored: correct the cause and start again",
                });
            }
        };
        incoming.write(examiner.take(&buffer[..length])?)?;
    }
    let contents = examiner.finish()?;
    contents.check_cluster_version()?;
    let received = incoming.finish()?;
    let applier = checkpoints.adopt(&meta(&received.head), &received)?;
    Ok((contents, applier))
}
