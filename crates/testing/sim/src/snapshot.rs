//! A state at one index with its messages: a node's checkpoint, or the state that a node far behind installs. Rows and messages pass the
//! product's codecs.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use quartet_broker::{BacklogMeasure, Broker, Message, MessageHandle, Mutants, RowChange, Rows};
use quartet_codec::message::{decode_message, encode_message};
use quartet_codec::rows::{decode_row, put_key, put_row};
use quartet_replica_core::apply::MessageStore;

use crate::backlog::StoredBacklogs;
use crate::checkpoint::CheckpointChange;
use crate::finding::Finding;

const PROPERTY: &str = "a checkpoint can be loaded";

/// A state at one index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    rows: Rows,
    messages: BTreeMap<MessageHandle, Bytes>,
    pub(crate) backlogs: StoredBacklogs,
}

impl Snapshot {
    /// The rows of a state without messages.
    pub(crate) fn formatted(broker: &Broker) -> Self {
        let mut snapshot = Self::default();
        broker.all_rows().apply_to(&mut snapshot.rows);
        snapshot
    }

    /// Writes changes.
    pub(crate) fn write(&mut self, change: CheckpointChange) {
        change.rows.into_iter().for_each(|row| self.rows.apply(row));
        self.backlogs.write(change.backlogs, &self.rows, change.mutants);
        for (handle, message) in change.messages {
            match message {
                Some(message) => self.messages.insert(handle, message),
                None => self.messages.remove(&handle),
            };
        }
    }

    /// Reads a message.
    pub(crate) fn message(&self, handle: MessageHandle) -> Option<Message> {
        let found = if handle.is_in_backlog() {
            self.backlogs.messages.get(&handle.number())
        } else {
            self.messages.get(&handle)
        };
        decode_message(found?.clone()).ok()
    }

    /// The size of the snapshot's backlogs, if nothing of them is missing.
    pub(crate) fn measure(&self) -> Result<BacklogMeasure, Finding> {
        self.backlogs.measure(&self.rows).map_err(|missing| Finding::new(PROPERTY, missing))
    }

    /// Loads the state, as a starting node does.
    pub(crate) fn thaw(&self, mutants: Mutants) -> Result<(Broker, MessageStore), Finding> {
        let mut broker = self.rows.thaw().map_err(|error| Finding::new(PROPERTY, error.to_string()))?;
        let (needed, stored) = (broker.messages().count(), self.messages.len());
        if needed != stored {
            return Err(Finding::new(PROPERTY, format!("it has {stored} messages, its state {needed}")));
        }
        let mut messages = MessageStore::on_disk(broker.next_message());
        broker.set_mutants(mutants);
        [messages.mutants, messages.backlog.mutants] = [mutants; 2];
        Ok((broker, messages))
    }
}

/// A change as it is read back from a disk.
pub(crate) fn through_codec(change: RowChange) -> RowChange {
    let RowChange::Put(row) = change else { return change };
    let (mut key, mut value) = (Vec::new(), BytesMut::new());
    put_key(&row.key(), &mut key);
    put_row(&row, &mut value);
    RowChange::Put(decode_row(&key, value.freeze()).expect("a row decodes"))
}

/// A message as a disk has it.
pub(crate) fn encoded(message: &Message) -> Bytes {
    let mut bytes = BytesMut::new();
    encode_message(message, &mut bytes);
    bytes.freeze()
}
