//! A node's side of backlogs, the parts of queues and streams that are on disk.
//!
//! ```text
//!   apply ─► BacklogBuffer ─► checkpoint ─► pieces and messages on disk ─► Sweep: what is still needed
//!                  └───────────────┬──────────────────┘
//!                       the leader reads (`BacklogRead`) ─► Refill, History or PublishDue ─► apply
//! ```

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
use due::DueTurn;
pub use history::Search;
use history::Searches;
use refills::Refills;
pub use source::{BacklogSource, Piece};
pub use sweep::{LiveMessages, Sweep};

/// What was read and is not applied after this time is read again.
const AGAIN: Duration = Duration::from_secs(1);

/// What `apply` needs from disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BacklogRead {
    /// The next items of queues.
    Items(Vec<RefillRequest>),
    /// Messages of a stream for one reader.
    History(Box<Search>),
    /// Messages that have to be published.
    Due(Vec<DueMessage>),
}

/// The result of a [`BacklogRead`].
#[derive(Debug)]
pub enum BacklogFind {
    /// Items that were read to refill queues.
    Items(Refill),
    /// History that was read from a stream.
    History(Box<Search>, History),
    /// Messages that were read because they are due.
    Due(PublishDue),
}

impl BacklogRead {
    /// Performs the read. The source may block.
    ///
    /// # Errors
    /// Those of the source.
    pub fn run<S: BacklogSource>(self, source: &mut S) -> Result<BacklogFind, S::Error> {
        Ok(match self {
            Self::Items(requests) => {
                let parts = requests.into_iter().map(|request| refills::read_part(request, source));
                let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
                parts.retain(|part| !part.items.is_empty());
                BacklogFind::Items(Refill { parts })
            }
            Self::History(mut search) => {
                search.run(source).map(|history| BacklogFind::History(search, history))?
            }
            Self::Due(due) => BacklogFind::Due(due::read_due(due, source)?),
        })
    }
}

/// Whether the state waits for a leader to read something.
#[must_use]
pub fn is_awaited(broker: &Broker) -> bool {
    broker.disk_reads().refill_requests(None).next().is_some()
        || broker.disk_reads().history_requests(None).next().is_some()
        || broker.disk_reads().due_messages().next().is_some()
}

/// The reads that a leader has under way.
#[derive(Debug, Default)]
pub struct BacklogReads {
    refills: Refills,
    searches: Searches,
    due: DueTurn,
}

impl BacklogReads {
    /// What has to be read after an entry.
    pub fn follow(&mut self, now: Moment, broker: &Broker) -> impl Iterator<Item = BacklogRead> + use<> {
        let (items, due) = (self.refills.follow(now, broker), self.due.follow(now, broker));
        let whole = [
            (!items.is_empty()).then_some(BacklogRead::Items(items)),
            (!due.is_empty()).then_some(BacklogRead::Due(due)),
        ];
        whole
            .into_iter()
            .flatten()
            .chain(self.searches.follow(now, broker).into_iter().map(Box::new).map(BacklogRead::History))
    }

    /// A read has ended. Returns the command to propose.
    pub fn found(&mut self, now: Moment, find: BacklogFind) -> ClusterCommand {
        match find {
            BacklogFind::Items(refill) => ClusterCommand::Refill(refill),
            BacklogFind::History(search, history) => {
                self.searches.ended(now, search, &history);
                ClusterCommand::History(history)
            }
            BacklogFind::Due(command) => {
                self.due.read(now, &command);
                ClusterCommand::PublishDue(command)
            }
        }
    }
}
