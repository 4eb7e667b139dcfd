//! Reads the data types of MQTT 5.0 section 1.5 from a buffer, never past its end.

use core::mem;

use bytes::{Buf, Bytes};

use crate::{PacketId, PacketProblem, PacketType, ReasonCode, Topic, Utf8String, utf8_string};

/// Reads a buffer and returns slices of it without copying.
#[derive(Debug, Clone)]
pub(crate) struct PacketReader {
    bytes: Bytes,
    at: usize,
    /// Where reading ends: the end of the buffer, or of the block being read.
    end: usize,
}

impl PacketReader {
    #[inline]
    pub(crate) fn new(bytes: Bytes) -> Self {
        let end = bytes.len();
        Self { bytes, at: 0, end }
    }

    /// Offset of the next byte.
    pub(crate) fn at(&self) -> usize {
        self.at
    }

    /// Offset at which reading ends.
    pub(crate) fn end(&self) -> usize {
        self.end
    }

    /// The whole buffer, read or not.
    pub(crate) fn buffer(&self) -> &Bytes {
        &self.bytes
    }

    #[inline]
    pub(crate) fn remaining(&self) -> usize {
        self.end - self.at
    }

    #[inline]
    pub(crate) fn is_at_end(&self) -> bool {
        self.at == self.end
    }

    /// Limits reading to the next `length` bytes; returns the previous end for [`leave`](Self::leave).
    pub(crate) fn enter(&mut self, length: usize, field: &'static str) -> Result<usize, PacketProblem> {
        if length > self.remaining() {
            return Err(PacketProblem::CutShort(field));
        }
        Ok(mem::replace(&mut self.end, self.at + length))
    }

    /// Ends a block that [`enter`](Self::enter) began.
    pub(crate) fn leave(&mut self, end: usize) {
        self.end = end;
    }

    /// Returns an error if bytes are left after the last field.
    pub(crate) fn finish(&self) -> Result<(), PacketProblem> {
        match self.remaining() {
            0 => Ok(()),
            count => Err(PacketProblem::TrailingBytes(count)),
        }
    }

    #[inline]
    fn array<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], PacketProblem> {
        let rest = self.bytes.get(self.at..self.end).unwrap_or_default();
        let array = rest.first_chunk().ok_or(PacketProblem::CutShort(field))?;
        self.at += N;
        Ok(*array)
    }

    #[inline]
    pub(crate) fn u8(&mut self, field: &'static str) -> Result<u8, PacketProblem> {
        let [byte] = self.array(field)?;
        Ok(byte)
    }

    #[inline]
    pub(crate) fn u16(&mut self, field: &'static str) -> Result<u16, PacketProblem> {
        Ok(u16::from_be_bytes(self.array(field)?))
    }

    pub(crate) fn u32(&mut self, field: &'static str) -> Result<u32, PacketProblem> {
        Ok(u32::from_be_bytes(self.array(field)?))
    }

    /// Reads a Variable Byte Integer, which must have at most four bytes and be in its shortest form (section 1.5.5) `[MQTT-1.5.5-1]`.
    #[inline]
    pub(crate) fn variable_byte_integer(&mut self, field: &'static str) -> Result<u32, PacketProblem> {
        let mut value = 0_u32;
        for shift in [0, 7, 14, 21] {
            let byte = self.u8(field)?;
            value |= u32::from(byte & 0x7F) << shift;
            if byte & 0x80 == 0 {
                return if byte == 0 && shift > 0 {
                    Err(PacketProblem::VariableByteInteger(field))
                } else {
                    Ok(value)
                };
            }
        }
        Err(PacketProblem::VariableByteInteger(field))
    }

    /// Reads length-prefixed binary data as a borrowed slice, which avoids cloning the reference-counted buffer.
    pub(crate) fn peek_binary(&mut self, field: &'static str) -> Result<&[u8], PacketProblem> {
        let length = usize::from(self.u16(field)?);
        let start = self.at;
        if length > self.remaining() {
            return Err(PacketProblem::CutShort(field));
        }
        self.at += length;
        Ok(self.bytes.get(start..self.at).unwrap_or_default())
    }

    /// Skips a string and returns its first disallowed code point.
    pub(crate) fn skip_to_disallowed(&mut self, field: &'static str) -> Result<Option<char>, PacketProblem> {
        self.peek_binary(field).map(utf8_string::disallowed)
    }

    /// Skips binary data.
    pub(crate) fn skip_binary(&mut self, field: &'static str) -> Result<(), PacketProblem> {
        self.peek_binary(field).map(|_| ())
    }

    /// Checks a string and skips it.
    pub(crate) fn skip_string(&mut self, field: &'static str) -> Result<(), PacketProblem> {
        utf8_string::check(self.peek_binary(field)?)
            .map_err(|problem| PacketProblem::String { field, problem })
    }

    /// The next `length` bytes.
    #[inline]
    pub(crate) fn take(&mut self, length: usize, field: &'static str) -> Result<Bytes, PacketProblem> {
        if length > self.remaining() {
            return Err(PacketProblem::CutShort(field));
        }
        let start = self.at;
        self.at += length;
        if length == 0 {
            return Ok(Bytes::new());
        }
        Ok(self.bytes.slice(start..self.at))
    }

    /// Takes the rest of the buffer; the reader is then empty.
    #[inline]
    pub(crate) fn take_rest(&mut self) -> Bytes {
        let mut rest = mem::take(&mut self.bytes);
        rest.advance(self.at);
        (self.at, self.end) = (0, 0);
        if rest.is_empty() { Bytes::new() } else { rest }
    }

    /// Reads binary data: two bytes of length, then the bytes.
    #[inline]
    pub(crate) fn binary(&mut self, field: &'static str) -> Result<Bytes, PacketProblem> {
        let length = self.u16(field)?;
        self.take(usize::from(length), field)
    }

    pub(crate) fn string(&mut self, field: &'static str) -> Result<Utf8String, PacketProblem> {
        let bytes = self.binary(field)?;
        Utf8String::from_bytes(bytes).map_err(|problem| PacketProblem::String { field, problem })
    }

    pub(crate) fn topic(&mut self, field: &'static str) -> Result<Topic, PacketProblem> {
        let bytes = self.binary(field)?;
        Topic::from_bytes(bytes).map_err(|problem| PacketProblem::Topic { field, problem })
    }

    #[inline]
    pub(crate) fn packet_id(&mut self) -> Result<PacketId, PacketProblem> {
        PacketId::new(self.u16("packet identifier")?).ok_or(PacketProblem::PacketIdZero)
    }

    /// Reads a reason code that this type of packet may carry.
    pub(crate) fn reason(&mut self, packet: PacketType) -> Result<ReasonCode, PacketProblem> {
        let code = self.u8("reason code")?;
        match ReasonCode::from_u8(code) {
            Some(reason) if reason.allowed_in(packet) => Ok(reason),
            Some(_) | None => Err(PacketProblem::ReasonCode(code)),
        }
    }
}
