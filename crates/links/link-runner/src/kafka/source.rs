//! Kafka as a source. The log entry that publishes a record also stores its partition's next offset, so each is published once.
//!
//! ```text
//!   read ──► are the topics still the same? ──► publish ──► pass the markers of transactions
//!     ▲             │ no: offsets to 0, a new reader   │ no room, or an error: that partition rests
//!     └── survey, every two seconds ◄──────────────────┘
//! ```
//! The link is in no consumer group: it reads all partitions itself, and only committed records.
//!
//! The first partition without room waits in line, and those that need the same room rest until it has got through. A session has only one
//! place in the lines, so a partition that needs other room tries again on a timer.

mod epochs;
mod flows;
mod reader;
mod survey;

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use futures::FutureExt;
use quartet_broker::{Partition, RelaySource, ServerPacket};
use quartet_kafka_ffi::{Event, Polled};
use quartet_link::kafka::{KafkaSourcePlan, OffsetRange, Oversized, TopicCursor, end_of_truncated_log};
use quartet_link::mqtt::BridgeCommand;
use quartet_link::{Loss, Record, Refusal, SessionEvent, read_note};
use rdkafka::error::RDKafkaErrorCode;
use tokio::time::timeout;

use self::epochs::Epochs;
use self::flows::Flows;
use self::reader::Reader;
use super::client::{Blocking, settings};
use crate::error::Failure;
use crate::local::{Item, publish_some};
use crate::room::{Blocked, no_room, steps_of};
use crate::timeouts::{WRITE_TIMEOUT, within};
use crate::{LinkSession, Runner, losses};

/// How often the link asks Kafka for partitions and offsets. These requests also detect a Kafka that hangs.
const SURVEY_INTERVAL: Duration = Duration::from_secs(2);

/// How long the other partitions wait after a turn, in case the next follows at once.
const NEXT_CALL: Duration = Duration::from_millis(20);

/// The pause between two tries to publish retried dead letters for which there is no room.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The state of a link from Kafka for the lifetime of one `Reader`.
struct Source<'a> {
    runner: &'a Runner,
    plan: &'a KafkaSourcePlan,
    session: &'a mut dyn LinkSession,
    reader: Blocking<Reader>,
    cursors: BTreeMap<String, TopicCursor>,
    flows: Flows,
    epochs: Epochs,
    skipped: Option<OffsetRange>,
    /// Dead letters that an operator has retried and that wait to be published. The session's window bounds their number.
    retried: VecDeque<Item>,
    /// When those are tried next, and why they wait.
    retry_pause: Option<(Instant, String)>,
    /// The fetched records of the partition that waits in line. One poll bounds their number.
    in_line: VecDeque<Item>,
    /// How many of them may be published, once the link is called.
    turn: Option<usize>,
}

/// Publishes records from Kafka in this cluster until an error occurs.
pub(crate) async fn carry(
    runner: &Runner,
    plan: &KafkaSourcePlan,
    session: &mut dyn LinkSession,
) -> Result<Infallible, Failure> {
    loop {
        let (cursors, mut settings) =
            (survey::cursors(runner, plan, session).await?, settings(runner, plan.sasl)?);
        settings.set("group.id", &runner.stream);
        let reader = within(WRITE_TIMEOUT, Blocking::start(move || Reader::start(settings))).await?;
        session.take(runner.plan.window()).await?;
        let skipped = read_note(&session.note(OffsetRange::SKIPPED));
        let epochs = Epochs::read(session)?;
        Source {
            runner,
            plan,
            session,
            reader,
            cursors,
            flows: Flows::default(),
            epochs,
            skipped,
            retried: VecDeque::new(),
            retry_pause: None,
            in_line: VecDeque::new(),
            turn: None,
        }
        .run()
        .await?;
    }
}

impl Source<'_> {
    /// Reads and publishes records. Returns `Ok` when a topic was recreated: that needs a new reader, because librdkafka may stall or
    /// continue at the old offset.
    async fn run(mut self) -> Result<(), Failure> {
        let (progress, mut survey_at) = (&*self.runner.progress, Instant::now());
        loop {
            if survey_at <= Instant::now() {
                let Some(topics) = self.identify().await? else { return Ok(()) };
                for topic in topics {
                    self.survey(topic).await?;
                }
                survey_at = Instant::now() + SURVEY_INTERVAL;
            }
            self.receive()?;
            self.take_turn().await?;
            self.retry().await?;
            let no_room = self.retry_pause.as_ref().map(|(_, why)| why.clone());
            let marks = self.session.view()?.link.marks;
            let wanted = self.epochs.places(self.flows.wanted(&marks.offsets, Instant::now()));
            progress.lags(self.flows.lag(&marks.offsets));
            progress.stalled(self.flows.error().or(no_room).as_deref());
            progress.carried(0);
            let events = self.call(move |reader| reader.read(wanted)).await?;
            if events.is_empty() {
                continue;
            }
            if self.identify().await?.is_none() {
                return Ok(());
            }
            self.take(events).await?;
        }
    }

    /// Publishes the polled records, and then handles the end-of-partition events and errors.
    async fn take(&mut self, events: Vec<Polled>) -> Result<(), Failure> {
        let (mut items, mut ends, mut errors) = (VecDeque::new(), BTreeMap::new(), BTreeMap::new());
        let before = self.session.view()?.link.marks;
        for Polled { topic, partition: number, offset, event } in events {
            // Ignore a partition's events after an error, because librdkafka would skip a damaged batch and continue with the next one.
            let Some(partition) =
                partition(&topic, number).filter(|partition| !errors.contains_key(partition))
            else {
                continue;
            };
            ends.remove(&partition);
            match event {
                Event::Record(fetched) => {
                    let offset = offset.cast_unsigned();
                    if let Some(epoch) = fetched.leader_epoch {
                        let next = before.offsets.get(&partition).copied().unwrap_or(0);
                        self.epochs.note_record(&partition, offset, epoch, next);
                    }
                    items.push_back(self.item(
                        reader::record(&partition, offset, &fetched)?,
                        partition,
                        fetched.leader_epoch,
                    ));
                }
                Event::End => ends.extend(u64::try_from(offset).map(|end| (partition, end))),
                Event::Error(code, why) => errors.extend([(partition, (code, offset, why))]),
            }
        }
        losses::commit(self.runner, self.session, None, self.epochs.take_changes()).await?;
        self.publish(items, usize::MAX).await?;
        let (marks, mut passed) = (self.session.view()?.link.marks, Vec::new());
        let next = |partition: &Partition| marks.offsets.get(partition).copied().unwrap_or(0);
        ends.retain(|partition, _| !self.flows.of(partition).is_halted());
        for (partition, end) in ends {
            self.flows.of(&partition).reach_end(end);
            // Advance past transaction markers and aborted records. They have offsets too, but must not count as lag, or as a loss when
            // Kafka deletes them.
            if end > next(&partition) {
                passed.extend(self.epochs.pass(&partition, next(&partition)..end));
            }
        }
        errors.retain(|partition, _| !self.flows.of(partition).is_halted());
        for (partition, (code, offset, why)) in errors {
            // Only transaction markers are between the last record and a damaged batch. Advance the stored offset to that batch, so that
            // `quartet link skip` applies to it.
            let next = next(&partition);
            let damaged = u64::try_from(offset)
                .ok()
                .filter(|offset| code == RDKafkaErrorCode::BadMessage && *offset > next);
            if let Some(offset) = damaged {
                losses::commit(self.runner, self.session, None, self.epochs.pass(&partition, next..offset))
                    .await?;
            }
            self.cannot_read(damaged.unwrap_or(next), partition, code, why).await?;
        }
        Ok(losses::commit(self.runner, self.session, None, passed).await?)
    }

    fn item(&mut self, mut record: Record, partition: Partition, leader_epoch: Option<i32>) -> Item {
        let (offset, flow) = (record.position(), self.flows.of(&partition));
        (flow.end, flow.oldest, flow.is_out_of_range) =
            (flow.end.max(offset + 1), Some(record.time()), false);
        let mut refusal =
            self.skipped.iter().any(|range| range.contains(&partition, offset)).then(Refusal::skipped);
        if record.message.size() > self.runner.maximum_packet_size {
            let place = Oversized {
                topic_id: self.cursor(partition.topic.as_str()).id.clone(),
                partition: partition.number,
                offset,
                leader_epoch,
            };
            (record.message, refusal) = (place.stand_in(&record.message).into(), Some(Oversized::refusal()));
        }
        Item { record, source: RelaySource::Offset(partition, offset + 1), refusal }
    }

    /// Publishes records, at first `most` at a time. A partition without room is halted.
    async fn publish(&mut self, mut items: VecDeque<Item>, mut most: usize) -> Result<(), Failure> {
        while !items.is_empty() {
            let blocked = publish_some(self.runner, &self.plan.local, self.session, &mut items, most).await?;
            most = most.saturating_mul(2);
            let Some(Blocked { limit, message, is_awaited }) = blocked else { continue };
            let Some(Item { record, source: RelaySource::Offset(partition, _), .. }) = items.front() else {
                continue;
            };
            let partition = partition.clone();
            let joins_line = message.is_some() && self.in_line.is_empty();
            let flow = self.flows.of(&partition);
            flow.halt(record.position(), no_room(limit));
            flow.oldest = Some(record.time());
            if joins_line || is_awaited {
                flow.await_room();
            }
            let halted;
            (halted, items) = items
                .into_iter()
                .partition(|item| matches!(&item.source, RelaySource::Offset(own, _) if *own == partition));
            if joins_line {
                self.in_line = halted;
                self.session
                    .propose(vec![BridgeCommand::AwaitRoom { next: message, is_stalled: false }])
                    .await;
            }
        }
        Ok(())
    }

    /// Publishes the records that wait in line, if the link was called. Once they are through, all partitions are read again.
    async fn take_turn(&mut self) -> Result<(), Failure> {
        while let Some(most) = self.turn.take() {
            let mut items = std::mem::take(&mut self.in_line);
            // Kafka may have deleted them meanwhile. The link has then counted them as lost, and its offset must not go back.
            let marks = self.session.view()?.link.marks;
            items.retain(|item| match &item.source {
                RelaySource::Offset(partition, end) => {
                    marks.offsets.get(partition).is_none_or(|next| next < end)
                }
                _ => true,
            });
            let before = items.len();
            self.publish(items, most).await?;
            if self.in_line.is_empty() {
                self.flows.end_waits_for_room();
            } else if self.in_line.len() < before {
                // A subscriber that is reading makes room sooner than a poll of Kafka returns.
                let Ok(events) = timeout(NEXT_CALL, self.session.receive_answers()).await else { break };
                if let [SessionEvent::Answer(ServerPacket::Room(credit))] = events?[..] {
                    self.turn = Some(steps_of(credit));
                }
            }
        }
        Ok(())
    }

    async fn cannot_read(
        &mut self,
        next: u64,
        partition: Partition,
        code: RDKafkaErrorCode,
        why: String,
    ) -> Result<(), Failure> {
        let flow = self.flows.of(&partition);
        if let Some(end) = end_of_truncated_log(&why).filter(|end| *end < next) {
            flow.halt(end, why);
            let (loss, changes) = self.epochs.go_back(&partition, end, next);
            return Ok(losses::commit(self.runner, self.session, loss, changes).await?);
        }
        flow.is_out_of_range = code == RDKafkaErrorCode::AutoOffsetReset;
        flow.halt(next, format!("{why}; fix Kafka, or pass it with quartet link skip"));
        let Some(OffsetRange { topic, partition: number, end, .. }) =
            self.skipped.take_if(|range| range.contains(&partition, next))
        else {
            return Ok(());
        };
        let what = format!(
            "an operator has skipped the offsets {next} to {} of partition {number} of {topic}: {why}",
            end - 1
        );
        Ok(losses::commit(
            self.runner,
            self.session,
            Some(Loss { count: end - next, what }),
            self.epochs.jump(&partition, end),
        )
        .await?)
    }

    /// Takes the events of the session, without waiting.
    fn receive(&mut self) -> Result<(), Failure> {
        for event in self.session.receive().now_or_never().transpose()?.unwrap_or_default() {
            match event {
                SessionEvent::Record(record) => {
                    self.retried.push_back(Item::of_session(record, self.session.view()?.link.marks.skipped));
                }
                SessionEvent::Answer(ServerPacket::Room(credit)) => self.turn = Some(steps_of(credit)),
                SessionEvent::Answer(_) => {}
            }
        }
        Ok(())
    }

    /// Publishes the dead letters that an operator has retried.
    async fn retry(&mut self) -> Result<(), Failure> {
        self.retry_pause.take_if(|(until, _)| *until <= Instant::now());
        while !self.retried.is_empty() && self.retry_pause.is_none() {
            // Oversized records take much memory, so fetch one at a time: stop before the next oversized record.
            let run = 1 + self
                .retried
                .iter()
                .skip(1)
                .take_while(|item| !Oversized::is_marked(&item.record.message))
                .count();
            let mut items = VecDeque::from_iter(self.retried.drain(..run));
            self.fetch_again(&mut items[0]).await?;
            let blocked =
                publish_some(self.runner, &self.plan.local, self.session, &mut items, usize::MAX).await?;
            items.into_iter().rev().for_each(|item| self.retried.push_front(item));
            self.retry_pause = blocked.map(|blocked| (Instant::now() + RETRY_PAUSE, no_room(blocked.limit)));
        }
        Ok(())
    }

    /// If the item holds only the location of an oversized record, fetches that record from Kafka. If that fails, the item becomes a dead
    /// letter again.
    async fn fetch_again(&mut self, item: &mut Item) -> Result<(), Failure> {
        let message = &item.record.message;
        if !Oversized::is_marked(message) {
            return Ok(());
        }
        let is_wanted = item.refusal.replace(Oversized::refusal()).is_none();
        let place = read_note::<Oversized>(&message.payload)
            .filter(|place| is_wanted && place.topic_id == self.cursor(message.topic.as_str()).id);
        let Some(Oversized { partition: number, offset, leader_epoch, .. }) = place else { return Ok(()) };
        let partition = Partition { topic: message.topic.as_utf8().clone(), number };
        let found = self.call(move |reader| Ok(reader.fetch(&partition, offset, leader_epoch))).await?;
        if let Some(record) = found.filter(|record| record.message.size() <= self.runner.maximum_packet_size)
        {
            (item.record, item.refusal) = (record, None);
        }
        Ok(())
    }

    fn cursor(&mut self, topic: &str) -> &mut TopicCursor {
        self.cursors.entry(topic.to_owned()).or_default()
    }

    async fn call<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Reader) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        within(WRITE_TIMEOUT, self.reader.call(work)).await
    }
}

fn partition(topic: &str, number: i32) -> Option<Partition> {
    Some(Partition { topic: topic.try_into().ok()?, number: number.try_into().ok()? })
}
