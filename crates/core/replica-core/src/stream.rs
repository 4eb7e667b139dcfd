//! This node's stream of proposals to the leader. Only one stream is open at a time, and a new stream starts at the first unapplied
//! command.
//!
//! ```text
//!            no leader known ◄───────────────────────────────┐
//!                 │ a leader is known                        │ another leader or term
//!                 ▼                                          │ the stream broke: the node does not lead, or an entry was refused
//!   rewind to the last applied ──► send new commands ────────┤ a gap was found in the log
//!                 ▲                                          │ no command was applied for too long
//!                 └──────────── wait a little ◄──────────────┘
//! ```
//!
//! Lost commands are sent again under their old numbers. No client is disconnected because of a lost command or a change of leader.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use quartet_broker::NodeId;
use quartet_codec::batch::NumberedCommands;

use crate::cluster_queue::ClusterQueue;
use crate::slow_lines::LineComparison;
use crate::window::Window;
use crate::{Moment, Notice, Output, Urgency};

/// The stream is restarted if no sent command is applied for this long. The timeout is longer than a slow fsync or a failover, because
/// resending in those cases would only add duplicates to the log.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest wait for a sent command to be applied before the stream is restarted. The wait doubles with each such restart, and is reset
/// when the leader or the term changes.
const MAX_STALL_TIMEOUT: Duration = Duration::from_secs(16);

/// The initial wait before the stream is reopened. The wait doubles with each failure, up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// The size limit of one message to the leader in bytes, applied separately to client commands and to all others. A single command or batch
/// may exceed it.
const MESSAGE_BYTES: usize = 256 << 10;

/// One message of a node's proposal stream to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposals {
    /// Encoded cluster commands, which belong to no connection and have no sequence number.
    pub cluster: Vec<Bytes>,
    /// The commands of client connections, in batches with consecutive sequence numbers.
    pub segments: Vec<EstimatedCommands>,
}

/// A batch of one node's commands, with an estimate of the work of applying them. The leader uses the estimate to limit the work per log
/// entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EstimatedCommands {
    /// The encoded commands and their sequence numbers.
    pub numbered: NumberedCommands,
    /// The sending node's estimate of the work of applying the commands: about one unit per command, and one per receiver of a message.
    pub steps: u64,
    /// The urgency of the most urgent command.
    pub urgency: Urgency,
}

impl Proposals {
    /// Builds the next message for the leader from the unsent commands. Returns `None` if there are none.
    pub(crate) fn take_unsent(cluster: &mut ClusterQueue, window: &mut Window) -> Option<Self> {
        let mut message = Self { cluster: Vec::new(), segments: Vec::new() };
        let mut cluster_bytes = 0;
        while let Some(command) =
            cluster.pop(|command| cluster_bytes == 0 || cluster_bytes + command.len() <= MESSAGE_BYTES)
        {
            cluster_bytes += command.len();
            message.cluster.push(command);
        }
        let mut segment_bytes = 0;
        while segment_bytes < MESSAGE_BYTES
            && let Some(segment) = window.take_unsent()
        {
            segment_bytes += segment.numbered.commands.len();
            message.segments.push(segment);
        }
        if message.cluster.is_empty() && message.segments.is_empty() { None } else { Some(message) }
    }
}

/// Why the proposal stream is restarted although the leader has not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEnd {
    /// An applied entry showed that one of this node's commands was lost: a command number is missing.
    Gap,
    /// No command was applied for too long.
    Stall,
    /// The leader ended the stream, or the connection broke.
    Broken,
}

/// The state of this node's proposal stream to one leader, in one term.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) leader: NodeId,
    /// When this node learnt of the current leader.
    pub(crate) since: Moment,
    pub(crate) comparison: LineComparison,
    phase: Phase,
    backoff: Duration,
    stall_timeout: Duration,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Paused { until: Moment },
    Open { since: Moment },
}

impl Stream {
    pub(crate) fn new(leader: NodeId, since: Moment) -> Self {
        Self {
            leader,
            since,
            comparison: LineComparison::default(),
            phase: Phase::Paused { until: Moment::START },
            backoff: MIN_BACKOFF,
            stall_timeout: STALL_TIMEOUT,
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.opens_at().is_none()
    }

    pub(crate) fn opens_at(&self) -> Option<Moment> {
        match self.phase {
            Phase::Paused { until } => Some(until),
            Phase::Open { .. } => None,
        }
    }

    /// Opens the stream if its backoff has elapsed. Returns whether this call opened it.
    pub(crate) fn open_if_due(&mut self, now: Moment) -> bool {
        let is_due = self.opens_at().is_some_and(|until| until <= now);
        if is_due {
            self.phase = Phase::Open { since: now };
        }
        is_due
    }

    pub(crate) fn has_stalled(&self, now: Moment, window: &Window) -> bool {
        window.stall_timer_start().is_some_and(|since| now - since > self.stall_timeout)
    }

    /// Closes the stream if it is open, and schedules its reopening after a backoff.
    pub(crate) fn close_and_back_off(&mut self, now: Moment, why: StreamEnd, outputs: &mut Vec<Output>) {
        let Phase::Open { since } = self.phase else { return };
        if now - since > MAX_BACKOFF * 2 {
            self.backoff = MIN_BACKOFF;
        }
        if why == StreamEnd::Stall {
            self.stall_timeout = (self.stall_timeout * 2).min(MAX_STALL_TIMEOUT);
        }
        self.phase = Phase::Paused { until: now + self.backoff };
        self.backoff = (self.backoff * 2).min(MAX_BACKOFF);
        outputs.extend([Output::CloseStream, Output::Notice(Notice::StreamEnded(why))]);
    }
}
