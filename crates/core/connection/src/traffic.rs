//! Counts the packets of a connection in both directions.

use quartet_packet::Packet;

/// Packets and payload bytes since the last [`take_traffic`](crate::Connection::take_traffic).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionTraffic {
    /// Complete, well formed packets received.
    pub packets_received: u64,
    /// The number of packets handed to the driver for writing.
    pub packets_sent: u64,
    /// The number of PUBLISH packets received.
    pub publishes_received: u64,
    /// The number of PUBLISH packets sent.
    pub publishes_sent: u64,
    /// Bytes of the payloads received.
    pub payload_received: u64,
    /// Bytes of the payloads sent.
    pub payload_sent: u64,
    /// The number of CONNECT packets received.
    pub connects: u64,
    /// The number of QoS 2 PUBLISH packets received again while their handshake was open. They are acknowledged but not delivered again.
    pub duplicates: u64,
}

impl ConnectionTraffic {
    /// Counts a received packet.
    pub(crate) fn received(&mut self, packet: &Packet) {
        self.packets_received += 1;
        if let Packet::Publish(publish) = packet {
            self.publishes_received += 1;
            self.payload_received += bytes(publish.payload.len());
        }
        self.connects += u64::from(matches!(packet, Packet::Connect(_)));
    }

    /// Counts a packet other than PUBLISH that is output for writing.
    pub(crate) fn sent(&mut self) {
        self.packets_sent += 1;
    }

    /// Counts a PUBLISH with `payload` bytes that is output for writing.
    pub(crate) fn sent_publish(&mut self, payload: usize) {
        self.packets_sent += 1;
        self.publishes_sent += 1;
        self.payload_sent += bytes(payload);
    }
}

fn bytes(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}
