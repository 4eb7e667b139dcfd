//! The data directory of a node: it is locked, opened and checked before anything runs on it.
//!
//! ```text
//!   <data_dir>/raft-log/      identity, boot counter, votes, entries      (quartet-raft-log)
//!   <data_dir>/checkpoints/   the state as rows in a separate database     (checkpoint)
//!   <data_dir>/diverged-*/    a state that differed from the majority's, kept for analysis (rebuild)
//!   <data_dir>/retired-*/     the data of a cluster that another one has replaced (fenced)
//!   <data_dir>/recovering/    the data of a new cluster until it is complete; before-recovery/: the old data (new_cluster)
//!   <data_dir>/is-a-copy      the mark of a copy whose original was found running (copy_mark)
//! ```
//!
//! One process at a time may use the directory. The lock of the Raft log is not enough: it is not held while a node waits with an empty
//! disk, nor while another log is put in its place. Read-only inspection (`inspect.rs`) takes no lock.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::storage::RaftLogStorage;
use quartet_host::thread::sleep;
use quartet_raft_log::{Identity, OpenedLog, RaftLog};

use crate::Error;
use crate::config::{Config, MemoryShares};
use crate::counters::Counters;
use crate::disk::checkpoint::Checkpoints;
use crate::disk::divergence::DivergenceMark;
use crate::shared_key::HIDDEN;
use crate::state::{Applier, TestHooks};

/// A formatted data directory.
pub(crate) struct Disk {
    pub(crate) identity: Identity,
    pub(crate) log: RaftLog,
    pub(crate) checkpoints: Checkpoints,
    /// The state of the newest checkpoint, or the empty one.
    pub(crate) applier: Applier,
    /// `Some` if this node's state was found to differ from the majority's. That state was moved aside, and must be rebuilt before anything
    /// runs.
    pub(crate) diverged: Option<DivergenceMark>,
}

const LOG: &str = "raft-log";
const CHECKPOINTS: &str = "checkpoints";
const RECOVERING: &str = "recovering";
const BEFORE_RECOVERY: &str = "before-recovery";
pub(super) const COPY_MARK: &str = "is-a-copy";
/// The name prefix of the directory that keeps a diverged state. The log index at which it diverged follows.
const DIVERGED: &str = "diverged-";
/// The name prefix of the directory that keeps the data of a replaced cluster. That cluster's id follows.
pub(crate) const RETIRED: &str = "retired-";

/// The numbers of the slots (small values stored beside the Raft log) that this crate uses. These two record a diverged state, and a new
/// cluster's first settings.
pub(crate) const DIVERGED_SLOT: u8 = 0;
pub(crate) const FIRST_RULES_SLOT: u8 = 1;
/// The log slot that is set if the cluster waited for an ACL when it was formed.
pub(crate) const ACCESS_AWAITED_SLOT: u8 = 2;
/// The log slot with the last version of the ACL file that this node has processed.
pub(crate) const ACCESS_FILE_SLOT: u8 = 3;
/// The log slot that is set if the disk was found to be stale (`stale.rs`).
pub(crate) const STALE_SLOT: u8 = 4;
/// The log slot with the last valid keys fetched from `authentication.jwt.jwks_url`, as JSON.
pub(crate) const TOKEN_KEYS_SLOT: u8 = 5;
/// The log slot that is set if another cluster has replaced this disk's cluster.
pub(crate) const FENCED_SLOT: u8 = 6;

/// The log slot with the `Lineage` of the cluster that replaced this one. Release 0.5.0 did not write it.
pub(crate) const FENCED_BY_SLOT: u8 = 7;

/// The log slot with a committed entry that this log lacked when a peer reported it.
pub(crate) const COMMITTED_ELSEWHERE_SLOT: u8 = 8;

/// The log slots of a restored node (`backup/notes.rs`): that it has never served, and which members the restore has left out.
pub(crate) const UNUSED_RESTORE_SLOT: u8 = 9;
pub(crate) const LEFT_OUT_SLOT: u8 = 10;

/// The log slot that is set once this disk's cluster admits nobody without proof (`shared_key/node.rs`).
pub(crate) const PORT_CLOSED_SLOT: u8 = 11;

/// The file that marks a recovery as complete. If it is not empty, it contains the name of the directory to move the old data to.
pub(crate) const COMPLETE: &str = "complete";

/// File systems create this directory themselves, so it is tolerated in a data directory.
const LOST_AND_FOUND: &str = "lost+found";

/// How long a starting process waits for the directory's lock. A killed process keeps the lock until the system has cleaned it up, which
/// takes a moment if it used much memory.
const LET_GO: Duration = Duration::from_secs(5);

/// The interval between attempts to lock the directory. It is also waited once more after a contended lock is taken, because the exiting
/// process may release the Raft log's lock slightly later.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Locks the data directory until the returned file is dropped, and creates the directory if needed. Blocks for [`LET_GO`] at most.
///
/// The directory itself is locked, not a file in it: the previous release refuses a directory with unknown file names, and a node must be
/// able to go back to it.
///
/// # Errors
/// [`quartet_raft_log::Error::Locked`] if another process holds the lock, or [`quartet_raft_log::Error::Io`].
pub(crate) fn hold(dir: &Path) -> Result<File, Error> {
    let io = |error: io::Error| {
        let (dir, why) = (dir.to_owned(), error.to_string());
        quartet_raft_log::Error::Io { dir, doing: "locking it", why }
    };
    let absolute = std::path::absolute(dir).map_err(io)?;
    let new = absolute.ancestors().take_while(|path| !path.exists()).count();
    dir.parent().map_or(Ok(()), fs::create_dir_all).map_err(io)?;
    // Only the owner gets access, because the directory holds messages and password hashes.
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(io)?;
    // Sync the parent of each new directory. Otherwise a power cut could lose the directory, with everything that was synced in it.
    absolute
        .ancestors()
        .skip(1)
        .take(new)
        .try_for_each(|parent| File::open(parent)?.sync_all())
        .map_err(io)?;
    let held = File::open(dir).map_err(io)?;
    let began = Instant::now();
    let mut waited = false;
    loop {
        match held.try_lock() {
            Ok(()) if waited => {
                sleep(RETRY_INTERVAL);
                return Ok(held);
            }
            Ok(()) => return Ok(held),
            Err(TryLockError::WouldBlock) if began.elapsed() < LET_GO => {
                waited = true;
                sleep(RETRY_INTERVAL);
            }
            Err(TryLockError::WouldBlock) => {
                return Err(quartet_raft_log::Error::Locked { dir: dir.to_owned() }.into());
            }
            Err(TryLockError::Error(error)) => {
                // NFS, for example, cannot lock directories. The Raft log's own lock remains.
                tracing::warn!(
                    "{} is not locked; its file system may not support locks: {error}",
                    dir.display()
                );
                return Ok(held);
            }
        }
    }
}

pub(crate) fn log_dir(config: &Config) -> PathBuf {
    config.data_dir.join(LOG)
}

fn checkpoint_dir(config: &Config) -> PathBuf {
    config.data_dir.join(CHECKPOINTS)
}

pub(crate) fn recovering_dir(config: &Config) -> PathBuf {
    config.data_dir.join(RECOVERING)
}

pub(crate) fn aside_dir(config: &Config) -> PathBuf {
    config.data_dir.join(BEFORE_RECOVERY)
}

pub(crate) fn log_below(dir: &Path) -> PathBuf {
    dir.join(LOG)
}

pub(crate) fn checkpoints_below(dir: &Path) -> PathBuf {
    dir.join(CHECKPOINTS)
}

/// If a recovery is marked complete, moves its log and checkpoints into place, resuming wherever a crash interrupted that. An incomplete
/// recovery is deleted. Call this before reading anything else.
pub(crate) fn finish_recovery(config: &Config) -> Result<(), Error> {
    let dir = recovering_dir(config);
    let finish = || -> io::Result<()> {
        if !dir.try_exists()? {
            return Ok(());
        }
        if dir.join(COMPLETE).try_exists()? {
            let named = fs::read_to_string(dir.join(COMPLETE))?;
            let aside = if named.is_empty() { aside_dir(config) } else { config.data_dir.join(named) };
            for name in [LOG, CHECKPOINTS] {
                let (new, current, old) = (dir.join(name), config.data_dir.join(name), aside.join(name));
                if !new.try_exists()? {
                    continue;
                }
                if current.try_exists()? {
                    fs::create_dir_all(&aside)?;
                    fs::rename(&current, &old)?;
                }
                fs::rename(&new, &current)?;
                File::open(&config.data_dir)?.sync_all()?;
            }
        }
        fs::remove_dir_all(&dir)
    };
    finish().map_err(|error| {
        let remedy = "correct the cause and start again: the recovery continues where it stopped";
        Error::Checkpoint { path: dir.clone(), why: format!("finishing a recovery: {error}"), remedy }
    })
}

/// Refuses a directory with unknown files: it is probably a wrong path, and nothing may be written there.
fn refuse_foreign(dir: &Path) -> Result<(), Error> {
    let Ok(entries) = dir.read_dir() else {
        // The directory does not exist or cannot be read. Formatting it later reports any error.
        return Ok(());
    };
    let names = entries.filter_map(|entry| entry.ok().map(|entry| entry.file_name()));
    let ours = [LOG, CHECKPOINTS, RECOVERING, BEFORE_RECOVERY, COPY_MARK, LOST_AND_FOUND];
    let own = |name: &OsString| {
        ours.iter().any(|our| name == our)
            || name
                .to_str()
                .is_some_and(|name| [DIVERGED, RETIRED, HIDDEN].iter().any(|our| name.starts_with(our)))
    };
    let foreign = names.filter(|name| !own(name)).min();
    match foreign {
        None => Ok(()),
        Some(found) => {
            Err(Error::Foreign { dir: dir.to_owned(), found: found.to_string_lossy().into_owned() })
        }
    }
}

/// Refuses a data directory with the data of a node or unknown files. Blocks.
///
/// # Errors
/// [`Error::Foreign`], [`Error::Backup`], and [`Error::Checkpoint`] if a recovery cannot be finished.
pub(crate) fn check_unused(config: &Config) -> Result<(), Error> {
    refuse_foreign(&config.data_dir)?;
    finish_recovery(config)?;
    check_no_node(config)
}

/// Refuses a data directory with the data of a node. Blocks.
///
/// # Errors
/// [`Error::Backup`] if the directory holds a log or checkpoints.
pub(crate) fn check_no_node(config: &Config) -> Result<(), Error> {
    let dir = &config.data_dir;
    let used = |name: &&str| dir.join(name).read_dir().is_ok_and(|mut files| files.next().is_some());
    match [LOG, CHECKPOINTS].iter().find(|name| used(name)) {
        None => Ok(()),
        Some(_) => Err(Error::Backup {
            what: format!("{} holds a node's disk", dir.display()),
            remedy: "a backup is restored into an empty data directory: stop that node and move its files away if they \
            are not needed there",
        }),
    }
}

/// Moves a diverged state aside for analysis. Only the last one is kept. The remains of an unfinished rebuild are removed.
fn set_aside(config: &Config, diverged: &DivergenceMark) -> io::Result<()> {
    let checkpoints = checkpoint_dir(config);
    let aside = config.data_dir.join(format!("{DIVERGED}{}", diverged.index.0));
    if aside.try_exists()? {
        return if checkpoints.try_exists()? { fs::remove_dir_all(&checkpoints) } else { Ok(()) };
    }
    for entry in fs::read_dir(&config.data_dir)? {
        let path = entry?.path();
        if path.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with(DIVERGED)) {
            fs::remove_dir_all(&path)?;
        }
    }
    if checkpoints.try_exists()? {
        fs::rename(&checkpoints, &aside)?;
    } else {
        fs::create_dir(&aside)?;
    }
    File::open(&config.data_dir)?.sync_all()
}

/// Opens the directory; `None` if it is empty. Blocks.
///
/// # Errors
/// Every error that makes this disk unusable.
pub(crate) fn open(config: &Config, counters: &Arc<Counters>) -> Result<Option<Disk>, Error> {
    refuse_foreign(&config.data_dir)?;
    finish_recovery(config)?;
    let checkpoints = checkpoint_dir(config);
    let mut log = quartet_raft_log::Config::new(log_dir(config));
    let memory = MemoryShares::of(config);
    (log.memtable_bytes, log.tail_bytes, log.queue_bytes) =
        (memory.log_memtable, memory.log_tail, memory.log_queue);
    let OpenedLog { identity, log } = match quartet_raft_log::open(&log) {
        Ok(opened) => opened,
        Err(quartet_raft_log::Error::NotFormatted { .. }) => {
            // The log is gone but the state is not. The node must not start with an empty log under its old identity.
            if checkpoints.read_dir().is_ok_and(|mut files| files.next().is_some()) {
                let why = "there are checkpoints but no raft log beside them".to_owned();
                return Err(Error::DamagedCheckpoint { path: checkpoints, why });
            }
            return Ok(None);
        }
        Err(error) => return Err(error.into()),
    };
    let diverged = DivergenceMark::read(&log)?;
    if let Some(diverged) = &diverged {
        set_aside(config, diverged).map_err(|error| {
            let (why, remedy) =
                (format!("setting it aside: {error}"), "check the disk and start this node again");
            Error::Checkpoint { path: checkpoints.clone(), why, remedy }
        })?;
    }
    let verify = config.verify_checkpoints;
    let (checkpoints, mut applier) =
        Checkpoints::open(&checkpoints, identity.cluster_id, Arc::clone(counters), verify, memory)?;
    applier.message_memory = memory.messages;
    applier.poisoned = Arc::new(log.poisoned()?.into_iter().collect());
    let topic = |hook: &Option<String>| hook.as_deref().map(Arc::from);
    applier.hooks = TestHooks {
        panic_on_topic: topic(&config.panic_on_topic),
        diverge_on_topic: topic(&config.diverge_on_topic),
        fault_on_topic: topic(&config.fault_on_topic),
    };
    Ok(Some(Disk { identity, log, checkpoints, applier, diverged }))
}

/// The range of indexes that the Raft log covers.
pub(crate) struct Reach {
    /// The last purged entry.
    pub(crate) purged: Option<u64>,
    /// The last entry, even if it was purged.
    pub(crate) last: Option<u64>,
}

impl Disk {
    /// Returns the log's range. Fails if entries are missing between the checkpoint and the start of the log, unless the state is to be
    /// rebuilt anyway.
    pub(crate) async fn check_reach(&mut self) -> Result<Reach, Error> {
        let state = self.log.get_log_state().await.map_err(|error| Error::Raft { why: error.to_string() })?;
        let purged = state.last_purged_log_id.map(|purged| purged.index);
        let reach = Reach { purged, last: state.last_log_id.map(|last| last.index) };
        if self.diverged.is_some() {
            return Ok(reach);
        }
        let applied = self.applier.last_applied.map(|last| last.index);
        match purged {
            Some(purged) if applied.is_none_or(|applied| applied < purged) => {
                Err(Error::Hole { checkpoint: applied.unwrap_or(0), first: purged + 1 })
            }
            Some(_) | None => Ok(reach),
        }
    }
}
