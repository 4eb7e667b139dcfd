//! [`Sweep`]: finds which pieces and messages of backlogs one checkpoint still needs.
//!
//! What is dead at one entry is dead at all later ones, so it may be deleted once that checkpoint is on disk. There are no counts that
//! could go wrong, and a sweep that is interrupted is simply done again.

use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use quartet_broker::{
    Backlog, BacklogId, BacklogMeasure, Delivery, ITEM_BYTES, Mutants, QueueItem, Reading, Row, mutant,
};
use quartet_codec::Malformed;
use quartet_codec::backlog::decode_piece;

use roaring::RoaringTreemap;

/// The messages of one file that are needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LiveMessages {
    /// The number of messages.
    pub count: u64,
    /// Bytes of the messages' topics, properties and payloads.
    pub bytes: u64,
}

/// Finds the pieces and messages that a checkpoint still needs. Give it all rows of the checkpoint, and then all pieces. It keeps a bit for
/// each message, and 24 bytes for each backlog.
#[derive(Debug)]
pub struct Sweep {
    /// The places of all backlogs; sorted once the pieces begin.
    places: Vec<(BacklogId, Range<u64>)>,
    is_sorted: bool,
    numbers: RoaringTreemap,
    /// The numbers that each file has room for, ascending.
    files: Vec<Range<u64>>,
    live: Vec<LiveMessages>,
    /// Needed messages that no file has room for.
    homeless: RoaringTreemap,
    measure: BacklogMeasure,
    missing_items: u64,
    /// Guards that a test has removed.
    pub mutants: Mutants,
}

impl Sweep {
    /// A sweep over files with these ranges of numbers, ascending.
    #[must_use]
    pub fn new(files: Vec<Range<u64>>) -> Self {
        let (places, is_sorted, numbers, homeless, measure, missing_items, mutants) = Default::default();
        let live = vec![LiveMessages::default(); files.len()];
        Self { places, is_sorted, numbers, files, live, homeless, measure, missing_items, mutants }
    }

    /// Notes a row of the state.
    pub fn row(&mut self, row: &Row) {
        match row {
            Row::Header(header) => {
                (self.measure.index, self.measure.balance) = (header.index, header.room.balance);
                header.broadcasts.0.iter().for_each(|broadcast| self.in_memory(&broadcast.delivery));
            }
            Row::Session(session) => {
                self.backlog(session.backlog.as_deref());
                let sent = session.inflight.iter().filter_map(|(_, message)| message.step.delivery());
                let found = session
                    .replays
                    .iter()
                    .filter_map(|(_, replay)| replay.reading.as_deref())
                    .flat_map(Reading::found);
                sent.chain(found).for_each(|delivery| self.in_memory(delivery));
            }
            Row::Collector(_, collector) => {
                collector.backlogs().for_each(|backlog| self.backlog(Some(backlog)));
                collector.jobs().for_each(|job| self.in_memory(job));
            }
            Row::Delayed(message) => {
                self.measure.live += ITEM_BYTES;
                self.mark(message.number, message.size);
            }
            Row::Group(group) => {
                self.backlog(group.backlog.as_deref());
                group.returned.iter().for_each(|delivery| self.in_memory(delivery));
            }
            Row::Queued { item: QueueItem::Message(delivery), .. }
            | Row::Waiting { item: QueueItem::Message(delivery), .. } => {
                self.in_memory(delivery);
            }
            Row::Access(_)
            | Row::QueueRules(_)
            | Row::Ended { .. }
            | Row::Retained(_)
            | Row::UsedKey(..)
            | Row::KeyBatch(_)
            | Row::LinkNote(..)
            | Row::Registry(_) => {}
        }
    }

    /// Notes the piece that ends with the place `last`. Returns whether it is needed.
    ///
    /// # Errors
    /// [`Malformed`].
    pub fn piece(&mut self, backlog: BacklogId, last: u64, value: &[u8]) -> Result<bool, Malformed> {
        if !core::mem::replace(&mut self.is_sorted, true) {
            self.places.sort_unstable_by_key(|(backlog, places)| (*backlog, places.start));
        }
        let begun = self.places.partition_point(|(other, places)| (*other, places.start) <= (backlog, last));
        if begun.checked_sub(1).is_none_or(|at| self.places[at].0 != backlog) {
            return Ok(false);
        }
        let (first, items) = decode_piece(last, Bytes::copy_from_slice(value))?;
        let mut is_needed = false;
        for at in (0..begun).rev() {
            let (other, places) = self.places[at].clone();
            if other != backlog || places.end <= first {
                break;
            }
            let live = &items
                [(places.start.max(first) - first) as usize..(places.end.min(last + 1) - first) as usize];
            live.iter().for_each(|item| self.mark(item.handle.number(), item.size));
            self.measure.live += live.len() as u64 * ITEM_BYTES;
            self.missing_items = self.missing_items.saturating_sub(live.len() as u64);
            is_needed |= places.start <= first || !mutant!(self.mutants, SweepTakesBegunPieces);
        }
        Ok(is_needed)
    }

    /// Whether the message with this number is needed.
    #[must_use]
    pub fn is_live(&self, number: u64) -> bool {
        self.numbers.contains(number)
    }

    /// The numbers of all needed messages, ascending.
    pub fn live_numbers(&self) -> impl Iterator<Item = u64> {
        self.numbers.iter()
    }

    /// The needed messages of each file.
    #[must_use]
    pub fn files(&self) -> &[LiveMessages] {
        &self.live
    }

    /// The numbers of needed messages that are in the range of no file, ascending.
    pub fn homeless(&self) -> impl Iterator<Item = u64> {
        self.homeless.iter()
    }

    /// The number of items that the state has and no piece had. Only damage makes it more than 0.
    #[must_use]
    pub fn missing_items(&self) -> u64 {
        self.missing_items
    }

    /// The size of what is needed, for the budget.
    #[must_use]
    pub fn measure(&self) -> BacklogMeasure {
        self.measure
    }

    fn backlog(&mut self, backlog: Option<&Backlog>) {
        let Some(backlog) = backlog else { return };
        self.missing_items += backlog.messages();
        for places in backlog.runs().iter().map(|run| run.places()) {
            match self.places.last_mut() {
                Some((id, last)) if *id == backlog.id && last.end == places.start => last.end = places.end,
                _ => self.places.push((backlog.id, places)),
            }
        }
    }

    fn in_memory(&mut self, delivery: &Delivery) {
        if delivery.handle.is_in_backlog() && !mutant!(self.mutants, SweepIgnoresMemory) {
            self.mark(delivery.handle.number(), delivery.size);
        }
    }

    fn mark(&mut self, number: u64, size: u32) {
        if !self.numbers.insert(number) {
            return;
        }
        self.measure.live += u64::from(size);
        let at = self.files.partition_point(|file| file.end <= number);
        match self.files.get(at).filter(|file| file.contains(&number)).and(self.live.get_mut(at)) {
            Some(live) => *live = LiveMessages { count: live.count + 1, bytes: live.bytes + u64::from(size) },
            None => _ = self.homeless.insert(number),
        }
    }
}
