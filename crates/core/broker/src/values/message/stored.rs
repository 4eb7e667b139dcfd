//! [`StoredMessage`]: the metadata of a message that is kept for publishing later, such as a will. It has the fields that matching, limits
//! and expiry need. The content is in the message store.

use quartet_packet::{QoS, Topic};

use crate::values::message::{Message, MessageHandle};

/// The metadata of a message that will be published later, such as a will. It holds one counted reference to the content in the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StoredMessage {
    /// The handle of the message in the message store.
    pub handle: MessageHandle,
    /// The message's topic.
    pub topic: Topic,
    /// The message's QoS.
    pub qos: QoS,
    /// The message's RETAIN flag.
    pub retain: bool,
    /// Message Expiry Interval in seconds, counted from when it is published.
    pub message_expiry: Option<u32>,
    /// The size of topic, properties and payload, in bytes.
    pub size: u32,
    /// Whether the payload is non-empty. An empty payload with RETAIN deletes the retained message ([MQTT-3.3.1-6]).
    pub has_payload: bool,
}

impl StoredMessage {
    /// Extracts the metadata of `message`, which is stored under `handle`.
    #[must_use]
    pub fn new(handle: MessageHandle, message: &Message) -> Self {
        Self {
            handle,
            // Copy the topic, because a slice would keep the whole log entry in memory.
            topic: message.topic.detach(),
            qos: message.qos,
            retain: message.retain,
            message_expiry: message.message_expiry,
            size: message.size(),
            has_payload: !message.payload.is_empty(),
        }
    }
}
