//! [`Run`]: consecutive QoS 0 messages of one publisher that have the same receivers.
//!
//! A busy client's messages come in bursts. A run takes the locks, the allocations and the place in a mailbox once for all its messages.

use bytes::BytesMut;
use quartet_broker::Message;
use quartet_packet::PublishProperties;

use crate::qos0_backlog::SHARE;

/// The most memory of a run with several messages. It is dropped as a whole, so it must fit well into the room that each mailbox has.
pub(super) const MAX_RUN_BYTES: usize = SHARE / 2;

/// A smaller payload is copied out of the buffer that it was read into. A slice would keep all of that in memory, until the slowest
/// subscriber has the message.
const COPIED_BELOW: usize = 16 << 10;

/// Several small messages, which share their memory and nothing else.
#[derive(Debug)]
pub(crate) struct Run {
    messages: Vec<Message>,
    bytes: usize,
}

impl Run {
    pub(crate) fn copy_of(originals: &[Message]) -> Self {
        let mut payloads =
            BytesMut::with_capacity(originals.iter().map(|message| message.payload.len()).sum());
        let mut run = Self { messages: Vec::with_capacity(originals.len()), bytes: 0 };
        for original in originals {
            let topic = match run.messages.last() {
                Some(before) if before.topic == original.topic => before.topic.clone(),
                Some(_) | None => original.topic.detach(),
            };
            payloads.extend_from_slice(&original.payload);
            let payload = payloads.split().freeze();
            let properties = PublishProperties::detach(&original.properties);
            run.messages.push(Message { topic, payload, properties, published_by: None, ..*original });
            run.bytes += bytes_in_run(original);
        }
        run
    }

    pub(crate) fn messages(&self) -> &[Message] {
        &self.messages
    }

    /// The memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The memory that a message takes in a run.
pub(super) fn bytes_in_run(message: &Message) -> usize {
    size_of::<Message>() + message.size() as usize
}

/// A copy of a message that travels alone.
pub(super) fn copy_alone(message: &Message) -> Message {
    if message.payload.len() < COPIED_BELOW { message.detach() } else { message.clone() }
}
