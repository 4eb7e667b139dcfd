//! The will of a CONNECT: the message that is published when the connection ends without a normal DISCONNECT (MQTT 5.0 section 3.1.2.5).

use bytes::Bytes;

use crate::encode::check_binary;
use crate::properties::{ForwardedReader, PropertyBlock, id};
use crate::reader::PacketReader;
use crate::writer::ByteSink;
use crate::{EncodeError, PacketProblem, PublishProperties, QoS, Topic, Version};

/// Will message and will properties.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Will {
    /// QoS to publish with.
    pub qos: QoS,
    /// Whether the will is published as a retained message.
    pub retain: bool,
    /// The topic to publish to.
    pub topic: Topic,
    /// Will Payload, up to 65 535 bytes of any kind.
    pub payload: Bytes,
    /// Will Delay Interval in seconds; 0 before 5.0.
    pub delay_interval: u32,
    /// Message Expiry Interval in seconds.
    pub message_expiry: Option<u32>,
    /// Properties that are published with the will unaltered.
    pub properties: PublishProperties,
}

impl Will {
    /// Creates a QoS 0 will without RETAIN, delay or properties.
    pub fn new(topic: Topic, payload: Bytes) -> Self {
        Self {
            qos: QoS::AtMostOnce,
            retain: false,
            topic,
            payload,
            delay_interval: 0,
            message_expiry: None,
            properties: PublishProperties::default(),
        }
    }

    /// Returns `false` if the will's payload is declared as UTF-8 but is not, like
    /// [`Publish::payload_format_valid`](crate::Publish::payload_format_valid) (section 3.1.3.2.3).
    pub fn payload_format_valid(&self) -> bool {
        !self.properties.payload_is_utf8() || core::str::from_utf8(&self.payload).is_ok()
    }

    /// Reads the will's part of the CONNECT payload. QoS and RETAIN come from the connect flags.
    pub(crate) fn decode(
        qos: QoS,
        retain: bool,
        version: Version,
        reader: &mut PacketReader,
    ) -> Result<Self, PacketProblem> {
        let mut delay_interval = 0;
        let mut message_expiry = None;
        let mut properties = PublishProperties::default();
        if version.is_v5() {
            let mut block = PropertyBlock::read(reader)?;
            let mut forwarded = ForwardedReader::default();
            while let Some(id) = block.next_id()? {
                match id {
                    id::WILL_DELAY_INTERVAL => delay_interval = block.u32()?,
                    id::MESSAGE_EXPIRY_INTERVAL => message_expiry = Some(block.u32()?),
                    _ if forwarded.read(id, &mut block)? => {}
                    _ => return Err(block.not_allowed()),
                }
            }
            properties = forwarded.finish(&block);
        }
        let topic = reader.topic("will topic")?;
        let payload = reader.binary("will payload")?;
        Ok(Self { qos, retain, topic, payload, delay_interval, message_expiry, properties })
    }

    pub(crate) fn check(&self) -> Result<(), EncodeError> {
        check_binary("will payload", Some(&self.payload))
    }

    /// The will's bits of the connect flags.
    pub(crate) fn flags(&self) -> u8 {
        0x04 | self.qos.value() << 3 | u8::from(self.retain) << 5
    }

    pub(crate) fn put(&self, version: Version, out: &mut dyn ByteSink) {
        if version.is_v5() {
            out.property_block(&|out| {
                let delay_interval = Some(self.delay_interval).filter(|&seconds| seconds > 0);
                out.u32_property(id::WILL_DELAY_INTERVAL, delay_interval);
                out.u32_property(id::MESSAGE_EXPIRY_INTERVAL, self.message_expiry);
                out.put(self.properties.as_bytes());
            });
        }
        out.binary(self.topic.as_bytes());
        out.binary(&self.payload);
    }
}
