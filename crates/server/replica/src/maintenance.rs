//! The work in the background on a running node's disk: giving space back, finding damage, and repairing it.
//!
//! ```text
//!   a new checkpoint ─► sweep: dead pieces and files go ─► compaction, if much was deleted
//!   a start, and once a day ─► scrub: every file is read ─► damage ─► repair
//! ```
//!
//! One thread at a time does the first two lines, and rests nine times as long as it has worked.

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

/// The interval of the look for work.
const INTERVAL: Duration = Duration::from_secs(1);

/// The rest after work, as a multiple of it: when queues have shrunk since the last sweep, and when they have not.
const REST: u32 = 9;
const LONG_REST: u32 = 30;

/// The longest rest when queues have shrunk: their disk is to be back within a minute.
const LONGEST_REST: Duration = Duration::from_secs(30);

/// The rest after a failure. A full disk may have room again by then.
const AFTER_FAILURE: Duration = Duration::from_secs(10);

/// The work on one database.
struct Maintenance {
    database: Weak<Database>,
    /// The checkpoint of the last round, and the number of damaged files that no peer had then.
    seen: Option<(Option<u64>, usize)>,
    /// When the last round ended, and how long it took.
    last: (Instant, Duration),
    /// Whether the last round has left work undone.
    is_unfinished: bool,
    /// The most messages and bytes that have waited since then, and the most bytes of streams.
    highest: (u64, u64, u64),
    swept: Option<Swept>,
    scrub: Scrub,
}

/// Runs until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    let mut maintenance = Maintenance::of(Weak::new());
    while formed.shutdown.stopping.run_until_cancelled(tick(INTERVAL)).await.is_some() {
        let Some(database) = formed.checkpoints.database() else { continue };
        if !Weak::ptr_eq(&maintenance.database, &Arc::downgrade(&database)) {
            maintenance = Maintenance::of(Arc::downgrade(&database));
        }
        let is_due = maintenance.is_due(&formed, &database);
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
            // A snapshot has replaced the database, and removed its files.
            Err(_) if !is_current || formed.shutdown.is_over() => {}
            Err(error @ Error::Checkpoint { remedy: crate::error::REBUILD, .. }) => {
                formed.shutdown.fail(error)
            }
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
    (broker.statistics(), broker.ledger().collected_bytes())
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

    /// Whether a round is due.
    fn is_due(&mut self, formed: &Formed, database: &Database) -> bool {
        if self.seen == Self::news(formed, database) && !self.is_unfinished {
            return false;
        }
        let (now, collected) = sizes(formed);
        let (messages, bytes) = (now.waiting, now.queued_bytes + now.retained_bytes);
        // A full stream shrinks a little all the time, and each sweep reads all of its items.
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

    /// Blocks.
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
