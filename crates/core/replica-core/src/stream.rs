//! This node's stream of proposals to the leader. There is one at a time, and it starts after the last applied command.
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
use core::iter::from_fn;
use core::time::Duration;

use bytes::Bytes;
use quartet_broker::NodeId;
use quartet_codec::batch::NumberedCommands;

use crate::cluster_queue::ClusterQueue;
use crate::window::Window;
use crate::{Moment, Notice, Output};

/// The stream starts again if sent commands are not applied for this long. It is longer than a stalled fsync or a failover, since sending
/// again only makes the log longer.
const STALL: Duration = Duration::from_secs(2);

/// The longest stall timeout, reached after several stalls in a row.
const LONGEST_STALL: Duration = Duration::from_secs(16);

/// The wait between two attempts. It is doubled up to the maximum.
const SHORTEST_BACKOFF: Duration = Duration::from_millis(20);
const LONGEST_BACKOFF: Duration = Duration::from_millis(500);

/// Bytes of each kind of commands in one message. A single command or segment may be larger.
const MESSAGE_BYTES: usize = 256 << 10;

/// One message of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposals {
    /// Encoded commands of the cluster.
    pub cluster: Vec<Bytes>,
    /// Commands of connections.
    pub segments: Vec<PricedCommands>,
}

/// Commands with the work of applying them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PricedCommands {
    /// The commands.
    pub numbered: NumberedCommands,
    /// The steps of applying the commands, as their node has counted them. Nodes before 0.5.0 do not count them.
    pub steps: Option<u64>,
}

impl Proposals {
    /// Takes the next message; `None` if everything was sent.
    pub(crate) fn take(cluster: &mut ClusterQueue, window: &mut Window) -> Option<Self> {
        let (mut plain, mut numbered) = (0, 0);
        let next_command = || {
            let command = cluster.pop(|command| plain == 0 || plain + command.len() <= MESSAGE_BYTES)?;
            plain += command.len();
            Some(command)
        };
        let next_segment = || {
            let segment = (numbered < MESSAGE_BYTES).then(|| window.take_unsent())??;
            numbered += segment.numbered.commands.len();
            Some(segment)
        };
        let message =
            Self { cluster: from_fn(next_command).collect(), segments: from_fn(next_segment).collect() };
        (!message.cluster.is_empty() || !message.segments.is_empty()).then_some(message)
    }
}

/// Why a stream to the same leader starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEnd {
    /// This node applied an entry with a gap.
    Gap,
    /// No command was applied for too long.
    Stall,
    /// The leader ended the stream, or the connection broke.
    Broken,
}

/// The stream to one leader in one term.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) leader: NodeId,
    /// When this node learnt of that leader.
    pub(crate) since: Moment,
    phase: Phase,
    backoff: Duration,
    stall: Duration,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Paused { until: Moment },
    Open { since: Moment },
}

impl Stream {
    pub(crate) fn to(leader: NodeId, since: Moment) -> Self {
        Self {
            leader,
            since,
            phase: Phase::Paused { until: Moment::START },
            backoff: SHORTEST_BACKOFF,
            stall: STALL,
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

    /// Opens the stream if its pause is over, and returns whether it did.
    pub(crate) fn open(&mut self, now: Moment) -> bool {
        let is_due = self.opens_at().is_some_and(|until| until <= now);
        if is_due {
            self.phase = Phase::Open { since: now };
        }
        is_due
    }

    pub(crate) fn has_stalled(&self, now: Moment, window: &Window) -> bool {
        window.stalled_since().is_some_and(|since| now - since > self.stall)
    }

    /// Ends the stream, if it is open.
    pub(crate) fn end(&mut self, now: Moment, why: StreamEnd, outputs: &mut Vec<Output>) {
        let Phase::Open { since } = self.phase else { return };
        if now - since > LONGEST_BACKOFF * 2 {
            self.backoff = SHORTEST_BACKOFF;
        }
        if why == StreamEnd::Stall {
            self.stall = (self.stall * 2).min(LONGEST_STALL);
        }
        self.phase = Phase::Paused { until: now + self.backoff };
        self.backoff = (self.backoff * 2).min(LONGEST_BACKOFF);
        outputs.extend([Output::CloseStream, Output::Notice(Notice::StreamEnded(why))]);
    }
}
