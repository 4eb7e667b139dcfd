//! Where a link from Kafka stands. An offset means something only in one topic of one cluster, so a note has their ids.

use quartet_broker::Partition;
use serde::{Deserialize, Serialize};

use crate::Loss;

/// What the stored offsets of one topic refer to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCursor {
    /// A partition without an offset begins at this date, in milliseconds. With `None` it is newer than the link, and is read whole.
    pub since: Option<u64>,
    cluster: Option<String>,
    /// The id that Kafka has given the topic.
    pub id: Option<String>,
    /// The id of the previous topic with this name.
    earlier_id: Option<String>,
}

/// Which topic a broker describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    /// The topic that the stored offsets belong to.
    Same,
    /// The previous topic with this name: this broker lags.
    Earlier,
    /// A new topic with the same name.
    New,
}

impl TopicCursor {
    /// The keys of these notes are this and the topic.
    pub const PREFIX: &str = "topic/";

    /// For a topic that the link has not seen yet.
    #[must_use]
    pub fn since(since: Option<u64>) -> Self {
        Self { since, ..Self::default() }
    }

    /// Takes the ids that a broker names. One that is unknown on either side proves nothing.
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

/// Some offsets of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetRange {
    /// The name of its topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: u32,
    /// The first offset.
    pub first: u64,
    /// The offset behind the last one.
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

    /// `self` holds the offsets that Kafka has. Returns what is lost if the link's next one is outside of them. The link then goes on with
    /// the first: where new records have replaced lost ones is unknown, and twice is better than never.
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
    fn a_topic_is_new_once_and_a_lagging_broker_does_not_bring_the_old_one_back() {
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
    fn offsets_outside_of_a_partition_are_lost() {
        let range = OffsetRange { topic: "t".to_owned(), partition: 0, first: 10, end: 20 };
        assert_eq!(
            [7, 10, 20, 21].map(|next| range.loss_for(next).map(|loss| loss.count)),
            [Some(3), None, None, Some(1)]
        );
    }
}
