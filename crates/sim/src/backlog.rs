//! The backlogs on a simulated disk: pieces and messages in the product's bytes, cleaned by the product's sweep.

use std::collections::BTreeMap;

use bytes::Bytes;
use quartet_broker::{BacklogId, BacklogMeasure, Refill, RefillRequest, Rows, Weaknesses};
use quartet_codec::Malformed;
use quartet_codec::backlog::decode_piece_key;
use quartet_member::backlog::{BacklogBuffer, Piece, Sweep, read_part};

/// Pieces and messages: all of a disk, or those that one checkpoint adds.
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

    /// Adds what a checkpoint has written, and deletes what its rows do not need.
    pub(crate) fn write(&mut self, new: Self, rows: &Rows, weaknesses: Weaknesses) {
        self.pieces.extend(new.pieces);
        self.messages.extend(new.messages);
        if !self.messages.is_empty() {
            let mut sweep = begin_sweep(rows, weaknesses);
            self.pieces.retain(|(backlog, last), value| {
                sweep.piece(*backlog, *last, value).expect("a piece decodes")
            });
            self.messages.retain(|number, _| sweep.is_live(*number));
        }
    }

    /// The size of what these rows need, or what is missing of it.
    pub(crate) fn measure(&self, rows: &Rows) -> Result<BacklogMeasure, String> {
        let mut sweep = begin_sweep(rows, Weaknesses::default());
        for ((backlog, last), value) in &self.pieces {
            sweep.piece(*backlog, *last, value).map_err(|error| error.to_string())?;
        }
        match (sweep.missing_items(), sweep.live_numbers().find(|number| !self.messages.contains_key(number)))
        {
            (0, None) => Ok(sweep.measure()),
            (items, message) => Err(format!("its backlogs lack {items} items, and the message {message:?}")),
        }
    }

    /// Reads items as a leader does.
    pub(crate) fn read(&self, buffer: &BacklogBuffer, requests: Vec<RefillRequest>) -> Refill {
        let read = |request: RefillRequest| {
            let backlog = request.backlog;
            let mut on_disk = |place| {
                let found = self.pieces.range((backlog, place)..=(backlog, u64::MAX)).next();
                Ok::<_, Malformed>(
                    found.map(|((_, last), value)| Piece { last: *last, value: value.clone() }),
                )
            };
            read_part(request, &mut |place| Ok(buffer.piece(backlog, place)), &mut on_disk)
                .expect("a piece decodes")
        };
        Refill { parts: requests.into_iter().map(read).collect() }
    }
}

fn begin_sweep(rows: &Rows, weaknesses: Weaknesses) -> Sweep {
    let mut sweep = Sweep::new(Vec::new());
    sweep.weaknesses = weaknesses;
    rows.iter().for_each(|row| sweep.row(row));
    sweep
}
