//! Fair queueing of commands by their number of receivers, so that a connection that broadcasts delays only itself.
//!
//! A command's sequence number fixes when it is applied, so a *wide* command (one with many receivers) has to wait before it gets its
//! number. Later commands of the same connection queue up after it. The algorithm is self-clocked fair queueing: the next command is the
//! one that would finish first if all connections shared the work evenly.
//!
//! A connection can also be paused. Its later commands then wait in the same lane, but get no turn until it is resumed.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::BytesMut;

use super::WindowCost;

/// A command with at least this many receivers may be delayed, so that its fan-out does not slow down other clients. With fewer receivers,
/// applying a command costs about as much as reading and answering it.
pub const WIDE: u64 = 16;

/// The maximum total receivers of one node's high-fan-out commands in flight. Applying them takes some tens of milliseconds, which bounds
/// the delay for other commands. A command that exceeds the limit is sent when no other such command is in flight.
pub(super) const MAX_IN_FLIGHT: u64 = 32_768;

/// An encoded command that is delayed because it, or an earlier command of its connection, has many receivers.
#[derive(Debug)]
pub(super) struct HeldCommand {
    pub(super) bytes: BytesMut,
    pub(super) steps: u64,
    pub(super) cost: WindowCost,
    pub(super) is_large: bool,
}

/// The waiting commands of one connection.
#[derive(Debug, Default)]
struct Lane {
    commands: VecDeque<HeldCommand>,
    bytes: usize,
    /// The calls of `pause` that have had no `resume` yet.
    pauses: usize,
    /// How many of the last commands have come during the pause.
    paused_commands: usize,
}

impl Lane {
    /// The command that waits for its turn, unless all are paused.
    fn next_command(&self) -> Option<&HeldCommand> {
        if self.commands.len() > self.paused_commands { self.commands.front() } else { None }
    }
}

/// Delays commands with many receivers, and shares the work fairly among connections. Its size is bounded because a connection must reserve
/// capacity for each command.
#[derive(Debug, Default)]
pub(super) struct FairQueue {
    /// The waiting commands of each connection, keyed by the connection's serial number.
    lanes: BTreeMap<u64, Lane>,
    /// The waiting connections in the order in which they are served, as (virtual finish time, connection serial). The more receivers a
    /// connection's next command has, the later it finishes.
    order: BTreeSet<(u64, u64)>,
    /// The clock of fair queueing, which counts receivers instead of seconds: the finish time of the last command served. A connection that
    /// starts to wait is scheduled from here.
    virtual_time: u64,
    in_flight: u64,
}

impl FairQueue {
    /// Returns whether a command may be proposed without waiting for its turn. If so, its receivers count against the limit on fan-out in
    /// flight.
    pub(super) fn try_bypass(&mut self, serial: u64, receivers: u64) -> bool {
        let passes = match receivers {
            0 => !self.lanes.contains_key(&serial),
            _ => self.order.is_empty() && self.fits(receivers),
        };
        self.in_flight += if passes { receivers } else { 0 };
        passes
    }

    pub(super) fn hold(&mut self, serial: u64, command: HeldCommand) {
        let lane = self.lanes.entry(serial).or_default();
        if lane.pauses > 0 {
            lane.paused_commands += 1;
        } else if lane.commands.is_empty() {
            self.order.insert((self.virtual_time + command.cost.receivers, serial));
        }
        lane.bytes += command.bytes.len();
        lane.commands.push_back(command);
    }

    pub(super) fn is_paused(&self, serial: u64) -> bool {
        self.lanes.get(&serial).is_some_and(|lane| lane.pauses > 0)
    }

    /// Keeps the later commands of a connection from their turn. Those that wait already go on.
    pub(super) fn pause(&mut self, serial: u64) {
        self.lanes.entry(serial).or_default().pauses += 1;
    }

    /// Ends one pause of a connection.
    pub(super) fn resume(&mut self, serial: u64) {
        match self.lanes.get_mut(&serial) {
            Some(lane) if lane.pauses > 1 => lane.pauses -= 1,
            Some(_) => self.end_pauses(serial),
            None => {}
        }
    }

    /// Ends all pauses of all connections.
    pub(super) fn resume_all(&mut self) {
        for serial in Vec::from_iter(self.lanes.keys().copied()) {
            self.end_pauses(serial);
        }
    }

    fn end_pauses(&mut self, serial: u64) {
        let Some(lane) = self.lanes.get_mut(&serial) else { return };
        let has_turn = lane.next_command().is_some();
        lane.pauses = 0;
        lane.paused_commands = 0;
        match lane.next_command() {
            Some(_) if has_turn => {}
            Some(next) => _ = self.order.insert((self.virtual_time + next.cost.receivers, serial)),
            None => _ = self.lanes.remove(&serial),
        }
    }

    /// Whether the next waiting command can be proposed now, within the limit on the total receivers of unapplied commands.
    pub(super) fn is_due(&self) -> bool {
        let next = self.order.first().and_then(|(_, serial)| self.lanes.get(serial)?.commands.front());
        next.is_some_and(|command| self.fits(command.cost.receivers))
    }

    /// Removes the next command from the queue, and counts its receivers as in flight.
    pub(super) fn pop(&mut self) -> Option<HeldCommand> {
        let (end, serial) = self.order.pop_first()?;
        let lane = self.lanes.get_mut(&serial)?;
        let command = lane.commands.pop_front()?;
        lane.bytes -= command.bytes.len();
        match lane.next_command() {
            Some(next) => _ = self.order.insert((end + next.cost.receivers, serial)),
            None if lane.pauses > 0 => {}
            None => _ = self.lanes.remove(&serial),
        }
        self.virtual_time = end;
        self.in_flight += command.cost.receivers;
        Some(command)
    }

    /// Subtracts the receivers of applied or dropped commands from the count in flight.
    pub(super) fn free(&mut self, receivers: u64) {
        self.in_flight -= receivers;
    }

    /// The bytes of a connection's waiting commands. Each pause counts as one more.
    pub(super) fn bytes_of(&self, serial: u64) -> usize {
        self.lanes.get(&serial).map_or(0, |lane| lane.bytes + lane.pauses)
    }

    /// The number of all waiting commands, and their bytes.
    pub(super) fn commands_and_bytes(&self) -> (u64, u64) {
        let commands = self.lanes.values().map(|lane| lane.commands.len() as u64).sum();
        let bytes = self.lanes.values().map(|lane| lane.bytes as u64).sum();
        (commands, bytes)
    }

    fn fits(&self, receivers: u64) -> bool {
        receivers == 0 || self.in_flight == 0 || self.in_flight + receivers <= MAX_IN_FLIGHT
    }
}
