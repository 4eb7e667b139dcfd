//! What a node knows about one link, for metrics, alarms and operators' commands.

use std::time::Duration;

use quartet_broker::LinkView;
use quartet_link::Losses;
use quartet_link_runner::{ProgressReport, RunnerState};

/// The figures that this node has about one link (a bridge to another system).
pub struct LinkReport {
    /// The link in the replicated state.
    pub view: LinkView,
    /// The age of the oldest waiting message.
    pub oldest: Option<Duration>,
    /// The progress of the link's task. `None` unless this node runs the link.
    pub progress: Option<ProgressReport>,
    /// The messages that the link's external target or source has lost.
    pub losses: Losses,
    /// The side queues that have messages, each with the name of its tenant.
    pub side_queues: Vec<(String, Self)>,
}

impl LinkReport {
    /// Adds the figures of a side queue to those of its link.
    pub fn add_side_queue(&mut self, tenant: String, side: Self) {
        self.view.waiting_bytes += side.view.waiting_bytes;
        self.view.overflowed += side.view.overflowed;
        self.view.expired += side.view.expired;
        self.oldest = self.oldest.max(side.oldest);
        self.losses = std::mem::take(&mut self.losses).plus(&side.losses);
        self.side_queues.extend((side.waiting() > 0).then_some((tenant, side)));
    }

    /// Whether this node runs the link or side queue, and fails.
    pub fn fails(&self) -> bool {
        self.progress.as_ref().is_some_and(|progress| progress.state == RunnerState::Failing)
    }

    /// The number of messages that the link has yet to carry: queued, in flight, in side queues, or unread in its stream or in Kafka. Only the node that runs
    /// the link knows the Kafka lag.
    pub fn waiting(&self) -> u64 {
        self.view.queued
            + self.view.inflight
            + self.view.unread
            + self.side_queues.iter().map(|(_, side)| side.waiting()).sum::<u64>()
            + self.progress.as_ref().map_or(0, |progress| progress.lag.records)
    }
}
