//! Background maintenance of a running node's disk: freeing space, finding damage, and repairing it.
//!
//! ```text
//!   a new checkpoint ─► sweep: dead pieces and files go ─► compaction, if much was deleted
//!   a start, and once a day ─► scrub: every file is read ─► damage ─► repair
//!   a removed tenant, a purge ─► erasure: no file keeps a deleted message
//! ```
//!
//! Sweeps, compactions and scrubs run on one thread at a time, which then pauses nine times as long as it has worked.

pub(crate) mod erasure;
pub(crate) mod purged_log;
pub(crate) mod repair;
mod rewrite;
mod scrub;
mod sweep;

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use quartet_broker::Statistics;

use crate::Error;
use crate::disk::blocking;
use crate::disk::checkpoint::Database;
use crate::formed::Formed;
use crate::tick::tick;
use scrub::Scrub;
use sweep::Swept;

/// How often to check whether maintenance is due.
const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a maintenance round, as a multiple of the round's duration. `REST` applies if queues have shrunk since the last sweep,
/// and `LONG_REST` otherwise.
const REST: u32 = 9;
const LONG_REST: u32 = 30;

/// The maximum pause between rounds when queues have shrunk, so that their disk space is freed within a minute.
const LONGEST_REST: Duration = Duration::from_secs(30);

/// The pause after maintenance has failed. A full disk may have free space again by then.
const AFTER_FAILURE: Duration = Duration::from_secs(10);

/// The progress of background maintenance on one checkpoint database.
struct Maintenance {
    database: Weak<Database>,
    /// The checkpoint index at the last round, and the number of damaged files that no peer could supply then. A change in either calls for
    /// a new round.
    seen: Option<(Option<u64>, usize)>,
    /// When the last round ended, and how long it took.
    last: (Instant, Duration),
    /// Whether the last round has left work undone.
    is_unfinished: bool,
    /// The peaks since the last round, used to detect shrinking: queued messages, queued and retained bytes, and bytes in streams.
    highest: (u64, u64, u64),
    swept: Option<Swept>,
    scrub: Scrub,
}

/// Runs disk maintenance periodically until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    let mut maintenance = Maintenance::of(Weak::new());
    while formed.shutdown.stopping.run_until_cancelled(tick(INTERVAL)).await.is_some() {
        let Some(database) = formed.checkpoints.database() else { continue };
        if !Weak::ptr_eq(&maintenance.database, &Arc::downgrade(&database)) {
            maintenance = Maintenance::of(Arc::downgrade(&database));
        }
        let is_due = maintenance.poll_due(&formed, &database);
        if !is_due && !maintenance.scrub.is_due() && !formed.checkpoints.has_reception() {
            continue;
        }
        let (working, worked_on) = (Arc::clone(&formed), Arc::clone(&database));
        let work = blocking(move || (maintenance.work(&working, &worked_on, is_due), maintenance));
        let Some(Ok((worked, back))) = formed.shutdown.stopping.run_until_cancelled(work).await else {
            if formed.shutdown.stopping.is_cancelled() {
                return database.end_compactions();
            }
            return formed
                .shutdown
                .fail(Error::Raft { why: "the sweep of backlogs has panicked".to_owned() });
        };
        maintenance = back;
        let is_current = formed.checkpoints.database().is_some_and(|now| Arc::ptr_eq(&now, &database));
        drop(database);
        match worked {
            // Ignore the error if the node is stopping, or if a snapshot has replaced the database and removed its files.
            Err(_) if !is_current || formed.shutdown.is_over() => {}
            Err(error @ Error::DamagedCheckpoint { .. }) => formed.shutdown.fail(error),
            Err(error) => {
                tracing::warn!("reclaiming disk space failed and will be retried: {error}");
                formed.shutdown.stopping.run_until_cancelled(tokio::time::sleep(AFTER_FAILURE)).await;
            }
            Ok(()) => {}
        }
    }
}

fn sizes(formed: &Formed) -> (Statistics, u64) {
    let broker = &formed.applier.lock().broker;
    (broker.statistics(), broker.ledger().disk_bytes_outside_queues())
}

impl Maintenance {
    fn of(database: Weak<Database>) -> Self {
        let last = (Instant::now(), Duration::ZERO);
        Self {
            database,
            seen: None,
            last,
            is_unfinished: false,
            highest: (0, 0, 0),
            swept: None,
            scrub: Scrub::new(),
        }
    }

    fn news(formed: &Formed, database: &Database) -> Option<(Option<u64>, usize)> {
        Some((formed.checkpoints.index(), database.files.damage.unsupplied().len()))
    }

    /// Whether it is time for another round of sweeping and compacting.
    fn poll_due(&mut self, formed: &Formed, database: &Database) -> bool {
        if self.seen == Self::news(formed, database) && !self.is_unfinished {
            return false;
        }
        let (now, collected) = sizes(formed);
        let (messages, bytes) = (now.waiting, now.queued_bytes + now.retained_bytes);
        // Streams count as shrunk only after losing an eighth: a full stream shrinks a little all the time, and each sweep reads all of its
        // items.
        let has_shrunk = messages < self.highest.0
            || bytes < self.highest.1
            || messages + collected == 0
            || collected < self.highest.2 / 8 * 7;
        self.highest =
            (messages.max(self.highest.0), bytes.max(self.highest.1), collected.max(self.highest.2));
        let (ended, took) = self.last;
        let rest =
            if has_shrunk || self.is_unfinished { LONGEST_REST.min(took * REST) } else { took * LONG_REST };
        ended.elapsed() >= rest
    }

    /// Cleans up abandoned snapshot transfers, sweeps and compacts if that is due, and advances the scrub. Blocks the thread.
    fn work(&mut self, formed: &Formed, database: &Database, is_due: bool) -> Result<(), Error> {
        formed.checkpoints.tidy_reception()?;
        if is_due {
            let begun = Instant::now();
            self.is_unfinished = true;
            let done = self.round(formed, database);
            self.last = (Instant::now(), begun.elapsed());
            self.is_unfinished = !done?;
        }
        self.scrub.step(&database.files, self.swept.as_ref());
        Ok(())
    }

    /// Sweeps and compacts. Returns whether nothing is left to do. Blocks.
    fn round(&mut self, formed: &Formed, database: &Database) -> Result<bool, Error> {
        let (news, (live, collected)) = (Self::news(formed, database), sizes(formed));
        self.highest = (live.waiting, live.queued_bytes + live.retained_bytes, collected);
        let is_new = self.seen != news || self.swept.as_ref().is_some_and(|swept| !swept.is_complete);
        if is_new {
            self.swept = None;
            if database.has_backlog()
                || !database.files.is_checked()
                || !database.files.damage.all().is_empty()
            {
                let measured = |measure| *formed.backlog_measure.lock() = Some(measure);
                self.swept = Some(sweep::run(database, &|| formed.shutdown.is_over(), measured)?);
            }
            self.seen = news;
        }
        let families = database.wasteful_families(&live);
        if !families.is_empty() && database.is_held() {
            return Ok(false);
        }
        families.into_iter().try_for_each(|family| database.compact(family))?;
        Ok(self.swept.as_ref().is_none_or(|swept| swept.is_complete))
    }
}
