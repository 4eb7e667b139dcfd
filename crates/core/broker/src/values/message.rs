//! An MQTT Application Message, and the key by which the state machine refers to its stored content.
//!
//! The replicated state holds only handles. Each node's *message store* holds the bytes, in memory or on disk. So the state is cheap to
//! copy, and a message for a thousand sessions is stored once.

pub(crate) mod id;
mod incoming_letter;
pub(crate) mod key;
pub(crate) mod stored;

use alloc::sync::Arc;
use core::cmp::Ordering;

use bytes::Bytes;
use quartet_packet::{PublishProperties, QoS, Topic, Utf8String};

use crate::values::collections::paged_map::NumberKey;
use crate::values::message::id::MessageId;
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// A message may be stored with its publisher's client id and user name. They count towards storage limits only beyond this many bytes,
/// which few publishers exceed.
const UNCHARGED_NAME_BYTES: usize = 256;

/// The topic of the placeholder for a message that could not be read from disk ([`Message::lost`]). No client can publish there.
const LOST: &str = "$lost";

/// This bit of a `MessageHandle` is set if the message is in the separate store for on-disk queues. References from queue items on disk are
/// not counted.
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
    /// The publisher's identity. It is stored only if the message is retained or delayed, or goes to a bridge. Clients never see it.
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
    /// Whether a link (a bridge) created this message by republishing another within the cluster. To prevent loops, it is not republished
    /// again.
    pub is_republished: bool,
    /// The original publication date, if the message was recovered from a failed site and republished after the failover.
    pub saved_at: Option<Timestamp>,
    /// The hash of the cluster, the user, the topic and the idempotency key that the message has used. Links derive their keys from it.
    pub key: Option<PublishKey>,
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
    #[inline]
    pub fn size(&self) -> u32 {
        let bytes = self.topic.as_bytes().len() + self.properties.as_bytes().len() + self.payload.len();
        let names = self
            .published_by
            .as_ref()
            .map_or(0, |by| by.client_id.as_bytes().len() + by.user.as_bytes().len());
        u32::try_from(bytes + names.saturating_sub(UNCHARGED_NAME_BYTES)).unwrap_or(u32::MAX)
    }

    /// Attaches the publisher's identity, unless the message already has one. Skips names so long that they would increase the message's
    /// [size](Self::size), because that may already have been checked against the limits.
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

    /// The message's sequence number in publishing order, without the bit that says which store holds the message.
    #[must_use]
    pub fn number(self) -> u64 {
        self.0 & !IN_BACKLOG
    }

    /// Returns the key that this message has in the separate store for on-disk queues.
    #[must_use]
    pub fn in_backlog(self) -> Self {
        Self(self.0 | IN_BACKLOG)
    }
}

/// Orders messages by publishing order, whichever store holds them. The rotation makes the bit that selects the store the least
/// significant.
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
