//! UNSUBACK: the answer to UNSUBSCRIBE (MQTT 5.0 section 3.11).

use alloc::vec::Vec;

use crate::acknowledgement::{put_properties, read_properties};
use crate::reader::PacketReader;
use crate::writer::ByteSink;
use crate::{PacketId, PacketProblem, PacketType, ReasonCode, UserProperties, Utf8String, Version};

/// UNSUBACK. Before 5.0 it has only the packet identifier, and `reasons` is empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct UnsubAck {
    /// The packet identifier of the UNSUBSCRIBE.
    pub packet_id: PacketId,
    /// One reason code for each filter, in order; 5.0 only.
    pub reasons: Vec<ReasonCode>,
    /// The human-readable Reason String; 5.0 only.
    pub reason_string: Option<Utf8String>,
    /// User Properties, in order; 5.0 only.
    pub user_properties: UserProperties,
}

impl UnsubAck {
    /// Creates an UNSUBACK with these reason codes and no properties.
    pub fn new(packet_id: PacketId, reasons: Vec<ReasonCode>) -> Self {
        let user_properties = UserProperties::default();
        Self { packet_id, reasons, reason_string: None, user_properties }
    }

    pub(crate) fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
        let mut unsuback = Self::new(reader.packet_id()?, Vec::new());
        if !version.is_v5() {
            return Ok(unsuback);
        }
        (unsuback.reason_string, unsuback.user_properties) = read_properties(reader)?;
        while !reader.is_at_end() {
            unsuback.reasons.push(reader.reason(PacketType::UnsubAck)?);
        }
        if unsuback.reasons.is_empty() {
            return Err(PacketProblem::NoReasonCode);
        }
        Ok(unsuback)
    }

    pub(crate) fn put(&self, version: Version, out: &mut dyn ByteSink) {
        out.u16(self.packet_id.get());
        if version.is_v5() {
            put_properties(self.reason_string.as_ref(), &self.user_properties, out);
            for reason in &self.reasons {
                out.u8(reason.value());
            }
        }
    }
}
