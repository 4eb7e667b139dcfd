//! Appends values to a buffer; the counterpart of `Reader`.

use bytes::{BufMut, BytesMut};
use quartet_packet::{PacketId, ReasonCode};

/// A buffer being written.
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

    /// `None` is written as 0.
    pub(crate) fn optional_packet_id(&mut self, value: Option<PacketId>) {
        self.out.put_u16(value.map_or(0, PacketId::get));
    }

    pub(crate) fn reason(&mut self, value: ReasonCode) {
        self.u8(value.value());
    }

    /// Bytes with their length before them.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.raw(bytes);
    }

    /// The bytes that `write` appends, with their length before them. They stay in place if they are about as many as `expected`.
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

    /// Bytes without their length.
    #[inline]
    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    pub(crate) fn option<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        self.bool(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
    }
}

/// The bytes that a length takes.
fn width(length: usize) -> usize {
    length.max(1).ilog2() as usize / 7 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_is_right_whatever_was_expected() {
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
