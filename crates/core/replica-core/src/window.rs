//! The send window: the commands that this node has numbered and not yet applied.
//!
//! ```text
//!   numbers   1 … cursor | cursor+1 … sent  | sent+1 … last
//!              applied   |  sent, in doubt  |  not yet sent
//!                        ◄───── rewind ─────┘
//! ```
//!
//! A timeout does not show whether a proposal was committed. Retrying without a number could duplicate a command, and not retrying could
//! lose it. So a command is kept until this node applies it from its own log, even if its connection has ended. No answer of the leader
//! counts as proof. Numbers belong to a boot: when the boot ends, its commands can never be applied, and the window drops them.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::CommandNumber;
use quartet_codec::batch::NumberedCommands;

use crate::{EstimatedCommands, Moment, Notice, Output, Parcel, WindowCost};

/// The transfer time allowed per byte before a command counts as stalled, equal to 4 Mbit/s. A large command needs this time to travel to
/// the leader, and back in its log entry.
const BYTE_TIME: Duration = Duration::from_micros(2);

/// Numbers this node's commands, and keeps them for resending until they are applied.
#[derive(Debug, Default)]
pub(crate) struct Window {
    cursor: u64,
    sent: u64,
    last: u64,
    /// When a command was last applied, or was added to an empty window. Stalls are measured from this time.
    progressed_at: Moment,
    /// When the commands were last marked for sending again.
    rewound: Moment,
    /// The number and arrival time of the command whose latency is being sampled. Sampling one at a time keeps the cost constant.
    timed: Option<(u64, Moment)>,
    segments: VecDeque<(EstimatedCommands, WindowCost)>,
    bytes: usize,
    /// 1 while the state is still delivering a broadcast over several entries, and otherwise 0. This many receivers are not yet released to
    /// the outbox, which delays the next very large broadcast but no smaller command.
    withheld: u64,
}

fn last_of(EstimatedCommands { numbered, .. }: &EstimatedCommands) -> u64 {
    numbered.first.0 + u64::from(numbered.count) - 1
}

impl Window {
    /// Adds a batch of commands to the window, and assigns them the next sequence numbers.
    pub(crate) fn push(&mut self, now: Moment, parcel: Parcel) {
        let Parcel { origin, count, commands, cost, steps, since } = parcel;
        if self.last <= self.cursor {
            self.progressed_at = now;
        }
        let first = CommandNumber(self.last + 1);
        self.timed.get_or_insert((first.0, since));
        self.last += u64::from(count);
        self.bytes += commands.len();
        self.segments.push_back((
            EstimatedCommands {
                numbered: NumberedCommands { origin, first, count, commands: commands.freeze() },
                steps,
            },
            cost,
        ));
    }

    pub(crate) fn has_unsent(&self) -> bool {
        self.sent < self.last
    }

    /// Returns the next run of unsent commands, and marks them as sent. `None` if all commands were sent.
    pub(crate) fn take_unsent(&mut self) -> Option<EstimatedCommands> {
        let at = self.segments.partition_point(|(segment, _)| last_of(segment) <= self.sent);
        let (EstimatedCommands { numbered, steps }, _) = self.segments.get(at)?;
        let unsent =
            EstimatedCommands { numbered: numbered.starting_at(CommandNumber(self.sent + 1)), steps: *steps };
        self.sent = last_of(&unsent);
        Some(unsent)
    }

    /// Marks all unapplied commands as unsent. Returns whether any of them had already been sent.
    pub(crate) fn rewind(&mut self, now: Moment) -> bool {
        self.rewound = now;
        core::mem::replace(&mut self.sent, self.cursor) > self.cursor
    }

    /// Drops the commands up to `cursor`, which this node has applied, and releases their capacity.
    pub(crate) fn advance(
        &mut self,
        now: Moment,
        CommandNumber(cursor): CommandNumber,
        is_broadcasting: bool,
        outputs: &mut Vec<Output>,
    ) {
        if !is_broadcasting && self.withheld > 0 {
            outputs.push(Output::Free(self.drop_up_to(0)));
        }
        if cursor <= self.cursor {
            return;
        }
        (self.cursor, self.sent, self.progressed_at) = (cursor, self.sent.max(cursor), now);
        if let Some((_, since)) = self.timed.take_if(|(number, _)| *number <= cursor) {
            outputs.push(Output::Notice(Notice::CommandTook(now - since)));
        }
        let mut freed = self.drop_up_to(cursor);
        self.withheld = freed.receivers.min(is_broadcasting.into());
        freed.receivers -= self.withheld;
        outputs.push(Output::Free(freed));
    }

    /// Drops all commands, and restarts the numbering at 1. Returns the capacity that the commands occupied.
    pub(crate) fn clear(&mut self) -> WindowCost {
        core::mem::take(self).drop_up_to(u64::MAX)
    }

    fn drop_up_to(&mut self, number: u64) -> WindowCost {
        let mut freed =
            WindowCost { receivers: core::mem::take(&mut self.withheld), ..WindowCost::default() };
        while let Some((segment, cost)) =
            self.segments.pop_front_if(|(segment, _)| last_of(segment) <= number)
        {
            self.bytes -= segment.numbered.commands.len();
            freed += cost;
        }
        freed
    }

    /// The last command number that was assigned.
    pub(crate) fn last(&self) -> CommandNumber {
        CommandNumber(self.last)
    }

    /// The number of the last command that this node has applied.
    pub(crate) fn cursor(&self) -> CommandNumber {
        CommandNumber(self.cursor)
    }

    /// The time from which the sent commands count as stalled. Resending resets it. `None` if no sent command is waiting to be applied.
    pub(crate) fn stalled_since(&self) -> Option<Moment> {
        (self.sent > self.cursor).then(|| self.progressed_at.max(self.rewound) + self.travel_time())
    }

    /// How long commands have been waiting without any being applied. Resending does not reset this time.
    pub(crate) fn stall(&self, now: Moment) -> Duration {
        if self.last > self.cursor { now - (self.progressed_at + self.travel_time()) } else { Duration::ZERO }
    }

    fn travel_time(&self) -> Duration {
        let bytes = self.segments.front().map_or(0, |(first, _)| first.numbered.commands.len());
        BYTE_TIME * u32::try_from(bytes).unwrap_or(u32::MAX)
    }

    /// The number of commands in the window, and their bytes.
    pub(crate) fn size(&self) -> (u64, u64) {
        (self.last.saturating_sub(self.cursor), self.bytes as u64)
    }
}
