//! PUBACK, PUBREC, PUBREL and PUBCOMP, which have the same fields and the same bytes.
//!
//! The four packets are separate types, so that the compiler tells them apart. Before MQTT 5.0 only the packet identifier is sent. In 5.0
//! the reason code may be omitted if it is Success without properties, and the property length if there are no properties.

use crate::properties::{PropertyBlock, UserPropertiesReader, id};
use crate::reader::PacketReader;
use crate::writer::ByteSink;
use crate::{PacketId, PacketProblem, PacketType, ReasonCode, UserProperties, Utf8String, Version};

/// Defines the struct and the codec of PUBACK, PUBREC, PUBREL or PUBCOMP.
macro_rules! acknowledgement {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub struct $name {
            /// The identifier of the PUBLISH that is acknowledged.
            pub packet_id: PacketId,
            /// The reason code. Always Success before MQTT 5.0.
            pub reason: ReasonCode,
            /// The human-readable Reason String; 5.0 only.
            pub reason_string: Option<Utf8String>,
            /// User Properties, in order; 5.0 only.
            pub user_properties: UserProperties,
        }

        impl $name {
            /// Creates the acknowledgement with the reason code Success and no properties.
            pub fn new(packet_id: PacketId) -> Self {
                Self::with_reason(packet_id, ReasonCode::Success)
            }

            /// Creates the acknowledgement with this reason code and no properties.
            pub fn with_reason(packet_id: PacketId, reason: ReasonCode) -> Self {
                let user_properties = UserProperties::default();
                Self { packet_id, reason, reason_string: None, user_properties }
            }

            pub(crate) fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
                let mut packet = Self::new(reader.packet_id()?);
                if version.is_v5() && !reader.is_at_end() {
                    packet.reason = reader.reason(PacketType::$name)?;
                    if !reader.is_at_end() {
                        (packet.reason_string, packet.user_properties) = read_properties(reader)?;
                    }
                }
                Ok(packet)
            }

            /// Returns the packet identifier if the packet has the short form: Success, and no properties.
            pub(crate) fn only_packet_id(&self) -> Option<PacketId> {
                let bare = self.reason_string.is_none() && self.user_properties.is_empty();
                (bare && self.reason == ReasonCode::Success).then_some(self.packet_id)
            }

            pub(crate) fn put(&self, version: Version, out: &mut dyn ByteSink) {
                out.u16(self.packet_id.get());
                if !version.is_v5() || self.only_packet_id().is_some() {
                    return;
                }
                out.u8(self.reason.value());
                if self.reason_string.is_some() || !self.user_properties.is_empty() {
                    put_properties(self.reason_string.as_ref(), &self.user_properties, out);
                }
            }
        }
    };
}

acknowledgement! {
    /// PUBACK: the answer to a QoS 1 PUBLISH (MQTT 5.0 section 3.4).
    PubAck
}
acknowledgement! {
    /// PUBREC: the first answer to a QoS 2 PUBLISH (MQTT 5.0 section 3.5).
    PubRec
}
acknowledgement! {
    /// PUBREL: the sender of a QoS 2 PUBLISH releases its packet identifier (MQTT 5.0 section 3.6).
    PubRel
}
acknowledgement! {
    /// PUBCOMP: the last packet of a QoS 2 handshake (MQTT 5.0 section 3.7).
    PubComp
}

/// Reads the Reason String and User Properties of a PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK or UNSUBACK.
pub(crate) fn read_properties(
    reader: &mut PacketReader,
) -> Result<(Option<Utf8String>, UserProperties), PacketProblem> {
    let mut block = PropertyBlock::read(reader)?;
    let mut reason_string = None;
    let mut user_properties = UserPropertiesReader::default();
    while let Some(id) = block.next_id()? {
        match id {
            id::REASON_STRING => reason_string = Some(block.string("reason string")?),
            id::USER_PROPERTY => user_properties.read(&mut block)?,
            _ => return Err(block.not_allowed()),
        }
    }
    Ok((reason_string, user_properties.finish(&block)))
}

/// Writes a property block with a Reason String and User Properties; the inverse of [`read_properties`].
pub(crate) fn put_properties(
    reason_string: Option<&Utf8String>,
    user_properties: &UserProperties,
    out: &mut dyn ByteSink,
) {
    out.property_block(&|out| {
        out.string_property(id::REASON_STRING, reason_string);
        out.put(user_properties.as_bytes());
    });
}
