//! The commands that this node has numbered and not yet applied.
//!
//! ```text
//!   numbers   1 … cursor | cursor+1 … sent  | sent+1 … last
//!              applied   |  sent, in doubt  |  not yet sent
//!                        ◄───── rewind ─────┘
//! ```
//!
//! A time-out does not show whether a proposal was committed: a retry without a number could duplicate it, and no retry could lose it. So
//! only this node's own log shows that a command was applied, never an answer of the leader. Until then a command is kept, even if its
//! connection has ended. Numbers belong to a boot: when the boot ends, its commands can never be applied, and the window drops them.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::CommandNumber;
use quartet_codec::batch::NumberedCommands;

use crate::{Moment, Notice, Output, Parcel, PricedCommands, WindowCost};

/// The time allowed per byte of a large command, as at 4 Mbit/s. The command travels to the leader, and back in its entry.
const BYTE_TIME: Duration = Duration::from_micros(2);

/// The window of one boot.
#[derive(Debug, Default)]
pub(crate) struct Window {
    cursor: u64,
    sent: u64,
    last: u64,
    /// When the cursor last moved, or began to be waited for.
    moved: Moment,
    /// When the commands were last marked for sending again.
    rewound: Moment,
    /// The command whose time is measured. One at a time, so that the cost does not depend on the size of the window.
    timed: Option<(u64, Moment)>,
    kept: VecDeque<(PricedCommands, WindowCost)>,
    bytes: usize,
    /// One receiver stays under way while the state spreads a broadcast. So the next command that has to go alone waits, and no other.
    withheld: u64,
}

fn last_of(PricedCommands { numbered, .. }: &PricedCommands) -> u64 {
    numbered.first.0 + u64::from(numbered.count) - 1
}

impl Window {
    /// Gives the commands the next numbers.
    pub(crate) fn push(&mut self, now: Moment, parcel: Parcel) {
        let Parcel { origin, count, commands, cost, steps, since } = parcel;
        if self.last <= self.cursor {
            self.moved = now;
        }
        let first = CommandNumber(self.last + 1);
        self.timed.get_or_insert((first.0, since));
        self.last += u64::from(count);
        self.bytes += commands.len();
        self.kept.push_back((
            PricedCommands {
                numbered: NumberedCommands { origin, first, count, commands: commands.freeze() },
                steps: Some(steps),
            },
            cost,
        ));
    }

    pub(crate) fn has_unsent(&self) -> bool {
        self.sent < self.last
    }

    /// The next commands to send.
    pub(crate) fn take_unsent(&mut self) -> Option<PricedCommands> {
        let at = self.kept.partition_point(|(segment, _)| last_of(segment) <= self.sent);
        let (PricedCommands { numbered, steps }, _) = self.kept.get(at)?;
        let unsent =
            PricedCommands { numbered: numbered.starting_at(CommandNumber(self.sent + 1)), steps: *steps };
        self.sent = last_of(&unsent);
        Some(unsent)
    }

    /// Marks all commands that are not applied for sending again. Returns whether any was sent.
    pub(crate) fn rewind(&mut self, now: Moment) -> bool {
        self.rewound = now;
        core::mem::replace(&mut self.sent, self.cursor) > self.cursor
    }

    /// This node has applied all commands up to `cursor`. They are dropped.
    pub(crate) fn pass(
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
        (self.cursor, self.sent, self.moved) = (cursor, self.sent.max(cursor), now);
        if let Some((_, since)) = self.timed.take_if(|(number, _)| *number <= cursor) {
            outputs.push(Output::Notice(Notice::CommandTook(now - since)));
        }
        let mut freed = self.drop_up_to(cursor);
        self.withheld = freed.receivers.min(is_broadcasting.into());
        freed.receivers -= self.withheld;
        outputs.push(Output::Free(freed));
    }

    /// Drops all commands. The next one has the number 1.
    pub(crate) fn clear(&mut self) -> WindowCost {
        core::mem::take(self).drop_up_to(u64::MAX)
    }

    fn drop_up_to(&mut self, number: u64) -> WindowCost {
        let mut freed =
            WindowCost { receivers: core::mem::take(&mut self.withheld), ..WindowCost::default() };
        while let Some((segment, cost)) = self.kept.pop_front_if(|(segment, _)| last_of(segment) <= number) {
            self.bytes -= segment.numbered.commands.len();
            freed += cost;
        }
        freed
    }

    /// The last command number that was assigned.
    pub(crate) fn last(&self) -> CommandNumber {
        CommandNumber(self.last)
    }

    /// The last number that is applied here.
    pub(crate) fn cursor(&self) -> CommandNumber {
        CommandNumber(self.cursor)
    }

    /// Since when no sent command was applied; `None` if none is waiting.
    pub(crate) fn stalled_since(&self) -> Option<Moment> {
        (self.sent > self.cursor).then(|| self.moved.max(self.rewound) + self.travel_time())
    }

    /// How long no command has been applied, however often they were sent.
    pub(crate) fn stall(&self, now: Moment) -> Duration {
        if self.last > self.cursor { now - (self.moved + self.travel_time()) } else { Duration::ZERO }
    }

    fn travel_time(&self) -> Duration {
        let bytes = self.kept.front().map_or(0, |(first, _)| first.numbered.commands.len());
        BYTE_TIME * u32::try_from(bytes).unwrap_or(u32::MAX)
    }

    /// The number of commands in the window, and their bytes.
    pub(crate) fn held(&self) -> (u64, u64) {
        (self.last.saturating_sub(self.cursor), self.bytes as u64)
    }
}
