//! A dead letter, as the cluster keeps it: the message itself, with a line of JSON before its payload.

use std::fmt::Display;

use bytes::Bytes;
use quartet_broker::{Message, RelaySink, RelaySource, RelayStep, Timestamp};
use serde::{Deserialize, Serialize};

use crate::kafka::Oversized;
use crate::{Record, sparkplug};

/// Most characters of an error, which may quote a message or the target's answer.
const LONGEST_ERROR: usize = 500;

/// Why a message becomes a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The kind.
    pub reason: RefusalReason,
    /// The answer of the target, or the link's own words.
    pub answer: String,
}

/// The kinds of refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RefusalReason {
    /// The target has refused the message.
    Refused,
    /// The link could not make from the message what its definition says.
    Unreadable,
    /// An operator has skipped the message.
    Skipped,
}

/// A message that a link could not deliver, and keeps for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The position that the message had, or its offset in Kafka.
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

    /// For a message from which the link can make nothing.
    #[must_use]
    pub fn unreadable(why: impl Display) -> Self {
        Self::new(RefusalReason::Unreadable, &why.to_string())
    }

    /// For a message that an operator has skipped.
    #[must_use]
    pub fn skipped() -> Self {
        Self::new(RefusalReason::Skipped, "an operator has skipped it")
    }

    /// The refusal for a message that an earlier runner made a dead letter, but had not moved past yet.
    pub(crate) fn earlier() -> Self {
        Self::new(RefusalReason::Refused, "it was set aside before a failure; see quartet link refused")
    }

    /// The step that makes a record a dead letter.
    #[must_use]
    pub fn step(&self, record: &Record, source: RelaySource) -> RelayStep {
        let note = Note { position: record.position(), time: record.delivery.time.0, refusal: self.clone() };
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

    /// The refusal of a record in words.
    #[must_use]
    pub fn text(&self, record: &Record) -> String {
        format!("{} (position {}, topic {:?})", self.answer, record.position(), record.message.topic.as_str())
    }
}

impl DeadLetter {
    /// Reads a message of the dead-letter queue.
    #[must_use]
    pub fn read(stored: &Message) -> Option<Self> {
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

    /// The step that gives such a message back to its link.
    #[must_use]
    pub fn retry(stored: &Record) -> Option<RelayStep> {
        let Self { time, message, refusal, .. } = Self::read(&stored.message)?;
        Some(RelayStep {
            source: RelaySource::Message(stored.delivery.packet_id),
            sink: RelaySink::Link(time),
            messages: vec![Oversized::marked(message, &refusal)],
        })
    }
}

/// A bounded text without control characters.
#[must_use]
pub fn one_line(text: &str) -> String {
    text.chars().take(LONGEST_ERROR).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}
