//! The beginning of a session at a broker with which topics go both ways. Both sides then send their retained values, and would swap
//! those that differ. So one value wins:
//!
//! - At the first meeting it is this cluster's. The other becomes a dead letter.
//! - A broker that has lost the session has been sent all values before, so what it has now is the same or newer. This cluster's value
//!   wins only if it still waits in the link's queue.
//!
//! MQTT does not say which retained messages come from the past, or when those end. So the link holds its own back until no further topic
//! has come for a while. A second message on a topic is a live one, and replaces this cluster's value.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use quartet_broker::MessageHandle;
use quartet_packet::Topic;
use serde::{Deserialize, Serialize};

/// A meeting ends after this pause, and one round trip.
const QUIET: Duration = Duration::from_secs(1);

/// New topics may never stop coming.
const LONGEST: Duration = Duration::from_mins(5);
const MOST_TOPICS: usize = 1 << 20;

/// What a link stores from the start of a new session until its retained messages may go.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct NewSession {
    /// Whether the link has not exchanged messages with this broker before.
    pub is_first: bool,
    /// Whether all retained messages are to be queued again.
    pub resends: bool,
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
    hasher: RandomState,
}

impl Meeting {
    /// A meeting that begins or goes on now. `has_backlog` says whether the link's queue has messages.
    #[must_use]
    pub fn new(session: NewSession, has_backlog: bool, now: Duration) -> Self {
        Self {
            is_first: session.is_first,
            began: now,
            busy_at: now,
            round_trip: None,
            first_waiting: (!has_backlog).then_some(u64::MAX),
            topics: HashSet::new(),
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

    /// Notes a message in the link's queue.
    pub fn note_waiting(&mut self, message: MessageHandle) {
        self.first_waiting = Some(self.first_waiting.unwrap_or(u64::MAX).min(message.number()));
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

    /// When the meeting is over, unless more comes.
    #[must_use]
    pub fn ends_at(&self) -> Duration {
        match self.round_trip {
            _ if self.topics.len() >= MOST_TOPICS => self.began,
            Some(trip) => (self.busy_at.max(self.began + trip) + trip + QUIET).min(self.began + LONGEST),
            None => self.began + LONGEST,
        }
    }
}
