//! Handshakes that another broker has begun, in an imported session.

use quartet_packet::PacketId;

use crate::receivers::session::inflight::{Inflight, InflightMessage};
use crate::receivers::session::outbound::Outbound;

impl Outbound {
    /// Whether this identifier is free, and another one stays free.
    pub(crate) fn can_inherit(&self, packet_id: PacketId) -> bool {
        !self.sent.inflight.contains_key(&packet_id) && self.sent.inflight.len() + 1 < usize::from(u16::MAX)
    }

    /// Continues a handshake, after those that it has.
    pub(crate) fn inherit(&mut self, packet_id: PacketId, step: Inflight) {
        self.put(
            packet_id,
            InflightMessage {
                sequence: self.next_sequence,
                owed: false,
                from: None,
                step,
                is_resumed: false,
            },
        );
        self.next_sequence += 1;
    }

    /// Sets the identifier to try next.
    pub(crate) fn continue_with(&mut self, packet_id: PacketId) {
        self.next_packet_id = packet_id;
    }
}
