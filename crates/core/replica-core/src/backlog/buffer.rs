//! [`BacklogBuffer`]: the write buffer for backlogs (the on-disk parts of queues). Each checkpoint flushes it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use bytes::{Bytes, BytesMut};
use quartet_broker::{BacklogId, Broker, Delivery, Message, MessageHandle, Mutants, PagedMap, mutant};
use quartet_codec::backlog::{PieceWriter, piece_key};
use quartet_codec::message::encode_message;

use super::Piece;

/// The maximum number of queue items in one database row (a piece), about 4 KiB. Rows are kept small because they are read whole.
const MAX_PIECE_ITEMS: u32 = 1024;

/// Messages are encoded into shared blocks of this many bytes, to avoid one allocation per message.
const BLOCK_BYTES: usize = 64 << 10;

/// The memory overhead of one buffered row of queue items and of one buffered message, in bytes. It counts towards the buffer size that
/// triggers a checkpoint.
const PIECE_COST: usize = 128;
const MESSAGE_COST: usize = size_of::<(u64, UnwrittenMessage)>();

/// A buffered message that the next checkpoint writes to disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnwrittenMessage {
    /// The message as [`encode_message`] writes it.
    Encoded(Bytes),
    /// A copy of the message with this handle. The checkpoint reads the original from disk.
    CopyOf(MessageHandle),
}

/// The queue items and messages that one checkpoint writes to disk.
#[derive(Debug, Default)]
pub struct UnwrittenBacklog {
    /// Queue items are packed into database rows. This has each queue's row that is still being filled, with the position of its last item.
    open: PagedMap<u64, (u64, PieceWriter)>,
    /// The database rows of queue items that are full and encoded, keyed by queue and by the position of their last item.
    full: BTreeMap<(BacklogId, u64), Bytes>,
    /// The messages to write, sorted by their storage number for binary search.
    messages: Vec<(u64, UnwrittenMessage)>,
    bytes: usize,
}

/// The write buffer for backlogs (the on-disk parts of queues). Its size is bounded because the member requests a checkpoint when the
/// buffer reaches `Config::backlog_bytes`.
#[derive(Debug, Default)]
pub struct BacklogBuffer {
    next: UnwrittenBacklog,
    writing: Option<Arc<UnwrittenBacklog>>,
    block: BytesMut,
    /// The bugs that a test has planted, to check that the simulation detects them. Empty in production.
    pub mutants: Mutants,
}

impl UnwrittenBacklog {
    /// The database key and value of each row of queue items that the checkpoint must write.
    pub fn pieces(&self) -> impl Iterator<Item = ([u8; 17], Bytes)> {
        let full =
            self.full.iter().map(|((backlog, last), value)| (piece_key(*backlog, *last), value.clone()));
        full.chain(
            self.open
                .iter()
                .map(|(backlog, (last, piece))| (piece_key(BacklogId(*backlog), *last), piece.value())),
        )
    }

    /// The messages that the checkpoint must write, in ascending order of their storage numbers.
    pub fn messages(&self) -> impl ExactSizeIterator<Item = (u64, &UnwrittenMessage)> {
        self.messages.iter().map(|(number, message)| (*number, message))
    }

    fn message(&self, number: u64) -> Option<&UnwrittenMessage> {
        let at = self.messages.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        Some(&self.messages[at].1)
    }

    /// Returns the queue's first buffered row of items that ends at or after `position`.
    fn piece(&self, backlog: BacklogId, position: u64) -> Option<Piece> {
        let full = self.full.range((backlog, position)..=(backlog, u64::MAX)).next();
        let open = || self.open.get(&backlog.0).filter(|(last, _)| position <= *last);
        full.map(|((_, last), value)| Piece { last: *last, value: value.clone() })
            .or_else(|| open().map(|(last, piece)| Piece { last: *last, value: piece.value() }))
    }
}

impl BacklogBuffer {
    /// Buffers an item for the on-disk part of a queue. `position` must follow the position of the queue's previous item.
    pub fn add_item(&mut self, backlog: BacklogId, position: u64, item: &Delivery) {
        let next = &mut self.next;
        let Some((last, piece)) = next.open.get_mut(&backlog.0) else {
            let mut piece = PieceWriter::default();
            next.bytes += PIECE_COST + piece.push(item);
            next.open.insert(backlog.0, (position, piece));
            return;
        };
        if piece.count() == MAX_PIECE_ITEMS {
            next.full.insert((backlog, *last), mem::take(piece).value());
            next.bytes += PIECE_COST;
        }
        *last = position;
        next.bytes += piece.push(item);
    }

    /// Buffers a message. `number` must be higher than the numbers of all earlier messages.
    pub fn add_message(&mut self, number: u64, message: &Message) {
        // The encoding adds at most 24 bytes for flags and lengths, and 262 bytes for the publisher's identity.
        let max = message.size() as usize + 24 + message.published_by.as_ref().map_or(0, |_| 262);
        if self.block.capacity() < max {
            self.block = BytesMut::with_capacity(max.max(BLOCK_BYTES));
        }
        encode_message(message, &mut self.block);
        self.next.bytes += self.block.len() + MESSAGE_COST;
        self.next.messages.push((number, UnwrittenMessage::Encoded(self.block.split().freeze())));
    }

    /// Records that the next checkpoint must store a copy of the message `of` under `number`. Used when the original is not in memory,
    /// because applying an entry never reads the disk.
    pub(crate) fn add_copy(&mut self, number: u64, of: MessageHandle) {
        // If the original is buffered for the same checkpoint, that checkpoint cannot read it from disk. So clone it here.
        let earlier = self.next.message(of.number()).filter(|_| of.is_in_backlog()).cloned();
        self.next.bytes += MESSAGE_COST;
        self.next.messages.push((number, earlier.unwrap_or(UnwrittenMessage::CopyOf(of))));
    }

    /// Looks up a buffered message by its number. Returns `None` once the message has been written to disk.
    #[must_use]
    pub fn message(&self, number: u64) -> Option<&UnwrittenMessage> {
        self.next.message(number).or_else(|| self.writing.as_ref()?.message(number))
    }

    /// Looks for a queue item that is not on disk yet. Returns the first buffered row of items that ends at or after `position`. If that
    /// row also starts after `position`, the wanted item is on disk.
    #[must_use]
    pub fn piece(&self, backlog: BacklogId, position: u64) -> Option<Piece> {
        self.writing
            .as_ref()
            .and_then(|writing| writing.piece(backlog, position))
            .or_else(|| self.next.piece(backlog, position))
    }

    /// The size of the buffer in bytes, for deciding when a checkpoint is due. The fixed overhead of one database row per session is left
    /// out: otherwise every message to a large fleet of clients would trigger a checkpoint.
    #[must_use]
    pub fn bytes(&self, broker: &Broker) -> u64 {
        (self.next.bytes - PIECE_COST * self.grown().min(broker.receivers().session_count())) as u64
    }

    /// The number of queues with new items for the next checkpoint to write.
    #[must_use]
    pub fn grown(&self) -> usize {
        self.next.open.len()
    }

    /// Starts a checkpoint, and returns the data to write. The data stays readable in this buffer until [`written`](Self::written) is
    /// called.
    pub fn begin(&mut self) -> Arc<UnwrittenBacklog> {
        let unwritten = Arc::new(mem::take(&mut self.next));
        self.writing = (!mutant!(self.mutants, BacklogFreedBeforeWritten)).then(|| Arc::clone(&unwritten));
        unwritten
    }

    /// Frees the buffered data that the checkpoint has now written to disk.
    pub fn written(&mut self) {
        self.writing = None;
    }
}
