//! A record that is too large for the log. Its dead letter holds only its location, and a retry reads it from Kafka again.

use quartet_broker::Message;
use quartet_packet::{PublishProperties, PublishProperty};
use serde::{Deserialize, Serialize};

use crate::Refusal;

/// The error text of an oversized record's dead letter. It is part of the stored format, because nothing else identifies such a dead
/// letter. Those written by 0.4.0 have the text too, but no location.
const ANSWER: &str = "it is larger than limits.maximum_packet_size, and is kept without its value";
/// The content type that marks a retried message as the placeholder of an oversized record. Real records from Kafka never get a content
/// type.
const CONTENT_TYPE: &str = "application/x-quartet-kafka-place";

/// The location in Kafka of a record that is too large for the Raft log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Oversized {
    /// The id of the topic.
    pub topic_id: Option<String>,
    /// The number of the partition.
    pub partition: u32,
    /// The record's offset in its partition.
    pub offset: u64,
    /// The record's leader epoch, since another record may take its offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_epoch: Option<i32>,
}

impl Oversized {
    /// The refusal with which an oversized record becomes a dead letter.
    #[must_use]
    pub fn refusal() -> Refusal {
        Refusal::unreadable(ANSWER)
    }

    /// Builds the placeholder that is stored as the dead letter. Its payload is the record's location as JSON.
    #[must_use]
    pub fn stand_in(&self, of: &Message) -> Message {
        Message {
            payload: serde_json::to_vec(self).unwrap_or_default().into(),
            properties: PublishProperties::default(),
            ..of.clone()
        }
    }

    /// Whether a retried message is the placeholder of an oversized record.
    #[must_use]
    pub fn is_marked(message: &Message) -> bool {
        message.properties == mark()
    }

    /// Marks a retried dead letter as a placeholder, if `refusal` says that its record was oversized.
    pub(crate) fn marked(message: Message, refusal: &Refusal) -> Message {
        if *refusal == Self::refusal() { Message { properties: mark(), ..message } } else { message }
    }
}

fn mark() -> PublishProperties {
    PublishProperties::new([PublishProperty::ContentType(CONTENT_TYPE.try_into().unwrap_or_default())])
        .unwrap_or_default()
}
