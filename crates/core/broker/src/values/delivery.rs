//! [`Delivery`]: the copy of a message for one receiver, in its queue or in flight.

use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use crate::values::digest::{DigestHasher, length};
use crate::values::mark::{Label, Mark};
use crate::values::message::MessageHandle;
use crate::values::timestamp::{NEVER, Timestamp};

/// A message on its way to one subscriber, queued or in flight. The content is stored once for all subscribers, in the message store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Delivery {
    /// The handle of the message in the message store.
    pub handle: MessageHandle,
    /// The lower of the published and the granted QoS. QoS 0 occurs only in a session's queue, never in flight.
    pub qos: QoS,
    /// The RETAIN flag to send to this subscriber.
    pub retain: bool,
    /// When the delivery expires, or `None` for never. Expiry applies only until the message is first sent.
    pub expires_at: Option<Timestamp>,
    /// The size of topic, properties and payload, in bytes.
    pub size: u32,
    /// Identifiers of the subscriptions that this copy is for, ascending ([MQTT-3.3.4-3]).
    pub subscription_identifiers: Vec<u32>,
    /// When the message was queued for a bridge, a stream or a work queue. It is 0 for other deliveries, because an `Option` would make
    /// every queue larger.
    pub link_time: Timestamp,
    /// Whether the message was passed on because it was too large for another member of a shared subscription. Such a message may be
    /// delivered out of order.
    pub passed_on: bool,
    /// If the queue's age limit has brought `expires_at` forward: by how much. It restores the Message Expiry Interval that the subscriber
    /// is sent.
    pub extra_lifetime: ExtraLifetime,
    /// Metadata from a stream or a work queue, such as the position or the attempt number.
    pub mark: Mark,
}

/// The seconds by which a queue's age limit has shortened a message's life. They are added back to the Message Expiry Interval that the
/// subscriber is sent. It is a number and not an enum, because an enum would make every queue item larger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ExtraLifetime(pub u32);

impl ExtraLifetime {
    /// No age limit has shortened the message's life.
    pub const NONE: Self = Self(0);
    /// The message has no Message Expiry Interval, and expires only because its queue limits how long messages may wait.
    pub const UNLIMITED: Self = Self(NEVER);
}

/// When a stored message expires. It keeps this wherever it moves (invariant 38).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lifetime {
    pub(crate) expires_at: Option<Timestamp>,
    pub(crate) extra: ExtraLifetime,
}

impl Lifetime {
    /// The life of a message without a Message Expiry Interval, in a queue with this age limit.
    pub(crate) fn of_age(now: Timestamp, seconds: u32) -> Self {
        Delivery::new(MessageHandle::default(), QoS::AtLeastOnce, 0).with_age_limit(now, seconds).lifetime()
    }
}

impl Delivery {
    pub(crate) fn lifetime(&self) -> Lifetime {
        Lifetime { expires_at: self.expires_at, extra: self.extra_lifetime }
    }

    /// Creates a delivery without RETAIN, expiry or subscription identifiers.
    #[must_use]
    pub fn new(handle: MessageHandle, qos: QoS, size: u32) -> Self {
        let (retain, expires_at, subscription_identifiers, link_time, passed_on, extra_lifetime, mark) =
            Default::default();
        Self {
            handle,
            qos,
            retain,
            expires_at,
            size,
            subscription_identifiers,
            link_time,
            passed_on,
            extra_lifetime,
            mark,
        }
    }

    /// Applies a queue's age limit: the returned delivery expires at most `seconds` after `now`.
    pub(crate) fn with_age_limit(self, now: Timestamp, seconds: u32) -> Self {
        let extra =
            self.remaining(now).map_or(NEVER, |remaining| remaining.saturating_sub(seconds).min(NEVER - 1));
        if seconds == NEVER || extra == 0 {
            return self;
        }
        Self { expires_at: Some(now.plus_seconds(seconds)), extra_lifetime: ExtraLifetime(extra), ..self }
    }

    /// Whether the message has expired and must not be sent any more ([MQTT-3.3.2-5]).
    pub(crate) fn expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// The remaining Message Expiry Interval in seconds, or `None` if the message has none. It is rounded up, so that a message that is
    /// sent at once keeps its full interval ([MQTT-3.3.2-6]).
    pub(crate) fn remaining(&self, now: Timestamp) -> Option<u32> {
        let milliseconds = self
            .expires_at
            .filter(|_| self.extra_lifetime != ExtraLifetime::UNLIMITED)?
            .plus_seconds(self.extra_lifetime.0)
            .0
            .saturating_sub(now.0);
        Some(u32::try_from(milliseconds.div_ceil(1000)).unwrap_or(u32::MAX))
    }

    /// Adds the delivery to a hash for the state digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self {
            handle,
            qos,
            retain,
            expires_at,
            size,
            subscription_identifiers,
            link_time,
            passed_on,
            extra_lifetime,
            mark,
        } = self;
        let mut mixer = mixer
            .word(handle.0)
            .word(u64::from(qos.value()))
            .flag(*retain)
            .optional(expires_at.map(|at| at.0))
            .word(u64::from(*size))
            .word(length(subscription_identifiers.len()));
        for identifier in subscription_identifiers {
            mixer = mixer.word(u64::from(*identifier));
        }
        let mixer = mark.add_to_digest(mixer);
        let mixer = if *passed_on { mixer.flag(true) } else { mixer };
        let mixer =
            if *extra_lifetime != ExtraLifetime::NONE { mixer.word(extra_lifetime.0.into()) } else { mixer };
        // Hash the arrival time only if it is set, so that older releases without this field compute the same state digest.
        if *link_time == Timestamp(0) { mixer } else { mixer.word(link_time.0) }
    }

    /// The metadata that the subscriber gets with the message: its position in a stream, or its attempt number in a work queue.
    pub(crate) fn label(&self) -> Label {
        match self.mark {
            Mark::Position(position) | Mark::Live(position, _) => Label::Position(position, self.link_time),
            Mark::Attempt(attempt) => Label::Attempt(attempt),
            Mark::None
            | Mark::Topic(_)
            | Mark::Key(_)
            | Mark::Expiring(..)
            | Mark::Failed(..)
            | Mark::InDoubt(..) => Label::None,
        }
    }

    /// Whether a work queue has handed this message to a worker. The message then still counts as the work queue's, not as the session's.
    pub(crate) fn is_job(&self) -> bool {
        matches!(self.mark, Mark::Attempt(_))
    }
}

/// A message for the task that runs a link (a bridge), which forwards it to the external system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LinkDelivery {
    /// The handle of the message in the message store.
    pub handle: MessageHandle,
    /// The packet identifier with which the forwarding task acknowledges the message, as an MQTT subscriber would.
    pub packet_id: PacketId,
    /// The message's sequence number among all messages that this bridge forwards.
    pub position: u64,
    /// When the message was published or, for a replayed retained message, when it was queued for the bridge.
    pub time: Timestamp,
    /// Whether the message was handed out for forwarding before, so that the external system may already have it.
    pub dup: bool,
    /// The remaining Message Expiry Interval in seconds. `None` if the message never expires.
    pub message_expiry: Option<u32>,
}
