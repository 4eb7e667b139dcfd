//! The disk of a cluster that has been replaced. No node runs on it again, and nothing on it is deleted.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quartet_broker::LogIndex;
use quartet_raft_log::codec::{decode_predecessor, encode_predecessor};
use quartet_raft_log::{Predecessor, RaftLog};

use super::data_directory::{self, FENCED_SLOT, RETIRED};
use super::inspect::DiskInspector;
use super::new_cluster::failed;
use crate::config::Config;
use crate::error::Error;
use crate::status::MemberStatus;

/// Notes a failure, if it is a fence.
pub(crate) async fn note(log: &RaftLog, failure: &Error) {
    let Error::Fenced(predecessor) = failure else { return };
    let mut note = Vec::new();
    encode_predecessor(predecessor, &mut note);
    if let Err(error) = log.save_slot(FENCED_SLOT, &note).await {
        tracing::warn!("the disk is not marked as fenced, so do not start this node on it: {error}");
    }
}

/// Refuses a disk that has the note.
pub(crate) fn check(log: &RaftLog) -> Result<(), Error> {
    log.slot(FENCED_SLOT)?.map_or(Ok(()), |note| Err(Error::Fenced(decode_predecessor(&note)?)))
}

/// Whether the data directory has the data of an earlier cluster. Such a node never forms a new one.
pub(crate) fn has_left_a_cluster(config: &Config) -> bool {
    config
        .data_dir
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| entry.file_name().to_string_lossy().starts_with(RETIRED))
}

pub(super) fn retired_dir(data_dir: &Path, cluster_id: u128) -> PathBuf {
    data_dir.join(format!("{RETIRED}{cluster_id:032x}"))
}

/// The locked data directory of a node that does not run. All its methods block.
pub struct StoppedDisk {
    /// The contents of the data directory.
    pub content: DiskInspector,
    data_dir: PathBuf,
    _lock: File,
}

impl StoppedDisk {
    /// Opens the data directory; `None` if the node has already left its cluster.
    ///
    /// # Errors
    /// [`Error::Log`]: the node runs, or there is no log.
    pub fn open(config: &Config) -> Result<Option<Self>, Error> {
        if has_left_a_cluster(config) && !data_directory::log_dir(config).exists() {
            return Ok(None);
        }
        let _lock = data_directory::hold(&config.data_dir)?;
        Ok(Some(Self {
            content: DiskInspector::open(&config.data_dir)?,
            data_dir: config.data_dir.clone(),
            _lock,
        }))
    }

    /// The disk's fence, if its node has met the new cluster.
    ///
    /// # Errors
    /// [`Error::Log`].
    pub fn fence(&self) -> Result<Option<Predecessor>, Error> {
        Ok(self.content.log.slot(FENCED_SLOT)?.map(|note| decode_predecessor(&note)).transpose()?)
    }

    /// The members that it knew last.
    ///
    /// # Errors
    /// Those of [`DiskInspector::replay`].
    pub fn members(&self) -> Result<Vec<MemberStatus>, Error> {
        let end = LogIndex(u64::MAX);
        let mut replay = self.content.replay(self.content.replay_start(end)?)?;
        replay.pass(end).map(|()| replay.members())
    }

    /// Where [`retire`](Self::retire) puts the data.
    #[must_use]
    pub fn retired_dir(&self) -> PathBuf {
        retired_dir(&self.data_dir, self.content.identity().cluster_id)
    }

    /// Moves the data aside, so that the node starts with an empty disk.
    ///
    /// # Errors
    /// [`Error::Checkpoint`]. It can be done again.
    pub fn retire(self) -> Result<(), Error> {
        let aside = self.retired_dir();
        let steps = || -> io::Result<()> {
            fs::create_dir_all(&aside)?;
            // The log is last, since it has the fence.
            for below in [data_directory::checkpoints_below, data_directory::log_below] {
                if below(&self.data_dir).try_exists()? {
                    fs::rename(below(&self.data_dir), below(&aside))?;
                }
            }
            File::open(&aside)?.sync_all()?;
            File::open(&self.data_dir)?.sync_all()
        };
        steps().map_err(|error| failed(&aside, "moving the old data there", &error))
    }
}
