//! Entries of the simulated log. They are applied with the real [`apply_entry`].

use core::fmt::{self, Display};

use bytes::Bytes;
use quartet_broker::{Broker, Command, Effect, Effects, LogIndex, NodeId, Origin};
use quartet_codec::batch::{BatchReader, Segment};
use quartet_codec::command::decode_connection_command;
use quartet_replica_core::apply::{EntryContent, EntryOutcome, Host, MessageStore, apply_entry};

use crate::finding::Finding;

/// The payload of a log entry: a batch of commands that a leader proposes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Proposal {
    /// The batch, encoded as in the product's log.
    pub(crate) batch: Bytes,
    /// The index within the batch of a command that all nodes skip, as if it had made `apply` panic.
    pub(crate) poisoned: Option<u32>,
}

impl Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

/// An entry of the simulated log.
#[derive(Debug)]
pub(crate) struct SimulatedEntry {
    pub(crate) index: LogIndex,
    /// The entry's batch of commands. `None` in Raft's own entries, such as membership changes.
    pub(crate) proposal: Option<Proposal>,
    /// The members that the entry removes.
    pub(crate) removed: Vec<NodeId>,
}

/// The simulation's `Host` for applying one entry. It reports the poisoned command, and can record all effects.
struct EntryHost {
    poisoned: Option<u32>,
    effects: Option<Vec<Effect>>,
}

impl Host for EntryHost {
    fn is_poisoned(&self, position: u32) -> bool {
        self.poisoned == Some(position)
    }

    fn try_apply(
        &mut self,
        broker: &mut Broker,
        command: &mut Option<Command>,
        effects: &mut Effects,
    ) -> bool {
        match command.take() {
            Some(command) => broker.apply(command, effects),
            None => broker.end_entry(effects),
        }
        true
    }

    fn observes_all(&self) -> bool {
        self.effects.is_some()
    }

    fn observe(&mut self, effects: &[Effect], _: &MessageStore) {
        self.effects = Some(effects.to_vec());
    }
}

impl SimulatedEntry {
    pub(crate) fn batch(&self) -> Option<&Bytes> {
        self.proposal.as_ref().map(|proposal| &proposal.batch)
    }

    /// Applies the entry to a replica. `own` identifies the applying node and its current run. With `sees_all`, also returns the effects
    /// for all nodes.
    pub(crate) fn apply(
        &self,
        broker: &mut Broker,
        messages: &mut MessageStore,
        own: Option<Origin>,
        sees_all: bool,
    ) -> Result<(EntryOutcome, Option<Vec<Effect>>), Finding> {
        let content = self.batch().map_or(EntryContent::Raft(&self.removed), EntryContent::Batch);
        let mut host = EntryHost {
            poisoned: self.proposal.as_ref().and_then(|proposal| proposal.poisoned),
            effects: sees_all.then(Vec::new),
        };
        match apply_entry(broker, messages, self.index, content, own, &mut host) {
            Ok(outcome) if outcome.malformed.is_empty() => Ok((outcome, host.effects)),
            other => Err(Finding::new("every entry decodes", format!("{:?}: {other:?}", self.index))),
        }
    }
}

/// Decodes all commands of a batch in order, including those that `apply` would skip because of their sequence number.
pub(crate) fn commands_of(batch: &Bytes) -> Vec<Command> {
    let mut commands = Vec::new();
    for segment in BatchReader::new(batch.clone()).into_iter().flatten().flatten() {
        match segment {
            Segment::Cluster(command) => commands.push(command.into()),
            Segment::Numbered(segment) => {
                let decoded = segment
                    .iter()
                    .flatten()
                    .flat_map(|(_, bytes)| decode_connection_command(segment.origin, bytes));
                commands.extend(decoded.map(Command::from));
            }
        }
    }
    commands
}
