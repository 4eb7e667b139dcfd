//! Connections take turns by the receivers of their commands, so the one that broadcasts waits, and nobody else.
//!
//! Numbered commands are applied in their order, so a *wide* command has to wait before it gets its number. The later commands of its
//! connection wait behind it. This is self-clocked fair queueing: the next command is the one that would end first if all connections
//! shared the work evenly.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::BytesMut;

use super::WindowCost;

/// A command with so many receivers is wide. One with fewer costs about as much as reading and answering it.
pub const WIDE: u64 = 16;

/// The most receivers of one node's wide commands that are numbered and not applied: some tens of milliseconds of `apply`, which is what
/// any other command may find ahead of it. A wider command goes alone.
pub(super) const UNDER_WAY: u64 = 32_768;

/// An encoded command that waits for its turn.
#[derive(Debug)]
pub(super) struct HeldCommand {
    pub(super) bytes: BytesMut,
    pub(super) steps: u64,
    pub(super) cost: WindowCost,
}

/// The waiting commands of one connection.
#[derive(Debug, Default)]
struct Lane {
    commands: VecDeque<HeldCommand>,
    bytes: usize,
}

/// The commands that wait. Their permits bound them.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// By the serial of the connection.
    lanes: BTreeMap<u64, Lane>,
    /// The lanes, by the value of `clock` at which their first command would end.
    order: BTreeSet<(u64, u64)>,
    /// The receivers that a connection which always waits has had.
    clock: u64,
    under_way: u64,
}

impl Turns {
    /// Counts a command as under way, unless it has to wait.
    pub(super) fn lets_pass(&mut self, serial: u64, receivers: u64) -> bool {
        let passes = match receivers {
            0 => !self.lanes.contains_key(&serial),
            _ => self.lanes.is_empty() && self.has_room(receivers),
        };
        self.under_way += if passes { receivers } else { 0 };
        passes
    }

    pub(super) fn hold(&mut self, serial: u64, command: HeldCommand) {
        let lane = self.lanes.entry(serial).or_default();
        if lane.commands.is_empty() {
            self.order.insert((self.clock + command.cost.receivers, serial));
        }
        lane.bytes += command.bytes.len();
        lane.commands.push_back(command);
    }

    /// Whether the next command may go.
    pub(super) fn is_due(&self) -> bool {
        let next = self.order.first().and_then(|(_, serial)| self.lanes.get(serial)?.commands.front());
        next.is_some_and(|command| self.has_room(command.cost.receivers))
    }

    /// Takes the next command, which is under way from now on.
    pub(super) fn pop(&mut self) -> Option<HeldCommand> {
        let (end, serial) = self.order.pop_first()?;
        let lane = self.lanes.get_mut(&serial)?;
        let command = lane.commands.pop_front()?;
        lane.bytes -= command.bytes.len();
        match lane.commands.front() {
            Some(next) => _ = self.order.insert((end + next.cost.receivers, serial)),
            None => _ = self.lanes.remove(&serial),
        }
        self.clock = end;
        self.under_way += command.cost.receivers;
        Some(command)
    }

    /// Commands with so many receivers are no longer under way.
    pub(super) fn free(&mut self, receivers: u64) {
        self.under_way -= receivers;
    }

    pub(super) fn bytes_of(&self, serial: u64) -> usize {
        self.lanes.get(&serial).map_or(0, |lane| lane.bytes)
    }

    /// The commands and bytes of each lane.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (u64, u64)> {
        self.lanes.values().map(|lane| (lane.commands.len() as u64, lane.bytes as u64))
    }

    fn has_room(&self, receivers: u64) -> bool {
        receivers == 0 || self.under_way == 0 || self.under_way + receivers <= UNDER_WAY
    }
}
