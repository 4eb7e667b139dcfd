//! Applies one committed entry to the state, and collects its effects on this node.
//!
//! A node resends its commands until it sees them applied, so the log may hold a command twice. Each command has a number, and
//! `Broker::admit` lets only the next number of its node through:
//!
//! ```text
//!   entry ─► begin_entry ─► for each command:  admit ─┬ Next ──────► decode, apply
//!                                                     ├ Repeated ──► skipped without decoding
//!                                                     └ Gap, NotAlive ─► the rest of the segment is dropped
//! ```
//!
//! A command that panics may leave the state inconsistent. The caller then reloads the state, replays the log, and skips that command as
//! *poisoned*. This is safe because effects are performed only after the whole entry is applied.

mod message_store;
mod outcome;
mod unwritten_bytes;
mod warnings;

use bytes::Bytes;
use quartet_broker::{
    Admission, Broker, ClusterCommand, Command, CommandNumber, ConnectionCommand, Effect, Effects, LogIndex,
    NEWEST_CLUSTER_VERSION, NodeId, Origin, ServerPacket, SessionSlot, Upgrade, mutant,
};
use quartet_codec::Malformed;
use quartet_codec::batch::{BatchReader, EncodedCommands, NumberedCommands, Segment};
use quartet_codec::command::{decode_connection_command, session_of};

pub use message_store::{MessageLocation, MessageStore};
pub use outcome::{ConnectionEffect, DeliveryContent, EntryOutcome, Tally};
use warnings::WatchedPublish;
pub use warnings::{ClientWarning, WarningCause};

/// The number of commands whose sessions are prefetched together. This many sessions fit into the processor's L1 cache.
const PREFETCH_COMMANDS: u32 = 16;

/// The content of a log entry.
#[derive(Clone, Copy, Debug)]
pub enum EntryContent<'a> {
    /// A leader's batch of commands.
    Batch(&'a Bytes),
    /// One of Raft's own entries (blank, or a membership change), with the members that the entry removes.
    Raft(&'a [NodeId]),
}

/// What applying an entry needs from the process that hosts the state.
pub trait Host {
    /// Whether the command at this position of the entry has panicked before, and must be skipped when the log is replayed.
    fn is_poisoned(&self, position: u32) -> bool;

    /// Calls [`Broker::apply`], or [`Broker::end_entry`] if `command` is `None`. Returns false if the call panicked.
    /// The command is lent, since each move would copy some hundred bytes.
    fn try_apply(
        &mut self,
        broker: &mut Broker,
        command: &mut Option<Command>,
        effects: &mut Effects,
    ) -> bool;

    /// Whether to compute the packets for the clients of all nodes, and pass them to [`observe`](Self::observe). Otherwise only this node's
    /// packets are computed.
    fn observes_all(&self) -> bool;

    /// Shows the host all effects of the entry, before any is performed.
    fn observe(&mut self, effects: &[Effect], messages: &MessageStore);
}

/// Why an entry was not applied. The state must not be used any more.
#[derive(Debug)]
pub enum ApplyFailure {
    /// The command at this position panicked.
    Panicked(u32),
    /// This release cannot decode the entry.
    Malformed(Malformed),
    /// The entry activates a cluster version that this release does not support.
    Outdated(u16),
}

impl From<Malformed> for ApplyFailure {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

/// Applies the log entry at `index`, and returns its effects on this node. `local` names this node's current incarnation (boot). Only
/// packets for its connections are returned, and none if `local` is `None`.
///
/// # Errors
/// Fails if a command panics, or if this release cannot apply the entry.
pub fn apply_entry(
    broker: &mut Broker,
    messages: &mut MessageStore,
    index: LogIndex,
    content: EntryContent<'_>,
    local: Option<Origin>,
    host: &mut impl Host,
) -> Result<EntryOutcome, ApplyFailure> {
    // Each entry gets a new buffer, so that the memory for a large entry's effects is freed afterwards.
    let effects = if host.observes_all() { Effects::all() } else { Effects::of(local) };

    Applying { broker, messages, local, host, effects, outcome: EntryOutcome::default() }
        .apply_entry(index, content)
}

/// The working state while one entry is applied.
struct Applying<'a, H> {
    broker: &'a mut Broker,
    messages: &'a mut MessageStore,
    local: Option<Origin>,
    host: &'a mut H,
    effects: Effects,
    outcome: EntryOutcome,
}

impl<H: Host> Applying<'_, H> {
    fn apply_entry(
        mut self,
        index: LogIndex,
        content: EntryContent<'_>,
    ) -> Result<EntryOutcome, ApplyFailure> {
        let rights = |broker: &Broker| (broker.access().loaded_at, broker.registry().head().regrouped_at);
        let rights_before = rights(self.broker);
        let end = match content {
            EntryContent::Batch(batch) => self.apply_batch(index, batch)?,
            EntryContent::Raft(removed) => {
                self.broker.begin_entry(index, self.broker.time());
                for node in removed {
                    self.broker.remove_node(*node, &mut self.effects);
                }
                0
            }
        };
        // Each entry ends with some background work. Treat that as one more command after the last, so that a replay can skip it too if it
        // panics.
        if !self.host.is_poisoned(end) && !self.host.try_apply(self.broker, &mut None, &mut self.effects) {
            return Err(ApplyFailure::Panicked(end));
        }
        self.outcome.faults.add(&self.broker.take_faults());

        if rights(self.broker) != rights_before {
            self.outcome.access = Some(self.broker.access().clone());
        }
        if self.host.observes_all() {
            self.host.observe(&self.effects, self.messages);
        }
        self.collect_effects();
        if let EntryContent::Batch(batch) = content {
            self.messages.end_entry(batch.len(), self.broker.next_message());
        }
        Ok(self.outcome)
    }

    /// Applies a batch, and returns the number of its commands.
    fn apply_batch(&mut self, index: LogIndex, batch: &Bytes) -> Result<u32, ApplyFailure> {
        let reader = BatchReader::new(batch.clone())?;
        self.broker.begin_entry(index, reader.time());
        let mut position = 0_u32;
        for segment in reader {
            let count = match segment? {
                Segment::Numbered(segment) => {
                    self.apply_segment(&segment, position)?;
                    segment.count
                }
                Segment::Cluster(ClusterCommand::Upgrade(Upgrade { cluster_version }))
                    if cluster_version > NEWEST_CLUSTER_VERSION =>
                {
                    return Err(ApplyFailure::Outdated(cluster_version));
                }
                Segment::Cluster(command) => {
                    self.apply_command(&mut Some(command.into()), position)?;
                    1
                }
            };
            position = position.saturating_add(count);
        }
        Ok(position)
    }

    fn apply_segment(&mut self, segment: &NumberedCommands, first: u32) -> Result<(), ApplyFailure> {
        if self.local == Some(segment.origin) {
            // Most commands get an answer. A list that grows in steps would copy them again and again.
            self.outcome.deliveries.reserve(2 * segment.count as usize);
        }
        let mut ahead = if self.broker.receivers().has_many_sessions() { Some(segment.iter()) } else { None };
        for (position, command) in (first..).zip(segment.iter()) {
            if let Some(ahead) = &mut ahead
                && (position - first).is_multiple_of(PREFETCH_COMMANDS)
            {
                prefetch_sessions(self.broker, ahead);
            }
            let (number, bytes) = command?;
            match self.broker.admit(segment.origin, number) {
                Admission::Next => {
                    self.decode_and_apply(segment.origin, number, bytes, position)?;
                    if !self.host.observes_all() {
                        // Process the effects after each command, while they and their messages are still in the processor's cache.
                        self.collect_effects();
                    }
                }
                Admission::Repeated => self.outcome.tally.repeated += 1,
                Admission::Gap => {
                    self.outcome.tally.gaps += 1;
                    self.outcome.has_local_gap |= self.local == Some(segment.origin);
                    break;
                }
                Admission::NotAlive => {
                    self.outcome.tally.not_alive += 1;
                    break;
                }
            }
        }

        Ok(())
    }

    fn decode_and_apply(
        &mut self,
        origin: Origin,
        number: CommandNumber,
        bytes: Bytes,
        position: u32,
    ) -> Result<(), ApplyFailure> {
        let mut command = match decode_connection_command(origin, bytes) {
            Ok(command) => Some(Command::Connection(command)),
            Err(malformed) => {
                self.outcome.malformed.push((position, origin.node, malformed));
                self.broker.poisoned(None, &mut self.effects);
                return Ok(());
            }
        };
        let mut watched = None;
        if let Some(Command::Connection(command)) = &mut command {
            self.assign_message_id_and_note_command(command, origin, number);
            watched = WatchedPublish::new(command, self.local, self.broker);
        }
        self.apply_command(&mut command, position)?;
        if let Some(watched) = watched
            && let Some(warning) = watched.warning(self.broker)
        {
            self.outcome.warnings.push(warning);
        }
        Ok(())
    }

    /// Gives a message its id, and notes what this node must know about a command besides its effects.
    fn assign_message_id_and_note_command(
        &mut self,
        command: &mut ConnectionCommand,
        origin: Origin,
        number: CommandNumber,
    ) {
        if let ConnectionCommand::Publish(publish) = command {
            if publish.packet_id.is_none() && self.local.is_some_and(|local| local.node != origin.node) {
                self.outcome.peers_qos0.push(publish.connection);
            }
            self.outcome.publishers.note_message_from(publish.connection);
            publish.message.id = self.broker.naming_era().map(|era| era.of_command(origin, number));
        } else if let ConnectionCommand::Disconnect(disconnect) = command
            && !disconnect.will_due
        {
            self.outcome.left_in_order.insert(disconnect.connection);
        }
    }

    fn apply_command(&mut self, command: &mut Option<Command>, position: u32) -> Result<(), ApplyFailure> {
        if self.host.is_poisoned(position) {
            self.outcome.tally.poisoned += 1;
            let connection = command.as_ref().and_then(Command::connection);
            let to_close =
                mutant!(self.broker.mutants(), PoisonedClientKept, right = connection, wrong = None);
            self.broker.poisoned(to_close, &mut self.effects);
            return Ok(());
        }
        self.outcome.tally.applied += 1;
        if !self.host.try_apply(self.broker, command, &mut self.effects) {
            return Err(ApplyFailure::Panicked(position));
        }
        Ok(())
    }

    /// Drains the pending effects: storage effects update the message store, and effects for this node go into the outcome.
    fn collect_effects(&mut self) {
        let Self { broker, messages, local, effects, outcome, .. } = self;
        for effect in effects.drain() {
            match effect {
                Effect::Send { to, mut packet } if *local == Some(to.origin()) => {
                    broker.calendar().date_message(&mut packet);
                    outcome.has_local_qos0 |= matches!(packet, ServerPacket::Routed);
                    let content = share_message_content(&packet, messages, &mut outcome.tally);
                    outcome.deliveries.push(ConnectionEffect::Send { to: to.serial, packet, content });
                }
                Effect::Close { connection, reason } if *local == Some(connection.origin()) => {
                    outcome
                        .deliveries
                        .push(ConnectionEffect::Close { connection: connection.serial, reason });
                }
                Effect::Store { handle, message } => messages.store(handle, message),
                Effect::Release { handle } => messages.release(handle),
                Effect::Copy { from, to } => messages.copy(from, to),
                Effect::Spill { backlog, position, delivery } => {
                    messages.backlog.add_item(backlog, position, &delivery)
                }
                Effect::Route(change) => outcome.routes.push(change),
                // Copy the client id, because it may point into the buffer of a log entry, and would keep that whole buffer in memory.
                Effect::EndedByOperator { client_id, .. } => outcome.ended.push(client_id.detach()),
                Effect::DelayedDenied { client_id, topic } => outcome
                    .warnings
                    .push(ClientWarning { client_id, what: WarningCause::DelayedDenied(topic) }),
                Effect::Undelivered { receiver, reason, count } => {
                    outcome.missed.push((receiver, reason, count))
                }
                // Other nodes serve their own connections. `BootEnded` is not needed: a node reads from the state that it was declared
                // down, which also works after a snapshot.
                Effect::Send { .. } | Effect::Close { .. } | Effect::BootEnded(_) => {}
            }
        }
    }
}

/// Prefetches the sessions of the next commands into the processor's cache.
fn prefetch_sessions(broker: &Broker, commands: &mut EncodedCommands) {
    let mut slots = [SessionSlot(0); PREFETCH_COMMANDS as usize];
    let mut count = 0;
    let mut previous = None;
    for (_, command) in commands.take(slots.len()).flatten() {
        // A busy client has many commands in a row, so skip consecutive duplicates.
        if let Some(session) = session_of(command)
            && previous != Some(session)
            && let Some(slot) = slots.get_mut(count)
        {
            *slot = session;
            count += 1;
            previous = Some(session);
        }
    }
    broker.receivers().prefetch(slots.get(..count).unwrap_or_default());
}

/// Gets the message that `packet` carries from the store, in a form that connections can share. Counts it if it is on disk or missing.
fn share_message_content(
    packet: &ServerPacket,
    messages: &mut MessageStore,
    tally: &mut Tally,
) -> DeliveryContent {
    let Some(handle) = packet.handle() else { return DeliveryContent::None };
    match messages.share(handle) {
        MessageLocation::Memory(message) => DeliveryContent::InMemory(message),
        MessageLocation::Disk(handle) => {
            tally.messages_on_disk += 1;
            DeliveryContent::OnDisk(handle)
        }
        MessageLocation::Missing => {
            tally.messages_missing += 1;
            DeliveryContent::None
        }
    }
}
