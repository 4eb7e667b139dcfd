//! An Application Message, and the handle by which the core refers to it.
//!
//! The replicated state holds only handles. Each node's *message store* holds the bytes, in memory or on disk. So the state is cheap to
//! copy, and a message for a thousand sessions is stored once.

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

/// The publisher's client id and user name count towards a message's size only beyond this many bytes. Few publishers exceed it.
const UNCHARGED_NAME_BYTES: usize = 256;

/// The topic of [`Message::lost`]. No client can publish there.
const LOST: &str = "$lost";

/// The handle bit that marks a message's copy for backlogs (the on-disk parts of queues). Such copies are stored separately, and references
/// from items on disk are not counted.
const IN_BACKLOG: u64 = 1 << 63;

/// The content of a PUBLISH, the same for every subscriber.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    /// The topic name. It is never empty, because topic aliases are resolved before a message enters the log.
    pub topic: Topic,
    /// The QoS as published; a delivery uses the lower of this and the granted QoS.
    pub qos: QoS,
    /// The RETAIN flag as published; deliveries carry it only where a subscription asks for it.
    pub retain: bool,
    /// The Message Expiry Interval in seconds, counted from the time of the log entry. `None` if the message never expires.
    pub message_expiry: Option<u32>,
    /// Properties that are forwarded unaltered, in order ([MQTT-3.3.2-17] and following).
    pub properties: PublishProperties,
    /// The payload.
    pub payload: Bytes,
    /// The publisher. It is stored only if the message is retained or delayed, or if a link receives it. Clients never see it.
    pub published_by: Option<Arc<PublishedBy>>,
    /// The message's stable id, assigned when the message is first stored. Always `None` before cluster version 6.
    pub id: Option<MessageId>,
}

/// The identity of a message's publisher.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PublishedBy {
    /// The publisher's client id. Empty if an operator published over HTTP.
    pub client_id: Utf8String,
    /// The publisher's user name. Empty for an anonymous client.
    pub user: Utf8String,
    /// Whether a link created this message from another message of the cluster. To prevent loops, no link republishes it again.
    pub is_republished: bool,
    /// The original publication date, if the message was recovered from a lost site.
    pub saved_at: Option<Timestamp>,
}

impl Message {
    /// Returns the placeholder for a queued message that a recovery could not read from disk. The placeholder is never delivered.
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

    /// The original publication date of a message that was recovered from a lost site. `None` for all other messages.
    #[must_use]
    pub fn saved_at(&self) -> Option<Timestamp> {
        self.published_by.as_ref()?.saved_at
    }

    /// The size that counts towards queue limits: the bytes of topic, properties and payload, plus unusually long publisher names.
    #[must_use]
    pub fn size(&self) -> u32 {
        let bytes = self.topic.as_bytes().len() + self.properties.as_bytes().len() + self.payload.len();
        let names = self
            .published_by
            .as_ref()
            .map_or(0, |by| by.client_id.as_bytes().len() + by.user.as_bytes().len());
        u32::try_from(bytes + names.saturating_sub(UNCHARGED_NAME_BYTES)).unwrap_or(u32::MAX)
    }

    /// Records the publisher, unless there is one. Names that would add to the [size](Self::size) are left out, because the limits may
    /// have been checked already.
    pub(crate) fn record_publisher(&mut self, by: Arc<PublishedBy>) {
        if by.client_id.as_bytes().len() + by.user.as_bytes().len() <= UNCHARGED_NAME_BYTES {
            self.published_by.get_or_insert(by);
        }
    }

    /// Returns a deep copy. A plain clone would share the buffer of the log entry, and keep the whole entry in memory.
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

/// The key by which the replicated state refers to a stored [`Message`]. Handles increase and are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct MessageHandle(pub u64);

impl MessageHandle {
    /// Whether the message is in the store for backlogs (the on-disk parts of queues).
    #[must_use]
    pub fn is_in_backlog(self) -> bool {
        self.0 & IN_BACKLOG != 0
    }

    /// The message's sequence number in publishing order, without the `IN_BACKLOG` bit.
    #[must_use]
    pub fn number(self) -> u64 {
        self.0 & !IN_BACKLOG
    }

    /// Returns the handle with the same number in the store for backlogs (the on-disk parts of queues).
    #[must_use]
    pub fn in_backlog(self) -> Self {
        Self(self.0 | IN_BACKLOG)
    }
}

/// Orders handles by their number first. The rotation makes the `IN_BACKLOG` bit the least significant.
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
