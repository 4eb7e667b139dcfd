//! Checks, while a backup is read, that its backlogs (the on-disk parts of queues) are complete. Every item must be in a *piece* (a row of
//! items), and every message in a block.

use bytes::Bytes;
use quartet_broker::Row;
use quartet_codec::backlog::decode_piece_key;
use quartet_codec::message::decode_message;
use quartet_replica_core::backlog::Sweep;

use super::contents::countable;
use crate::disk::backlog::block::Block;

/// Checks that a backup's backlogs are complete. Feed it the state's rows, then the pieces (rows of backlog items), then the message
/// blocks.
pub(super) struct BacklogCheck {
    sweep: Sweep,
    /// The total number of items in the backlogs seen so far.
    items: u64,
    last_piece: Option<Vec<u8>>,
    /// One past the highest message number seen so far.
    below: u64,
    /// How many of the messages that backlogs refer to have been seen.
    found: u64,
}

impl Default for BacklogCheck {
    fn default() -> Self {
        let one_file = std::iter::once(0..u64::MAX).collect();
        Self { sweep: Sweep::new(one_file), items: 0, last_piece: None, below: 0, found: 0 }
    }
}

impl BacklogCheck {
    /// Returns the number of messages in the row's backlogs.
    pub(super) fn row(&mut self, row: &Row) -> Result<u64, String> {
        if self.last_piece.is_some() || self.below > 0 {
            return Err("a row of the state comes after the backlogs".to_owned());
        }
        let backlogs = match row {
            Row::Session(session) => Vec::from_iter(session.backlog.as_deref()),
            Row::Group(group) => Vec::from_iter(group.backlog.as_deref()),
            Row::Collector(_, collector) => collector.backlogs().collect(),
            _ => Vec::new(),
        };
        let before = self.items;
        for run in backlogs.iter().flat_map(|backlog| backlog.runs()) {
            self.items = self.items.saturating_add(run.count);
            countable([run.first, self.items])?;
        }
        self.sweep.row(row);
        Ok(self.items - before)
    }

    pub(super) fn piece(&mut self, key: &[u8], value: &[u8]) -> Result<(), String> {
        let is_next =
            self.below == 0 && self.last_piece.replace(key.to_vec()).is_none_or(|last| *last < *key);
        let (backlog, last) =
            decode_piece_key(key).filter(|_| is_next).ok_or("a piece is not in its place")?;
        countable([last])?;
        self.sweep.piece(backlog, last, value).map(drop).map_err(|error| error.to_string())
    }

    pub(super) fn block(&mut self, key: &[u8], value: Bytes) -> Result<(), String> {
        let block = Block::parse(value)?;
        let (first, last) = block.numbers().into_inner();
        if first < self.below || key != first.to_be_bytes() {
            return Err("a block of messages is not in its place".to_owned());
        }
        countable([last])?;
        self.below = last + 1;
        for (number, message) in block.messages() {
            decode_message(Bytes::copy_from_slice(message)).map_err(|error| error.to_string())?;
            self.found += u64::from(self.sweep.is_live(number));
        }
        Ok(())
    }

    pub(super) fn finish(&self) -> Result<(), String> {
        match (self.sweep.missing_items(), self.sweep.files()[0].count.saturating_sub(self.found)) {
            (0, 0) => Ok(()),
            (items, messages) => Err(format!("its backlogs lack {items} items and {messages} messages")),
        }
    }
}
