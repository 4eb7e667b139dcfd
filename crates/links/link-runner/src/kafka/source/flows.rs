//! The read state of each Kafka partition. A failing partition is paused for a while, so that the others continue.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use quartet_broker::Partition;
use quartet_link::kafka::OffsetRange;

use crate::error::joined;
use crate::progress::SourceLag;
use crate::room::REPORT_AFTER;

/// The first pause of a failing partition. It doubles up to 3.2 s, because each retry fetches the partition's records again.
const FIRST_BREAK: Duration = Duration::from_millis(100);
const DOUBLINGS: u32 = 5;
/// Maximum number of partition errors that are shown. More do not fit into the link's error text.
const SHOWN: usize = 3;

/// The next offset to read in each partition, as committed to the Raft log.
pub(super) type Offsets = BTreeMap<Partition, u64>;

#[derive(Default)]
pub(super) struct Flows {
    /// The read state of each partition that Kafka has reported.
    pub(super) partitions: BTreeMap<Partition, Flow>,
    /// Errors that affect a whole topic, by topic name.
    pub(super) topic_errors: BTreeMap<String, String>,
}

#[derive(Default)]
pub(super) struct Flow {
    /// The offset after the partition's last known record.
    pub(super) end: u64,
    /// The approximate timestamp of the partition's oldest unpublished record.
    pub(super) oldest: Option<SystemTime>,
    /// Whether Kafka has rejected the link's next offset as out of range.
    pub(super) is_out_of_range: bool,
    halt: Option<Halt>,
}

struct Halt {
    why: String,
    offset: u64,
    /// How often the partition was halted at this offset before. Each repeat doubles the pause.
    repeats: u32,
    /// When the pause ends. `None` until the partition is unassigned from the reader, which discards its prefetched records.
    until: Option<Instant>,
    /// Since when the partition waits for the link's turn in a line. Its pause has no end meanwhile.
    awaits_room: Option<Instant>,
}

impl Flow {
    /// Pauses the partition after a failure at `offset`. Its fetched records are dropped, and reading later resumes at the stored offset.
    pub(super) fn halt(&mut self, offset: u64, why: String) {
        let repeats = self
            .halt
            .take()
            .filter(|halt| halt.offset == offset)
            .map_or(0, |halt| (halt.repeats + 1).min(DOUBLINGS));
        self.halt = Some(Halt { why, offset, repeats, until: None, awaits_room: None });
    }

    /// Keeps a halted partition paused until [`Flows::end_waits_for_room`].
    pub(super) fn await_room(&mut self) {
        if let Some(halt) = &mut self.halt {
            halt.awaits_room = Some(Instant::now());
        }
    }

    /// Whether the partition's events have to be dropped.
    pub(super) fn is_halted(&self) -> bool {
        self.halt.as_ref().is_some_and(|halt| halt.until.is_none())
    }

    /// Records that the partition is published up to its end, and clears its error state.
    pub(super) fn reach_end(&mut self, end: u64) {
        *self = Self { end, ..Self::default() };
    }
}

impl Flows {
    pub(super) fn of(&mut self, partition: &Partition) -> &mut Flow {
        self.partitions.entry(partition.clone()).or_default()
    }

    /// Lets the partitions that waited for room be read again.
    pub(super) fn end_waits_for_room(&mut self) {
        for halt in self.partitions.values_mut().filter_map(|flow| flow.halt.as_mut()) {
            if halt.awaits_room.take().is_some() {
                halt.repeats = 0;
            }
        }
    }

    /// Returns the partitions that are not paused, each with the next offset to read.
    pub(super) fn wanted(&mut self, offsets: &Offsets, now: Instant) -> Offsets {
        let wanted = |(partition, flow): (&Partition, &mut Flow)| {
            let next = *offsets.get(partition)?;
            flow.halt
                .take_if(|halt| halt.until.is_some() && halt.awaits_room.is_none() && next > halt.offset);
            let rests = flow.halt.as_mut().is_some_and(|halt| {
                *halt.until.get_or_insert(now + FIRST_BREAK * (1 << halt.repeats)) > now
                    || halt.awaits_room.is_some()
            });
            (!rests).then(|| (partition.clone(), next))
        };
        self.partitions.iter_mut().filter_map(wanted).collect()
    }

    /// The number of a topic's known records that the link has not published yet.
    pub(super) fn unread(&self, topic: &str, offsets: &Offsets) -> u64 {
        self.behind(offsets)
            .filter(|(range, _)| range.topic == topic)
            .map(|(range, _)| range.end - range.first)
            .sum()
    }

    pub(super) fn lag(&self, offsets: &Offsets) -> SourceLag {
        let behind = Vec::from_iter(self.behind(offsets));
        SourceLag {
            records: behind.iter().map(|(range, _)| range.end - range.first).sum(),
            oldest: behind.iter().filter_map(|(_, flow)| flow.oldest).min(),
            stands_at: behind
                .into_iter()
                .min_by_key(|(_, flow)| (flow.halt.is_none(), flow.oldest))
                .map(|(range, _)| range),
        }
    }

    fn behind(&self, offsets: &Offsets) -> impl Iterator<Item = (OffsetRange, &Flow)> {
        self.partitions.iter().filter_map(|(partition, flow)| {
            let first = *offsets.get(partition).filter(|next| **next < flow.end)?;
            Some((
                OffsetRange {
                    topic: partition.topic.as_str().to_owned(),
                    partition: partition.number,
                    first,
                    end: flow.end,
                },
                flow,
            ))
        })
    }

    /// Describes the topics and partitions that are stuck, if any. A partition's first halt is not reported, because leader changes and
    /// briefly full queues are normal.
    pub(super) fn error(&self) -> Option<String> {
        let halts = self.partitions.iter().filter_map(|(Partition { topic, number }, flow)| {
            let Halt { why, offset, .. } = flow
                .halt
                .as_ref()
                .filter(|halt| {
                    halt.repeats > 0 || halt.awaits_room.is_some_and(|since| since.elapsed() >= REPORT_AFTER)
                })
                .filter(|_| !self.topic_errors.contains_key(topic.as_str()))?;
            Some(format!("offset {offset} in partition {number} of {topic}: {why}"))
        });
        let first = Vec::from_iter(self.topic_errors.values().cloned().chain(halts).take(SHOWN));
        (!first.is_empty()).then(|| joined(first.into_iter()))
    }
}
