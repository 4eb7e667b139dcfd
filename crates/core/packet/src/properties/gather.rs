//! Collects pieces of a buffer: as one slice while they are adjacent, as a copy otherwise.
//!
//! This is used to keep User Properties as raw bytes. Other properties rarely stand between them, so usually nothing is copied.

use core::ops::Range;

use bytes::{Bytes, BytesMut};

/// Concatenates byte ranges of one buffer, and copies them only if they are not adjacent.
#[derive(Debug, Default)]
pub(crate) struct Gather {
    /// The range that covers all pieces so far, as long as they are adjacent.
    run: Range<usize>,
    /// A copy of all pieces, made when the first non-adjacent piece is added.
    copy: Option<BytesMut>,
}

impl Gather {
    pub(crate) fn add(&mut self, buffer: &Bytes, piece: Range<usize>) {
        if let Some(copy) = &mut self.copy {
            copy.extend_from_slice(buffer.get(piece).unwrap_or_default());
        } else if self.run.is_empty() {
            self.run = piece;
        } else if self.run.end == piece.start {
            self.run.end = piece.end;
        } else {
            let mut copy = BytesMut::from(buffer.get(self.run.clone()).unwrap_or_default());
            copy.extend_from_slice(buffer.get(piece).unwrap_or_default());
            self.copy = Some(copy);
        }
    }

    /// Returns the pieces. `buffer` is the one that was given to [`add`](Self::add).
    pub(crate) fn finish(self, buffer: &Bytes) -> Bytes {
        match self.copy {
            Some(copy) => copy.freeze(),
            None if self.run.is_empty() => Bytes::new(),
            None => buffer.slice(self.run),
        }
    }
}
