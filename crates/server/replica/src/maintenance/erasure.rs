//! Erases all deleted messages from this node's disk, each time that the state's count of erasures has risen.
//!
//! ```text
//!   seal the log ─► checkpoint ─► rewrite message files ─► compact the checkpoint ─► purge and erase the log ─► note the count
//! ```
//!
//! Each step is one that a node takes anyway, only sooner and more thoroughly. So a crash loses nothing, and the node begins again. The
//! count is noted beside the checkpoint, because one from a peer may bring deleted messages back.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use quartet_broker::LogIndex;
use quartet_replica_core::backlog::Sweep;

use crate::Error;
use crate::disk::backlog::{FilesWriter, MessageFile, MessageFiles};
use crate::disk::blocking;
use crate::disk::checkpoint::{Database, RowFamily};
use crate::formed::Formed;
use crate::tick::tick;

/// The file in the checkpoint's directory that has the count, as text.
const ERASED: &str = "ERASED";

/// How often the count is read. Erasures that are asked for within this time are made together.
const INTERVAL: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(200);

/// The pause after a message file, as a multiple of the time that it took. It leaves the disk and a core to the clients.
const REST: u32 = 3;

/// The pause between two erasures, as a multiple of the time that the first took, and its upper bound. A script that purges one device
/// after another thus causes few of them.
const REST_BETWEEN: u32 = 3;
const LONGEST_REST: Duration = Duration::from_secs(30);

const AFTER_FAILURE: Duration = Duration::from_secs(10);

/// How far a node has come in erasing deleted messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErasureStatus {
    /// The count of erasures up to which its disk is clean.
    pub finished: u32,
    /// What it does or waits for now. Empty between erasures.
    pub step: String,
}

pub(crate) fn status(formed: &Formed) -> ErasureStatus {
    let finished = formed.checkpoints.database().map_or(0, |database| noted_count(&database));
    ErasureStatus { finished, step: formed.erasing.step.lock().clone() }
}

fn noted_count(database: &Database) -> u32 {
    let text = fs::read_to_string(database.path().join(ERASED)).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

/// Makes each erasure that is asked for, until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    let work = async {
        loop {
            let wanted = formed.view.numbers.erasures.load(Ordering::Relaxed);
            // Meanwhile background work releases the messages of sessions that have just ended.
            tick(INTERVAL).await;
            if wanted == 0 || wanted <= status(&formed).finished {
                continue;
            }
            let begun = tokio::time::Instant::now();
            let (step, rest) = match erase(&formed, wanted).await {
                Ok(()) => {
                    tracing::info!(
                        "deleted messages were erased from this node's disk in {:.1} s",
                        begun.elapsed().as_secs_f32()
                    );
                    (String::new(), LONGEST_REST.min(begun.elapsed() * REST_BETWEEN))
                }
                Err(Error::Stopped) => return,
                Err(error) => {
                    tracing::warn!("erasing deleted messages failed and will be retried: {error}");
                    (format!("has failed, and tries again: {error}"), AFTER_FAILURE)
                }
            };
            *formed.erasing.step.lock() = step;
            tokio::time::sleep(rest).await;
        }
    };
    formed.shutdown.stopping.run_until_cancelled(work).await;
}

async fn erase(formed: &Arc<Formed>, count: u32) -> Result<(), Error> {
    let begin = |step: &str| step.clone_into(&mut formed.erasing.step.lock());
    begin("writes a checkpoint");
    let applied = formed.view.applied().0;
    let until = formed.log.seal().await?.max(applied);
    formed.view.wait_until_performed(LogIndex(until)).await;
    formed.checkpoint().await?;
    let database = formed.checkpoints.database().ok_or(Error::Stopped)?;

    begin("rewrites message files");
    erase_files(formed, &database).await?;

    begin("waits for a backup or a snapshot that is being read");
    while database.is_held() || formed.checkpoints.has_reception() {
        tick(POLL).await;
    }
    begin("compacts its checkpoint");
    for family in RowFamily::ALL {
        let database = Arc::clone(&database);
        blocking(move || database.compact(family)).await??;
    }

    begin("keeps its log for a member or a standby that lacks it");
    formed.erasing.until.store(until, Ordering::Relaxed);
    while formed.raft.metrics().borrow_watched().purged.is_none_or(|last| last.index < until) {
        tick(POLL).await;
    }
    begin("erases its log");
    loop {
        let log = formed.log.clone();
        if blocking(move || log.erase_purged(until + 1)).await?? {
            break;
        }
        tick(INTERVAL).await;
    }
    // A compaction ends early, and without an error, when the node stops.
    if formed.shutdown.is_over() {
        return Err(Error::Stopped);
    }
    let path = database.path().join(ERASED);
    fs::write(&path, format!("{count}\n")).map_err(|error| Error::Checkpoint {
        path,
        why: format!("writing it: {error}"),
        remedy: "check the disk",
    })
}

/// Rewrites each message file that has a message which the newest checkpoint does not need.
async fn erase_files(formed: &Arc<Formed>, database: &Arc<Database>) -> Result<(), Error> {
    let (marking, marked) = (Arc::clone(formed), Arc::clone(database));
    let mark = move || {
        let snapshot = marked.snapshot();
        let sweep = snapshot.mark(&[], &|| marking.shutdown.is_over(), |_, _| Ok(()))?;
        if sweep.missing_items() > 0 {
            return Err(marked.damaged(format!("{} items of backlogs have no piece", sweep.missing_items())));
        }
        Ok(Arc::new(DeadMessages { sweep, below: snapshot.next_message()? }))
    };
    let dead = blocking(mark).await??;
    let mut next = 0;
    // The sweep rewrites files too, so each is looked up when its turn comes.
    while let Some(file) = database.files.first_from(next).filter(|file| file.name.first < dead.below) {
        let (files, dead, end) = (Arc::clone(&database.files), Arc::clone(&dead), file.name.last + 1);
        let rewrite = move || {
            let begun = Instant::now();
            erase_file(&files, file, &dead).map(|is_clean| (is_clean, begun.elapsed()))
        };
        let (is_clean, took) = blocking(rewrite).await??;
        if is_clean {
            next = end;
        }
        tokio::time::sleep(took * REST).await;
    }
    Ok(())
}

/// The messages that one checkpoint does not need. No later one needs them again.
struct DeadMessages {
    sweep: Sweep,
    /// Messages from this number on are newer than that checkpoint.
    below: u64,
}

impl DeadMessages {
    fn contains(&self, number: u64) -> bool {
        number < self.below && !self.sweep.is_live(number)
    }
}

/// Replaces a file by one without dead messages, if it has any. Returns false if another task has replaced it meanwhile. Blocks.
fn erase_file(files: &Arc<MessageFiles>, file: Arc<MessageFile>, dead: &DeadMessages) -> Result<bool, Error> {
    if dead.sweep.are_all_live(file.numbers()) {
        return Ok(true);
    }
    let blocks = || file.blocks(0).map(|block| block.map_err(|damage| files.found(&file, damage)));
    let mut has_dead = false;
    for block in blocks() {
        has_dead = block?.messages().any(|(number, _)| dead.contains(number));
        if has_dead {
            break;
        }
    }
    if !has_dead {
        return Ok(true);
    }
    // One file, as in `rewrite.rs`: after a crash it replaces the old one whole.
    let mut writer = FilesWriter::new(files, u64::MAX);
    for block in blocks() {
        for (number, message) in block?.messages().filter(|(number, _)| !dead.contains(*number)) {
            writer.push(number, message)?;
        }
    }
    Ok(files.replace(&[file], writer.finish()?))
}
