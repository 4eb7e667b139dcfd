//! What a connection and the state tell each other about messages that wait for room (invariant 39).
//!
//! A message that finds no room is still its client's. It stays at the client's node, with all later ones of that connection. The state
//! keeps only a [`Wait`], which describes the first of them.
//!
//! ```text
//!   connection                                   state
//!       │ ── Publish, Publish, … ──────────────►  no room: the session gets a Wait
//!       │ ◄─ Held, Held, … ─────────────────────  all that follow come back too
//!       │                                         … nothing is written …
//!       │ ◄─ Room(credit) ──────────────────────  there is room, and nobody has waited longer
//!       │ ── Publish (First), Publish (Next) ──►  as many as the credit allows: a *turn*
//!       │ ── AwaitRoom(the next message) ──────►  back to the end of the line; without a message, the wait is over
//! ```

use quartet_packet::{QoS, Topic};

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::receiver::QueueName;
use crate::values::timestamp::{LogIndex, Timestamp};

/// As much of a message as decides whether there is room for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MessageOutline {
    /// The topic, with the prefix of its tenant.
    pub topic: Topic,
    /// The QoS of the PUBLISH.
    pub qos: QoS,
    /// The RETAIN flag.
    pub retain: bool,
    /// Whether the payload has any bytes.
    pub has_payload: bool,
    /// The bytes of topic, properties and payload.
    pub size: u32,
    /// Whether the message has an idempotency key.
    pub has_key: bool,
}

impl MessageOutline {
    /// Describes a message.
    #[must_use]
    pub fn of(message: &Message, has_key: bool) -> Self {
        Self {
            topic: message.topic.clone(),
            qos: message.qos,
            retain: message.retain,
            has_payload: !message.payload.is_empty(),
            size: message.size(),
            has_key,
        }
    }

    /// Whether the message deletes a retained value.
    #[must_use]
    pub fn deletes_retained(&self) -> bool {
        self.retain && !self.has_payload
    }
}

/// How a PUBLISH stands to the waiting messages of its connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum LineTurn {
    /// It has not waited. It comes back if an earlier message waits.
    #[default]
    None,
    /// It is the oldest waiting message, and no other is on its way.
    First,
    /// It follows a `First`, and comes back if that or one between them has.
    Next,
    /// It passes the waiting messages, since it may make room for them.
    Aside,
}

/// How much a connection may propose in one turn. Its first message always may go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Credit {
    /// The number of messages.
    pub messages: u32,
    /// Their bytes together.
    pub bytes: u64,
}

impl Credit {
    /// The credit if no limit is near.
    pub const ANY: Self = Self { messages: u32::MAX, bytes: u64::MAX };

    /// The credit of a turn that is only for messages which need no room.
    pub const NONE: Self = Self { messages: 0, bytes: 0 };
}

/// What has no room for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    /// The queue of a receiver, at this limit.
    Queue(QueueName, Limit),
    /// The store of retained messages, at this limit.
    Retained(Limit),
    /// The store of delayed messages, at this limit.
    Delayed(Limit),
    /// The disk of a node.
    Disk,
    /// The table of idempotency keys.
    Keys,
}

impl Obstacle {
    /// The limit that is reached. The table of keys has none among [`Limit`].
    #[must_use]
    pub fn limit(self) -> Option<Limit> {
        match self {
            Self::Queue(_, limit) | Self::Retained(limit) | Self::Delayed(limit) => Some(limit),
            Self::Disk => Some(Limit::DiskReserve),
            Self::Keys => None,
        }
    }

    fn add_to_digest(self, hasher: DigestHasher) -> DigestHasher {
        let hasher = match self {
            Self::Queue(QueueName::Session(slot), _) => hasher.word(1).word(slot.0.into()),
            Self::Queue(QueueName::Group(id), _) => hasher.word(2).word(id.0),
            Self::Retained(_) => hasher.word(3),
            Self::Delayed(_) => hasher.word(4),
            Self::Disk => hasher.word(5),
            Self::Keys => hasher.word(6),
        };
        hasher.bytes(self.limit().map_or("", Limit::name).as_bytes())
    }
}

/// By how much a message may pass the limits of a queue that drops nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Leeway {
    /// Not at all.
    #[default]
    None,
    /// It gets into each queue that is not above its limit already.
    OneMessage,
    /// Only the disk budget and its tenant's quota stop it.
    UpToBudget,
}

/// How far a wait has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WaitStep {
    /// The session stands in the line of its obstacle.
    InLine,
    /// The connection was told that there is room, which is kept for it.
    Called {
        /// When it was told.
        at: Timestamp,
        /// For how many messages of the size of its first the room is kept.
        messages: u32,
    },
    /// The connection has not used its call in time, so the room went to others. It may still try.
    Late,
    /// The messages of its turn are being applied.
    Passing,
    /// The connection has ended. The session stands in no line, but its client gets the place back for the same message. Otherwise a
    /// client might never have a turn in a line that takes longer than its patience.
    Away,
}

/// The state's record of a connection whose messages wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Wait {
    /// The first waiting message.
    pub message: MessageOutline,
    /// What had no room for it when that was last checked.
    pub obstacle: Obstacle,
    /// The log entry in which the message first found no room. Earlier ones are served first.
    pub place: LogIndex,
    /// The time of that entry.
    pub since: Timestamp,
    /// How often the message has found room at its obstacle, but no longer at another.
    pub moves: u8,
    /// Whether the client acknowledges nothing, perhaps because it waits for the answer to this message.
    pub is_stalled: bool,
    /// What the messages of its turn may exceed.
    pub leeway: Leeway,
    /// How far the wait has come.
    pub step: WaitStep,
}

impl Wait {
    pub(crate) fn digest_part(&self) -> u64 {
        let Self { message, obstacle, place, since, moves, is_stalled, leeway, step } = self;
        let MessageOutline { topic, qos, retain, has_payload, size, has_key } = message;
        let hasher = DigestHasher::new(DigestKind::Wait)
            .bytes(topic.as_bytes())
            .flag(*qos == QoS::ExactlyOnce)
            .flag(*retain)
            .flag(*has_payload)
            .word((*size).into())
            .flag(*has_key)
            .word(place.0)
            .word(since.0)
            .word((*moves).into())
            .flag(*is_stalled)
            .flag(*leeway == Leeway::OneMessage)
            .flag(*leeway == Leeway::UpToBudget);
        let hasher = match *step {
            WaitStep::InLine => hasher.word(1),
            WaitStep::Called { at, messages } => hasher.word(2).word(at.0).word(messages.into()),
            WaitStep::Late => hasher.word(3),
            WaitStep::Passing => hasher.word(4),
            WaitStep::Away => hasher.word(5),
        };
        obstacle.add_to_digest(hasher).finish()
    }
}
