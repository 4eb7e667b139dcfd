//! Batches of QoS 0 messages from a queue or a replay. They have no window; instead the connection confirms when it has written a batch
//! ([`ServerPacket::Replaying`]), and the next one follows. So a slow client only slows itself, and its mailbox never holds more than one
//! batch. Live QoS 0 messages wait in the client's node meanwhile (`commands/retained_first.rs`).

use quartet_packet::QoS;

use crate::receivers::session::pump_context::PumpContext;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::effect::{ServerPacket, send};
use crate::values::timestamp::Timestamp;

/// The maximum number of messages in a batch. It is well below the capacity of a connection's mailbox, yet large enough that confirming
/// each batch through the log costs little.
const MAX_BATCH_MESSAGES: u32 = 256;

/// The maximum bytes of a batch, so that it fits into a connection's mailbox. The first message of a batch may be larger.
const MAX_BATCH_BYTES: u64 = 1 << 20;

/// The size of the batch of QoS 0 messages that is being sent. QoS 0 has no send window, so bounded batches keep a slow connection from
/// being flooded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Qos0Batch {
    messages: u32,
    bytes: u64,
}

impl Qos0Batch {
    pub(super) fn is_empty(self) -> bool {
        self.messages == 0
    }

    pub(super) fn fits(self, size: u32) -> bool {
        let has_free_bytes = self.bytes.saturating_add(u64::from(size)) <= MAX_BATCH_BYTES;
        self.is_empty() || (self.messages < MAX_BATCH_MESSAGES && has_free_bytes)
    }

    /// Sends one message. The caller keeps the reference to it.
    pub(super) fn send(&mut self, to: ConnectionId, delivery: Delivery, context: &mut PumpContext<'_>) {
        context.work.sent_at_qos0 += 1;
        self.messages += 1;
        self.bytes += u64::from(delivery.size);
        context.effects.push(send(to, delivery.replayed_at_qos0(context.now)));
    }
}

impl Delivery {
    /// The packet for a QoS 0 message that is not live.
    pub(crate) fn replayed_at_qos0(self, now: Timestamp) -> ServerPacket {
        ServerPacket::Publish {
            size: self.size,
            handle: self.handle,
            packet_id: None,
            qos: QoS::AtMostOnce,
            dup: false,
            retain: self.retain,
            message_expiry: self.remaining(now),
            label: self.label(),
            subscription_identifiers: self.subscription_identifiers,
            is_replayed: true,
        }
    }
}
