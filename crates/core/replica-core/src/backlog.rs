//! Buffers, reads and garbage-collects *backlogs*: the parts of queues and streams that are on disk.
//!
//! A backlog is a sequence of *items*, each of which refers to a message. A *piece* is a run of consecutive items that is stored as one
//! row. `apply` never reads the disk, so the leader reads what the state needs and proposes the result as a command.
//!
//! ```text
//!   apply ─► BacklogBuffer ─► checkpoint ─► pieces and messages on disk ─► Sweep: what is still needed
//!                  └───────────────┬──────────────────┘
//!                       the leader reads (`BacklogRead`) ─► Refill, History or PublishDue ─► apply
//! ```
//!
//! `apply` could read the items itself, but then one slow disk would stop every client. The leader proposes them and not the reader's node,
//! because a shared subscription has no one reader, and the leader's proposals take no hop. No id or position is used twice, so what is
//! stored never changes. It is the same on all nodes, except for the boundaries of rows and files.

mod buffer;
mod due;
mod history;
mod refills;
mod source;
mod sweep;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{Broker, ClusterCommand, DueMessage, History, PublishDue, Refill, RefillRequest};

use crate::Moment;
pub use buffer::{BacklogBuffer, UnwrittenBacklog, UnwrittenMessage};
use due::DueRead;
pub use history::Search;
use history::Searches;
use refills::Refills;
pub use source::{BacklogSource, Piece};
pub use sweep::{LiveMessages, Sweep};

/// The leader repeats a disk read if the command with its result is not applied within this time.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A disk read that the leader performs on behalf of `apply`, which does no I/O itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BacklogRead {
    /// Read the next items of queues whose in-memory part is running low.
    Items(Vec<RefillRequest>),
    /// Search a stream for the messages that one reader has asked for.
    History(Box<Search>),
    /// Read the delayed messages and dead letters that are due to be published.
    Due(Vec<DueMessage>),
}

/// The result of a [`BacklogRead`].
#[derive(Debug)]
pub enum BacklogReadResult {
    /// The next items of queues, read from disk to be loaded into memory.
    Items(Refill),
    /// One step of a search through a stream's stored messages has finished. Holds the search, so that it can continue, and the messages
    /// found.
    History(Box<Search>, History),
    /// Delayed messages and dead letters that are due to be published.
    Due(PublishDue),
}

impl BacklogRead {
    /// Performs the read. The source may block.
    ///
    /// # Errors
    /// Returns the source's error if the disk fails or stored data is malformed.
    pub fn read_from<S: BacklogSource>(self, source: &mut S) -> Result<BacklogReadResult, S::Error> {
        Ok(match self {
            Self::Items(requests) => {
                let parts = requests.into_iter().map(|request| refills::read_part(request, source));
                let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
                parts.retain(|part| !part.items.is_empty());
                BacklogReadResult::Items(Refill { parts })
            }
            Self::History(mut search) => {
                let history = search.run(source)?;
                BacklogReadResult::History(search, history)
            }
            Self::Due(due) => BacklogReadResult::Due(due::read_due(due, source)?),
        })
    }
}

/// Whether the replicated state is waiting for the leader to read queue items, stream history or due messages from disk.
#[must_use]
pub fn awaits_disk_read(broker: &Broker) -> bool {
    broker.disk_reads().refill_requests(None).next().is_some()
        || broker.disk_reads().history_requests(None).next().is_some()
        || broker.disk_reads().due_messages().next().is_some()
}

/// Tracks the leader's disk reads that are in progress, so that no read is started twice.
#[derive(Debug, Default)]
pub struct BacklogReads {
    refills: Refills,
    searches: Searches,
    due: DueRead,
}

impl BacklogReads {
    /// Returns the disk reads to start now. Called after each applied entry.
    pub fn take_reads_to_start(&mut self, now: Moment, broker: &Broker) -> Vec<BacklogRead> {
        let mut reads = Vec::new();
        let items = self.refills.next_reads(now, broker);
        if !items.is_empty() {
            reads.push(BacklogRead::Items(items));
        }
        let due = self.due.next_reads(now, broker);
        if !due.is_empty() {
            reads.push(BacklogRead::Due(due));
        }
        for search in self.searches.next_reads(now, broker) {
            reads.push(BacklogRead::History(Box::new(search)));
        }
        reads
    }

    /// Records that a disk read has finished. Returns the command that carries its result into the log.
    pub fn finish_read(&mut self, now: Moment, result: BacklogReadResult) -> ClusterCommand {
        match result {
            BacklogReadResult::Items(refill) => ClusterCommand::Refill(refill),
            BacklogReadResult::History(search, history) => {
                self.searches.finish_step(now, search, &history);
                ClusterCommand::History(history)
            }
            BacklogReadResult::Due(command) => {
                self.due.finish_read(now, &command);
                ClusterCommand::PublishDue(command)
            }
        }
    }
}
