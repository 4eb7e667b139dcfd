//! The beginning of a session at a broker with which topics go both ways. Both sides then send their retained values, and would swap
//! those that differ. So one value wins:
//!
//! - At the first meeting it is this cluster's. The other becomes a dead letter.
//! - A broker that has lost the session has been sent all values before, so what it has now is the same or newer. This cluster's value
//!   wins only if it still waits in the link's queue.
//!
//! MQTT does not say which retained messages come from the past, or when those end. So the link holds its own back until no further topic
//! has come for a while. A second message on a topic is a live one, and replaces this cluster's value.
//!
//! A broker that has many retained messages may drop some of them, as Mosquitto does above `max_queued_messages`. So the link then looks up
//! each topic that it is about to overwrite and has heard nothing of.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use quartet_broker::MessageHandle;
use quartet_packet::Topic;
use serde::{Deserialize, Serialize};

use crate::Record;

/// A meeting ends after this pause, and one round trip.
const QUIET: Duration = Duration::from_secs(1);

/// New topics may never stop coming.
const LONGEST: Duration = Duration::from_mins(5);
const MOST_TOPICS: usize = 1 << 20;

/// A broker that has sent this many retained messages may have dropped others. That is the limit of Mosquitto 1.6; later ones have 1,000.
const MAY_DROP_FROM: usize = 100;

/// The most topics in one lookup. Their messages fit into the broker's queue.
const LOOKUP_TOPICS: usize = 64;

/// What a link stores from the start of a new session until its retained messages may go.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NewSession {
    /// Whether the link has not exchanged messages with this broker before.
    pub is_first: bool,
    /// Whether all retained messages are to be queued again.
    pub resends: bool,
    /// What is left to look up, if the broker may have dropped retained messages.
    #[serde(default)]
    pub lookup: Option<Lookup>,
}

/// How far the lookups have come.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Lookup {
    /// Where this cluster's retained topics go on.
    pub from: String,
    /// How many connections have begun a lookup there.
    pub tries: u32,
}

impl Lookup {
    /// How many topics a new connection looks up at once. A broker may end the connection at too many filters, or at any further one.
    #[must_use]
    pub fn size(&self) -> usize {
        LOOKUP_TOPICS.unbounded_shr(self.tries)
    }
}

impl NewSession {
    /// The key of the note.
    pub const NOTE: &str = "meeting";
}

/// All times are measured from the runner's start.
#[derive(Debug)]
pub struct Meeting {
    is_first: bool,
    began: Duration,
    busy_at: Duration,
    /// How long the broker took to answer the link's subscriptions.
    round_trip: Option<Duration>,
    /// The number of the oldest message in the link's queue. `None` while the queue has messages that the link has not seen.
    first_waiting: Option<u64>,
    topics: HashSet<u64>,
    /// The topics whose deletion waits in the link's queue, as far as the link has read it.
    deleted: HashSet<u64>,
    hasher: RandomState,
}

impl Meeting {
    /// A meeting that begins or goes on now. `has_backlog` says whether the link's queue has messages.
    #[must_use]
    pub fn new(session: &NewSession, has_backlog: bool, now: Duration) -> Self {
        Self {
            is_first: session.is_first,
            began: now,
            busy_at: now,
            round_trip: None,
            first_waiting: (!has_backlog).then_some(u64::MAX),
            topics: HashSet::new(),
            deleted: HashSet::new(),
            hasher: RandomState::new(),
        }
    }

    /// Notes a retained message of the other broker. Returns false if it is not the first on its topic, and so is a live one.
    pub fn note_topic(&mut self, topic: &Topic, now: Duration) -> bool {
        let is_first = self.topics.insert(self.hasher.hash_one(topic.as_str()));
        if is_first {
            self.busy_at = now;
        }
        is_first
    }

    /// Whether the other broker has sent a retained message on this topic.
    #[must_use]
    pub fn has_heard_of(&self, topic: &Topic) -> bool {
        self.topics.contains(&self.hasher.hash_one(topic.as_str()))
    }

    /// Whether the other broker has sent so many retained messages that it may have dropped others.
    #[must_use]
    pub fn may_have_missed(&self) -> bool {
        self.topics.len() >= MAY_DROP_FROM
    }

    /// Whether the meeting can remember no more topics.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.topics.len() >= MOST_TOPICS
    }

    /// Notes a message in the link's queue.
    pub fn note_waiting(&mut self, record: &Record) {
        let number = record.delivery.handle.number();
        self.first_waiting = Some(self.first_waiting.unwrap_or(u64::MAX).min(number));
        if record.message.retain && record.message.payload.is_empty() {
            self.deleted.insert(self.hasher.hash_one(record.message.topic.as_str()));
        }
    }

    /// Whether a deletion of this topic's value waits in the link's queue.
    #[must_use]
    pub fn is_deleted(&self, topic: &Topic) -> bool {
        self.deleted.contains(&self.hasher.hash_one(topic.as_str()))
    }

    /// Whether this retained message of this cluster wins over another value of the other broker.
    #[must_use]
    pub fn is_winner(&self, own: MessageHandle) -> bool {
        self.is_first || self.first_waiting.is_none_or(|first| own.number() >= first)
    }

    /// Notes that the broker has answered all subscriptions.
    pub fn note_subscribed(&mut self, now: Duration) {
        self.round_trip.get_or_insert(now.saturating_sub(self.began));
    }

    /// Notes that a further topic cannot have come yet, because the line or the broker waits.
    pub fn note_busy(&mut self, now: Duration) {
        self.busy_at = now;
    }

    /// Notes that a lookup has begun. Lookups come to an end by themselves, so each has the whole time.
    pub fn note_lookup(&mut self, now: Duration) {
        self.began = now;
        self.busy_at = now;
    }

    /// When the meeting is over, unless more comes.
    #[must_use]
    pub fn ends_at(&self) -> Duration {
        match self.round_trip {
            _ if self.is_full() => self.began,
            Some(trip) => (self.busy_at.max(self.began + trip) + trip + QUIET).min(self.began + LONGEST),
            None => self.began + LONGEST,
        }
    }
}
