//! Encodes the items of a backlog (the on-disk part of a queue). A *piece* is one stored row of consecutive items, and a *place* is an
//! item's position in its backlog. The refill commands that move items back into memory use the same item encoding.
//!
//! ```text
//!   key of a piece     96 backlog(8) last-place(8)       so a seek for a place finds the piece that has it
//!   its value          count item*
//!   item               flags(1) [qos(1) mark] number size [expiry] [extra lifetime] [time] [count identifier*]
//! ```
//!
//! An item's message number, expiry and time are stored as deltas from the previous item, so most items take four bytes. Each node splits a
//! backlog into rows at its own checkpoints, but the item at a given position is the same on all nodes.

use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use quartet_broker::{BacklogId, Delivery, ExtraLifetime, Mark, MessageHandle, SignatureFilter, Timestamp};
use quartet_packet::QoS;

use crate::mark::{mark, put_mark};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The first key byte of a piece (a row of consecutive backlog items). It sorts pieces after all rows of the replicated state.
pub const PIECE: u8 = 96;

/// A value of the two QoS bits in an item's flags. It means that the real QoS and the item's `Mark` follow the flags.
const MARKED: u8 = 3;
const RETAIN: u8 = 1 << 2;
const EXPIRY: u8 = 1 << 3;
const EXTRA_LIFETIME: u8 = 1 << 4;
const LINK_TIME: u8 = 1 << 5;
const IDENTIFIERS: u8 = 1 << 6;
const PASSED_ON: u8 = 1 << 7;

/// Returns the key of the piece (a row of backlog items) whose last item is at position `last`.
#[must_use]
pub fn piece_key(backlog: BacklogId, last: u64) -> [u8; 17] {
    let mut key = [PIECE; 17];
    key[1..9].copy_from_slice(&backlog.0.to_be_bytes());
    key[9..].copy_from_slice(&last.to_be_bytes());
    key
}

/// The inverse of [`piece_key`]; `None` for any other key.
#[must_use]
pub fn decode_piece_key(key: &[u8]) -> Option<(BacklogId, u64)> {
    let (backlog, last) = key.strip_prefix(&[PIECE])?.split_first_chunk::<8>()?;
    Some((BacklogId(u64::from_be_bytes(*backlog)), u64::from_be_bytes(last.try_into().ok()?)))
}

/// Returns the position of the first item in a piece (a row of backlog items) whose last item is at position `last`.
///
/// # Errors
/// [`Malformed`] if the row's item count is invalid.
pub fn first_place(last: u64, value: Bytes) -> Result<u64, Malformed> {
    open_piece(last, value).map(|(first, _)| first)
}

/// Decodes a piece (a row of backlog items) that ends at position `last`. Returns the position of its first item, and the items.
///
/// # Errors
/// [`Malformed`] if `value` is not a valid row of backlog items.
pub fn decode_piece(last: u64, value: Bytes) -> Result<(u64, Vec<Delivery>), Malformed> {
    let ((first, mut reader), mut before) = (open_piece(last, value)?, Previous::default());
    let mut items = Vec::with_capacity((last - first + 1) as usize);
    for _ in first..=last {
        items.push(item(&mut reader, &mut before)?);
    }
    reader.end().map(|()| (first, items))
}

/// Decodes a row of a stream's items. Returns only those whose topic signature may match `signatures`, with their positions.
///
/// # Errors
/// [`Malformed`] if `value` is not a valid row of backlog items.
pub fn sift_piece(
    last: u64,
    value: Bytes,
    signatures: &SignatureFilter,
) -> Result<Vec<(u64, Delivery)>, Malformed> {
    let ((first, mut reader), mut before) = (open_piece(last, value)?, Previous::default());
    let mut found = Vec::new();
    for place in first..=last {
        let item = item(&mut reader, &mut before)?;
        if matches!(item.mark, Mark::Topic(signature) if signatures.may_match(signature)) {
            found.push((place, item));
        }
    }
    reader.end().map(|()| found)
}

fn open_piece(last: u64, value: Bytes) -> Result<(u64, Reader), Malformed> {
    let mut reader = Reader::new("piece of a backlog", value);
    let first = (reader.count(3)? as u64).checked_sub(1).and_then(|behind| last.checked_sub(behind));
    Ok((first.ok_or_else(|| reader.malformed("its items do not fit its place"))?, reader))
}

/// Encodes a piece (a row of consecutive backlog items), one item at a time.
#[derive(Debug, Default)]
pub struct PieceWriter {
    before: Previous,
    count: u32,
    items: BytesMut,
}

/// The fields of the previous item, from which the next item's deltas are computed.
#[derive(Debug, Default)]
struct Previous {
    number: u64,
    expiry: u64,
    time: u64,
}

impl PieceWriter {
    /// Appends an item, and returns its encoded length in bytes.
    pub fn push(&mut self, item: &Delivery) -> usize {
        let length = self.items.len();
        put_item(&mut Writer::new(&mut self.items), &mut self.before, item);
        self.count += 1;
        self.items.len() - length
    }

    /// Returns the number of items added so far.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns the encoded row value: the item count, followed by the items.
    #[must_use]
    pub fn value(&self) -> Bytes {
        let mut value = BytesMut::with_capacity(self.items.len() + 3);
        let out = &mut Writer::new(&mut value);
        out.u32(self.count);
        out.raw(&self.items);
        value.freeze()
    }
}

pub(crate) fn put_items(out: &mut Writer<'_>, items: &[Delivery]) {
    let mut before = Previous::default();
    out.length(items.len());
    items.iter().for_each(|item| put_item(out, &mut before, item));
}

pub(crate) fn items(reader: &mut Reader) -> Result<Vec<Delivery>, Malformed> {
    let mut before = Previous::default();
    reader.list(3, |reader| item(reader, &mut before))
}

fn put_item(out: &mut Writer<'_>, before: &mut Previous, item: &Delivery) {
    let Delivery {
        handle,
        qos,
        retain,
        expires_at,
        size,
        subscription_identifiers,
        link_time,
        passed_on,
        extra_lifetime,
        mark,
    } = item;
    let flags = [
        (*retain, RETAIN),
        (expires_at.is_some(), EXPIRY),
        (*extra_lifetime != ExtraLifetime::NONE, EXTRA_LIFETIME),
        (link_time.0 > 0, LINK_TIME),
        (!subscription_identifiers.is_empty(), IDENTIFIERS),
        (*passed_on, PASSED_ON),
    ];
    let flags =
        flags.iter().fold(if *mark == Mark::None { qos.value() } else { MARKED }, |flags, (is_set, flag)| {
            if *is_set { flags | flag } else { flags }
        });
    out.u8(flags);
    if *mark != Mark::None {
        out.u8(qos.value());
        put_mark(out, *mark);
    }
    put_step(out, &mut before.number, handle.number());
    out.u32(*size);
    expires_at.iter().for_each(|at| put_step(out, &mut before.expiry, at.0));
    if flags & EXTRA_LIFETIME != 0 {
        // The usual value is `u32::MAX` (unlimited). Adding 1 wraps it to 0, which encodes in one byte.
        out.u32(extra_lifetime.0.wrapping_add(1));
    }
    if flags & LINK_TIME != 0 {
        put_step(out, &mut before.time, link_time.0);
    }
    if flags & IDENTIFIERS != 0 {
        out.length(subscription_identifiers.len());
        subscription_identifiers.iter().for_each(|identifier| out.u32(*identifier));
    }
}

#[inline(always)]
fn item(reader: &mut Reader, before: &mut Previous) -> Result<Delivery, Malformed> {
    let flags = reader.u8()?;
    let has = |flag| flags & flag != 0;
    let (qos, mark) = match flags & 3 {
        MARKED => (reader.u8()?, mark(reader)?),
        qos => (qos, Mark::None),
    };
    Ok(Delivery {
        mark,
        qos: QoS::from_u8(qos).ok_or_else(|| reader.malformed("qos above 2"))?,
        retain: has(RETAIN),
        passed_on: has(PASSED_ON),
        handle: MessageHandle(step(reader, &mut before.number)?).in_backlog(),
        size: reader.u32()?,
        expires_at: has(EXPIRY).then(|| step(reader, &mut before.expiry)).transpose()?.map(Timestamp),
        extra_lifetime: ExtraLifetime(if has(EXTRA_LIFETIME) { reader.u32()?.wrapping_sub(1) } else { 0 }),
        link_time: Timestamp(if has(LINK_TIME) { step(reader, &mut before.time)? } else { 0 }),
        subscription_identifiers: if has(IDENTIFIERS) { reader.list(1, Reader::u32)? } else { Vec::new() },
    })
}

/// Writes `value` as a zigzag-encoded delta from `before` (the sign is in the lowest bit), and sets `before` to `value`.
fn put_step(out: &mut Writer<'_>, before: &mut u64, value: u64) {
    let step = value.wrapping_sub(core::mem::replace(before, value)).cast_signed();
    out.u64(((step << 1) ^ (step >> 63)).cast_unsigned());
}

fn step(reader: &mut Reader, before: &mut u64) -> Result<u64, Malformed> {
    let step = reader.u64()?;
    *before = before.wrapping_add((step >> 1) ^ (step & 1).wrapping_neg());
    Ok(*before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_of_backlog_items_encodes_to_the_expected_bytes_and_back() {
        let plain = |number| Delivery::new(MessageHandle(number).in_backlog(), QoS::ExactlyOnce, 200);
        let full = Delivery {
            retain: true,
            passed_on: true,
            expires_at: Some(Timestamp(9)),
            extra_lifetime: ExtraLifetime::UNLIMITED,
            link_time: Timestamp(3),
            subscription_identifiers: vec![7],
            ..plain(6)
        };
        let items = vec![plain(5), full, Delivery { expires_at: Some(Timestamp(8)), ..plain(6) }];
        let mut piece = PieceWriter::default();
        assert_eq!(items.iter().map(|item| piece.push(item)).collect::<Vec<_>>(), [4, 9, 5]);
        assert_eq!(piece.value()[..], [3, 2, 10, 200, 1, 254, 2, 200, 1, 18, 0, 6, 1, 7, 10, 0, 200, 1, 1]);
        assert_eq!(decode_piece(12, piece.value()), Ok((10, items)));
        assert!(decode_piece(1, piece.value()).is_err(), "it would begin before place 0");
        assert_eq!(piece_key(BacklogId(2), 258), [96, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(decode_piece_key(&piece_key(BacklogId(2), 258)), Some((BacklogId(2), 258)));
    }
}
