//! `Record`: a message that a link delivers, with its position (its sequence number in the link).

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quartet_broker::{
    Ack, AckKind, IdMask, LinkDelivery, Message, MessageHandle, Namespace, ServerPacket, Timestamp,
    Undelivered,
};
use quartet_packet::sparkplug::SparkplugTopic;
use quartet_packet::{PacketId, ReasonCode, Topic};

use crate::retry_mark::RetryMark;
use crate::side_queue::Origin;
use crate::sparkplug::context::Context;

/// What a link's session gives to its runner.
#[derive(Clone, Debug)]
pub enum SessionEvent {
    /// A message for the target.
    Record(Record),
    /// The answer to a command.
    Answer(ServerPacket),
}

impl SessionEvent {
    /// The record, if this event is one.
    #[must_use]
    pub fn into_record(self) -> Option<Record> {
        if let Self::Record(record) = self { Some(record) } else { None }
    }
}

/// A message with its position and time.
#[derive(Clone, Debug)]
pub struct Record {
    /// The delivery details from the link's session, such as position, time and packet identifier.
    pub delivery: LinkDelivery,
    /// The message as it was published.
    pub message: Arc<Message>,
    /// In a link that decodes Sparkplug: the birth that was in force at this message, and what else is known.
    pub context: Option<Arc<Context>>,
    /// Whether this cluster has already checked the message's idempotency key for duplicates.
    pub is_key_judged: bool,
    /// When the topic's tenant was created, or `None` if the topic has no tenant. Older messages belong to an earlier tenant with the same
    /// name.
    pub tenant_since: Option<Timestamp>,
    /// Whether the message is that of a removed tenant, whose name a new tenant has by now.
    pub has_successor: bool,
    /// Set if the link writes ids as the tenant's clients see them.
    pub id_mask: Option<IdMask>,
    /// Set if the record has moved to a side queue.
    pub moved_from: Option<Origin>,
    /// Set if the record is a retried dead letter of a webhook.
    pub retry_mark: Option<RetryMark>,
    /// Whether the cluster from before a restore has written the record to the target.
    pub is_written: bool,
}

impl Record {
    /// A record that is in no session: one from Kafka, or for a test.
    #[must_use]
    pub fn outside(position: u64, time: Timestamp, message: Message) -> Self {
        let (handle, packet_id, message_expiry) = (MessageHandle(0), PacketId::MIN, message.message_expiry);
        Self {
            delivery: LinkDelivery { handle, packet_id, position, time, dup: false, message_expiry },
            message: message.into(),
            context: None,
            is_key_judged: false,
            tenant_since: None,
            has_successor: false,
            id_mask: None,
            moved_from: None,
            retry_mark: None,
            is_written: false,
        }
    }

    /// The message's id as text.
    pub(crate) fn id(&self) -> Option<String> {
        let id = self.message.id?.to_string();
        Some(self.id_mask.map(|mask| mask.hide(&id)).unwrap_or(id))
    }

    /// The name of the tenant that owns the message's topic, if any.
    #[must_use]
    pub fn tenant(&self) -> Option<&str> {
        self.tenant_since?;
        Some(Namespace::of_topic(self.message.topic.as_str())?.0)
    }

    /// The topic as its tenant sees it. Without a tenant it is the whole topic.
    pub(crate) fn tenant_topic(&self) -> Topic {
        let topic = &self.message.topic;
        self.tenant().and_then(|name| Namespace(name).seen_topic(topic)).unwrap_or_else(|| topic.clone())
    }

    /// Parses the topic as a Sparkplug topic. For a birth certificate, returns the topic of the original birth.
    pub(crate) fn sparkplug(&self) -> Option<SparkplugTopic<'_>> {
        crate::sparkplug::topics::parse(self.message.topic.as_str(), self.tenant())
    }

    /// Whether the link needs this record only to decode other Sparkplug messages, and does not write it.
    #[must_use]
    pub fn is_only_context(&self) -> bool {
        self.context.as_ref().is_some_and(|context| !context.is_written)
    }

    /// The position that the target and operators see. A move to a side queue does not change it.
    #[must_use]
    pub fn link_position(&self) -> u64 {
        self.moved_from.map_or(self.position(), |origin| origin.position)
    }

    /// The position of the record's first try, which its idempotency key has.
    #[must_use]
    pub fn first_position(&self) -> u64 {
        self.retry_mark.map_or(self.link_position(), |mark| mark.position)
    }

    /// The record's position in the session that has delivered it.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.delivery.position
    }

    /// When the message was published, in milliseconds since 1970. For a message that was saved from a lost site, this is its original time
    /// and not that of its delivery.
    #[must_use]
    pub fn date(&self) -> u64 {
        self.message.saved_at().unwrap_or(self.delivery.time).0
    }

    /// When the message was published, as a `SystemTime`.
    #[must_use]
    pub fn time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.date())
    }

    /// When the message was published, in the form of RFC 3339.
    #[must_use]
    pub fn time_text(&self) -> String {
        humantime::format_rfc3339_millis(self.time()).to_string()
    }

    /// Whether the Message Expiry Interval is over at this date. A message that came from a stream's past has none.
    #[must_use]
    pub fn has_expired(&self, now: Timestamp) -> bool {
        let interval = self.delivery.message_expiry.and(self.message.message_expiry);
        interval.is_some_and(|seconds| self.delivery.time.plus_seconds(seconds) < now)
    }

    /// The seconds that are left of the Message Expiry Interval at this date.
    pub(crate) fn seconds_left(&self, now: Timestamp) -> Option<u32> {
        let end =
            self.delivery.time.plus_seconds(self.delivery.message_expiry.and(self.message.message_expiry)?);
        Some(u32::try_from(end.0.saturating_sub(now.0).div_ceil(1000)).unwrap_or(u32::MAX))
    }

    /// The acknowledgement of a record that is dropped for this reason.
    #[must_use]
    pub fn ack_dropped(&self, reason: Undelivered) -> Ack {
        Ack { kind: AckKind::Discard, packet_id: self.delivery.packet_id, reason: reason.code() }
    }

    /// The acknowledgement of a record that the link has filtered out, or may have.
    #[must_use]
    pub fn ack_filtered(&self) -> Ack {
        Ack { reason: Ack::FILTERED, ..self.ack(true) }
    }

    /// The record's acknowledgement, which says whether the target has taken it.
    #[must_use]
    pub fn ack(&self, is_taken: bool) -> Ack {
        let reason = if is_taken { ReasonCode::Success } else { ReasonCode::UnspecifiedError };
        Ack { kind: AckKind::PubAck, packet_id: self.delivery.packet_id, reason }
    }
}
