//! An Application Message, and the handle by which the core refers to it.
//!
//! The core keeps only handles; a store outside keeps the bytes, in memory or on disk. So the state is cheap to copy, and a message for a
//! thousand sessions exists once.

pub(crate) mod id;
pub(crate) mod key;
pub(crate) mod stored;

use alloc::sync::Arc;
use core::cmp::Ordering;

use bytes::Bytes;
use quartet_packet::{PublishProperties, QoS, Topic, Utf8String};

use crate::values::collections::paged_map::NumberKey;
use crate::values::message::id::MessageId;
use crate::values::timestamp::Timestamp;

/// Bytes of a client id and a user that do not count towards the size of a message. Few have more.
const USUAL_NAMES: usize = 256;

/// The content of a PUBLISH, the same for every subscriber.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    /// The topic name, never empty: aliases are resolved before the log.
    pub topic: Topic,
    /// The QoS as published; a delivery uses the lower of this and the granted QoS.
    pub qos: QoS,
    /// The RETAIN flag as published; deliveries carry it only where a subscription asks for it.
    pub retain: bool,
    /// Message Expiry Interval in seconds, counted from the entry's time (`None`: never expires).
    pub message_expiry: Option<u32>,
    /// Properties that are forwarded unaltered, in order ([MQTT-3.3.2-17] and following).
    pub properties: PublishProperties,
    /// The payload.
    pub payload: Bytes,
    /// Stored only if a link gets the message. No client sees it.
    pub published_by: Option<Arc<PublishedBy>>,
    /// Given when the message is first stored, from cluster version 6 on.
    pub id: Option<MessageId>,
}

/// Who has published a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PublishedBy {
    /// Empty for an operator's request over HTTP.
    pub client_id: Utf8String,
    /// Empty for an anonymous client.
    pub user: Utf8String,
    /// Whether a link has made it from another message of the cluster. No link republishes it again.
    pub is_republished: bool,
    /// The date at which a lost site had published it.
    pub saved_at: Option<Timestamp>,
}

/// The topic of [`Message::lost`]. No client can publish there.
const LOST: &str = "$lost";

impl Message {
    /// Stands for a queued message that a recovery could not read. No receiver gets it.
    #[must_use]
    #[expect(clippy::expect_used, reason = "the topic is a constant")]
    pub fn lost() -> Self {
        let (properties, payload) = Default::default();
        Self {
            topic: LOST.try_into().expect("a topic"),
            qos: QoS::AtLeastOnce,
            retain: false,
            message_expiry: None,
            properties,
            payload,
            published_by: None,
            id: None,
        }
    }

    /// Whether this is the placeholder for a message that a recovery could not read.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.payload.is_empty() && self.topic.as_bytes() == LOST.as_bytes()
    }

    /// The date at which a lost site had published it, if it is a saved message.
    #[must_use]
    pub fn saved_at(&self) -> Option<Timestamp> {
        self.published_by.as_ref()?.saved_at
    }

    /// Bytes of topic, properties and payload, as they count towards the limits of queues.
    #[must_use]
    pub fn size(&self) -> u32 {
        let bytes = self.topic.as_bytes().len() + self.properties.as_bytes().len() + self.payload.len();
        let names = self
            .published_by
            .as_ref()
            .map_or(0, |by| by.client_id.as_bytes().len() + by.user.as_bytes().len());
        u32::try_from(bytes + names.saturating_sub(USUAL_NAMES)).unwrap_or(u32::MAX)
    }

    /// A copy in its own buffers, which does not keep a log entry in memory.
    #[must_use]
    pub fn detach(&self) -> Self {
        Self {
            topic: self.topic.detach(),
            properties: self.properties.detach(),
            payload: Bytes::copy_from_slice(&self.payload),
            published_by: self.published_by.as_ref().map(|by| {
                Arc::new(PublishedBy { client_id: by.client_id.detach(), user: by.user.detach(), ..**by })
            }),
            ..*self
        }
    }
}

/// The name of a stored [`Message`] in the replicated state. Handles count up and are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct MessageHandle(pub u64);

/// Set in the handle of the copy that backlogs share. It is stored apart, and nothing counts its references on disk.
const IN_BACKLOG: u64 = 1 << 63;

impl MessageHandle {
    /// Whether the message is in the store of backlogs.
    #[must_use]
    pub fn is_in_backlog(self) -> bool {
        self.0 & IN_BACKLOG != 0
    }

    /// The message's number in the order of publishing.
    #[must_use]
    pub fn number(self) -> u64 {
        self.0 & !IN_BACKLOG
    }

    /// The handle with the same number in the store of backlogs.
    #[must_use]
    pub fn in_backlog(self) -> Self {
        Self(self.0 | IN_BACKLOG)
    }
}

/// Handles are ordered by number, wherever their messages are stored.
impl Ord for MessageHandle {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.rotate_left(1).cmp(&other.0.rotate_left(1))
    }
}

impl PartialOrd for MessageHandle {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl NumberKey for MessageHandle {
    fn key(self) -> u64 {
        self.0
    }
}
