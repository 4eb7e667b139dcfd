//! [`StoredMessage`]: a message that the state keeps to publish later, such as a will. The store has its bytes; matching, limits and expiry
//! need these fields.

use quartet_packet::{QoS, Topic};

use crate::values::message::{Message, MessageHandle};

/// A message kept by the state, which holds one reference to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StoredMessage {
    /// The message in the store.
    pub handle: MessageHandle,
    /// The message's topic.
    pub topic: Topic,
    /// The message's QoS.
    pub qos: QoS,
    /// The message's RETAIN flag.
    pub retain: bool,
    /// Message Expiry Interval in seconds, counted from when it is published.
    pub message_expiry: Option<u32>,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// Whether the message has a payload. With RETAIN, one without a payload deletes the retained message ([MQTT-3.3.1-6]).
    pub has_payload: bool,
}

impl StoredMessage {
    /// The description of a message that is stored under this handle.
    #[must_use]
    pub fn new(handle: MessageHandle, message: &Message) -> Self {
        Self {
            handle,
            // The topic outlives the entry: a slice would keep all of the entry in memory.
            topic: message.topic.detach(),
            qos: message.qos,
            retain: message.retain,
            message_expiry: message.message_expiry,
            size: message.size(),
            has_payload: !message.payload.is_empty(),
        }
    }
}
