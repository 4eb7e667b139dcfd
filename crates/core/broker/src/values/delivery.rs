//! [`Delivery`]: the copy of a message for one receiver, in its queue or in flight.

use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use crate::values::digest::{DigestHasher, length};
use crate::values::mark::{Label, Mark};
use crate::values::message::MessageHandle;
use crate::values::timestamp::{NEVER, Timestamp};

/// A message for one session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Delivery {
    /// The message.
    pub handle: MessageHandle,
    /// The lower of the published and the granted QoS; 0 only in a session's queue.
    pub qos: QoS,
    /// RETAIN towards this subscriber.
    pub retain: bool,
    /// When the Message Expiry Interval ends; acts only before the first send.
    pub expires_at: Option<Timestamp>,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// Identifiers of the subscriptions that this copy is for, ascending ([MQTT-3.3.4-3]).
    pub subscription_identifiers: Vec<u32>,
    /// For a link and from a stream: when that got the message. Otherwise 0, since an `Option` would make every queue larger.
    pub link_time: Timestamp,
    /// Whether the message was too large for another consumer of a shared subscription. It may then be behind later messages.
    pub passed_on: bool,
    /// If the queue's limit of age has set `expires_at`: the seconds by which the Message Expiry Interval is longer, or `u32::MAX` if there
    /// is none. Otherwise 0.
    pub outlives: u32,
    /// What a stream or a work queue has noted on it.
    pub mark: Mark,
}

impl Delivery {
    /// A message without RETAIN, expiry and subscription identifiers.
    #[must_use]
    pub fn new(handle: MessageHandle, qos: QoS, size: u32) -> Self {
        let (retain, expires_at, subscription_identifiers, link_time, passed_on, outlives, mark) =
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
            outlives,
            mark,
        }
    }

    /// Returns the delivery for a queue where it may wait for at most `seconds` from `now`.
    pub(crate) fn with_age_limit(self, now: Timestamp, seconds: u32) -> Self {
        let outlives =
            self.remaining(now).map_or(NEVER, |remaining| remaining.saturating_sub(seconds).min(NEVER - 1));
        if seconds == NEVER || outlives == 0 {
            return self;
        }
        Self { expires_at: Some(now.plus_seconds(seconds)), outlives, ..self }
    }

    /// Whether the message has expired and must not be sent any more ([MQTT-3.3.2-5]).
    pub(crate) fn expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// The remaining seconds, rounded up, so that a message sent at once keeps its interval ([MQTT-3.3.2-6]).
    pub(crate) fn remaining(&self, now: Timestamp) -> Option<u32> {
        let milliseconds = self
            .expires_at
            .filter(|_| self.outlives != NEVER)?
            .plus_seconds(self.outlives)
            .0
            .saturating_sub(now.0);
        Some(u32::try_from(milliseconds.div_ceil(1000)).unwrap_or(u32::MAX))
    }

    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mut mixer = mixer
            .word(self.handle.0)
            .word(u64::from(self.qos.value()))
            .flag(self.retain)
            .optional(self.expires_at.map(|at| at.0))
            .word(u64::from(self.size))
            .word(length(self.subscription_identifiers.len()));
        for identifier in &self.subscription_identifiers {
            mixer = mixer.word(u64::from(*identifier));
        }
        let mixer = self.mark.mix(mixer);
        let mixer = if self.passed_on { mixer.flag(true) } else { mixer };
        let mixer = if self.outlives > 0 { mixer.word(self.outlives.into()) } else { mixer };
        // Left out for clients, so that older releases get the same digest.
        if self.link_time == Timestamp(0) { mixer } else { mixer.word(self.link_time.0) }
    }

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

    /// Whether a worker has it. The work queue keeps the job, and accounts for it.
    pub(crate) fn is_job(&self) -> bool {
        matches!(self.mark, Mark::Attempt(_))
    }
}

/// A message for the runner of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LinkDelivery {
    /// The message.
    pub handle: MessageHandle,
    /// The identifier that acknowledges the message.
    pub packet_id: PacketId,
    /// The message's position in the link's stream.
    pub position: u64,
    /// When the message was published, or when the link got it as a retained message.
    pub time: Timestamp,
    /// Whether a runner had it before.
    pub dup: bool,
    /// Seconds that remain of the Message Expiry Interval.
    pub message_expiry: Option<u32>,
}
