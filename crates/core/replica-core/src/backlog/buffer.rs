//! [`BacklogBuffer`]: the items and messages of backlogs that no checkpoint has written yet.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use bytes::{Bytes, BytesMut};
use quartet_broker::{BacklogId, Broker, Delivery, Message, MessageHandle, Mutants, PagedMap, mutant};
use quartet_codec::backlog::{PieceWriter, piece_key};
use quartet_codec::message::encode_message;

use super::Piece;

/// Most items of one piece, about 4 KiB. A refill reads whole pieces.
const PIECE_ITEMS: u32 = 1024;

/// Messages are encoded into blocks of this size, so that each costs no allocation.
const BLOCK_BYTES: usize = 64 << 10;

/// Memory of a piece or a message beside its bytes.
const PIECE_COST: usize = 128;
const MESSAGE_COST: usize = size_of::<(u64, UnwrittenMessage)>();

/// A message that waits for its checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnwrittenMessage {
    /// The message as [`encode_message`] writes it.
    Encoded(Bytes),
    /// A copy of this message, which is on disk when the checkpoint begins.
    CopyOf(MessageHandle),
}

/// What one checkpoint writes.
#[derive(Debug, Default)]
pub struct UnwrittenBacklog {
    /// The last piece of each backlog, with its last place.
    open: PagedMap<u64, (u64, PieceWriter)>,
    /// Full pieces, by their last place.
    full: BTreeMap<(BacklogId, u64), Bytes>,
    /// Ascending by number.
    messages: Vec<(u64, UnwrittenMessage)>,
    bytes: usize,
}

/// The backlog items and messages that no checkpoint has written yet. The buffer's size is bounded by checkpoints, which the member asks
/// for (`Config::backlog_bytes`).
#[derive(Debug, Default)]
pub struct BacklogBuffer {
    next: UnwrittenBacklog,
    writing: Option<Arc<UnwrittenBacklog>>,
    block: BytesMut,
    /// Guards that a test has removed.
    pub mutants: Mutants,
}

impl UnwrittenBacklog {
    /// Key and value of each piece.
    pub fn pieces(&self) -> impl Iterator<Item = ([u8; 17], Bytes)> {
        let full =
            self.full.iter().map(|((backlog, last), value)| (piece_key(*backlog, *last), value.clone()));
        full.chain(
            self.open
                .iter()
                .map(|(backlog, (last, piece))| (piece_key(BacklogId(*backlog), *last), piece.value())),
        )
    }

    /// The messages, ascending by number.
    pub fn messages(&self) -> impl ExactSizeIterator<Item = (u64, &UnwrittenMessage)> {
        self.messages.iter().map(|(number, message)| (*number, message))
    }

    fn message(&self, number: u64) -> Option<&UnwrittenMessage> {
        let at = self.messages.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        Some(&self.messages[at].1)
    }

    /// The backlog's first piece that ends at this place or later.
    fn piece(&self, backlog: BacklogId, place: u64) -> Option<Piece> {
        let full = self.full.range((backlog, place)..=(backlog, u64::MAX)).next();
        let open = || self.open.get(&backlog.0).filter(|(last, _)| place <= *last);
        full.map(|((_, last), value)| Piece { last: *last, value: value.clone() })
            .or_else(|| open().map(|(last, piece)| Piece { last: *last, value: piece.value() }))
    }
}

impl BacklogBuffer {
    /// Adds the next item of a backlog.
    pub fn add_item(&mut self, backlog: BacklogId, place: u64, item: &Delivery) {
        let next = &mut self.next;
        let Some((last, piece)) = next.open.get_mut(&backlog.0) else {
            let mut piece = PieceWriter::default();
            next.bytes += PIECE_COST + piece.push(item);
            next.open.insert(backlog.0, (place, piece));
            return;
        };
        if piece.count() == PIECE_ITEMS {
            next.full.insert((backlog, *last), mem::take(piece).value());
            next.bytes += PIECE_COST;
        }
        *last = place;
        next.bytes += piece.push(item);
    }

    /// Adds a message, whose number is above all earlier ones.
    pub fn add_message(&mut self, number: u64, message: &Message) {
        // Its flags and lengths have 24 bytes at most, and a publisher 262 more.
        let most = message.size() as usize + 24 + message.published_by.as_ref().map_or(0, |_| 262);
        if self.block.capacity() < most {
            self.block = BytesMut::with_capacity(most.max(BLOCK_BYTES));
        }
        encode_message(message, &mut self.block);
        self.next.bytes += self.block.len() + MESSAGE_COST;
        self.next.messages.push((number, UnwrittenMessage::Encoded(self.block.split().freeze())));
    }

    /// Adds a copy of a message that is not in memory.
    pub(crate) fn add_copy(&mut self, number: u64, of: MessageHandle) {
        // A copy that the same checkpoint writes is not on disk when it begins.
        let earlier = self.next.message(of.number()).filter(|_| of.is_in_backlog()).cloned();
        self.next.bytes += MESSAGE_COST;
        self.next.messages.push((number, earlier.unwrap_or(UnwrittenMessage::CopyOf(of))));
    }

    /// A message that is not on disk yet.
    #[must_use]
    pub fn message(&self, number: u64) -> Option<&UnwrittenMessage> {
        self.next.message(number).or_else(|| self.writing.as_ref()?.message(number))
    }

    /// The first piece in memory that ends at this place or later. If it begins later, the place is on disk.
    #[must_use]
    pub fn piece(&self, backlog: BacklogId, place: u64) -> Option<Piece> {
        self.writing
            .as_ref()
            .and_then(|writing| writing.piece(backlog, place))
            .or_else(|| self.next.piece(backlog, place))
    }

    /// The memory of what the next checkpoint writes, beyond one empty piece for each session of the state. Otherwise each message to
    /// a large fleet would need a checkpoint of its own.
    #[must_use]
    pub fn bytes(&self, broker: &Broker) -> u64 {
        (self.next.bytes - PIECE_COST * self.grown().min(broker.receivers().session_count())) as u64
    }

    /// The number of backlogs that have items for the next checkpoint.
    #[must_use]
    pub fn grown(&self) -> usize {
        self.next.open.len()
    }

    /// A checkpoint begins. What it has to write stays readable here until [`written`](Self::written).
    pub fn begin(&mut self) -> Arc<UnwrittenBacklog> {
        let unwritten = Arc::new(mem::take(&mut self.next));
        self.writing = (!mutant!(self.mutants, BacklogFreedBeforeWritten)).then(|| Arc::clone(&unwritten));
        unwritten
    }

    /// The checkpoint is on disk.
    pub fn written(&mut self) {
        self.writing = None;
    }
}
