//! User Properties: pairs of strings that have no meaning in MQTT itself (section 3.1.2.11.8 and others).

use core::fmt;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Gather, PropertyBlock, id};
use crate::reader::PacketReader;
use crate::{PacketProblem, Utf8String};

/// The maximum number of User Properties in one property block; more are rejected with 0x97. The packet size alone is a weak bound: an
/// empty pair takes only five bytes, so one packet could make every downstream tool read a million pairs.
pub const MAX_USER_PROPERTIES: usize = 1024;

/// User Properties in their order `[MQTT-3.3.2-18]`, kept as bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct UserProperties(Bytes);

impl UserProperties {
    /// Encodes pairs of name and value; an error if there are more than [`MAX_USER_PROPERTIES`].
    pub fn new<I>(pairs: I) -> Result<Self, PacketProblem>
    where
        I: IntoIterator<Item = (Utf8String, Utf8String)>,
    {
        let mut bytes = BytesMut::new();
        for (name, value) in pairs {
            put_pair(&name, &value, &mut bytes);
        }
        Self::from_bytes(bytes.freeze())
    }

    /// Validates encoded User Properties, in the form that [`as_bytes`](Self::as_bytes) returns, and wraps them.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, PacketProblem> {
        let mut reader = PacketReader::new(bytes);
        let mut block = PropertyBlock::rest_of(&mut reader);
        let mut user = UserPropertiesReader::default();
        while let Some(id) = block.next_id()? {
            match id {
                id::USER_PROPERTY => user.read(&mut block)?,
                _ => return Err(block.not_allowed()),
            }
        }
        Ok(user.finish(&block))
    }

    pub(crate) fn from_checked(bytes: Bytes) -> Self {
        Self(bytes)
    }

    /// The pairs as they are encoded in a packet, each with its identifier 0x26.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// Whether there are no User Properties.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Names and values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (Utf8String, Utf8String)> + use<> {
        let mut reader = PacketReader::new(self.0.clone());
        core::iter::from_fn(move || {
            let mut block = PropertyBlock::rest_of(&mut reader);
            block.next_id().ok()??;
            let name = block.string("user property name").ok()?;
            let value = block.string("user property value").ok()?;
            Some((name, value))
        })
    }

    /// Whether a property with this name has the value `true`.
    pub fn is_true(&self, wanted: &str) -> bool {
        self.iter().any(|(name, value)| name.as_str() == wanted && value.as_str() == "true")
    }

    /// Copies the User Properties into a new buffer, so that they do not keep the read buffer in memory.
    pub fn detach(&self) -> Self {
        Self(Bytes::copy_from_slice(&self.0))
    }
}

/// Appends a pair as it is encoded in a packet.
pub(super) fn put_pair(name: &Utf8String, value: &Utf8String, out: &mut BytesMut) {
    out.put_u8(id::USER_PROPERTY);
    super::put_binary(name.as_bytes(), out);
    super::put_binary(value.as_bytes(), out);
}

/// Collects the User Properties of a block.
#[derive(Debug, Default)]
pub(crate) struct UserPropertiesReader {
    gather: Gather,
    count: usize,
}

impl UserPropertiesReader {
    /// Reads the value of the block's current property, a User Property.
    pub(crate) fn read(&mut self, block: &mut PropertyBlock<'_>) -> Result<(), PacketProblem> {
        check_pair(block, &mut self.count)?;
        block.keep(&mut self.gather);
        Ok(())
    }

    pub(crate) fn finish(self, block: &PropertyBlock<'_>) -> UserProperties {
        UserProperties::from_checked(self.gather.finish(block.buffer()))
    }
}

/// Validates and skips one User Property, and increments `count`. Fails above `MAX_USER_PROPERTIES`.
pub(super) fn check_pair(block: &mut PropertyBlock<'_>, count: &mut usize) -> Result<(), PacketProblem> {
    block.skip_string("user property name")?;
    block.skip_string("user property value")?;
    *count += 1;
    if *count > MAX_USER_PROPERTIES {
        return Err(PacketProblem::TooManyUserProperties);
    }
    Ok(())
}

impl fmt::Debug for UserProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
