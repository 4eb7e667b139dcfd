//! The read position of a link from Kafka. An offset is valid only in one topic of one Kafka cluster, so the link also stores their ids.

use quartet_broker::Partition;
use serde::{Deserialize, Serialize};

use crate::Loss;

/// Identifies the Kafka cluster and topic to which the link's stored offsets belong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCursor {
    /// The time, in milliseconds since 1970, from which a partition without a stored offset is read. With `None`, such a partition is newer
    /// than the link, and is read from its beginning.
    pub since: Option<u64>,
    cluster: Option<String>,
    /// The id that Kafka has given the topic.
    pub id: Option<String>,
    /// The id of the previous topic with this name.
    earlier_id: Option<String>,
}

/// How the topic that a Kafka broker reports relates to the topic that the link has been reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    /// The topic that the stored offsets belong to.
    Same,
    /// The deleted predecessor of the topic: this Kafka broker's metadata is stale.
    Earlier,
    /// A new topic with the same name.
    New,
}

impl TopicCursor {
    /// A cursor is stored in the link's notes, under this prefix followed by the topic name.
    pub const PREFIX: &str = "topic/";

    /// Creates the cursor for a topic that the link has not seen yet.
    #[must_use]
    pub fn since(since: Option<u64>) -> Self {
        Self { since, ..Self::default() }
    }

    /// Compares the cluster id and topic id that a Kafka broker reports with the stored ids, and updates the cursor. An id that is unknown
    /// on either side is not a mismatch.
    pub fn meet(&mut self, cluster: Option<String>, id: Option<String>) -> Identity {
        let differ = |old: &Option<_>, new: &Option<_>| old.is_some() && new.is_some() && old != new;
        if id.is_some() && id == self.earlier_id {
            return Identity::Earlier;
        }
        let has_moved = differ(&self.cluster, &cluster);
        if has_moved || differ(&self.id, &id) {
            *self = Self { since: None, earlier_id: self.id.take().filter(|_| !has_moved), cluster, id };
            return Identity::New;
        }
        (self.cluster, self.id) = (cluster.or(self.cluster.take()), id.or(self.id.take()));
        Identity::Same
    }
}

/// A range of offsets in one Kafka partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetRange {
    /// The name of the Kafka topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: u32,
    /// The first offset.
    pub first: u64,
    /// The end of the range, exclusive.
    pub end: u64,
}

impl OffsetRange {
    /// The key of the note with the offsets that an operator has skipped.
    pub const SKIPPED: &str = "skipped";

    /// Whether the range contains this offset.
    #[must_use]
    pub fn contains(&self, partition: &Partition, offset: u64) -> bool {
        (partition.topic.as_str(), partition.number) == (&self.topic, self.partition)
            && (self.first..self.end).contains(&offset)
    }

    /// Returns the loss if `next`, the link's next offset, is outside of this range of offsets that Kafka has. The link then restarts at
    /// `first`: it cannot know where new records have replaced lost ones, and duplicates are better than gaps.
    #[must_use]
    pub fn loss_for(&self, next: u64) -> Option<Loss> {
        let Self { topic, partition, first, end } = self;
        let name = format!("partition {partition} of {topic}");
        if next < *first {
            return Some(Loss {
                count: first - next,
                what: format!(
                    "Kafka has deleted the offsets {next} to {} of {name} before the link read them",
                    first - 1
                ),
            });
        }
        (next > *end).then(|| Loss {
            count: next - end,
            what: format!(
                "Kafka has lost the offsets {end} to {} of {name}; the link reads it again from its \
                 beginning",
                next - 1
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Identity::{Earlier, New, Same};
    use super::*;

    #[test]
    fn recreated_topic_is_detected_once_and_stale_metadata_is_ignored() {
        let mut cursor = TopicCursor::since(Some(5));
        let seen =
            [("a", ""), ("a", "1"), ("", ""), ("a", "2"), ("a", "1"), ("a", "2"), ("b", ""), ("a", "2")];
        let id = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        assert_eq!(
            seen.map(|(cluster, topic)| cursor.meet(id(cluster), id(topic))),
            [Same, Same, Same, New, Earlier, Same, New, New]
        );
        assert_eq!(cursor.since, None);
    }

    #[test]
    fn next_offset_outside_of_the_partition_range_is_reported_as_a_loss() {
        let range = OffsetRange { topic: "t".to_owned(), partition: 0, first: 10, end: 20 };
        assert_eq!(
            [7, 10, 20, 21].map(|next| range.loss_for(next).map(|loss| loss.count)),
            [Some(3), None, None, Some(1)]
        );
    }
}
