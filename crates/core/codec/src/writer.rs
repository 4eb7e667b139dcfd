//! Appends values to a buffer; the counterpart of `Reader`.

use alloc::boxed::Box;

use bytes::{BufMut, BytesMut};
use quartet_packet::{PacketId, ReasonCode};

/// Appends encoded values to a byte buffer.
pub(crate) struct Writer<'a> {
    out: &'a mut BytesMut,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(out: &'a mut BytesMut) -> Self {
        Self { out }
    }

    pub(crate) fn u8(&mut self, value: u8) {
        self.raw(&[value]);
    }

    pub(crate) fn bool(&mut self, value: bool) {
        self.u8(u8::from(value));
    }

    pub(crate) fn u64(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.u8((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.u8(value as u8);
    }

    pub(crate) fn u32(&mut self, value: u32) {
        self.u64(u64::from(value));
    }

    pub(crate) fn u16(&mut self, value: u16) {
        self.u64(u64::from(value));
    }

    pub(crate) fn length(&mut self, length: usize) {
        self.u64(length as u64);
    }

    pub(crate) fn packet_id(&mut self, value: PacketId) {
        self.out.put_u16(value.get());
    }

    /// Writes a packet identifier in two bytes, or 0 for `None`.
    pub(crate) fn optional_packet_id(&mut self, value: Option<PacketId>) {
        self.out.put_u16(value.map_or(0, PacketId::get));
    }

    pub(crate) fn reason(&mut self, value: ReasonCode) {
        self.u8(value.value());
    }

    /// Writes a length prefix, followed by the bytes.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.raw(bytes);
    }

    /// Calls `write` and puts a length prefix before its output. `expected` estimates that length: if it needs a prefix of the same width
    /// as the real length, the output does not have to be moved.
    pub(crate) fn with_length(&mut self, expected: usize, write: impl FnOnce(&mut BytesMut)) {
        let (start, room) = (self.out.len(), width(expected));
        self.out.reserve(room + expected);
        self.length(expected);
        write(self.out);
        let end = self.out.len();
        let length = end - start - room;
        if width(length) != room {
            let bytes = self.out[start + room..].to_vec();
            self.out.truncate(start);
            return self.bytes(&bytes);
        }
        for (nth, byte) in self.out[start..start + room].iter_mut().enumerate() {
            *byte = *byte & 0x80 | ((length >> (7 * nth)) & 0x7f) as u8;
        }
    }

    /// Writes the bytes without a length prefix.
    #[inline]
    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    pub(crate) fn texts(&mut self, texts: &[Box<str>]) {
        self.length(texts.len());
        texts.iter().for_each(|text| self.bytes(text.as_bytes()));
    }

    pub(crate) fn option<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        self.bool(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
    }
}

/// Returns the number of bytes that `length` takes as a varint.
fn width(length: usize) -> usize {
    length.max(1).ilog2() as usize / 7 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_prefix_is_correct_even_if_the_size_estimate_is_wrong() {
        let lengths = [0, 1, 127, 128, 300, 16_383, 16_384, 70_000];
        for (expected, length) in
            lengths.into_iter().flat_map(|expected| lengths.map(|length| (expected, length)))
        {
            let (bytes, mut known, mut guessed) =
                ([7].repeat(length), BytesMut::from("before"), BytesMut::from("before"));
            Writer::new(&mut known).bytes(&bytes);
            Writer::new(&mut guessed).with_length(expected, |out| out.extend_from_slice(&bytes));
            assert!(guessed == known, "{length} bytes in place of {expected}");
        }
    }
}
