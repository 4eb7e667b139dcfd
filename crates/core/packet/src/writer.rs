//! Writes the data types of MQTT 5.0 section 1.5, or counts their bytes.
//!
//! Each packet writes its fields to a [`ByteSink`]. A [`ByteCounter`] gives the Remaining Length, a `BytesMut` the bytes. PUBLISH and the
//! short acknowledgements have their own, faster code.

use bytes::{Bytes, BytesMut};

use crate::Utf8String;
use crate::properties::id;

/// The largest variable byte integer, and so the largest Remaining Length (section 1.5.5).
pub(crate) const MAX_VARIABLE_BYTE_INTEGER: usize = 268_435_455;

/// Receives the bytes of a packet.
pub(crate) trait ByteSink {
    fn put(&mut self, bytes: &[u8]);
}

/// A `ByteSink` that only counts the bytes written to it.
#[derive(Debug, Default)]
pub(crate) struct ByteCounter(pub(crate) usize);

impl ByteSink for ByteCounter {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}

impl ByteSink for BytesMut {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

impl dyn ByteSink + '_ {
    pub(crate) fn u8(&mut self, value: u8) {
        self.put(&[value]);
    }

    pub(crate) fn u16(&mut self, value: u16) {
        self.put(&value.to_be_bytes());
    }

    pub(crate) fn u32(&mut self, value: u32) {
        self.put(&value.to_be_bytes());
    }

    pub(crate) fn variable_byte_integer(&mut self, value: usize) {
        let (bytes, length) = variable_byte_integer(value);
        self.put(bytes.get(..length).unwrap_or_default());
    }

    /// Writes a two-byte length, then the bytes. The packet's `check` has already rejected data over 65 535 bytes.
    pub(crate) fn binary(&mut self, bytes: &[u8]) {
        debug_assert!(bytes.len() <= Utf8String::MAX_LENGTH);
        self.u16(u16::try_from(bytes.len()).unwrap_or(u16::MAX));
        self.put(bytes);
    }

    pub(crate) fn string(&mut self, text: &Utf8String) {
        self.binary(text.as_bytes());
    }

    /// Writes the length of the properties, then the properties.
    pub(crate) fn property_block(&mut self, properties: &dyn Fn(&mut dyn ByteSink)) {
        let mut length = ByteCounter::default();
        properties(&mut length);
        self.variable_byte_integer(length.0);
        properties(self);
    }

    /// Writes a property of one byte, unless it has the default value.
    pub(crate) fn flag_property(&mut self, property: u8, value: bool, default: bool) {
        if value != default {
            self.put(&[property, u8::from(value)]);
        }
    }

    pub(crate) fn u16_property(&mut self, property: u8, value: Option<u16>) {
        if let Some(value) = value {
            self.u8(property);
            self.u16(value);
        }
    }

    pub(crate) fn u32_property(&mut self, property: u8, value: Option<u32>) {
        if let Some(value) = value {
            self.u8(property);
            self.u32(value);
        }
    }

    pub(crate) fn string_property(&mut self, property: u8, value: Option<&Utf8String>) {
        if let Some(value) = value {
            self.u8(property);
            self.string(value);
        }
    }

    pub(crate) fn binary_property(&mut self, property: u8, value: Option<&Bytes>) {
        if let Some(value) = value {
            self.u8(property);
            self.binary(value);
        }
    }

    pub(crate) fn subscription_identifier(&mut self, value: Option<u32>) {
        if let Some(value) = value {
            self.u8(id::SUBSCRIPTION_IDENTIFIER);
            self.variable_byte_integer(usize::try_from(value).unwrap_or(usize::MAX));
        }
    }
}

/// Encodes a Variable Byte Integer. Returns a four-byte array and the number of bytes used. Callers must reject values over
/// [`MAX_VARIABLE_BYTE_INTEGER`] first.
#[inline]
pub(crate) fn variable_byte_integer(value: usize) -> ([u8; 4], usize) {
    let mut rest = value.min(MAX_VARIABLE_BYTE_INTEGER);
    let mut bytes = [0; 4];
    let mut length = 0;
    for byte in &mut bytes {
        let [.., low] = rest.to_be_bytes();
        rest >>= 7;
        length += 1;
        if rest == 0 {
            *byte = low & 0x7F;
            break;
        }
        *byte = low | 0x80;
    }
    (bytes, length)
}

/// The number of bytes that [`variable_byte_integer`] uses: 1 to 4.
pub(crate) const fn variable_byte_integer_length(value: usize) -> usize {
    match value {
        0..=0x7F => 1,
        0x80..=0x3FFF => 2,
        0x4000..=0x1F_FFFF => 3,
        _ => 4,
    }
}
