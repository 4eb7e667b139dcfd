//! The stored broker state at one log index, with its messages: a node's checkpoint, or a snapshot for a lagging node. Rows and messages go
//! through the real codecs.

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

/// The broker state at one log index, as it is stored on disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    rows: Rows,
    messages: BTreeMap<MessageHandle, Bytes>,
    pub(crate) backlogs: StoredBacklogs,
}

impl Snapshot {
    /// Creates the initial snapshot from a broker that holds no messages.
    pub(crate) fn formatted(broker: &Broker) -> Self {
        let mut snapshot = Self::default();
        broker.all_rows().apply_to(&mut snapshot.rows);
        snapshot
    }

    /// Applies the changed rows and messages of an incremental checkpoint.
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

    /// Reads and decodes a stored message. `None` if it is missing or malformed.
    pub(crate) fn message(&self, handle: MessageHandle) -> Option<Message> {
        let found = if handle.is_in_backlog() {
            self.backlogs.messages.get(&handle.number())
        } else {
            self.messages.get(&handle)
        };
        decode_message(found?.clone()).ok()
    }

    /// Measures the snapshot's backlogs (the on-disk parts of queues). Fails if any of their items or messages is missing.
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

/// Encodes a changed row and decodes it again, as writing it to disk and reading it back would.
pub(crate) fn through_codec(change: RowChange) -> RowChange {
    let RowChange::Put(row) = change else { return change };
    let (mut key, mut value) = (Vec::new(), BytesMut::new());
    put_key(&row.key(), &mut key);
    put_row(&row, &mut value);
    RowChange::Put(decode_row(&key, value.freeze()).expect("a row decodes"))
}

/// Encodes a message in its on-disk format.
pub(crate) fn encoded(message: &Message) -> Bytes {
    let mut bytes = BytesMut::new();
    encode_message(message, &mut bytes);
    bytes.freeze()
}
