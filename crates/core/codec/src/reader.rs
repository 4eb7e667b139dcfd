//! Decodes primitive values from the front of a buffer, and checks every length and range.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::{Buf, Bytes};
use quartet_packet::{PacketId, ReasonCode, Topic, Utf8String};

/// The error for bytes that cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} cannot be decoded: {why}")]
pub struct Malformed {
    /// What was being decoded, for example "batch" or "session row".
    pub what: &'static str,
    /// Why decoding failed: the first problem found.
    pub why: &'static str,
}

/// A cursor over the bytes that remain to be decoded. `what` names the decoded value in error messages.
#[derive(Debug)]
pub(crate) struct Reader {
    what: &'static str,
    rest: Bytes,
}

impl Reader {
    pub(crate) fn new(what: &'static str, rest: Bytes) -> Self {
        Self { what, rest }
    }

    pub(crate) fn malformed(&self, why: &'static str) -> Malformed {
        Malformed { what: self.what, why }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Number of unread bytes.
    pub(crate) fn len(&self) -> usize {
        self.rest.len()
    }

    /// The unread bytes.
    pub(crate) fn into_rest(self) -> Bytes {
        self.rest
    }

    /// Fails if bytes are left: the value was probably misread.
    pub(crate) fn end(&self) -> Result<(), Malformed> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.malformed("bytes behind its end")) }
    }

    #[inline]
    pub(crate) fn u8(&mut self) -> Result<u8, Malformed> {
        let Some(&byte) = self.rest.first() else {
            return Err(self.malformed("ends early"));
        };
        self.rest.advance(1);
        Ok(byte)
    }

    pub(crate) fn bool(&mut self) -> Result<bool, Malformed> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(self.malformed("a flag is neither 0 nor 1")),
        }
    }

    /// Reads a LEB128 variable-length integer of at most ten bytes.
    #[inline]
    pub(crate) fn u64(&mut self) -> Result<u64, Malformed> {
        if let Some(&short @ ..0x80) = self.rest.first() {
            self.rest.advance(1);
            return Ok(short.into());
        }
        self.long_u64()
    }

    fn long_u64(&mut self) -> Result<u64, Malformed> {
        let mut value = 0_u64;
        let mut length = 0;
        for &byte in self.rest.iter() {
            if length == 9 && byte > 1 {
                return Err(self.malformed("an integer is over 64 bits"));
            }
            value |= u64::from(byte & 0x7f) << (7 * length);
            length += 1;
            if byte & 0x80 == 0 {
                self.rest.advance(length);
                return Ok(value);
            }
        }
        Err(self.malformed("ends within an integer"))
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Malformed> {
        let value = self.u64()?;
        u32::try_from(value).map_err(|_| self.malformed("an integer is over 32 bits"))
    }

    pub(crate) fn u16(&mut self) -> Result<u16, Malformed> {
        let value = self.u64()?;
        u16::try_from(value).map_err(|_| self.malformed("an integer is over 16 bits"))
    }

    /// Reads two bytes, big-endian. Used for evenly distributed values such as packet identifiers, where a varint would save nothing.
    pub(crate) fn fixed_u16(&mut self) -> Result<u16, Malformed> {
        let high = self.u8()?;
        let low = self.u8()?;
        Ok(u16::from_be_bytes([high, low]))
    }

    /// Reads eight bytes, big-endian. Used for digests and seeds.
    pub(crate) fn fixed_u64(&mut self) -> Result<u64, Malformed> {
        self.array().map(u64::from_be_bytes)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let bytes = *self.rest.first_chunk().ok_or_else(|| self.malformed("ends early"))?;
        self.rest.advance(N);
        Ok(bytes)
    }

    /// Reads the start and the end of a range.
    pub(crate) fn range(&mut self) -> Result<core::ops::Range<u64>, Malformed> {
        let (start, end) = (self.u64()?, self.u64()?);
        (start <= end).then_some(start..end).ok_or_else(|| self.malformed("a range ends before its start"))
    }

    pub(crate) fn packet_id(&mut self) -> Result<PacketId, Malformed> {
        let value = self.fixed_u16()?;
        PacketId::new(value).ok_or_else(|| self.malformed("packet identifier 0"))
    }

    pub(crate) fn optional_packet_id(&mut self) -> Result<Option<PacketId>, Malformed> {
        self.fixed_u16().map(PacketId::new)
    }

    pub(crate) fn reason(&mut self) -> Result<ReasonCode, Malformed> {
        let value = self.u8()?;
        ReasonCode::from_u8(value).ok_or_else(|| self.malformed("no such reason code"))
    }

    /// The next `length` bytes, as a slice of the input.
    pub(crate) fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length > self.rest.len() {
            return Err(self.malformed("a length is beyond the end"));
        }
        Ok(self.rest.split_to(length))
    }

    /// Reads a length-prefixed byte string, as a slice of the input.
    pub(crate) fn bytes(&mut self) -> Result<Bytes, Malformed> {
        let length = self.u64()?;
        let length = usize::try_from(length).map_err(|_| self.malformed("a length is beyond the end"))?;
        self.take(length)
    }

    pub(crate) fn string(&mut self) -> Result<Utf8String, Malformed> {
        let bytes = self.bytes()?;
        Utf8String::from_bytes(bytes).map_err(|_| self.malformed("a string is not an mqtt string"))
    }

    /// Reads a length-prefixed UTF-8 text and copies it. Unlike an MQTT string, it may have any length.
    pub(crate) fn text<T: for<'a> From<&'a str>>(&mut self) -> Result<T, Malformed> {
        let bytes = self.bytes()?;
        str::from_utf8(&bytes).map(T::from).map_err(|_| self.malformed("a text is not UTF-8"))
    }

    pub(crate) fn texts(&mut self) -> Result<Vec<Box<str>>, Malformed> {
        self.list(1, Self::text)
    }

    pub(crate) fn topic(&mut self) -> Result<Topic, Malformed> {
        let bytes = self.bytes()?;
        Topic::from_bytes(bytes).map_err(|_| self.malformed("a topic name is not valid"))
    }

    /// Reads an optional value: a presence flag, and then the value if the flag is set.
    pub(crate) fn option<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Option<T>, Malformed> {
        if self.bool()? { read(self).map(Some) } else { Ok(None) }
    }

    /// Reads an optional field at the end of the input, which older releases do not write. Returns `None` if no bytes are left.
    pub(crate) fn trailing<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Option<T>, Malformed> {
        if self.is_empty() { Ok(None) } else { read(self).map(Some) }
    }

    /// Reads an optional field that is introduced by the byte `mark`. Returns `None` and consumes nothing if another byte comes next.
    pub(crate) fn marked<T>(
        &mut self,
        mark: u8,
        read: impl FnOnce(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Option<T>, Malformed> {
        if self.rest.first() == Some(&mark) { self.u8().and_then(|_| read(self)).map(Some) } else { Ok(None) }
    }

    /// Reads a count and then that many values. `least` is the minimum size of a value in bytes, so that a corrupt count is rejected before
    /// memory is reserved.
    pub(crate) fn list<T>(
        &mut self,
        least: usize,
        mut read: impl FnMut(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        let count = self.count(least)?;
        let mut values = Vec::with_capacity(count);
        for _ in 0..count {
            values.push(read(self)?);
        }
        Ok(values)
    }

    /// Reads an element count. Fails if the remaining input is too short for that many elements of `least` bytes each.
    pub(crate) fn count(&mut self, least: usize) -> Result<usize, Malformed> {
        let count = self.u64()?;
        usize::try_from(count)
            .ok()
            .filter(|count| count.saturating_mul(least.max(1)) <= self.rest.len())
            .ok_or_else(|| self.malformed("a count is beyond the end"))
    }
}
