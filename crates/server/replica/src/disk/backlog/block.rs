//! A block is a run of messages with ascending numbers. It is encoded in the same way in a file, in a snapshot stream and in an RPC between
//! peers.
//!
//! ```text
//!   number(8) length(4) message        big-endian; the message as `quartet_codec::message` encodes it
//!   …
//! ```

use std::ops::{Range, RangeInclusive};

use bytes::Bytes;

/// The target size of a block: it ends with the message that reaches this size. Reading one message means reading and checking its whole
/// block.
pub(crate) const BLOCK_BYTES: usize = 32 << 10;

/// The length in bytes of the header before each message: its number and its length.
pub(crate) const FRONT: usize = 12;

/// Appends a message; `None` if it is longer than any MQTT packet.
pub(super) fn put(block: &mut Vec<u8>, number: u64, message: &[u8]) -> Option<()> {
    let length = u32::try_from(message.len()).ok()?;
    block.extend_from_slice(&number.to_be_bytes());
    block.extend_from_slice(&length.to_be_bytes());
    block.extend_from_slice(message);
    Some(())
}

/// A well-formed block with at least one message.
pub(crate) struct Block {
    bytes: Bytes,
    /// The number of each message, and where its bytes are.
    places: Vec<(u64, Range<usize>)>,
}

impl Block {
    /// # Errors
    /// Returns a description of the fault if `bytes` is not a valid block.
    pub(crate) fn parse(bytes: Bytes) -> Result<Self, &'static str> {
        let (mut places, mut rest) = (Vec::<(u64, Range<usize>)>::new(), &bytes[..]);
        while !rest.is_empty() || places.is_empty() {
            let early = "a block ends early";
            let (number, after) = rest.split_first_chunk::<8>().ok_or(early)?;
            let (length, after) = after.split_first_chunk::<4>().ok_or(early)?;
            let (number, length) = (u64::from_be_bytes(*number), u32::from_be_bytes(*length) as usize);
            rest = after.get(length..).ok_or(early)?;
            if number == u64::MAX || places.last().is_some_and(|(before, _)| *before >= number) {
                return Err("the messages of a block are not in order");
            }
            let start = bytes.len() - after.len();
            places.push((number, start..start + length));
        }
        Ok(Self { bytes, places })
    }

    /// The range from the block's first message number to its last.
    pub(crate) fn numbers(&self) -> RangeInclusive<u64> {
        self.places[0].0..=self.places[self.places.len() - 1].0
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.places.iter().map(|(number, place)| (*number, &self.bytes[place.clone()]))
    }

    /// Returns the message with this number, if the block has it. A small message is copied, so that it does not keep the whole block in
    /// memory.
    pub(crate) fn get(&self, number: u64) -> Option<Bytes> {
        let at = self.places.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        let place = self.places[at].1.clone();
        let is_most = place.len() > self.bytes.len() / 2;
        Some(if is_most { self.bytes.slice(place) } else { Bytes::copy_from_slice(&self.bytes[place]) })
    }

    /// The block of those messages that are wanted, with its first number. `None` if there are none.
    pub(crate) fn selection(&self, is_wanted: impl Fn(u64) -> bool) -> Option<(u64, Bytes)> {
        if self.places.iter().all(|(number, _)| is_wanted(*number)) {
            return Some((self.places[0].0, self.bytes.clone()));
        }
        let (first, _) = self.places.iter().find(|(number, _)| is_wanted(*number))?;
        let mut bytes = Vec::new();
        for (_, place) in self.places.iter().filter(|(number, _)| is_wanted(*number)) {
            bytes.extend_from_slice(&self.bytes[place.start - FRONT..place.end]);
        }
        Some((*first, bytes.into()))
    }

    /// Cuts out the messages in `numbers` as a smaller block. Returns its first number and its bytes; `None` if no message is in the range.
    pub(crate) fn part(&self, numbers: &RangeInclusive<u64>) -> Option<(u64, Bytes)> {
        let (first, start) = self.places.iter().find(|(number, _)| numbers.contains(number))?;
        let (_, end) = self.places.iter().rfind(|(number, _)| numbers.contains(number))?;
        Some((*first, self.bytes.slice(start.start - FRONT..end.end)))
    }
}
