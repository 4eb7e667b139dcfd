//! [`BacklogSource`]: where a leader reads items and messages.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use quartet_broker::{BacklogId, Delivery, Message, MessageHandle};
use quartet_codec::Malformed;
use quartet_codec::backlog::{decode_piece, first_place};

/// One row of items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The place of the piece's last item.
    pub last: u64,
    /// The piece's bytes.
    pub value: Bytes,
}

/// The memory and the disk of a node.
pub trait BacklogSource {
    /// What makes the node stop.
    type Error: From<Malformed>;

    /// The first piece that ends at this place or later, among those that no checkpoint has written.
    fn piece_in_memory(&mut self, backlog: BacklogId, place: u64) -> Option<Piece>;

    /// The first piece on disk that ends at this place or later.
    ///
    /// # Errors
    /// The disk has failed.
    fn piece_on_disk(&mut self, backlog: BacklogId, place: u64) -> Result<Option<Piece>, Self::Error>;

    /// A message; `None` if it is gone, or has to be repaired first.
    ///
    /// # Errors
    /// The disk has failed.
    fn message(&mut self, handle: MessageHandle) -> Result<Option<Arc<Message>>, Self::Error>;
}

/// The piece that has this place; `None` if it is gone.
pub(super) fn piece_around<S: BacklogSource>(
    source: &mut S,
    backlog: BacklogId,
    place: u64,
) -> Result<Option<Piece>, S::Error> {
    let with_place = |piece: Option<Piece>| match piece {
        Some(piece) if first_place(piece.last, piece.value.clone())? <= place => Ok(Some(piece)),
        _ => Ok::<_, Malformed>(None),
    };
    // In this order: a checkpoint moves pieces from memory to disk.
    Ok(match with_place(source.piece_in_memory(backlog, place))? {
        None => with_place(source.piece_on_disk(backlog, place)?)?,
        found => found,
    })
}

/// The items of the piece that `piece_around` finds, with the place of the first item.
pub(super) fn items_around<S: BacklogSource>(
    source: &mut S,
    backlog: BacklogId,
    place: u64,
) -> Result<Option<(u64, Vec<Delivery>)>, S::Error> {
    let piece = piece_around(source, backlog, place)?;
    Ok(piece.map(|piece| decode_piece(piece.last, piece.value)).transpose()?)
}
