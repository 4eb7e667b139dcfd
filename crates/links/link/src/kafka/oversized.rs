//! A record that is too large for the log. Its dead letter holds only its location, and a retry reads it from Kafka again.

use quartet_broker::Message;
use quartet_packet::{PublishProperties, PublishProperty};
use serde::{Deserialize, Serialize};

use crate::Refusal;

/// Part of the stored format: only this text identifies such a dead letter. Those of 0.4.0 have it too, but no location.
const ANSWER: &str = "it is larger than limits.maximum_packet_size, and is kept without its value";
/// Marks such a message in a retry. No record from Kafka gets a content type.
const CONTENT_TYPE: &str = "application/x-quartet-kafka-place";

/// The place of such a record in its topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Oversized {
    /// The id of the topic.
    pub topic_id: Option<String>,
    /// The number of the partition.
    pub partition: u32,
    /// The offset.
    pub offset: u64,
}

impl Oversized {
    /// Why such a record becomes a dead letter.
    #[must_use]
    pub fn refusal() -> Refusal {
        Refusal::unreadable(ANSWER)
    }

    /// The message that is stored as the dead letter in place of the record's.
    #[must_use]
    pub fn stand_in(&self, of: &Message) -> Message {
        Message {
            payload: serde_json::to_vec(self).unwrap_or_default().into(),
            properties: PublishProperties::default(),
            ..of.clone()
        }
    }

    /// Whether a retried message stands in for a record.
    #[must_use]
    pub fn is_marked(message: &Message) -> bool {
        message.properties == mark()
    }

    /// Marks a message for its retry, if it became a dead letter for this reason.
    pub(crate) fn marked(message: Message, refusal: &Refusal) -> Message {
        if *refusal == Self::refusal() { Message { properties: mark(), ..message } } else { message }
    }
}

fn mark() -> PublishProperties {
    PublishProperties::new([PublishProperty::ContentType(CONTENT_TYPE.try_into().unwrap_or_default())])
        .unwrap_or_default()
}
