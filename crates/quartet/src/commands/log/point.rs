//! A point in the log, given as an index or as a time.

use anyhow::{Context, bail};
use quartet_broker::{LogIndex, Timestamp};
use quartet_replica::{DiskInspector, LoggedContent, LoggedEntry};

use crate::commands::calendar;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogPoint {
    /// The entry with this index.
    Index(LogIndex),
    /// A time, which is compared with the timestamps that the leader puts on entries.
    Time(Timestamp),
}

impl LogPoint {
    /// Reads an index, or a time in UTC.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if let Ok(index) = text.parse() {
            return Ok(Self::Index(LogIndex(index)));
        }
        let time = calendar::parse(text, calendar::now()).map(|time| Self::Time(Timestamp(time)));
        time.ok_or_else(|| {
            "write the index of an entry, or a time in UTC, as 14:02, 14:02:05 or 2026-12-18T14:02:05"
                .to_owned()
        })
    }

    /// Whether this point is before an entry.
    pub(super) fn is_before(self, index: LogIndex, time: Timestamp) -> bool {
        match self {
            Self::Index(at) => at < index,
            Self::Time(at) => at < time,
        }
    }

    /// Whether this point is after an entry.
    pub(super) fn is_after(self, index: LogIndex, time: Timestamp) -> bool {
        match self {
            Self::Index(at) => at > index,
            Self::Time(at) => at > time,
        }
    }

    /// The first entry that is not before this point.
    pub(super) fn first(self, look: &DiskInspector) -> anyhow::Result<LogIndex> {
        if let Self::Index(index) = self {
            return Ok(index);
        }
        let mut clock = EntryClock::default();
        let mut entries = look.entries(LogIndex(0));
        let found = entries.find(|entry| !self.is_after(entry.index, clock.at(entry)));
        found
            .map(|entry| entry.index)
            .with_context(|| format!("the log has nothing so late; {}", range(look)))
    }

    /// The last entry that is not after this point.
    pub(super) fn last(self, look: &DiskInspector) -> anyhow::Result<LogIndex> {
        let Some((first, last)) = look.reach() else { bail!("the log is empty") };
        match self {
            Self::Index(index) if index > last => {
                bail!("there is no entry {} yet; {}", index.0, range(look))
            }
            Self::Index(index) => Ok(index),
            Self::Time(_) => {
                let mut clock = EntryClock::default();
                let entries = look.entries(LogIndex(0));
                let until = entries.take_while(|entry| !self.is_before(entry.index, clock.at(entry))).last();
                let until = until.with_context(|| format!("entry {} is later; {}", first.0, range(look)))?;
                Ok(match until.content {
                    LoggedContent::Damaged { last, .. } => last,
                    _ => until.index,
                })
            }
        }
    }
}

/// Describes the extent of the log for error messages: its first and last index, and its earliest time.
pub(super) fn range(look: &DiskInspector) -> String {
    let Some((first, last)) = look.reach() else { return "the log is empty".to_owned() };
    let mut clock = EntryClock::default();
    let begins =
        look.entries(first).map(|entry| clock.at(&entry)).find(|time| time.0 > 0).unwrap_or_default();
    format!("the log has entries {} to {}, since {} UTC", first.0, last.0, calendar::date_and_time(begins.0))
}

/// Tracks the time while the log is read in order. An entry without a timestamp has the time of the entry before it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EntryClock(Timestamp);

impl EntryClock {
    /// Advances the clock to `entry`, and returns that entry's time.
    pub(super) fn at(&mut self, entry: &LoggedEntry) -> Timestamp {
        if let LoggedContent::Commands { time, .. } = &entry.content {
            self.0 = self.0.max(*time);
        }
        self.0
    }
}
