//! The beginning of a session at a broker with which topics go both ways. Both sides then send their retained values, and would swap
//! those that differ. So this cluster's value wins, and the other becomes a dead letter.
//!
//! MQTT does not say which retained messages come from the past, or when those end. So the link holds its own back until no further topic
//! has come for a while. Whatever comes until then is older than the value that the link sends afterwards.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use quartet_packet::Topic;

const QUIET: Duration = Duration::from_secs(1);

/// New topics may never stop coming.
const LONGEST: Duration = Duration::from_mins(5);
const MOST_TOPICS: usize = 1 << 20;

/// All times are measured from the runner's start.
#[derive(Debug)]
pub struct Meeting {
    began: Duration,
    busy_at: Duration,
    topics: HashSet<u64>,
    hasher: RandomState,
}

impl Meeting {
    /// The key of the note that a link has while it meets the other broker.
    pub const NOTE: &str = "meeting";

    /// A meeting that begins or goes on now.
    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self { began: now, busy_at: now, topics: HashSet::new(), hasher: RandomState::new() }
    }

    /// Notes a retained message of the other broker. Returns false if it is not the first on its topic, and so is a live one.
    pub fn note_topic(&mut self, topic: &Topic, now: Duration) -> bool {
        let is_first = self.topics.insert(self.hasher.hash_one(topic.as_str()));
        if is_first {
            self.busy_at = now;
        }
        is_first
    }

    /// Notes that the other broker cannot send more at present, because it awaits the link's packets.
    pub fn note_busy(&mut self, now: Duration) {
        self.busy_at = now;
    }

    /// When the meeting is over, unless more comes.
    #[must_use]
    pub fn ends_at(&self) -> Duration {
        if self.topics.len() >= MOST_TOPICS {
            self.began
        } else {
            (self.busy_at + QUIET).min(self.began + LONGEST)
        }
    }
}
