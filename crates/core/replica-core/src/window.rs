//! The send window: this node's commands get sequence numbers here, and are kept for resending until they are applied.
//!
//! ```text
//!   numbers   1 … applied | applied+1 … sent | sent+1 … last
//!                done     |  sent, in doubt  |  not yet sent
//!                         ◄───── rewind ─────┘
//! ```
//!
//! A timeout does not show whether a proposal was committed. Retrying without a sequence number could duplicate a command, and not retrying
//! could lose it. So a command is kept until this node applies it from its own log, even if its connection has ended. No answer of the
//! leader counts as proof. Once the node is declared down, its pending commands can never be applied, so the window drops them and the
//! numbering starts again.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::CommandNumber;
use quartet_codec::batch::NumberedCommands;

use crate::{EstimatedCommands, Moment, Notice, Output, Parcel, Urgency, WindowCost};

/// The transfer time allowed per byte before a command counts as stalled, equal to 4 Mbit/s. A large command needs this time to travel to
/// the leader, and back in its log entry. On a thinner line it needs the reports of `slow_lines.rs`.
const BYTE_TIME: Duration = Duration::from_micros(2);

/// Numbers this node's commands, and keeps them for resending until they are applied.
#[derive(Debug, Default)]
pub(crate) struct Window {
    applied: u64,
    sent: u64,
    last: u64,
    /// When a command was last applied, or was added to an empty window. Stalls are measured from this time.
    progressed_at: Moment,
    /// When the bytes of a large message that these commands wait for were last seen to move.
    bytes_moved_at: Moment,
    /// When the node last began to resend its unapplied commands. The timeout for the next resend starts no earlier than this.
    rewound: Moment,
    /// The sequence number and arrival time of the command that is being timed for the latency metric. Timing one at a time keeps the cost
    /// constant.
    timed: Option<(u64, Moment)>,
    segments: VecDeque<(EstimatedCommands, WindowCost)>,
    bytes: usize,
    /// A message with very many subscribers is queued for them over several log entries. Until that is done, one of its receivers still
    /// counts as in flight, which delays the next such message but no smaller command. This is 1 during that time, and otherwise 0.
    withheld: u64,
}

/// The sequence number of the last command in `segment`.
fn last_number_of(segment: &EstimatedCommands) -> u64 {
    segment.numbered.first.0 + u64::from(segment.numbered.count) - 1
}

impl Window {
    /// Adds a batch of commands to the window, and assigns them the next sequence numbers.
    pub(crate) fn push(&mut self, now: Moment, parcel: Parcel) {
        let Parcel { origin, count, commands, cost, steps, urgency, since, has_large_command: _ } = parcel;
        if self.last <= self.applied {
            self.progressed_at = now;
        }
        let first = CommandNumber(self.last + 1);
        if urgency != Urgency::Unawaited {
            self.timed.get_or_insert((first.0, since));
        }
        self.last += u64::from(count);
        self.bytes += commands.len();
        let numbered = NumberedCommands { origin, first, count, commands: commands.freeze() };
        self.segments.push_back((EstimatedCommands { numbered, steps, urgency }, cost));
    }

    pub(crate) fn has_unsent(&self) -> bool {
        self.sent < self.last
    }

    /// Returns the next batch of commands to send to the leader, and marks them as sent. `None` if all commands were sent.
    pub(crate) fn take_unsent(&mut self) -> Option<EstimatedCommands> {
        let at = self.segments.partition_point(|(segment, _)| last_number_of(segment) <= self.sent);
        let (segment, _) = self.segments.get(at)?;
        let numbered = segment.numbered.starting_at(CommandNumber(self.sent + 1));
        let unsent = EstimatedCommands { numbered, ..*segment };
        self.sent = last_number_of(&unsent);
        Some(unsent)
    }

    /// Marks all unapplied commands as unsent, so that a new stream to the leader resends them. Returns whether any had already been sent.
    pub(crate) fn rewind(&mut self, now: Moment) -> bool {
        self.rewound = now;
        let had_sent = self.sent > self.applied;
        self.sent = self.applied;
        had_sent
    }

    /// Drops the commands up to the sequence number `applied`, which need no resending. Frees their capacity for new
    /// commands.
    pub(crate) fn drop_applied(
        &mut self,
        now: Moment,
        CommandNumber(applied): CommandNumber,
        is_broadcasting: bool,
        outputs: &mut Vec<Output>,
    ) {
        if !is_broadcasting && self.withheld > 0 {
            outputs.push(Output::Free(self.drop_up_to(0)));
        }
        if applied <= self.applied {
            return;
        }
        self.applied = applied;
        self.sent = self.sent.max(applied);
        self.progressed_at = now;
        if let Some((_, since)) = self.timed.take_if(|(number, _)| *number <= applied) {
            outputs.push(Output::Notice(Notice::CommandTook(now - since)));
        }
        let mut freed = self.drop_up_to(applied);
        self.withheld = u64::from(is_broadcasting && freed.receivers > 0);
        freed.receivers -= self.withheld;
        outputs.push(Output::Free(freed));
    }

    /// Drops all commands, and restarts the numbering at 1. Returns the capacity that the commands occupied.
    pub(crate) fn clear_and_restart_numbering(&mut self) -> WindowCost {
        core::mem::take(self).drop_up_to(u64::MAX)
    }

    fn drop_up_to(&mut self, number: u64) -> WindowCost {
        let mut freed =
            WindowCost { receivers: core::mem::take(&mut self.withheld), ..WindowCost::default() };
        while let Some((segment, cost)) =
            self.segments.pop_front_if(|(segment, _)| last_number_of(segment) <= number)
        {
            self.bytes -= segment.numbered.commands.len();
            freed += cost;
        }
        freed
    }

    /// The sequence number of this node's newest command.
    pub(crate) fn last_number(&self) -> CommandNumber {
        CommandNumber(self.last)
    }

    /// The sequence number up to which this node's own commands are applied.
    pub(crate) fn applied_number(&self) -> CommandNumber {
        CommandNumber(self.applied)
    }

    /// The start of the timeout after which sent commands are presumed lost and sent again. Progress or a resend restarts it. `None` if no
    /// sent command is waiting to be applied.
    pub(crate) fn stall_timer_start(&self) -> Option<Moment> {
        if self.sent <= self.applied {
            return None;
        }
        let expected_at = self.progressed_at.max(self.rewound) + self.oldest_segment_transfer_allowance();
        Some(expected_at.max(self.bytes_moved_at))
    }

    /// How long commands have been waiting without any being applied. Resending does not reset this time.
    pub(crate) fn time_without_progress(&self, now: Moment) -> Duration {
        if self.last > self.applied {
            now - (self.progressed_at + self.oldest_segment_transfer_allowance())
        } else {
            Duration::ZERO
        }
    }

    /// How long commands have been waiting while none was applied and no bytes of a large message moved.
    pub(crate) fn time_without_apply_or_transfer(&self, now: Moment) -> Duration {
        self.time_without_progress(now).min(now - self.bytes_moved_at)
    }

    pub(crate) fn note_transfer_progress(&mut self, now: Moment) {
        self.bytes_moved_at = now;
    }

    fn oldest_segment_transfer_allowance(&self) -> Duration {
        let bytes = self.segments.front().map_or(0, |(first, _)| first.numbered.commands.len());
        BYTE_TIME * u32::try_from(bytes).unwrap_or(u32::MAX)
    }

    /// The number of commands in the window, and their bytes.
    pub(crate) fn command_and_byte_counts(&self) -> (u64, u64) {
        (self.last.saturating_sub(self.applied), self.bytes as u64)
    }
}
