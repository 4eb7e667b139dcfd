//! Where connections leave their commands, encoded once, until the member takes them.

#[cfg(test)]
mod tests;
pub(crate) mod turns;

use alloc::vec::Vec;
use core::mem::take;
use core::ops::AddAssign;

use bytes::BytesMut;
use quartet_broker::{ConnectionCommand, Mutants, Origin, mutant};
use quartet_codec::batch::put_numbered_command;

use crate::Moment;
use crate::outbox::turns::{HeldCommand, Turns, WIDE};

/// A parcel is closed at this size. The leader takes turns between nodes by parcels.
const PARCEL_BYTES: usize = 64 << 10;

/// Maximum commands in one parcel.
const PARCEL_COMMANDS: u32 = 1024;

/// Most [`steps`] of one parcel. A command with more has its own.
const PARCEL_STEPS: u64 = 4096;

/// A CONNECT, a disconnect or a filter costs about as much as this many deliveries.
const SESSION_STEPS: u64 = 8;

/// What became of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushed {
    /// The command is in a parcel.
    Packed,
    /// The command takes turns with the wide commands of other connections.
    Held,
    /// The command's boot is not live, so it could never be applied.
    Dropped,
}

/// Bytes taken from each part of the window. The driver gives out permits for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WindowCost {
    /// Bytes taken from the part for all commands.
    pub small: usize,
    /// Bytes taken from the part for large payloads.
    pub large: usize,
    /// The receivers of wide commands. Tell them to [`Outbox::free`].
    pub receivers: u64,
}

impl AddAssign for WindowCost {
    fn add_assign(&mut self, other: Self) {
        self.small += other.small;
        self.large += other.large;
        self.receivers += other.receivers;
    }
}

/// Commands of one boot in one buffer.
#[derive(Debug)]
pub struct Parcel {
    pub(crate) origin: Origin,
    pub(crate) count: u32,
    pub(crate) commands: BytesMut,
    pub(crate) cost: WindowCost,
    pub(crate) steps: u64,
    /// When the parcel's first command arrived.
    pub(crate) since: Moment,
}

/// The commands that have no number yet. Permits bound them.
#[derive(Debug, Default)]
pub struct Outbox {
    live: Option<Origin>,
    parcels: Vec<Parcel>,

    turns: Turns,
    mutants: Mutants,
}

impl Outbox {
    /// Creates an empty outbox with planted bugs.
    #[must_use]
    pub fn mutants(mutants: Mutants) -> Self {
        Self { mutants, ..Self::default() }
    }

    /// Follows [`Output::Live`](crate::Output::Live).
    pub fn set_live(&mut self, live: Option<Origin>, now: Moment) {
        self.end_turns(now);
        self.live = live;
    }

    /// Adds a command with the number of receivers of its messages. Calls `pay` to charge its length to the window.
    pub fn push(
        &mut self,
        command: &ConnectionCommand,
        receivers: u64,
        now: impl Fn() -> Moment,
        pay: impl FnOnce(usize) -> WindowCost,
    ) -> Pushed {
        let connection = command.connection();
        if self.live != Some(connection.origin()) {
            return Pushed::Dropped;
        }
        let counted = mutant!(self.mutants, StepsUncounted, right = receivers, wrong = 0);
        let (steps, receivers) = (steps(command) + counted, if receivers < WIDE { 0 } else { receivers });
        let encode = |out: &mut BytesMut| WindowCost { receivers, ..pay(put_numbered_command(command, out)) };
        if self.turns.lets_pass(connection.serial, receivers)
            || receivers == 0 && mutant!(self.mutants, TurnOvertaken)
        {
            pack(&mut self.parcels, connection.origin(), steps, now, encode);
            return Pushed::Packed;
        }
        let mut bytes = BytesMut::new();
        let cost = encode(&mut bytes);
        self.turns.hold(connection.serial, HeldCommand { bytes, steps, cost });
        self.release(now(), Turns::is_due);
        Pushed::Held
    }

    /// Follows [`Output::Free`](crate::Output::Free). Returns whether that gives a command its turn.
    pub fn free(&mut self, cost: WindowCost, now: Moment) -> bool {
        self.turns.free(cost.receivers);
        self.release(now, Turns::is_due)
    }

    /// Lets no command wait for its turn any longer, before its boot ends.
    pub fn end_turns(&mut self, now: Moment) {
        self.release(now, |_| true);
    }

    /// The bytes of a connection's commands that wait for their turn.
    #[must_use]
    pub fn awaiting_turn(&self, serial: u64) -> usize {
        self.turns.bytes_of(serial)
    }

    fn release(&mut self, now: Moment, is_due: impl Fn(&Turns) -> bool) -> bool {
        let mut has_released = false;
        while let Some(origin) = self.live
            && is_due(&self.turns)
            && let Some(HeldCommand { bytes, steps, cost }) = self.turns.pop()
        {
            pack(
                &mut self.parcels,
                origin,
                steps,
                || now,
                |out| {
                    out.unsplit(bytes);
                    cost
                },
            );
            has_released = true;
        }
        has_released
    }

    /// Takes all parcels, for [`Input::Commands`](crate::Input::Commands).
    pub fn take(&mut self) -> Vec<Parcel> {
        take(&mut self.parcels)
    }

    /// The number of commands in the outbox, and their size in bytes.
    #[must_use]
    pub fn held(&self) -> (u64, u64) {
        let parcels = self.parcels.iter().map(|parcel| (parcel.count.into(), parcel.commands.len() as u64));
        parcels.chain(self.turns.sizes()).fold((0, 0), |sum, more| (sum.0 + more.0, sum.1 + more.1))
    }
}

/// Has `write` add a command to the last parcel, or to a new one.
fn pack(
    parcels: &mut Vec<Parcel>,
    origin: Origin,
    steps: u64,
    now: impl Fn() -> Moment,
    write: impl FnOnce(&mut BytesMut) -> WindowCost,
) {
    let has_room = |last: &Parcel| {
        last.origin == origin
            && last.commands.len() < PARCEL_BYTES
            && last.count < PARCEL_COMMANDS
            && last.steps + steps <= PARCEL_STEPS
    };
    if !parcels.last().is_some_and(has_room) {
        let (commands, cost) = Default::default();
        parcels.push(Parcel { origin, count: 0, commands, cost, steps: 0, since: now() });
    }
    if let Some(parcel) = parcels.last_mut() {
        parcel.cost += write(&mut parcel.commands);
        parcel.count += 1;
        parcel.steps += steps;
    }
}

/// The work of applying a command, beside one step for each receiver.
fn steps(command: &ConnectionCommand) -> u64 {
    match command {
        ConnectionCommand::Publish(_) => 1,
        ConnectionCommand::Acknowledge(command) => command.acks.len() as u64,
        ConnectionCommand::Relay(command) => command.steps.len() as u64,
        ConnectionCommand::Connect(_)
        | ConnectionCommand::Disconnect(_)
        | ConnectionCommand::SetGrants(_) => SESSION_STEPS,
        ConnectionCommand::Subscribe(command) => SESSION_STEPS * command.filters.len() as u64,
        ConnectionCommand::Unsubscribe(command) => SESSION_STEPS * command.filters.len() as u64,
    }
}
