//! Takes over the open handshakes of a session that was imported from another broker.

use quartet_packet::PacketId;

use crate::receivers::session::inflight::{Inflight, InflightMessage};
use crate::receivers::session::outbound::Outbound;

impl Outbound {
    /// Whether an imported handshake can use this identifier. It must be free, and at least one other identifier must stay free.
    pub(crate) fn can_inherit(&self, packet_id: PacketId) -> bool {
        !self.sent.inflight.contains_key(&packet_id) && self.sent.inflight.len() + 1 < usize::from(u16::MAX)
    }

    /// Adds an imported handshake to the window, after the messages that are already in flight.
    pub(crate) fn inherit(&mut self, packet_id: PacketId, step: Inflight) {
        self.insert_inflight(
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

    /// Sets the packet identifier to try for the next message of a session that was imported from another broker.
    pub(crate) fn continue_with(&mut self, packet_id: PacketId) {
        self.next_packet_id = packet_id;
    }
}
