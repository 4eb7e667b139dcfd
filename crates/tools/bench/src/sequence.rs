//! Finds lost, doubled and disordered messages of one topic at one subscriber.
//!
//! Every payload begins with 16 bytes: the number of the topic and the number of the message (from 1 on) in one 64-bit word,
//! then the time when the message was sent (open loop: was due), in nanoseconds since the run began.

use std::collections::BTreeMap;

/// The length in bytes of the header at the start of every payload.
pub(crate) const HEADER: usize = 16;

/// The number of low bits of the header's first word that hold the message number. The higher bits hold the topic number.
const NUMBER_BITS: u32 = 40;

/// The maximum number of gaps in the message numbers that are tracked for one topic. It bounds the memory if a broker drops every other
/// message. Messages in older gaps count as lost, and also as duplicates if they arrive later.
const MAXIMUM_GAPS: usize = 4096;

/// The header at the start of each benchmark payload, which identifies the message and carries its send time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageHeader {
    /// Number of the topic.
    pub(crate) topic: u32,
    /// Number of the message on that topic.
    pub(crate) number: u64,
    /// When the message was sent or scheduled, in nanoseconds since the run began.
    pub(crate) time: u64,
}

impl MessageHeader {
    /// The header as bytes.
    pub(crate) fn bytes(self) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[..8].copy_from_slice(&(u64::from(self.topic) << NUMBER_BITS | self.number).to_be_bytes());
        bytes[8..].copy_from_slice(&self.time.to_be_bytes());
        bytes
    }

    /// Reads the header of a payload; `None` if the payload is too short.
    pub(crate) fn read(payload: &[u8]) -> Option<Self> {
        let (first, rest) = payload.split_first_chunk::<8>()?;
        let (time, _) = rest.split_first_chunk::<8>()?;
        let word = u64::from_be_bytes(*first);
        let topic = u32::try_from(word >> NUMBER_BITS).ok()?;
        Some(Self { topic, number: word & ((1 << NUMBER_BITS) - 1), time: u64::from_be_bytes(*time) })
    }
}

/// Tracks which message numbers of one topic have arrived at a subscriber.
#[derive(Debug, Default)]
pub(crate) struct TopicSequence {
    highest: u64,
    /// The ranges of missing message numbers below `highest`. Each entry maps the first number of a gap to its last.
    gaps: BTreeMap<u64, u64>,
    /// The number of missing messages in old gaps that were removed from `gaps` because of `MAXIMUM_GAPS`.
    dropped: u64,
    /// Number of repeated messages.
    pub(crate) doubled: u64,
    /// Number of messages that arrived after a later one.
    pub(crate) disordered: u64,
}

impl TopicSequence {
    /// Adds the number of a message that arrived.
    pub(crate) fn take(&mut self, number: u64) {
        if number > self.highest {
            if number > self.highest + 1 {
                self.gaps.insert(self.highest + 1, number - 1);
                if self.gaps.len() > MAXIMUM_GAPS
                    && let Some((first, last)) = self.gaps.pop_first()
                {
                    self.dropped += last - first + 1;
                }
            }
            self.highest = number;
            return;
        }
        match self.gaps.range(..=number).next_back().map(|(first, last)| (*first, *last)) {
            Some((first, last)) if number <= last => {
                self.disordered += 1;
                self.gaps.remove(&first);
                if first < number {
                    self.gaps.insert(first, number - 1);
                }
                if number < last {
                    self.gaps.insert(number + 1, last);
                }
            }
            _ => self.doubled += 1,
        }
    }

    /// The highest number that arrived.
    pub(crate) fn highest(&self) -> u64 {
        self.highest
    }

    /// How many of the numbers up to `sent` are missing.
    pub(crate) fn lost(&self, sent: u64) -> u64 {
        let gaps: u64 = self.gaps.iter().map(|(first, last)| last - first + 1).sum();
        self.dropped + gaps + sent.saturating_sub(self.highest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(numbers: &[u64], sent: u64) -> (u64, u64, u64) {
        let mut sequence = TopicSequence::default();
        numbers.iter().for_each(|number| sequence.take(*number));
        (sequence.lost(sent), sequence.doubled, sequence.disordered)
    }

    #[test]
    fn lost_duplicated_and_reordered_messages_are_counted_separately() {
        assert_eq!(judged(&[1, 2, 3], 3), (0, 0, 0));
        assert_eq!(judged(&[1, 3], 5), (3, 0, 0));
        assert_eq!(judged(&[1, 1, 2, 1], 2), (0, 2, 0));
        assert_eq!(judged(&[1, 6, 3, 5, 2, 4, 4], 6), (0, 1, 4));
        assert_eq!(judged(&[], 7), (7, 0, 0));
    }

    #[test]
    fn lost_count_stays_exact_beyond_the_limit_of_tracked_gaps() {
        let every_other: Vec<u64> = (1..=MAXIMUM_GAPS as u64 + 100).map(|number| number * 2).collect();
        assert_eq!(judged(&every_other, every_other.len() as u64 * 2), (every_other.len() as u64, 0, 0));
    }

    #[test]
    fn message_header_round_trips_and_a_short_payload_is_rejected() {
        let head = MessageHeader { topic: 59_999, number: 1 << 39, time: u64::MAX };
        assert_eq!(MessageHeader::read(&head.bytes()), Some(head));
        assert_eq!(MessageHeader::read(&[0; 15]), None);
    }
}
