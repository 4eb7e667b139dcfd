//! A dead letter, as the cluster keeps it: the message itself, with a line of JSON before its payload. A message that a bridge
//! could not publish here has a head of the core instead.

use std::fmt::Display;

use bytes::Bytes;
use quartet_broker::{IdMask, Message, RelaySink, RelaySource, RelayStep, Timestamp};
use serde::{Deserialize, Serialize};

use crate::kafka::Oversized;
use crate::mqtt::incoming::refusal_of;
use crate::retry_mark::RetryMark;
use crate::{Record, sparkplug};

/// Maximum number of characters in an error text, which may quote a message or the target's answer.
const LONGEST_ERROR: usize = 500;

/// Why a message becomes a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The category of the failure.
    pub reason: RefusalReason,
    /// The error text: the target's answer, or an explanation by the link.
    pub answer: String,
}

/// The kinds of refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RefusalReason {
    /// The target has refused the message.
    Refused,
    /// The link's definition could not be applied to the message's content.
    Unreadable,
    /// An operator has skipped the message.
    Skipped,
    /// The message has come from another broker, and could not be published here.
    Incoming,
}

/// A message that a link could not deliver, and keeps for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The message's position (its sequence number in the link), or its offset in Kafka. A message from another broker has 0.
    pub position: u64,
    /// When the message was published.
    pub time: Timestamp,
    /// Why the message is a dead letter.
    pub refusal: Refusal,
    /// The message, without its expiry: it is kept until an operator decides.
    pub message: Message,
}

#[derive(Serialize, Deserialize)]
struct Note {
    position: u64,
    time: u64,
    refusal: Refusal,
}

impl Refusal {
    /// A refusal whose answer is cut to one line of bounded length.
    #[must_use]
    pub fn new(reason: RefusalReason, answer: &str) -> Self {
        Self { reason, answer: one_line(answer) }
    }

    /// The refusal for a message to whose content the link's definition cannot be applied.
    #[must_use]
    pub fn unreadable(why: impl Display) -> Self {
        Self::new(RefusalReason::Unreadable, &why.to_string())
    }

    /// The refusal for a message that an operator has skipped.
    #[must_use]
    pub fn skipped() -> Self {
        Self::new(RefusalReason::Skipped, "an operator has skipped it")
    }

    /// The refusal for a message that an earlier runner made a dead letter, but had not moved past yet.
    pub(crate) fn earlier() -> Self {
        Self::new(
            RefusalReason::Refused,
            "it became a dead letter before a failure; see quartet link refused",
        )
    }

    /// The step that makes a record a dead letter.
    #[must_use]
    pub fn step(&self, record: &Record, source: RelaySource) -> RelayStep {
        let note =
            Note { position: record.first_position(), time: record.delivery.time.0, refusal: self.clone() };
        let payload =
            [&serde_json::to_vec(&note).unwrap_or_default()[..], b"\n", &record.message.payload].concat();
        let message = Message {
            payload: payload.into(),
            message_expiry: None,
            properties: sparkplug::with_birth(record),
            ..Message::clone(&record.message)
        };
        RelayStep { source, sink: RelaySink::DeadLetters, messages: vec![message] }
    }

    /// Describes the refusal for operators, with the record's position and topic.
    #[must_use]
    pub fn text(&self, record: &Record) -> String {
        format!(
            "{} (position {}, topic {:?})",
            self.answer,
            record.link_position(),
            record.message.topic.as_str()
        )
    }
}

impl DeadLetter {
    /// Reads a message of the dead-letter queue.
    #[must_use]
    pub fn read(stored: &Message) -> Option<Self> {
        if let Some((message, code, time)) = stored.read_incoming_letter() {
            return Some(Self { position: 0, time, refusal: refusal_of(code), message });
        }
        let end = stored.payload.iter().position(|byte| *byte == b'\n')?;
        let Note { position, time, refusal } = serde_json::from_slice(&stored.payload[..end]).ok()?;
        let payload: Bytes = stored.payload.slice(end + 1..);
        Some(Self {
            position,
            time: Timestamp(time),
            refusal,
            message: Message { payload, ..stored.clone() },
        })
    }

    /// Whether the message was on its way to the link's target.
    #[must_use]
    pub fn is_outgoing(&self) -> bool {
        self.refusal.reason != RefusalReason::Incoming
    }

    /// Returns the step that moves a stored dead letter back into its link's queue. `None` unless `stored` is an outgoing dead letter.
    /// With a `seal`, it keeps its first position in a mark.
    #[must_use]
    pub fn retry(stored: &Record, seal: Option<IdMask>) -> Option<RelayStep> {
        let Self { position, time, mut message, refusal } =
            Self::read(&stored.message).filter(Self::is_outgoing)?;
        if let Some(seal) = seal {
            message = RetryMark { position, seal }.put_on(message);
        }
        Some(RelayStep {
            source: RelaySource::Message(stored.delivery.packet_id),
            sink: RelaySink::Link(time),
            messages: vec![Oversized::marked(message, &refusal)],
        })
    }
}

/// Cuts the text to `LONGEST_ERROR` characters, and replaces control characters with spaces.
#[must_use]
pub fn one_line(text: &str) -> String {
    text.chars().take(LONGEST_ERROR).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}
