//! SUBACK: the answer to SUBSCRIBE (MQTT 5.0 section 3.9).

use alloc::vec::Vec;

use crate::acknowledgement::{put_properties, read_properties};
use crate::reader::PacketReader;
use crate::writer::ByteSink;
use crate::{PacketId, PacketProblem, PacketType, ReasonCode, UserProperties, Utf8String, Version};

/// SUBACK: one reason code for each requested filter, in order. Before 5.0 every error is sent as 0x80. 3.1 defines no failure code, but
/// its clients know 0x80.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SubAck {
    /// The packet identifier of the SUBSCRIBE.
    pub packet_id: PacketId,
    /// For each requested filter, the granted QoS or an error code.
    pub reasons: Vec<ReasonCode>,
    /// The human-readable Reason String; 5.0 only.
    pub reason_string: Option<Utf8String>,
    /// User Properties, in order; 5.0 only.
    pub user_properties: UserProperties,
}

impl SubAck {
    /// Creates a SUBACK with these reason codes and no properties.
    pub fn new(packet_id: PacketId, reasons: Vec<ReasonCode>) -> Self {
        let user_properties = UserProperties::default();
        Self { packet_id, reasons, reason_string: None, user_properties }
    }

    pub(crate) fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
        let mut suback = Self::new(reader.packet_id()?, Vec::new());
        if version.is_v5() {
            (suback.reason_string, suback.user_properties) = read_properties(reader)?;
        }
        while !reader.is_at_end() {
            let reason = reader.reason(PacketType::SubAck)?;
            if !version.is_v5() && wire_value(reason, version) != reason.value() {
                return Err(PacketProblem::ReasonCode(reason.value()));
            }
            suback.reasons.push(reason);
        }
        if suback.reasons.is_empty() {
            return Err(PacketProblem::NoReasonCode);
        }
        Ok(suback)
    }

    pub(crate) fn put(&self, version: Version, out: &mut dyn ByteSink) {
        out.u16(self.packet_id.get());
        if version.is_v5() {
            put_properties(self.reason_string.as_ref(), &self.user_properties, out);
        }
        for &reason in &self.reasons {
            out.u8(wire_value(reason, version));
        }
    }
}

/// Returns the byte for a reason code in SUBACK. Before 5.0 every error becomes 0x80 (MQTT 3.1.1 section 3.9.3).
fn wire_value(reason: ReasonCode, version: Version) -> u8 {
    if reason.is_error() && !version.is_v5() { ReasonCode::UnspecifiedError.value() } else { reason.value() }
}
