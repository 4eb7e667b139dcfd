//! Compares the link's cursors with what Kafka has now: the ids of topics, their partitions, and their first and last offsets.

use std::collections::BTreeMap;
use std::time::SystemTime;

use quartet_broker::{ADDED_NOTE, DEFINED_NOTE, LinkNote, MAX_PARTITIONS, Partition, RelaySource};
use quartet_kafka_ffi::TopicDescription;
use quartet_link::kafka::{Identity, KafkaSourcePlan, OffsetRange, TopicCursor};
use quartet_link::{Loss, note, read_note};
use rdkafka::error::RDKafkaErrorCode;

use super::{Source, partition};
use crate::error::{Failure, KafkaFailure};
use crate::session::noted;
use crate::{LinkLost, LinkSession, Runner, losses};

/// The start date for links created by 0.4.0, which stored none. No record is this new, so reading begins at the end of each topic.
const NEVER: u64 = i64::MAX.cast_unsigned();

/// Loads or creates the cursor of each topic. New cursors are committed before Kafka is contacted, because Kafka may be down for a long
/// time.
pub(super) async fn cursors(
    runner: &Runner,
    plan: &KafkaSourcePlan,
    session: &mut dyn LinkSession,
) -> Result<BTreeMap<String, TopicCursor>, LinkLost> {
    let marks = session.view()?.link.marks;
    let is_first = marks.offsets.is_empty() && session.notes(TopicCursor::PREFIX, 1).is_empty();
    let date = noted(session, &if is_first { ADDED_NOTE } else { DEFINED_NOTE }).map_or(NEVER, |date| date.0);
    let cursor = |topic: &String| {
        let is_new = marks.offsets.keys().all(|known| known.topic.as_str() != topic);
        let mut cursor =
            read_note(&session.note(&key(topic))).unwrap_or(TopicCursor::since(is_new.then_some(date)));
        cursor.since.take_if(|_| runner.plan.definition.kafka_from_beginning);
        (topic.clone(), cursor)
    };
    let cursors = BTreeMap::from_iter(plan.topics.iter().map(cursor));
    let notes = cursors.iter().map(|(topic, cursor)| RelaySource::Note(note(&key(topic), cursor))).collect();
    losses::commit(runner, session, None, notes).await.map(|()| cursors)
}

fn key(topic: &str) -> String {
    format!("{}{topic}", TopicCursor::PREFIX)
}

impl Source<'_> {
    /// Returns the metadata of the topics whose ids match the stored offsets. `None` if a topic was recreated: everything that the reader
    /// has fetched must then be discarded.
    pub(super) async fn identify(&mut self) -> Result<Option<Vec<TopicDescription>>, Failure> {
        let topics = self.plan.topics.clone();
        let (cluster, found) = self.call(move |reader| reader.describe(&topics)).await?;
        let mut same = Vec::new();
        for topic in found {
            match self.cursor(&topic.name).meet(cluster.clone(), topic.id.clone()) {
                Identity::Same => same.push(topic),
                Identity::Earlier => {}
                Identity::New => return self.begin_again(&topic).await.map(|()| None),
            }
        }
        Ok(Some(same))
    }

    async fn begin_again(
        &mut self,
        TopicDescription { name, id, .. }: &TopicDescription,
    ) -> Result<(), Failure> {
        let marks = self.session.view()?.link.marks;
        let what = format!(
            "the topic {name} was made anew (id {}), and is read from its beginning; what the link had not read of the old one is gone",
            id.as_deref().unwrap_or("unknown")
        );
        let loss = Loss { count: self.flows.unread(name, &marks.offsets), what };
        let partitions = marks.offsets.keys().filter(|known| known.topic.as_str() == name);
        let mut changes = Vec::from_iter(partitions.flat_map(|known| self.epochs.jump(known, 0)));
        changes.push(RelaySource::Note(LinkNote::deletion(OffsetRange::SKIPPED)));
        self.commit(name, Some(loss), changes).await
    }

    /// Finds the new partitions of a topic, its lag, and what Kafka has deleted.
    pub(super) async fn survey(&mut self, topic: TopicDescription) -> Result<(), Failure> {
        let name = &topic.name;
        let error = match topic.error {
            Some(RDKafkaErrorCode::UnknownTopicOrPartition) => {
                self.cursor(name).since = None;
                Some(format!("there is no topic {name}; create it"))
            }
            Some(code) => Some(format!("the topic {name}: {code}")),
            None => match self.measure(&topic).await {
                Err(Failure::Lost) => return Err(Failure::Lost),
                measured => measured.err().map(|failure| format!("the topic {name}: {failure}")),
            },
        };
        self.flows.topic_errors.remove(name);
        self.flows.topic_errors.extend(error.map(|error| (name.clone(), error)));
        self.commit(name, None, Vec::new()).await
    }

    async fn measure(
        &mut self,
        TopicDescription { name, partitions, .. }: &TopicDescription,
    ) -> Result<(), Failure> {
        let marks = self.session.view()?.link.marks;
        let led = partitions
            .iter()
            .filter(|(_, has_leader)| *has_leader)
            .filter_map(|(number, _)| partition(name, *number));
        let (known, new): (Vec<_>, Vec<_>) = led.partition(|partition| marks.offsets.contains_key(partition));
        // Register the known partitions first, so that they are read even if one of the topic's leaders does not answer below.
        known.iter().for_each(|partition| _ = self.flows.of(partition));
        for (partition, range) in self.ranges(known, None).await? {
            let (next, flow) = (marks.offsets[&partition], self.flows.of(&partition));
            flow.oldest = (next < range.end).then(|| flow.oldest.unwrap_or_else(SystemTime::now));
            // Report a loss only after Kafka has rejected the offset. Until then, the reader may have prefetched the deleted records.
            if std::mem::take(&mut flow.is_out_of_range)
                && let Some(loss) = range.loss_for(next)
            {
                let changes = self.epochs.jump(&partition, range.first);
                self.commit(name, Some(loss), changes).await?;
            }
        }
        if marks.offsets.len() + new.len() > MAX_PARTITIONS {
            return Err(KafkaFailure::TooManyPartitions { max: MAX_PARTITIONS }.into());
        }
        let since = self.cursor(name).since;
        let starts = self
            .ranges(new, since)
            .await?
            .into_iter()
            .map(|(partition, range)| RelaySource::Offset(partition, range.first))
            .collect();
        let unled = partitions.iter().find(|(_, has_leader)| !has_leader);
        self.cursor(name).since.take_if(|_| unled.is_none());
        self.commit(name, None, starts).await?;
        unled.map_or(Ok(()), |(number, _)| Err(KafkaFailure::NoLeader { number: *number }.into()))
    }

    async fn ranges(
        &mut self,
        partitions: Vec<Partition>,
        since: Option<u64>,
    ) -> Result<Vec<(Partition, OffsetRange)>, Failure> {
        let ranges = self
            .call(move |reader| {
                reader
                    .ranges(&partitions, since)
                    .map(|ranges| Vec::from_iter(partitions.into_iter().zip(ranges)))
            })
            .await?;
        ranges.iter().for_each(|(partition, range)| self.flows.of(partition).end = range.end);
        Ok(ranges)
    }

    /// Commits changes together with the cursor of their topic.
    async fn commit(
        &mut self,
        topic: &str,
        loss: Option<Loss>,
        mut changes: Vec<RelaySource>,
    ) -> Result<(), Failure> {
        changes.push(RelaySource::Note(note(&key(topic), self.cursor(topic))));
        Ok(losses::commit(self.runner, self.session, loss, changes).await?)
    }
}
