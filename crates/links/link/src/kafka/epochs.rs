//! The leader epochs of what a link has read from one partition. After a power cut or an unclean election, Kafka gives the offsets of lost
//! records to new ones. Only the epoch tells those apart.

use std::ops::Range;

use quartet_broker::Partition;
use serde::{Deserialize, Serialize};

use crate::Loss;

/// It is stored before the records that it describes are published, so it holds for whichever offset the link then reaches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderEpochs {
    /// The first offset that was read of each epoch, in order.
    starts: Vec<(u64, i32)>,
    /// The last offsets that the link has passed without a record: markers and aborted records, which a later leader may have written.
    passed: Range<u64>,
}

impl LeaderEpochs {
    /// The key of a partition's note.
    #[must_use]
    pub fn key(partition: &Partition) -> String {
        format!("leader/{}/{}", partition.topic.as_str(), partition.number)
    }

    /// The epoch of the last record before the offset `next`.
    #[must_use]
    pub fn before(&self, next: u64) -> Option<i32> {
        self.starts.iter().rfind(|(start, _)| *start < next).map(|(_, epoch)| *epoch)
    }

    /// Notes a fetched record. `next` is the link's stored offset.
    pub fn note_record(&mut self, offset: u64, epoch: i32, next: u64) {
        if self.before(offset + 1) != Some(epoch) {
            self.starts.retain(|(start, _)| *start < offset);
            self.starts.drain(..self.starts.partition_point(|(start, _)| *start < next).saturating_sub(1));
            self.starts.push((offset, epoch));
        }
    }

    /// Notes that the link passes these offsets, which have no records.
    pub fn note_pass(&mut self, offsets: Range<u64>) {
        self.passed = self.end_of_records(offsets.start)..offsets.end;
    }

    /// Notes that the old log ends at `end`, before the link's offset `next`. Returns the loss, unless only passed offsets lie between.
    pub fn note_truncation(&mut self, partition: &Partition, end: u64, next: u64) -> Option<Loss> {
        let read = self.end_of_records(next);
        self.starts.retain(|(start, _)| *start < end);
        self.passed = read.min(end)..end;
        let what = || {
            format!(
                "Kafka has lost the offsets {end} to {} of partition {} of {}, which the link had published; the link goes on with the \
             records that have taken their place",
                read - 1,
                partition.number,
                partition.topic.as_str()
            )
        };
        (end < read).then(|| Loss { count: read - end, what: what() })
    }

    fn end_of_records(&self, next: u64) -> u64 {
        if self.passed.end == next { self.passed.start } else { next }
    }
}

/// Where the old log ends, if this error of librdkafka reports a truncation. Only its text has that offset.
#[must_use]
pub fn end_of_truncated_log(error: &str) -> Option<u64> {
    let (_, rest) = error.split_once("truncation detected")?.1.split_once("broker end offset is ")?;
    rest.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition() -> Partition {
        Partition { topic: "t".try_into().expect("a name"), number: 0 }
    }

    #[test]
    fn epoch_is_known_for_each_offset_that_the_link_can_reach() {
        let mut epochs = LeaderEpochs::default();
        for (offset, epoch, next) in [(0, 1, 0), (1, 1, 0), (2, 2, 0), (3, 4, 3), (4, 5, 3)] {
            epochs.note_record(offset, epoch, next);
        }
        assert_eq!([3, 4, 5, 9].map(|next| epochs.before(next)), [Some(2), Some(4), Some(5), Some(5)]);
        assert_eq!(epochs.starts.len(), 3);
    }

    #[test]
    fn markers_of_a_later_leader_are_no_loss() {
        let mut epochs = LeaderEpochs::default();
        epochs.note_record(0, 1, 0);
        epochs.note_pass(50..51);
        epochs.note_pass(51..53);
        assert_eq!(epochs.clone().note_truncation(&partition(), 50, 53), None);
        assert_eq!(epochs.note_truncation(&partition(), 30, 53).map(|loss| loss.count), Some(20));
        assert_eq!(epochs.before(30), Some(1));
    }
}
