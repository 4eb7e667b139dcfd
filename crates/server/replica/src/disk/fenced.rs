//! Handles a *fenced* disk: one whose cluster has been replaced by another. No node runs on its data again, and none of the data is
//! deleted.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quartet_broker::LogIndex;
use quartet_raft_log::RaftLog;
use quartet_raft_log::codec::{decode_lineage, decode_predecessor, encode_lineage, encode_predecessor};
use quartet_replica_core::sites::Lineage;

use super::data_directory::{
    self, COMPLETE, FENCED_BY_SLOT, FENCED_SLOT, RETIRED, checkpoints_below, log_below, recovering_dir,
};
use super::inspect::DiskInspector;
use super::new_cluster::{self, failed};
use crate::config::Config;
use crate::error::{Error, Fence};
use crate::state::roster::Roster;
use crate::status::MemberStatus;

/// The file in the `recovering` directory that identifies the cluster which the node is about to join. It is written once everything else
/// there is durable.
const SUCCESSOR: &str = "successor";

/// Marks the disk as fenced if `failure` says that another cluster has permanently replaced this one.
pub(crate) async fn note(log: &RaftLog, failure: &Error) {
    let Error::Fenced(fence) = failure else { return };
    let mut cut = Vec::new();
    encode_predecessor(&fence.cut, &mut cut);
    for (slot, note) in [(FENCED_BY_SLOT, encode_lineage(&fence.by)), (FENCED_SLOT, cut)] {
        if fence.is_lasting
            && let Err(error) = log.save_slot(slot, &note).await
        {
            tracing::warn!("the disk is not marked as fenced, so do not start this node on it: {error}");
        }
    }
}

/// Reads the fence (the record that another cluster has replaced this one) from a log's slots; `None` if there is none.
pub(super) fn read<T: AsRef<[u8]>>(
    slot: impl Fn(u8) -> Result<Option<T>, quartet_raft_log::Error>,
) -> Result<Option<Fence>, Error> {
    let Some(cut) = slot(FENCED_SLOT)? else { return Ok(None) };
    let mut fence = Fence::at(decode_predecessor(cut.as_ref())?);
    if let Some(by) = slot(FENCED_BY_SLOT)? {
        fence.by = decode_lineage(by.as_ref())?;
    }
    Ok(Some(fence))
}

/// Fails with `Error::Fenced` if the disk is marked as belonging to a replaced cluster.
pub(crate) fn check(log: &RaftLog) -> Result<(), Error> {
    read(|slot| log.slot(slot))?.map_or(Ok(()), |fence| Err(Error::Fenced(fence.into())))
}

/// Whether the data directory has the data of an earlier cluster. Such a node never forms a new one.
pub(crate) fn has_left_a_cluster(config: &Config) -> bool {
    retired_dirs(config).next().is_some()
}

pub(crate) fn name_successor(config: &Config, successor: &Lineage) -> Result<(), Error> {
    let file = recovering_dir(config).join(SUCCESSOR);
    fs::write(&file, encode_lineage(successor)).map_err(|error| failed(&file, "writing it", &error))
}

fn retired_dirs(config: &Config) -> impl Iterator<Item = PathBuf> {
    let entries = config.data_dir.read_dir().into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(RETIRED)).map(|entry| entry.path())
}

/// Chooses the directory to move a replaced cluster's data to. Adds a counter if the name is taken, because a node can leave the same
/// cluster twice.
pub(super) fn retired_dir(data_dir: &Path, cluster_id: u128) -> PathBuf {
    let is_taken = |dir: &Path| {
        log_below(dir).exists() || (checkpoints_below(dir).exists() && checkpoints_below(data_dir).exists())
    };
    let (mut dir, mut count) = (data_dir.join(format!("{RETIRED}{cluster_id:032x}")), 1);
    while is_taken(&dir) {
        count += 1;
        dir = data_dir.join(format!("{RETIRED}{cluster_id:032x}-{count}"));
    }
    dir
}

/// The locked data directory of a node that does not run. All its methods block.
pub struct StoppedDisk {
    /// The contents of the data directory.
    pub content: DiskInspector,
    config: Config,
    _lock: File,
}

impl StoppedDisk {
    /// Opens the data directory, and finishes a [`retire`](Self::retire) that was interrupted. `None` if the node has left its cluster.
    ///
    /// # Errors
    /// [`Error::Log`]: the node runs, or there is no log.
    pub fn open(config: &Config) -> Result<Option<Self>, Error> {
        let is_swapping = recovering_dir(config).join(COMPLETE).exists();
        if has_left_a_cluster(config) && !data_directory::log_dir(config).exists() && !is_swapping {
            return Ok(None);
        }
        let _lock = data_directory::hold(&config.data_dir)?;
        if is_swapping {
            data_directory::finish_recovery(config)?;
        }
        let disk = Self { content: DiskInspector::open(&config.data_dir)?, config: config.clone(), _lock };
        if checkpoints_below(&disk.retired_dir()).exists() {
            disk.retire().map(|()| None)
        } else {
            Ok(Some(disk))
        }
    }

    /// Returns the record that this disk's cluster was replaced. It exists only if the node has been in contact with the new cluster.
    ///
    /// # Errors
    /// [`Error::Log`] if the record cannot be read.
    pub fn fence(&self) -> Result<Option<Fence>, Error> {
        read(|slot| self.content.log.slot(slot))
    }

    /// The cluster that the node has prepared to join.
    #[must_use]
    pub fn successor(&self) -> Option<Lineage> {
        decode_lineage(&fs::read(recovering_dir(&self.config).join(SUCCESSOR)).ok()?).ok()
    }

    /// Replays the whole log, and returns the cluster's lineage (its id, rank and predecessors) and its members.
    ///
    /// # Errors
    /// Returns the errors of [`DiskInspector::replay`].
    pub fn cluster(&self) -> Result<(Lineage, Vec<MemberStatus>), Error> {
        let end = LogIndex(u64::MAX);
        let mut replay = self.content.replay(self.content.replay_start(end)?)?;
        replay.pass(end)?;
        Ok((Roster::of(&replay.applier).lineage(self.content.identity().cluster_id), replay.members()))
    }

    /// Opens the old data that this node has kept from cluster `cluster_id`. Of several copies, it takes the one whose log reaches
    /// furthest.
    #[must_use]
    pub fn earlier(&self, cluster_id: u128) -> Option<DiskInspector> {
        let disks = retired_dirs(&self.config)
            .chain([data_directory::aside_dir(&self.config)])
            .flat_map(|dir| DiskInspector::open(&dir));
        disks
            .filter(|disk| disk.identity().cluster_id == cluster_id)
            .max_by_key(|disk| disk.reach().map(|(_, last)| last))
    }

    /// Where [`retire`](Self::retire) puts the data.
    #[must_use]
    pub fn retired_dir(&self) -> PathBuf {
        retired_dir(&self.config.data_dir, self.content.identity().cluster_id)
    }

    /// Moves the replaced cluster's data aside. The node then starts with the state of the [successor](Self::successor) cluster if it has
    /// copied that, or else with an empty disk.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the data cannot be moved. The call can be retried.
    pub fn retire(self) -> Result<(), Error> {
        let (aside, data_dir) = (self.retired_dir(), &self.config.data_dir);
        if self.successor().is_some() && log_below(&recovering_dir(&self.config)).exists() {
            return new_cluster::swap(&self.config, &aside.file_name().unwrap_or_default().to_string_lossy());
        }
        let steps = || -> io::Result<()> {
            fs::create_dir_all(&aside)?;
            // Move the log last, because it holds the marker that stops the node from running on this data.
            for below in [checkpoints_below, log_below] {
                if below(data_dir).try_exists()? {
                    fs::rename(below(data_dir), below(&aside))?;
                }
            }
            File::open(&aside)?.sync_all()?;
            File::open(data_dir)?.sync_all()
        };
        steps().map_err(|error| failed(&aside, "moving the old data there", &error))
    }
}
