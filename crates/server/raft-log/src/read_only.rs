//! Reads the log from outside its node's process. The node may be running. Nothing is locked or changed.
//!
//! The reader sees a consistent snapshot of the log ([`open_consistently`](crate::open_consistently())). Unlike a node, which stops at the
//! first damaged entry, it reports each damaged range and continues after it.

use std::ops::{Range, RangeInclusive};
use std::path::Path;

use rocksdb::{DBRawIterator, ReadOptions};

use crate::chain::WriteChain;
use crate::codec::{decode_log_id, decode_number};
use crate::database::Database;
use crate::directory;
use crate::error::Error;
use crate::identity::Identity;
use crate::keys::{Key, LOG};
use crate::log::poisoned_in;
use crate::poisoned::Poisoned;
use crate::type_config::Entry;

/// The number of unreadable entries after which the search for the log's end gives up: far more than one RocksDB block holds.
const MAXIMUM_DAMAGED_AT_END: u32 = 4096;

/// A read-only snapshot of a node's Raft log.
pub struct ReadOnlyLog {
    database: Database,
    identity: Identity,
    committed: Option<u64>,
    reach: Option<(u64, u64)>,
    purged: Option<u64>,
    fault: Option<Error>,
}

/// An entry or a damaged range.
#[derive(Clone, Debug, PartialEq)]
pub enum ScannedEntry {
    /// An entry that was read successfully.
    Entry(Entry),
    /// Entries that cannot be read.
    Damaged {
        /// The indexes of the damaged entries.
        indexes: RangeInclusive<u64>,
        /// Why the entries cannot be read.
        why: String,
    },
}

/// Opens the log in `dir` for reading. Blocks. It needs as much memory as RocksDB's write-ahead logs have bytes, several hundred
/// megabytes at most.
///
/// # Errors
/// [`Error::NotFormatted`], [`Error::Foreign`], [`Error::FormatVersion`], [`Error::NoIdentity`]; [`Error::Restless`]; [`Error::Damaged`]
/// and [`Error::Io`] if the database cannot be opened.
pub fn open_read_only(dir: &Path) -> Result<ReadOnlyLog, Error> {
    let directory::ReadOnlyDirectory { database, identity, durable } = directory::open_read_only(dir)?;
    let purged = database.read(Key::Purged, decode_log_id)?.map(|purged| purged.index);
    let committed = database.read(Key::Committed, decode_log_id)?.map(|committed| committed.index);
    let from = purged.map_or(0, |purged| purged.saturating_add(1));
    // Ignore read errors while finding the first and last index: `entries` reports the damage later.
    let first = database.first_index(from).unwrap_or(Some(from));
    let reach = first.map(|first| {
        let known = committed.map_or(first, |committed| committed.max(first));
        let last = database.last_index(from).unwrap_or_else(|_| Some(last_from(&database, known)));
        (first, last.max(committed).unwrap_or(first))
    });
    let found = database.read(Key::Write, |value| decode_number("number", value))?.unwrap_or(0);
    let lost = |durable: &u64| found < *durable;
    let fault = durable.filter(lost).map(|durable| Error::LostTail { dir: dir.to_owned(), durable, found });
    let fault = fault.or_else(|| WriteChain::read(&database).err());
    Ok(ReadOnlyLog { database, identity, committed, reach, purged, fault })
}

/// Looks for the last entry from `known` on. RocksDB's own search reads the last block of every table file, and fails if one is damaged.
fn last_from(database: &Database, known: u64) -> u64 {
    let (mut last, mut damaged) = (known, 0);
    while damaged < MAXIMUM_DAMAGED_AT_END {
        match database.first_index(last + 1) {
            Ok(Some(index)) => last = index,
            Ok(None) => break,
            Err(_) => (last, damaged) = (last + 1, damaged + 1),
        }
    }
    last
}

impl ReadOnlyLog {
    /// The node that the log belongs to.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The directory of the log.
    #[must_use]
    pub fn dir(&self) -> &Path {
        self.database.dir()
    }

    /// The indexes of the first and the last entry; `None` for an empty log.
    #[must_use]
    pub fn reach(&self) -> Option<(u64, u64)> {
        self.reach
    }

    /// The index of the last purged entry.
    #[must_use]
    pub fn purged(&self) -> Option<u64> {
        self.purged
    }

    /// The last entry that is known to be committed. Later entries may be committed too.
    #[must_use]
    pub fn committed(&self) -> Option<u64> {
        self.committed
    }

    /// Returns an error if synced writes are missing from the log, in which case the node would refuse to start.
    #[must_use]
    pub fn fault(&self) -> Option<&Error> {
        self.fault.as_ref()
    }

    /// The commands that are skipped because they panic, in order.
    ///
    /// # Errors
    /// [`Error::Damaged`] or [`Error::Io`] if the database cannot be read.
    pub fn poisoned(&self) -> Result<Vec<Poisoned>, Error> {
        poisoned_in(&self.database)
    }

    /// Reads a slot (a small numbered value stored beside the log). `None` if it was never written.
    ///
    /// # Errors
    /// [`Error::Damaged`] or [`Error::Io`] if the database cannot be read.
    pub fn slot(&self, slot: u8) -> Result<Option<Vec<u8>>, Error> {
        self.database.get(Key::Slot(slot))
    }

    /// Reads the entries of a range in order, as far as the log has them. Damaged entries are reported as ranges.
    #[must_use]
    pub fn entries(&self, range: Range<u64>) -> Entries<'_> {
        let (first, end) = self.reach.map_or((0, 0), |(first, last)| (first, last.saturating_add(1)));
        let (start, end) = (range.start.max(first), range.end.min(end));
        Entries { look: self, cursor: self.cursor(start, end), next: start, end }
    }

    /// A cursor on the first existing entry of a range.
    fn cursor(&self, start: u64, end: u64) -> DBRawIterator<'_> {
        let mut read = ReadOptions::default();
        read.set_iterate_upper_bound(Key::Entry(end).bytes());
        read.fill_cache(false);
        let mut cursor = self.database.cursor(LOG, read);
        cursor.seek(Key::Entry(start).bytes());
        cursor
    }
}

/// Reads entries and continues after damaged ones.
pub struct Entries<'a> {
    look: &'a ReadOnlyLog,
    cursor: DBRawIterator<'a>,
    next: u64,
    end: u64,
}

impl Iterator for Entries<'_> {
    type Item = ScannedEntry;

    fn next(&mut self) -> Option<ScannedEntry> {
        let at = self.next;
        if at >= self.end {
            return None;
        }
        let missing = |upto: u64| ScannedEntry::Damaged {
            indexes: at..=upto.saturating_sub(1).max(at),
            why: "missing".to_owned(),
        };
        let Some((key, value)) = self.cursor.item() else {
            let Err(error) = self.cursor.status() else {
                self.next = self.end;
                return Some(missing(self.end));
            };
            self.next = self.behind_damage(at);
            return Some(ScannedEntry::Damaged { indexes: at..=self.next - 1, why: error.into_string() });
        };
        match Key::entry_index(key) {
            Some(index) if index > at => {
                self.next = index;
                return Some(missing(index));
            }
            Some(_) => {}
            // Not the key of an entry: skip it.
            None => {
                self.cursor.next();
                return self.next();
            }
        }
        let found = match self.look.database.entry(key, value) {
            Ok(entry) => ScannedEntry::Entry(entry),
            Err(Error::DamagedEntry { why, .. }) => ScannedEntry::Damaged { indexes: at..=at, why },
            Err(error) => ScannedEntry::Damaged { indexes: at..=at, why: error.to_string() },
        };
        self.next = at + 1;
        self.cursor.next();
        Some(found)
    }
}

impl Entries<'_> {
    /// Returns the first readable index after `bad`, or the range's end if there is none, and moves the cursor there. Damage affects a
    /// whole block of a table file, so the search doubles its step and then bisects.
    fn behind_damage(&mut self, mut bad: u64) -> u64 {
        let mut step = 1_u64;
        let mut good = loop {
            let at = bad.saturating_add(step).min(self.end);
            if at >= self.end || self.reads(at) {
                break at;
            }
            (bad, step) = (at, step.saturating_mul(2));
        };
        while good - bad > 1 {
            let middle = bad + (good - bad) / 2;
            if self.reads(middle) { good = middle } else { bad = middle }
        }
        self.cursor = self.look.cursor(good, self.end);
        good
    }

    /// Whether the log is readable at `index`. Uses a new cursor, because one that has hit damage gives inconsistent answers for the rest
    /// of the block.
    fn reads(&self, index: u64) -> bool {
        self.look.cursor(index, self.end).valid()
    }
}
