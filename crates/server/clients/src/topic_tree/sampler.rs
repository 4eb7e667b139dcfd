//! Decides which messages of a connection update the topic tree. All connections of a node share the tree's lock, so a very busy one
//! must not take it for each message.

use quartet_connection::MonotonicTime;
use quartet_packet::Topic;

use super::MOST_BRANCHES;

/// A connection earns one update of the tree per millisecond, and may save this many: enough to fill the tree in one burst.
const BURST: u32 = MOST_BRANCHES as u32;

/// A connection that has used up its updates gets one for this many messages. The number is prime, so that it rarely aligns with a client
/// that cycles through topics.
const SAMPLE: u32 = 61;

/// What follows a message among those that were read from the socket together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NextMessage {
    #[default]
    None,
    SameTopic,
    OtherTopic,
}

impl NextMessage {
    pub(crate) fn after(topic: &Topic, next: Option<&Topic>) -> Self {
        match next {
            None => Self::None,
            Some(next) if next == topic => Self::SameTopic,
            Some(_) => Self::OtherTopic,
        }
    }
}

/// One update of the tree: a message, and the skipped messages before it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(super) at: MonotonicTime,
    pub(super) messages: u32,
    pub(super) bytes: usize,
    /// Whether a skipped message had another topic, whose last value the tree therefore lacks.
    pub(super) has_gap: bool,
}

impl Sample {
    pub(crate) fn of_one(at: MonotonicTime, bytes: usize) -> Self {
        Self { at, messages: 1, bytes, has_gap: false }
    }
}

/// Turns one connection's messages into updates of the tree.
#[derive(Debug, Default)]
pub(crate) struct TopicSampler {
    pub(crate) next_message: NextMessage,
    now: u64,
    /// The part of `BURST` that is used up.
    used: u32,
    skipped: u32,
    skipped_bytes: usize,
    has_gap: bool,
}

impl TopicSampler {
    pub(crate) fn set_time(&mut self, now: MonotonicTime) {
        let earned = u32::try_from(now.0.saturating_sub(self.now)).unwrap_or(u32::MAX);
        (self.now, self.used) = (now.0, self.used.saturating_sub(earned));
    }

    /// The time at which the connection last handled bytes of its client.
    pub(crate) fn time(&self) -> MonotonicTime {
        MonotonicTime(self.now)
    }

    /// Counts a message with a payload of `bytes`. Returns `None` if it is left to the update of a later message.
    pub(crate) fn count(&mut self, bytes: usize) -> Option<Sample> {
        let (messages, bytes) = (self.skipped.saturating_add(1), self.skipped_bytes.saturating_add(bytes));
        let is_counted = match self.next_message {
            // One update costs far less than the read of the socket.
            NextMessage::None => true,
            NextMessage::SameTopic => false,
            NextMessage::OtherTopic => self.used < BURST || messages >= SAMPLE,
        };
        if !is_counted {
            (self.skipped, self.skipped_bytes) = (messages, bytes);
            self.has_gap |= self.next_message == NextMessage::OtherTopic;
            return None;
        }
        (self.skipped, self.skipped_bytes, self.used) = (0, 0, BURST.min(self.used + 1));
        Some(Sample { at: self.time(), messages, bytes, has_gap: std::mem::take(&mut self.has_gap) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of updates for one read of the socket, and whether a topic was missed.
    fn read(sampler: &mut TopicSampler, messages: u32, next: NextMessage) -> (u32, bool) {
        let samples = Vec::from_iter((1..=messages).filter_map(|number| {
            sampler.next_message = if number < messages { next } else { NextMessage::None };
            sampler.count(3)
        }));
        assert_eq!(samples.iter().map(|sample| sample.messages).sum::<u32>(), messages);
        assert_eq!(samples.iter().map(|sample| sample.bytes).sum::<usize>(), 3 * messages as usize);
        (samples.len() as u32, samples.iter().any(|sample| sample.has_gap))
    }

    #[test]
    fn messages_in_a_row_on_one_topic_are_one_update() {
        assert_eq!(read(&mut TopicSampler::default(), 2 * BURST, NextMessage::SameTopic), (1, false));
    }

    #[test]
    fn topics_are_missed_only_beyond_the_burst_and_the_gap_is_reported_at_once() {
        let mut sampler = TopicSampler::default();
        assert_eq!(read(&mut sampler, BURST, NextMessage::OtherTopic), (BURST, false));
        assert_eq!(read(&mut sampler, 2, NextMessage::OtherTopic), (1, true));
        assert_eq!(read(&mut sampler, 10 * SAMPLE, NextMessage::OtherTopic), (10, true));
        sampler.set_time(MonotonicTime(1000));
        assert_eq!(read(&mut sampler, 1000, NextMessage::OtherTopic), (1000, false));
    }
}
