//! The outbox encodes the commands of this node's connections, and collects them in *parcels* until the member takes them and gives them
//! their numbers.
//!
//! Most commands go straight into the last parcel. One with many receivers first waits for its turn, and so do the commands of a paused
//! connection (`outbox/turns.rs`). `outbox/pickup.rs` decides when the parcels are taken.

pub(crate) mod outgoing;
pub(crate) mod pickup;
#[cfg(test)]
mod tests;
pub(crate) mod turns;

use alloc::vec::Vec;
use core::mem::take;
use core::ops::AddAssign;

use bytes::BytesMut;
use quartet_broker::{ConnectionCommand, Mutants, Origin, mutant};

use crate::outbox::outgoing::OutgoingCommand;
use crate::outbox::turns::{FairQueue, HeldCommand, WIDE};
use crate::{Moment, Urgency};

/// A parcel (batch of commands) is full at this many bytes. The leader serves the nodes one parcel at a time, so small parcels keep that
/// fair.
const MAX_PARCEL_BYTES: usize = 64 << 10;

/// The maximum number of commands in one parcel (batch of commands).
const MAX_PARCEL_COMMANDS: u32 = 1024;

/// The maximum estimated work of applying one batch of commands, in [`estimate_apply_cost`] (one step is one delivery). A more expensive
/// command gets a batch of its own.
const MAX_PARCEL_STEPS: u64 = 4096;

/// Applying a CONNECT, a disconnect or one subscription filter costs about as much as this many deliveries.
const SESSION_STEPS: u64 = 8;

/// What [`Outbox::push`] did with a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushed {
    /// The command was added to a batch, and is ready to be proposed.
    Packed,
    /// The command waits for its turn, because it or an earlier command of its connection has many receivers and would slow down other
    /// clients.
    Held,
    /// The command waits until its connection is [resumed](Outbox::resume_connection).
    Paused,
    /// The command was dropped, because the node is not registered as up in the incarnation that accepted the connection. So it could never
    /// be applied.
    Dropped,
}

/// How much some commands use of the node's limits on proposed but unapplied commands. The I/O layer reserves this capacity, for
/// backpressure on clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WindowCost {
    /// Bytes counted against the node's general limit on unapplied commands.
    pub small: usize,
    /// Bytes counted against the node's separate limit on unapplied large payloads.
    pub large: usize,
    /// Receivers counted against the node's limit on fan-out in flight. Only commands with at least [`WIDE`] receivers count. Release them
    /// with [`Outbox::free_fan_out_and_pack_waiting`].
    pub receivers: u64,
}

impl AddAssign for WindowCost {
    fn add_assign(&mut self, other: Self) {
        self.small += other.small;
        self.large += other.large;
        self.receivers += other.receivers;
    }
}

/// A batch of encoded commands from this node's client connections, on its way to be proposed. All belong to the same incarnation of the
/// node.
#[derive(Debug)]
pub struct Parcel {
    pub(crate) origin: Origin,
    pub(crate) count: u32,
    pub(crate) commands: BytesMut,
    pub(crate) cost: WindowCost,
    pub(crate) steps: u64,
    /// The urgency of its most urgent command.
    pub(crate) urgency: Urgency,
    /// When the batch's first command arrived, for the latency metric.
    pub(crate) since: Moment,
    pub(crate) has_large_command: bool,
}

/// Encodes and batches the commands of local connections before they are proposed. Its size is bounded because a connection must reserve
/// capacity for each command.
#[derive(Debug, Default)]
pub struct Outbox {
    live: Option<Origin>,
    parcels: Vec<Parcel>,
    turns: FairQueue,
    mutants: Mutants,
}

impl Outbox {
    /// Creates an empty outbox with deliberate bugs, to check that the simulation detects them.
    #[must_use]
    pub fn with_mutants(mutants: Mutants) -> Self {
        Self { mutants, ..Self::default() }
    }

    /// Accepts commands only from connections of this incarnation of the node, or none if the node is not registered as up (`None`). Call
    /// it for each [`Output::Live`](crate::Output::Live).
    pub fn set_live_boot(&mut self, live: Option<Origin>, now: Moment) {
        self.resume_and_pack_all_waiting(now);
        self.live = live;
    }

    /// Adds a command. `receivers` is the number of receivers of its messages. `pay` gets the command's encoded length, and returns the
    /// capacity that the caller has reserved for it.
    pub fn push(
        &mut self,
        outgoing: OutgoingCommand<'_>,
        receivers: u64,
        urgency: Urgency,
        now: impl Fn() -> Moment,
        pay: impl FnOnce(usize) -> WindowCost,
    ) -> Pushed {
        let connection = outgoing.command.connection();
        if self.live != Some(connection.origin()) {
            return Pushed::Dropped;
        }
        let counted = mutant!(self.mutants, StepsUncounted, right = receivers, wrong = 0);
        let steps = estimate_apply_cost(outgoing.command) + counted;
        let receivers = if receivers < WIDE { 0 } else { receivers };
        let is_large = outgoing.is_large();
        let encode = |out: &mut BytesMut| WindowCost { receivers, ..pay(outgoing.append_to(out)) };
        let is_paused = self.turns.is_paused(connection.serial);
        if !is_paused
            && (self.turns.try_bypass(connection.serial, receivers)
                || receivers == 0 && mutant!(self.mutants, TurnOvertaken))
        {
            add_to_parcel(&mut self.parcels, connection.origin(), steps, is_large, urgency, now, encode);
            return Pushed::Packed;
        }
        let mut bytes = BytesMut::new();
        let cost = encode(&mut bytes);
        self.turns.hold(connection.serial, HeldCommand { bytes, steps, cost, is_large });
        if is_paused {
            return Pushed::Paused;
        }
        self.pack_waiting_commands(now(), FairQueue::is_due);
        Pushed::Held
    }

    /// Holds back the further commands of a connection, until each such call has had its [`resume_connection`](Self::resume_connection).
    pub fn pause_connection(&mut self, serial: u64) {
        self.turns.pause(serial);
    }

    /// Ends one [`pause_connection`](Self::pause_connection). Returns whether a command became ready to be proposed.
    pub fn resume_connection(&mut self, serial: u64, now: Moment) -> bool {
        self.turns.resume(serial);
        self.pack_waiting_commands(now, FairQueue::is_due)
    }

    /// Releases the capacity of applied commands. Call it for each [`Output::Free`](crate::Output::Free). Returns whether a delayed command
    /// became ready to be proposed.
    pub fn free_fan_out_and_pack_waiting(&mut self, cost: WindowCost, now: Moment) -> bool {
        self.turns.free(cost.receivers);
        self.pack_waiting_commands(now, FairQueue::is_due)
    }

    /// Makes all commands that were delayed or paused ready to be proposed. Call it before the node declares itself down, so
    /// that none is left behind.
    pub fn resume_and_pack_all_waiting(&mut self, now: Moment) {
        self.turns.resume_all();
        self.pack_waiting_commands(now, |_| true);
    }

    /// The bytes of a connection's commands that are delayed or paused. A pause itself counts as one, so that a takeover waits for it.
    #[must_use]
    pub fn waiting_bytes_of_connection(&self, serial: u64) -> usize {
        self.turns.bytes_of(serial)
    }

    /// Moves waiting commands into parcels for as long as `is_due` allows it. Returns whether any was moved.
    fn pack_waiting_commands(&mut self, now: Moment, is_due: impl Fn(&FairQueue) -> bool) -> bool {
        let mut has_released = false;
        while let Some(origin) = self.live
            && is_due(&self.turns)
            && let Some(HeldCommand { bytes, steps, cost, is_large }) = self.turns.pop()
        {
            let append = |out: &mut BytesMut| {
                out.unsplit(bytes);
                cost
            };
            // The command has waited already, so it is urgent now.
            add_to_parcel(&mut self.parcels, origin, steps, is_large, Urgency::Urgent, || now, append);
            has_released = true;
        }
        has_released
    }

    /// Removes and returns all batches that are ready, to be passed to [`Input::Commands`](crate::Input::Commands).
    pub fn take_parcels(&mut self) -> Vec<Parcel> {
        take(&mut self.parcels)
    }

    /// The number of commands in the outbox, and their size in bytes.
    #[must_use]
    pub fn command_and_byte_counts(&self) -> (u64, u64) {
        let (mut commands, mut bytes) = self.turns.commands_and_bytes();
        for parcel in &self.parcels {
            commands += u64::from(parcel.count);
            bytes += parcel.commands.len() as u64;
        }
        (commands, bytes)
    }
}

/// Appends a command to the last batch, or to a new batch if the last is full. `write` encodes the command. A large command shares its
/// batch with no other, since joining them would copy it.
fn add_to_parcel(
    parcels: &mut Vec<Parcel>,
    origin: Origin,
    steps: u64,
    is_large: bool,
    urgency: Urgency,
    now: impl Fn() -> Moment,
    write: impl FnOnce(&mut BytesMut) -> WindowCost,
) {
    let fits = |last: &Parcel| {
        !is_large
            && !last.has_large_command
            && last.origin == origin
            && last.commands.len() < MAX_PARCEL_BYTES
            && last.count < MAX_PARCEL_COMMANDS
            && last.steps + steps <= MAX_PARCEL_STEPS
    };
    if !parcels.last().is_some_and(fits) {
        parcels.push(Parcel {
            origin,
            count: 0,
            commands: BytesMut::new(),
            cost: WindowCost::default(),
            steps: 0,
            urgency,
            since: now(),
            has_large_command: is_large,
        });
    }
    if let Some(parcel) = parcels.last_mut() {
        parcel.cost += write(&mut parcel.commands);
        parcel.count += 1;
        parcel.steps += steps;
        parcel.urgency = parcel.urgency.max(urgency);
    }
}

/// Estimates the work of applying a command, in steps. One step is the cost of one delivery. The caller adds a step for each receiver.
fn estimate_apply_cost(command: &ConnectionCommand) -> u64 {
    match command {
        ConnectionCommand::Publish(_)
        | ConnectionCommand::PublishSuperseded(_)
        | ConnectionCommand::AwaitRoom(_) => 1,
        ConnectionCommand::Acknowledge(command) => command.acks.len() as u64,
        ConnectionCommand::Relay(command) => command.steps.len() as u64,
        ConnectionCommand::Connect(_)
        | ConnectionCommand::Disconnect(_)
        | ConnectionCommand::SetGrants(_) => SESSION_STEPS,
        ConnectionCommand::Subscribe(command) => SESSION_STEPS * command.filters.len() as u64,
        ConnectionCommand::Unsubscribe(command) => SESSION_STEPS * command.filters.len() as u64,
    }
}
