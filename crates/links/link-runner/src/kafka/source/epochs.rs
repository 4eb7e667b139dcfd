//! The [`LeaderEpochs`] of all partitions, and the changes that keep their notes in step with the link's offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quartet_broker::{Partition, RelaySource};
use quartet_link::kafka::LeaderEpochs;
use quartet_link::{Loss, note, read_note};

use super::flows::Offsets;
use super::reader::Places;
use crate::{LinkLost, LinkSession};

pub(super) struct Epochs {
    all: BTreeMap<Partition, LeaderEpochs>,
    /// The partitions whose notes lack an epoch.
    changed: BTreeSet<Partition>,
}

impl Epochs {
    pub(super) fn read(session: &dyn LinkSession) -> Result<Self, LinkLost> {
        let noted = |partition: &Partition| {
            Some((partition.clone(), read_note(&session.note(&LeaderEpochs::key(partition)))?))
        };
        Ok(Self {
            all: session.view()?.link.marks.offsets.keys().filter_map(noted).collect(),
            changed: BTreeSet::new(),
        })
    }

    pub(super) fn places(&self, offsets: Offsets) -> Places {
        let place = |(partition, next): (Partition, u64)| {
            let epoch = self.all.get(&partition).and_then(|epochs| epochs.before(next));
            (partition, (next, epoch))
        };
        offsets.into_iter().map(place).collect()
    }

    pub(super) fn note_record(&mut self, partition: &Partition, offset: u64, epoch: i32, next: u64) {
        if self.all.get(partition).and_then(|epochs| epochs.before(offset + 1)) != Some(epoch) {
            self.of(partition).note_record(offset, epoch, next);
            self.changed.insert(partition.clone());
        }
    }

    /// The notes to store before the noted records are published.
    pub(super) fn take_changes(&mut self) -> Vec<RelaySource> {
        std::mem::take(&mut self.changed).iter().map(|partition| self.note_of(partition)).collect()
    }

    /// Moves the link's offset past offsets without records.
    pub(super) fn pass(&mut self, partition: &Partition, offsets: Range<u64>) -> Vec<RelaySource> {
        self.of(partition).note_pass(offsets.clone());
        self.moved(partition, offsets.end)
    }

    /// Moves it back from `next` to where a truncated log ends.
    pub(super) fn go_back(
        &mut self,
        partition: &Partition,
        end: u64,
        next: u64,
    ) -> (Option<Loss>, Vec<RelaySource>) {
        (self.of(partition).note_truncation(partition, end, next), self.moved(partition, end))
    }

    /// Moves it to a place of which no epoch is known.
    pub(super) fn jump(&mut self, partition: &Partition, next: u64) -> Vec<RelaySource> {
        *self.of(partition) = LeaderEpochs::default();
        self.moved(partition, next)
    }

    fn moved(&self, partition: &Partition, next: u64) -> Vec<RelaySource> {
        vec![self.note_of(partition), RelaySource::Offset(partition.clone(), next)]
    }

    fn note_of(&self, partition: &Partition) -> RelaySource {
        RelaySource::Note(note(&LeaderEpochs::key(partition), &self.all.get(partition)))
    }

    fn of(&mut self, partition: &Partition) -> &mut LeaderEpochs {
        self.all.entry(partition.clone()).or_default()
    }
}
