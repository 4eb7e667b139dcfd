//! SUBSCRIBE: a client asks for messages (MQTT 5.0 section 3.8).

use alloc::vec::Vec;

use bytes::Bytes;

use crate::encode::check_subscription_identifier;
use crate::properties::{PropertyBlock, UserPropertiesReader, id};
use crate::reader::PacketReader;
use crate::topic_filter::InvalidTopicFilter;
use crate::writer::ByteSink;
use crate::{
    EncodeError, PacketId, PacketProblem, PacketType, QoS, TopicFilter, UserProperties, Utf8String, Version,
};

/// The maximum number of filters processed in one SUBSCRIBE or UNSUBSCRIBE. Filters [beyond](Subscribe::beyond) it are only counted. The
/// packet size alone is too weak a bound: a three-byte filter takes about fifty bytes in memory, and one trie operation within a single
/// replicated command. The default limit on a session's subscriptions is lower than this.
pub const MAX_FILTERS: usize = 131_072;

/// SUBSCRIBE; at least one filter `[MQTT-3.8.3-2]`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Subscribe {
    /// Packet identifier, repeated by SUBACK.
    pub packet_id: PacketId,
    /// Subscription Identifier for all filters of the packet, 1 to 268 435 455; 5.0 only.
    pub subscription_identifier: Option<u32>,
    /// The requested filters, in order; SUBACK has a reason code for each.
    pub filters: Vec<SubscriptionRequest>,
    /// The filters after the first [`MAX_FILTERS`]; SUBACK has a reason code for each of them too.
    pub beyond: UnreadFilters,
    /// User Properties, in order; 5.0 only.
    pub user_properties: UserProperties,
}

impl Subscribe {
    pub(crate) fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
        let mut subscribe = Self {
            packet_id: reader.packet_id()?,
            subscription_identifier: None,
            filters: Vec::new(),
            beyond: UnreadFilters::default(),
            user_properties: UserProperties::default(),
        };
        if version.is_v5() {
            subscribe.read_properties(reader)?;
        }
        while !reader.is_at_end() {
            if subscribe.filters.len() == MAX_FILTERS {
                subscribe.beyond = UnreadFilters::read(reader, |reader| {
                    SubscriptionRequest::decode(version, reader).map(drop)
                })?;
                break;
            }
            subscribe.filters.push(SubscriptionRequest::decode(version, reader)?);
        }
        if subscribe.filters.is_empty() {
            return Err(PacketProblem::NoFilter);
        }
        Ok(subscribe)
    }

    fn read_properties(&mut self, reader: &mut PacketReader) -> Result<(), PacketProblem> {
        let mut block = PropertyBlock::read(reader)?;
        let mut user_properties = UserPropertiesReader::default();
        while let Some(id) = block.next_id()? {
            match id {
                id::SUBSCRIPTION_IDENTIFIER if self.subscription_identifier.is_some() => {
                    return Err(PacketProblem::PropertyTwice(id));
                }
                id::SUBSCRIPTION_IDENTIFIER => {
                    self.subscription_identifier = Some(block.subscription_identifier()?);
                }
                id::USER_PROPERTY => user_properties.read(&mut block)?,
                _ => return Err(block.not_allowed()),
            }
        }
        self.user_properties = user_properties.finish(&block);
        Ok(())
    }

    pub(crate) fn check(&self) -> Result<(), EncodeError> {
        if self.filters.is_empty() {
            return Err(EncodeError::Empty(PacketType::Subscribe));
        }
        self.subscription_identifier.map_or(Ok(()), check_subscription_identifier)
    }

    pub(crate) fn put(&self, version: Version, out: &mut dyn ByteSink) {
        out.u16(self.packet_id.get());
        if version.is_v5() {
            out.property_block(&|out| {
                out.subscription_identifier(self.subscription_identifier);
                out.put(self.user_properties.as_bytes());
            });
        }
        for request in &self.filters {
            put_filter(&request.filter, out);
            out.u8(request.options.bits(version));
        }
        out.put(self.beyond.as_bytes());
    }
}

/// The filters of a packet after the first `MAX_FILTERS`. They are validated and counted, but not processed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct UnreadFilters {
    /// The filters as they are encoded in the packet.
    bytes: Bytes,
    count: usize,
}

impl UnreadFilters {
    /// Validates and counts the remaining filters of a packet. The callback `one` consumes a single filter with its options.
    pub(crate) fn read(
        reader: &mut PacketReader,
        mut one: impl FnMut(&mut PacketReader) -> Result<(), PacketProblem>,
    ) -> Result<Self, PacketProblem> {
        let start = reader.at();
        let mut count = 0;
        while !reader.is_at_end() {
            one(reader)?;
            count += 1;
        }
        Ok(Self { bytes: reader.buffer().slice(start..reader.at()), count })
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The number of filters.
    pub fn count(&self) -> usize {
        self.count
    }
}

/// Reads a topic filter. A malformed string is the outer error; a valid string that is not a valid filter is the inner error.
pub(crate) fn read_filter(
    reader: &mut PacketReader,
) -> Result<Result<TopicFilter, InvalidTopicFilter>, PacketProblem> {
    Ok(TopicFilter::from_utf8(reader.string("topic filter")?))
}

/// Writes a topic filter's text, whether it is valid or not; the inverse of [`read_filter`].
pub(crate) fn put_filter(filter: &Result<TopicFilter, InvalidTopicFilter>, out: &mut dyn ByteSink) {
    let text: &Utf8String = match filter {
        Ok(filter) => filter.as_utf8(),
        Err(invalid) => invalid.as_utf8(),
    };
    out.string(text);
}

/// One filter of a SUBSCRIBE with its options.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SubscriptionRequest {
    /// The topic filter, or its text if it is invalid. An invalid filter gets 0x8F in SUBACK (0x80 before 5.0), and the connection stays
    /// open.
    pub filter: Result<TopicFilter, InvalidTopicFilter>,
    /// The subscription options.
    pub options: SubscriptionOptions,
}

impl SubscriptionRequest {
    fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
        let filter = read_filter(reader)?;
        let options = reader.u8("subscription options")?;
        let options = SubscriptionOptions::from_bits(options, version)?;
        let shared = filter.as_ref().is_ok_and(TopicFilter::is_shared);
        if options.no_local && shared {
            return Err(PacketProblem::NoLocalOnShared);
        }
        Ok(Self { filter, options })
    }
}

/// Subscription options (MQTT 5.0 section 3.8.3.1). Before 5.0 only the QoS is sent, and these defaults describe how those versions behave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct SubscriptionOptions {
    /// Maximum QoS of the messages that are delivered.
    pub qos: QoS,
    /// Do not deliver the client's own messages; not allowed on a shared subscription `[MQTT-3.8.3-4]`.
    pub no_local: bool,
    /// Keep the RETAIN flag as it was published.
    pub retain_as_published: bool,
    /// When retained messages are sent.
    pub retain_handling: RetainHandling,
}

impl SubscriptionOptions {
    /// Creates the default subscription options with this maximum QoS.
    pub fn new(qos: QoS) -> Self {
        Self { qos, ..Self::default() }
    }

    fn from_bits(options: u8, version: Version) -> Result<Self, PacketProblem> {
        let (options, reserved) = match version {
            Version::V5 => (options, 0xC0),
            Version::V3_1_1 => (options, 0xFC),
            // MQTT 3.1 uses only the two QoS bits, and clients may set the others.
            Version::V3_1 => (options & 0x03, 0),
        };
        if options & reserved != 0 {
            return Err(PacketProblem::SubscriptionOptions(options));
        }
        let qos = QoS::from_u8(options & 0x03);
        let retain_handling = RetainHandling::from_u8(options >> 4);
        Ok(Self {
            qos: qos.ok_or(PacketProblem::Qos3("subscription options"))?,
            no_local: options & 0x04 != 0,
            retain_as_published: options & 0x08 != 0,
            retain_handling: retain_handling.ok_or(PacketProblem::RetainHandling3)?,
        })
    }

    fn bits(self, version: Version) -> u8 {
        let qos = self.qos.value();
        if !version.is_v5() {
            return qos;
        }
        let no_local = u8::from(self.no_local) << 2;
        let retain_as_published = u8::from(self.retain_as_published) << 3;
        qos | no_local | retain_as_published | self.retain_handling.value() << 4
    }
}

/// When retained messages are sent for a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(u8)]
pub enum RetainHandling {
    /// Send retained messages at every SUBSCRIBE.
    #[default]
    Send = 0,
    /// Send retained messages only if the subscription is new.
    SendIfNew = 1,
    /// Send no retained messages at SUBSCRIBE.
    DoNotSend = 2,
}

impl RetainHandling {
    /// Converts the two Retain Handling bits of the subscription options. Returns `None` for the invalid value 3.
    pub const fn from_u8(value: u8) -> Option<Self> {
        match value {
            0 => Some(Self::Send),
            1 => Some(Self::SendIfNew),
            2 => Some(Self::DoNotSend),
            _ => None,
        }
    }

    /// The number on the wire.
    pub const fn value(self) -> u8 {
        match self {
            Self::Send => 0,
            Self::SendIfNew => 1,
            Self::DoNotSend => 2,
        }
    }
}
