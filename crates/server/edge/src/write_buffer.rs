//! Buffers the bytes that are due to one client, for vectored writes.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};

use crate::limits::payloads::LARGE;

/// Above this size, in bytes, no packet is taken from the client's mailbox until it has taken some bytes. It holds the answers
/// to one read and a few ordinary messages. Further packets wait in the mailbox, which is bounded.
const BACKED_UP: usize = 256 << 10;

/// While very many clients are slow, that size falls to this one: a record of TLS.
const LOWEST_LIMIT: usize = 16 << 10;

/// The most pieces in one write. The system takes up to 1024, but more than this gains nothing.
pub(crate) const PIECES: usize = 64;

/// Smaller pieces are copied into one, so that a hundred acknowledgements are one piece.
const SMALL: usize = 512;

/// The size up to which small pieces are copied into one.
const GATHERED: usize = 8 << 10;

/// The bytes to write, in order.
#[derive(Debug, Default)]
pub struct WriteBuffer {
    pieces: VecDeque<Piece>,
    bytes: usize,
    /// How far the limit is below [`BACKED_UP`].
    lowered_by: usize,
    gap: Option<Box<Gap>>,
    is_closed: bool,
}

/// The end of a payload that was given back, and what follows it.
#[derive(Debug)]
struct Gap {
    missing: usize,
    behind: WriteBuffer,
}

#[derive(Debug)]
enum Piece {
    Shared(Bytes),
    Gathered(BytesMut),
}

impl Piece {
    fn as_slice(&self) -> &[u8] {
        match self {
            Self::Shared(bytes) => bytes,
            Self::Gathered(bytes) => bytes,
        }
    }

    fn advance(&mut self, count: usize) {
        match self {
            Self::Shared(bytes) => bytes.advance(count),
            Self::Gathered(bytes) => bytes.advance(count),
        }
    }
}

/// The result of writing the buffer to a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// This many bytes were written, and the buffer is empty.
    All(usize),
    /// This many bytes were written, and the socket accepts no more for now.
    Some(usize),
}

impl WriteBuffer {
    /// Adds bytes at the end.
    pub fn push(&mut self, bytes: Bytes) {
        if self.is_closed {
            return;
        }
        if let Some(gap) = &mut self.gap {
            return gap.behind.push(bytes);
        }
        self.bytes += bytes.len();
        if bytes.len() >= SMALL {
            self.pieces.push_back(Piece::Shared(bytes));
            return;
        }
        match self.pieces.back_mut() {
            Some(Piece::Gathered(gathered)) if gathered.len() < GATHERED => {
                gathered.extend_from_slice(&bytes)
            }
            _ => self.pieces.push_back(Piece::Gathered(BytesMut::from(&bytes[..]))),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Whether the client has to take bytes before more is produced for it.
    pub fn is_backed_up(&self) -> bool {
        self.bytes + self.lowered_by >= BACKED_UP || self.gap.is_some()
    }

    /// Gives back the payload that ends at this address, if much of it is unwritten. A copy of its next `keep` bytes stays, and a gap follows.
    pub fn cut(&mut self, end: usize, keep: usize) -> bool {
        let is_it = |piece: &Piece| {
            piece.as_slice().as_ptr_range().end.addr() == end && piece.as_slice().len() > 2 * keep
        };
        let Some(at) = self.pieces.iter().position(is_it).filter(|_| self.gap.is_none()) else {
            return false;
        };
        let pieces = self.pieces.split_off(at + 1);
        let behind = Self {
            bytes: pieces.iter().map(|piece| piece.as_slice().len()).sum(),
            pieces,
            ..Self::default()
        };
        let (kept, rest) = self.pieces[at].as_slice().split_at(keep);
        let missing = rest.len();
        self.pieces[at] = Piece::Shared(Bytes::copy_from_slice(kept));
        self.bytes -= missing + behind.bytes;
        self.gap = Some(Box::new(Gap { missing, behind }));
        true
    }

    /// Whether all before a gap is written.
    pub fn is_at_gap(&self) -> bool {
        self.gap.is_some() && self.is_empty()
    }

    /// Fills the gap from the whole payload.
    pub fn resume(&mut self, payload: &Bytes) {
        let Some(mut gap) = self.gap.take() else { return };
        self.push(payload.slice(payload.len() - gap.missing..));
        self.bytes += gap.behind.bytes;
        self.pieces.append(&mut gap.behind.pieces);
    }

    /// Sets from how many bytes on it is backed up, within its bounds.
    pub fn set_limit(&mut self, bytes: usize) {
        self.lowered_by = BACKED_UP.saturating_sub(bytes.max(LOWEST_LIMIT));
    }

    /// The bytes without those of large payloads.
    pub fn small_bytes(&self) -> usize {
        self.pieces.iter().map(|piece| piece.as_slice().len()).filter(|bytes| *bytes < LARGE).sum()
    }

    /// Drops all bytes.
    pub fn clear(&mut self) {
        self.pieces.clear();
        (self.bytes, self.gap) = (0, None);
    }

    /// The client takes no bytes any more: these and all later ones are dropped.
    pub fn close(&mut self) {
        *self = Self { is_closed: true, ..Self::default() };
    }

    /// Whether [`close`](Self::close) was called.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Removes and returns the first bytes, at most `most`.
    pub(crate) fn take(&mut self, most: usize) -> Bytes {
        let mut taken = BytesMut::with_capacity(most.min(self.bytes));
        while let Some(piece) = self.pieces.front()
            && taken.len() < most
        {
            let bytes = piece.as_slice();
            let bytes = bytes.get(..most - taken.len()).unwrap_or(bytes);
            taken.extend_from_slice(bytes);
            self.advance(bytes.len());
        }
        taken.freeze()
    }

    /// Puts the first pieces into `slices`, and returns their number.
    pub(crate) fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        for (slice, piece) in slices.iter_mut().zip(&self.pieces) {
            *slice = IoSlice::new(piece.as_slice());
        }
        self.pieces.len().min(slices.len())
    }

    /// Removes bytes that were written.
    pub(crate) fn advance(&mut self, mut count: usize) {
        self.bytes -= count;
        while let Some(piece) = self.pieces.front_mut() {
            let length = piece.as_slice().len();
            if count < length {
                piece.advance(count);
                return;
            }
            count -= length;
            self.pieces.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flat(outgoing: &WriteBuffer) -> Vec<u8> {
        outgoing.pieces.iter().flat_map(|piece| piece.as_slice().to_vec()).collect()
    }

    #[test]
    fn small_pieces_are_gathered_and_order_stays() {
        let mut outgoing = WriteBuffer::default();
        let large = Bytes::from(vec![9; SMALL]);
        for _ in 0..100 {
            outgoing.push(Bytes::from_static(b"ab"));
        }
        outgoing.push(large.clone());
        outgoing.push(Bytes::from_static(b"c"));
        assert_eq!(outgoing.pieces.len(), 3);
        let mut expected = b"ab".repeat(100);
        expected.extend_from_slice(&large);
        expected.push(b'c');
        assert_eq!(flat(&outgoing), expected);
        for step in [1, 198, 2, 500, 12, 0] {
            outgoing.advance(step);
            expected.drain(..step);
            assert_eq!(flat(&outgoing), expected);
            assert_eq!(outgoing.bytes, expected.len());
        }
    }

    #[test]
    fn what_is_taken_is_gone() {
        let mut outgoing = WriteBuffer::default();
        outgoing.push(Bytes::from(vec![1; SMALL]));
        outgoing.push(Bytes::from_static(b"ab"));
        assert_eq!(outgoing.take(SMALL - 1), vec![1; SMALL - 1]);
        assert_eq!(outgoing.take(usize::MAX), &b"\x01ab"[..]);
        assert!(outgoing.take(9).is_empty() && outgoing.is_empty());
    }
}
