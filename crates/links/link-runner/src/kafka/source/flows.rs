//! How each partition is doing. A failing partition is left out for a while, so that the others go on.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use quartet_broker::Partition;
use quartet_link::kafka::OffsetRange;

use crate::error::joined;
use crate::progress::SourceLag;

/// The first break of a partition. It doubles up to 3.2 s: each try fetches its records again.
const FIRST_BREAK: Duration = Duration::from_millis(100);
const DOUBLINGS: u32 = 5;
/// Most partition errors that are shown. More do not fit into the link's error.
const SHOWN: usize = 3;

/// The next offset of each partition, as the log has it.
pub(super) type Offsets = BTreeMap<Partition, u64>;

#[derive(Default)]
pub(super) struct Flows {
    /// The partitions that Kafka has named.
    pub(super) partitions: BTreeMap<Partition, Flow>,
    /// What is wrong with whole topics.
    pub(super) topic_errors: BTreeMap<String, String>,
}

#[derive(Default)]
pub(super) struct Flow {
    /// The offset behind the last record that is known.
    pub(super) end: u64,
    /// About the time of its oldest waiting record.
    pub(super) oldest: Option<SystemTime>,
    /// Kafka has refused the next offset.
    pub(super) is_out_of_range: bool,
    halt: Option<Halt>,
}

struct Halt {
    why: String,
    offset: u64,
    /// Earlier halts at this offset.
    repeats: u32,
    /// `None` until the reader has let go of the partition, and so of the records that it had fetched ahead.
    until: Option<Instant>,
}

impl Flow {
    /// Drops what was read of it. It begins again at its stored offset after a break.
    pub(super) fn halt(&mut self, offset: u64, why: String) {
        let repeats = self
            .halt
            .take()
            .filter(|halt| halt.offset == offset)
            .map_or(0, |halt| (halt.repeats + 1).min(DOUBLINGS));
        self.halt = Some(Halt { why, offset, repeats, until: None });
    }

    /// Whether the partition's events have to be dropped.
    pub(super) fn is_halted(&self) -> bool {
        self.halt.as_ref().is_some_and(|halt| halt.until.is_none())
    }

    /// All of its records are published.
    pub(super) fn reach_end(&mut self, end: u64) {
        *self = Self { end, ..Self::default() };
    }
}

impl Flows {
    pub(super) fn of(&mut self, partition: &Partition) -> &mut Flow {
        self.partitions.entry(partition.clone()).or_default()
    }

    /// The partitions for the next read.
    pub(super) fn wanted(&mut self, offsets: &Offsets, now: Instant) -> Offsets {
        let wanted = |(partition, flow): (&Partition, &mut Flow)| {
            let next = *offsets.get(partition)?;
            flow.halt.take_if(|halt| halt.until.is_some() && next > halt.offset);
            let rests = flow
                .halt
                .as_mut()
                .is_some_and(|halt| *halt.until.get_or_insert(now + FIRST_BREAK * (1 << halt.repeats)) > now);
            (!rests).then(|| (partition.clone(), next))
        };
        self.partitions.iter_mut().filter_map(wanted).collect()
    }

    /// The records of a topic that are known to wait.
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

    /// Why a part of the link stands still. A single halt is usual: leaders change, and queues fill for a moment.
    pub(super) fn error(&self) -> Option<String> {
        let halts = self.partitions.iter().filter_map(|(Partition { topic, number }, flow)| {
            let Halt { why, offset, .. } = flow
                .halt
                .as_ref()
                .filter(|halt| halt.repeats > 0 && !self.topic_errors.contains_key(topic.as_str()))?;
            Some(format!("offset {offset} in partition {number} of {topic}: {why}"))
        });
        let first = Vec::from_iter(self.topic_errors.values().cloned().chain(halts).take(SHOWN));
        (!first.is_empty()).then(|| joined(first.into_iter()))
    }
}
