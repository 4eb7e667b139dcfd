//! The properties that a broker forwards unaltered, of messages, wills and stored messages `[MQTT-3.3.2-4]` `[MQTT-3.3.2-15]`
//! `[MQTT-3.3.2-16]` `[MQTT-3.3.2-17]` `[MQTT-3.3.2-20]`.

use core::fmt;

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Gather, PropertyBlock, id, user};
use crate::reader::PacketReader;
use crate::{PacketProblem, Topic, Utf8String};

/// Payload Format Indicator, Content Type, Response Topic, Correlation Data and User Properties. They are validated once and kept as bytes,
/// which are copied to each subscriber. Most messages have none, so the bytes are behind a pointer, which keeps every message small.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct PublishProperties(Option<Arc<Bytes>>);

/// A single decoded property from [`PublishProperties`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum PublishProperty {
    /// Payload Format Indicator: whether the payload is UTF-8 text.
    PayloadFormatIndicator(bool),
    /// Content Type: the publisher's description of the payload, such as a MIME type.
    ContentType(Utf8String),
    /// Response Topic: a topic name `[MQTT-3.3.2-14]`.
    ResponseTopic(Topic),
    /// Correlation Data, with which a requester matches a response to its request.
    CorrelationData(Bytes),
    /// User Property: name and value.
    UserProperty(Utf8String, Utf8String),
}

/// The length of the first property in validated `bytes`, with its identifier.
fn encoded_length(bytes: &[u8]) -> Option<usize> {
    let skip = |at: usize| Some(at + 2 + usize::from(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?)));
    match *bytes.first()? {
        id::PAYLOAD_FORMAT_INDICATOR => Some(2),
        id::USER_PROPERTY => skip(skip(1)?),
        _ => skip(1),
    }
}

impl PublishProperties {
    fn from_checked(bytes: Bytes) -> Self {
        Self(if bytes.is_empty() { None } else { Some(Arc::new(bytes)) })
    }

    /// Encodes properties in this order. An error if a property that may occur once occurs twice, if there are more than
    /// [`MAX_USER_PROPERTIES`](crate::MAX_USER_PROPERTIES), or if Correlation Data is over 65 535 bytes.
    pub fn new<I>(properties: I) -> Result<Self, PacketProblem>
    where
        I: IntoIterator<Item = PublishProperty>,
    {
        let mut bytes = BytesMut::new();
        for property in properties {
            property.put(&mut bytes)?;
        }
        Self::from_bytes(bytes.freeze())
    }

    /// Returns a copy with the server's User Properties `pairs` appended. The result may have more than a client may send, so use it only
    /// for outgoing packets. A pair that is not a valid MQTT string is skipped.
    #[must_use]
    pub fn with_user_properties(&self, pairs: &[(&str, &str)]) -> Self {
        let added: usize = pairs.iter().map(|(name, value)| 5 + name.len() + value.len()).sum();
        let mut bytes = BytesMut::with_capacity(self.as_bytes().len() + added);
        bytes.extend_from_slice(self.as_bytes());
        let fits = |text: &str| u16::try_from(text.len()).ok().filter(|_| !text.contains('\0'));
        for (name, value) in pairs {
            if let Some((name_length, value_length)) = fits(name).zip(fits(value)) {
                for part in [
                    &[id::USER_PROPERTY][..],
                    &name_length.to_be_bytes(),
                    name.as_bytes(),
                    &value_length.to_be_bytes(),
                    value.as_bytes(),
                ] {
                    bytes.extend_from_slice(part);
                }
            }
        }
        Self::from_checked(bytes.freeze())
    }

    /// The value of the last user property with this name.
    #[must_use]
    pub fn last_user_property(&self, name: &str) -> Option<Utf8String> {
        // This runs for every PUBLISH with an idempotency key, so it validates no other string again.
        let length = u16::try_from(name.len()).ok()?.to_be_bytes();
        let values = self.encoded().filter_map(|property| {
            property.strip_prefix(&[id::USER_PROPERTY])?.strip_prefix(&length)?.strip_prefix(name.as_bytes())
        });
        PacketReader::new(self.as_bytes().slice_ref(values.last()?)).string("user property value").ok()
    }

    /// The bytes of each property, with its identifier.
    fn encoded(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.as_bytes()[..];
        core::iter::from_fn(move || rest.split_off(..encoded_length(rest)?))
    }

    /// Returns a copy without the User Properties for whose name `is_left_out` returns `true`. The predicate is called in property order.
    #[must_use]
    pub fn without_user_properties(&self, mut is_left_out: impl FnMut(&str) -> bool) -> Self {
        let kept = self.iter().filter(|property| !matches!(property, PublishProperty::UserProperty(name, _) if is_left_out(name.as_str())));
        // This cannot fail, because a subset of valid properties is valid.
        Self::new(Vec::from_iter(kept)).unwrap_or_else(|_| self.clone())
    }

    /// Whether [`sorted`](Self::sorted) would change nothing.
    #[must_use]
    pub fn is_sorted(&self) -> bool {
        self.encoded().is_sorted_by_key(<[u8]>::first)
    }

    /// Returns the properties sorted by their identifiers. User Properties keep their order, which is the only order with a meaning.
    #[must_use]
    pub fn sorted(&self) -> Self {
        if self.is_sorted() {
            return self.clone();
        }
        let mut properties = Vec::from_iter(self.encoded());
        properties.sort_by_key(|property| property.first().copied());
        Self::from_checked(properties.concat().into())
    }

    /// Validates encoded properties, in the form that [`as_bytes`](Self::as_bytes) returns, and wraps them.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, PacketProblem> {
        let mut reader = PacketReader::new(bytes);
        let mut block = PropertyBlock::rest_of(&mut reader);
        let mut forwarded = ForwardedReader::default();
        while let Some(id) = block.next_id()? {
            if !forwarded.read(id, &mut block)? {
                return Err(block.not_allowed());
            }
        }
        Ok(forwarded.finish(&block))
    }

    /// The properties as they are encoded in a packet, without the length before them.
    #[inline]
    pub fn as_bytes(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        self.0.as_deref().unwrap_or(&NONE)
    }

    /// Whether there are no properties.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The properties, in order.
    pub fn iter(&self) -> impl Iterator<Item = PublishProperty> + use<> {
        let mut reader = PacketReader::new(self.as_bytes().clone());
        core::iter::from_fn(move || PublishProperty::read(&mut PropertyBlock::rest_of(&mut reader)).ok()?)
    }

    /// Whether the Payload Format Indicator says UTF-8.
    pub fn payload_is_utf8(&self) -> bool {
        !self.is_empty()
            && self.iter().any(|property| property == PublishProperty::PayloadFormatIndicator(true))
    }

    /// The first disallowed code point in one of the strings; see [`Utf8String::disallowed`].
    #[inline]
    pub fn disallowed(&self) -> Option<char> {
        if self.is_empty() { None } else { self.find_disallowed().ok()? }
    }

    fn find_disallowed(&self) -> Result<Option<char>, PacketProblem> {
        let mut reader = PacketReader::new(self.as_bytes().clone());
        let mut block = PropertyBlock::rest_of(&mut reader);
        while let Some(id) = block.next_id()? {
            let found = match id {
                id::CONTENT_TYPE | id::RESPONSE_TOPIC => block.skip_to_disallowed("property value")?,
                id::USER_PROPERTY => {
                    let name = block.skip_to_disallowed("user property name")?;
                    name.or(block.skip_to_disallowed("user property value")?)
                }
                id::CORRELATION_DATA => {
                    block.skip_binary("correlation data")?;
                    None
                }
                _ => {
                    block.flag()?;
                    None
                }
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Copies the properties into a new buffer, so that they do not keep the read buffer in memory.
    #[inline]
    pub fn detach(&self) -> Self {
        Self(self.0.as_ref().map(|bytes| Arc::new(Bytes::copy_from_slice(bytes))))
    }
}

impl PublishProperty {
    fn read(block: &mut PropertyBlock<'_>) -> Result<Option<Self>, PacketProblem> {
        let Some(id) = block.next_id()? else {
            return Ok(None);
        };
        Ok(Some(match id {
            id::PAYLOAD_FORMAT_INDICATOR => Self::PayloadFormatIndicator(block.flag()?),
            id::CONTENT_TYPE => Self::ContentType(block.string("content type")?),
            id::RESPONSE_TOPIC => Self::ResponseTopic(block.topic("response topic")?),
            id::CORRELATION_DATA => Self::CorrelationData(block.binary("correlation data")?),
            id::USER_PROPERTY => {
                Self::UserProperty(block.string("user property name")?, block.string("user property value")?)
            }
            _ => return Err(block.not_allowed()),
        }))
    }

    fn put(&self, out: &mut BytesMut) -> Result<(), PacketProblem> {
        match self {
            Self::PayloadFormatIndicator(utf8) => {
                out.put_u8(id::PAYLOAD_FORMAT_INDICATOR);
                out.put_u8(u8::from(*utf8));
            }
            Self::ContentType(text) => {
                out.put_u8(id::CONTENT_TYPE);
                super::put_binary(text.as_bytes(), out);
            }
            Self::ResponseTopic(topic) => {
                out.put_u8(id::RESPONSE_TOPIC);
                super::put_binary(topic.as_bytes(), out);
            }
            Self::CorrelationData(data) => {
                if data.len() > Utf8String::MAX_LENGTH {
                    return Err(PacketProblem::PropertyValue(id::CORRELATION_DATA));
                }
                out.put_u8(id::CORRELATION_DATA);
                super::put_binary(data, out);
            }
            Self::UserProperty(name, value) => user::put_pair(name, value, out),
        }
        Ok(())
    }
}

/// Collects the forwarded properties of a block that may also hold others.
#[derive(Debug, Default)]
pub(crate) struct ForwardedReader {
    gather: Gather,
    user_properties: usize,
}

impl ForwardedReader {
    /// Reads the value of the current property and returns `true` if that property is forwarded. Otherwise reads nothing.
    pub(crate) fn read(&mut self, id: u8, block: &mut PropertyBlock<'_>) -> Result<bool, PacketProblem> {
        match id {
            id::PAYLOAD_FORMAT_INDICATOR => {
                block.flag()?;
            }
            id::CONTENT_TYPE => {
                block.skip_string("content type")?;
            }
            id::RESPONSE_TOPIC => {
                block.topic("response topic")?;
            }
            id::CORRELATION_DATA => {
                block.skip_binary("correlation data")?;
            }
            id::USER_PROPERTY => user::check_pair(block, &mut self.user_properties)?,
            _ => return Ok(false),
        }
        block.keep(&mut self.gather);
        Ok(true)
    }

    pub(crate) fn finish(self, block: &PropertyBlock<'_>) -> PublishProperties {
        PublishProperties::from_checked(self.gather.finish(block.buffer()))
    }
}

impl fmt::Debug for PublishProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_user_property_returns_the_last_value_with_that_name() {
        let text = |text: &str| Utf8String::try_from(text).expect("a string");
        let properties = PublishProperties::new([
            PublishProperty::UserProperty(text("key"), text("first")),
            PublishProperty::PayloadFormatIndicator(true),
            PublishProperty::ContentType(text("key")),
            PublishProperty::UserProperty(text("key"), text("last")),
            PublishProperty::UserProperty(text("other"), text("key")),
        ])
        .expect("properties");
        assert_eq!(
            ["key", "last"].map(|name| properties.last_user_property(name)),
            [Some(text("last")), None]
        );
    }

    #[test]
    fn disallowed_code_points_are_found_in_every_string_property() {
        let text = |text: &str| Utf8String::try_from(text).expect("a string");
        let found = |property| {
            let format = PublishProperty::PayloadFormatIndicator(true);
            let data = PublishProperty::CorrelationData(Bytes::from_static(b"\r\n"));
            PublishProperties::new([format, data, property]).expect("properties").disallowed()
        };
        assert_eq!(found(PublishProperty::ContentType(text("text/plain"))), None);
        assert_eq!(found(PublishProperty::ContentType(text("text/plain\r"))), Some('\r'));
        assert_eq!(
            found(PublishProperty::ResponseTopic(Topic::try_from("a\n").expect("a topic"))),
            Some('\n')
        );
        assert_eq!(found(PublishProperty::UserProperty(text("k\t"), text("v"))), Some('\t'));
        assert_eq!(found(PublishProperty::UserProperty(text("k"), text("v\u{85}"))), Some('\u{85}'));
        assert_eq!(PublishProperties::default().disallowed(), None);
    }
}
