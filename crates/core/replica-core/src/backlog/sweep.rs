//! [`Sweep`]: garbage collection for backlogs. It finds the pieces (rows of items) and messages that a checkpoint still refers to.
//!
//! Data that is unreferenced at one log index stays unreferenced, so it may be deleted once that checkpoint is on disk. There are no
//! reference counts that could go wrong, and an interrupted sweep is simply repeated.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::{Range, RangeInclusive};

use bytes::Bytes;
use quartet_broker::{
    Backlog, BacklogId, BacklogMeasure, Collector, Delivery, ITEM_BYTES, Mutants, PurgedPositions, QueueItem,
    Reading, Row, SessionSlot, mutant,
};
use quartet_codec::Malformed;
use quartet_codec::backlog::decode_piece;

use roaring::RoaringTreemap;

/// The number and size of the messages in one file that are still referenced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LiveMessages {
    /// The number of messages.
    pub count: u64,
    /// Bytes of the messages' topics, properties and payloads.
    pub bytes: u64,
}

/// The mark phase of garbage collection for on-disk queues: finds the items and messages that a checkpoint still refers to. Call
/// [`row`](Self::row) for each row of the state, and then [`piece`](Self::piece) for each row of queue items. It needs one bit of memory
/// per message, and 24 bytes per queue.
#[derive(Debug)]
pub struct Sweep {
    /// The ranges of positions that each on-disk queue still holds. Items outside them are garbage. The first call of `piece` sorts the
    /// ranges.
    positions: Vec<(BacklogId, Range<u64>)>,
    is_sorted: bool,
    /// The slot of each stream, and the purged positions by slot. They come in different rows.
    streams: BTreeMap<BacklogId, SessionSlot>,
    purged: BTreeMap<SessionSlot, PurgedPositions>,
    numbers: RoaringTreemap,
    /// Those of `numbers` that only dead letters are known to refer to.
    unmeasured: RoaringTreemap,
    /// The range of message numbers that each file covers, in ascending order.
    files: Vec<Range<u64>>,
    live: Vec<LiveMessages>,
    /// The numbers of the messages that are still referenced, but lie outside the range of every message file.
    without_file: RoaringTreemap,
    measure: BacklogMeasure,
    missing_items: u64,
    /// The bugs that a test has planted, to check that the simulation detects them. Empty in production.
    pub mutants: Mutants,
}

impl Sweep {
    /// Starts a garbage collection. `files` has the range of message numbers of each message file, in ascending order.
    #[must_use]
    pub fn new(files: Vec<Range<u64>>) -> Self {
        let (positions, is_sorted, numbers, unmeasured, without_file, measure, missing_items, mutants) =
            Default::default();
        let live = vec![LiveMessages::default(); files.len()];
        Self {
            positions,
            is_sorted,
            streams: BTreeMap::new(),
            purged: BTreeMap::new(),
            numbers,
            unmeasured,
            files,
            live,
            without_file,
            measure,
            missing_items,
            mutants,
        }
    }

    /// Marks the messages and on-disk queue items that one row of the state refers to, so that they are not deleted.
    pub fn row(&mut self, row: &Row) {
        match row {
            Row::Header(header) => {
                (self.measure.index, self.measure.balance) = (header.index, header.budget.balance);
                header.broadcasts.0.iter().for_each(|broadcast| self.in_memory(&broadcast.delivery));
            }
            Row::Session(session) => {
                self.backlog(session.backlog.as_deref());
                let sent = session.inflight.iter().filter_map(|(_, message)| message.step.delivery());
                let found = session
                    .replays
                    .iter()
                    .filter_map(|(_, replay)| replay.reading.as_deref())
                    .flat_map(Reading::buffered);
                sent.chain(found).for_each(|delivery| self.in_memory(delivery));
            }
            Row::LinkNote(slot, note) => {
                self.purged.entry(*slot).or_default().add_note(&note.key, &note.value)
            }
            Row::Collector(slot, collector) => {
                if let Collector::Stream(stream) = &**collector {
                    self.streams.insert(stream.items.id, *slot);
                }
                collector.backlogs().for_each(|backlog| self.backlog(Some(backlog)));
                collector.keyed_jobs_in_memory().for_each(|job| self.in_memory(job));
            }
            Row::Delayed(message) => {
                self.measure.live += ITEM_BYTES;
                self.mark(message.number, message.size);
            }
            // A dead letter keeps its message on disk, but takes no room from the queues.
            Row::DeadLetter(letter) => {
                let Delivery { handle, size, .. } = letter.delivery;
                if handle.is_in_backlog() && self.keep(handle.number(), size) {
                    self.unmeasured.insert(handle.number());
                }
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
            | Row::Registry(_) => {}
        }
    }

    /// Examines one database row of queue items, which ends at position `last`, and marks the messages of the items that are still queued.
    /// Returns false if the row can be deleted.
    ///
    /// # Errors
    /// Fails if the row of queue items cannot be decoded.
    pub fn piece(&mut self, backlog: BacklogId, last: u64, value: &[u8]) -> Result<bool, Malformed> {
        if !core::mem::replace(&mut self.is_sorted, true) {
            self.positions.sort_unstable_by_key(|(backlog, positions)| (*backlog, positions.start));
        }
        let begun =
            self.positions.partition_point(|(other, positions)| (*other, positions.start) <= (backlog, last));
        if begun.checked_sub(1).is_none_or(|at| self.positions[at].0 != backlog) {
            return Ok(false);
        }
        let (first, items) = decode_piece(last, Bytes::copy_from_slice(value))?;
        let has_purged = |slot: &SessionSlot| self.purged.get(slot).is_some_and(|purged| !purged.is_empty());
        let stream = self.streams.get(&backlog).copied().filter(has_purged);
        let mut is_needed = false;
        for at in (0..begun).rev() {
            let (other, positions) = self.positions[at].clone();
            if other != backlog || positions.end <= first {
                break;
            }
            let start = positions.start.max(first);
            let live = &items[(start - first) as usize..(positions.end.min(last + 1) - first) as usize];
            for (position, item) in (start..).zip(live) {
                if stream.is_none_or(|slot| !self.purged[&slot].contains(position)) {
                    self.mark(item.handle.number(), item.size);
                }
            }
            self.measure.live += live.len() as u64 * ITEM_BYTES;
            self.missing_items = self.missing_items.saturating_sub(live.len() as u64);
            is_needed |= positions.start <= first || !mutant!(self.mutants, SweepTakesBegunPieces);
        }
        Ok(is_needed)
    }

    /// Whether the message with this number is still referenced.
    #[must_use]
    pub fn is_live(&self, number: u64) -> bool {
        self.numbers.contains(number)
    }

    /// Whether each of these numbers is that of a message that is still referenced.
    #[must_use]
    pub fn are_all_live(&self, numbers: RangeInclusive<u64>) -> bool {
        let (first, last) = numbers.into_inner();
        self.is_live(first) && self.numbers.rank(last) - self.numbers.rank(first) == last - first
    }

    /// The numbers of all messages that are still referenced, in ascending order.
    pub fn live_numbers(&self) -> impl Iterator<Item = u64> {
        self.numbers.iter()
    }

    /// The number and size of the referenced messages in each file, in the order given to [`new`](Self::new).
    #[must_use]
    pub fn files(&self) -> &[LiveMessages] {
        &self.live
    }

    /// The numbers of the messages that are still referenced, but lie outside the range of every message file. In ascending order.
    pub fn without_file(&self) -> impl Iterator<Item = u64> {
        self.without_file.iter()
    }

    /// The number of queue items that the state refers to but that were not found on disk. It is 0 unless the data is damaged.
    #[must_use]
    pub fn missing_items(&self) -> u64 {
        self.missing_items
    }

    /// The measured size of all referenced data, which is charged to the cluster's disk budget.
    #[must_use]
    pub fn measure(&self) -> BacklogMeasure {
        self.measure
    }

    fn backlog(&mut self, backlog: Option<&Backlog>) {
        let Some(backlog) = backlog else { return };
        self.missing_items += backlog.message_count();
        for positions in backlog.runs().iter().map(|run| run.positions()) {
            match self.positions.last_mut() {
                Some((id, last)) if *id == backlog.id && last.end == positions.start => {
                    last.end = positions.end
                }
                _ => self.positions.push((backlog.id, positions)),
            }
        }
    }

    fn in_memory(&mut self, delivery: &Delivery) {
        if delivery.handle.is_in_backlog() && !mutant!(self.mutants, SweepIgnoresMemory) {
            self.mark(delivery.handle.number(), delivery.size);
        }
    }

    fn mark(&mut self, number: u64, size: u32) {
        if self.keep(number, size) || self.unmeasured.remove(number) {
            self.measure.live += u64::from(size);
        }
    }

    /// Keeps a message from being deleted. Returns false if it was kept already.
    fn keep(&mut self, number: u64, size: u32) -> bool {
        if !self.numbers.insert(number) {
            return false;
        }
        let at = self.files.partition_point(|file| file.end <= number);
        match self.files.get(at).filter(|file| file.contains(&number)).and(self.live.get_mut(at)) {
            Some(live) => *live = LiveMessages { count: live.count + 1, bytes: live.bytes + u64::from(size) },
            None => _ = self.without_file.insert(number),
        }
        true
    }
}
