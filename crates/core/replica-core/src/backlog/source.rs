//! [`BacklogSource`]: the storage interface through which the leader reads queue items and messages.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use quartet_broker::{BacklogId, Delivery, Message, MessageHandle};
use quartet_codec::Malformed;
use quartet_codec::backlog::{decode_piece, first_place};

/// A run of consecutive items of a backlog (the on-disk part of a queue), stored as one database row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The position in its queue of the last item in this row.
    pub last: u64,
    /// The encoded items.
    pub value: Bytes,
}

/// Read access to a node's backlogs (the on-disk parts of queues), including data that is still in the write buffer.
pub trait BacklogSource {
    /// A storage failure, after which the node must stop.
    type Error: From<Malformed>;

    /// Returns the queue's first row of items that ends at or after `position`, among the rows that are not written to disk yet.
    fn piece_in_memory(&mut self, backlog: BacklogId, position: u64) -> Option<Piece>;

    /// Returns the queue's first row of items on disk that ends at or after `position`.
    ///
    /// # Errors
    /// The disk has failed.
    fn piece_on_disk(&mut self, backlog: BacklogId, position: u64) -> Result<Option<Piece>, Self::Error>;

    /// Reads a message. Returns `None` if the message was deleted, or is damaged and not yet repaired.
    ///
    /// # Errors
    /// The disk has failed.
    fn message(&mut self, handle: MessageHandle) -> Result<Option<Arc<Message>>, Self::Error>;
}

/// Returns the database row that holds the queue's item at `position`, or `None` if that row was deleted.
pub(super) fn piece_containing<S: BacklogSource>(
    source: &mut S,
    backlog: BacklogId,
    position: u64,
) -> Result<Option<Piece>, S::Error> {
    let if_containing = |piece: Option<Piece>| match piece {
        Some(piece) if first_place(piece.last, piece.value.clone())? <= position => Ok(Some(piece)),
        _ => Ok::<_, Malformed>(None),
    };
    // Look in memory first. In the other order, a row that a checkpoint moves to disk between the two lookups would be missed.
    Ok(match if_containing(source.piece_in_memory(backlog, position))? {
        None => if_containing(source.piece_on_disk(backlog, position)?)?,
        found => found,
    })
}

/// Decodes the database row that holds the queue's item at `position`. Returns the position of the row's first item, and all of its items.
pub(super) fn decode_piece_containing<S: BacklogSource>(
    source: &mut S,
    backlog: BacklogId,
    position: u64,
) -> Result<Option<(u64, Vec<Delivery>)>, S::Error> {
    let piece = piece_containing(source, backlog, position)?;
    Ok(piece.map(|piece| decode_piece(piece.last, piece.value)).transpose()?)
}
