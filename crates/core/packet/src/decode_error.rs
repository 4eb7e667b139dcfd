//! The decoder's error type, with the details needed to answer with CONNACK or DISCONNECT.

use crate::{ConnAck, PacketProblem, PacketType, ReasonCode, Version};

/// Why the bytes of a connection were refused. The connection is closed. Before that a 5.0 client that had been accepted may get a
/// DISCONNECT with `reason`; a client that had not may get the CONNACK of [`connack`](Self::connack).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{}: {problem}", packet_type.map_or("packet", PacketType::name))]
pub struct DecodeError {
    /// The reason code to send in CONNACK or DISCONNECT.
    pub reason: ReasonCode,
    /// The rule that is broken.
    pub problem: PacketProblem,
    /// The type of the packet, if it could be read.
    pub packet_type: Option<PacketType>,
    /// The version of the connection, if it was known.
    pub version: Option<Version>,
}

impl DecodeError {
    /// The CONNACK that answers a refused CONNECT, and the version to encode it in; `None` if the connection is closed without one.
    ///
    /// An unknown protocol level is answered with return code 1 `[MQTT3-3.1.2-2]` in the 3.1.1 format, which every client can read; 5.0
    /// leaves the format open `[MQTT-3.1.2-2]`. For other errors in CONNECT only 5.0 has codes; for 3.1.1 the connection is closed
    /// `[MQTT3-3.1.4-1]`.
    pub fn connack(&self) -> Option<(Version, ConnAck)> {
        let form = if let PacketProblem::ProtocolLevel(_) = self.problem {
            Version::V3_1_1
        } else if self.packet_type == Some(PacketType::Connect)
            && self.problem != PacketProblem::SecondConnect
            && self.version == Some(Version::V5)
        {
            Version::V5
        } else {
            return None;
        };
        Some((form, ConnAck::new(self.reason)))
    }
}
