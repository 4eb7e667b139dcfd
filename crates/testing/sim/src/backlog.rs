//! Stores backlogs (the on-disk parts of queues) on a simulated disk. It uses the real encoding, and the real sweep to delete what is no
//! longer needed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::{BacklogId, BacklogMeasure, Message, MessageHandle, Mutants, Rows};
use quartet_codec::Malformed;
use quartet_codec::backlog::decode_piece_key;
use quartet_replica_core::apply::{MessageLocation, MessageStore};
use quartet_replica_core::backlog::{BacklogSource, Piece, Sweep};

use crate::snapshot::Snapshot;

/// Encoded backlog pieces (runs of queue items) and their messages: either all that a disk holds, or those that one checkpoint adds.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredBacklogs {
    pieces: BTreeMap<(BacklogId, u64), Bytes>,
    pub(crate) messages: BTreeMap<u64, Bytes>,
}

impl StoredBacklogs {
    pub(crate) fn add_pieces(&mut self, pieces: impl Iterator<Item = ([u8; 17], Bytes)>) {
        self.pieces
            .extend(pieces.map(|(key, value)| (decode_piece_key(&key).expect("a key decodes"), value)));
    }

    /// Adds the pieces and messages of a checkpoint, then deletes those that the stored state (`rows`) no longer refers to.
    pub(crate) fn write(&mut self, new: Self, rows: &Rows, mutants: Mutants) {
        self.pieces.extend(new.pieces);
        self.messages.extend(new.messages);
        if !self.messages.is_empty() {
            let mut sweep = begin_sweep(rows, mutants);
            self.pieces.retain(|(backlog, last), value| {
                sweep.piece(*backlog, *last, value).expect("a piece decodes")
            });
            self.messages.retain(|number, _| sweep.is_live(*number));
        }
    }

    /// Measures the backlog data that the stored state (`rows`) refers to. Fails if a queue item or a message is missing.
    pub(crate) fn measure(&self, rows: &Rows) -> Result<BacklogMeasure, String> {
        let mut sweep = begin_sweep(rows, Mutants::default());
        for ((backlog, last), value) in &self.pieces {
            sweep.piece(*backlog, *last, value).map_err(|error| error.to_string())?;
        }
        match (sweep.missing_items(), sweep.live_numbers().find(|number| !self.messages.contains_key(number)))
        {
            (0, None) => Ok(sweep.measure()),
            (items, message) => Err(format!("its backlogs lack {items} items, and the message {message:?}")),
        }
    }

    fn piece(&self, backlog: BacklogId, place: u64) -> Option<Piece> {
        let found = self.pieces.range((backlog, place)..=(backlog, u64::MAX)).next();
        found.map(|((_, last), value)| Piece { last: *last, value: value.clone() })
    }
}

/// Where a simulated leader reads backlogs from: its in-memory message store and its checkpoint on disk.
pub(crate) struct Source<'a>(pub(crate) &'a MessageStore, pub(crate) &'a Snapshot);

impl BacklogSource for Source<'_> {
    type Error = Malformed;

    fn piece_in_memory(&mut self, backlog: BacklogId, place: u64) -> Option<Piece> {
        self.0.backlog.piece(backlog, place)
    }

    fn piece_on_disk(&mut self, backlog: BacklogId, place: u64) -> Result<Option<Piece>, Malformed> {
        Ok(self.1.backlogs.piece(backlog, place))
    }

    fn message(&mut self, handle: MessageHandle) -> Result<Option<Arc<Message>>, Malformed> {
        Ok(match self.0.get(handle) {
            MessageLocation::Memory(message) => Some(message),
            MessageLocation::Disk(handle) => self.1.message(handle).map(Arc::new),
            MessageLocation::Missing => None,
        })
    }
}

fn begin_sweep(rows: &Rows, mutants: Mutants) -> Sweep {
    let mut sweep = Sweep::new(Vec::new());
    sweep.mutants = mutants;
    rows.iter().for_each(|row| sweep.row(row));
    sweep
}
