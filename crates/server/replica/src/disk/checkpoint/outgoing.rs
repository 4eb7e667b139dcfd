//! Reads a checkpoint as a snapshot stream: the rows of one snapshot of the database, and then the blocks of its message files.

use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use quartet_replica_core::backlog::Sweep;

use super::CheckpointHead;
use super::database::{Database, DatabaseSnapshot, RowFamily};
use super::stream::{SnapshotWriter, StreamFamily};
use crate::Error;
use crate::disk::backlog::MessageFile;

/// The maximum number of ranges of unneeded message numbers that a snapshot offer lists. Each takes up to 20 bytes.
const DEAD_RANGES: usize = 1024;

pub(crate) enum SnapshotPart {
    /// The header of the checkpoint, and the approximate number of bytes that follow.
    Head(CheckpointHead, u64),
    Chunk(Bytes),
}

/// How much of a snapshot stream the receiver already has. The default means nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StreamPosition {
    /// The column family and key of the last row that the receiver has.
    pub(crate) row: Option<(RowFamily, Vec<u8>)>,
    /// The receiver needs no backlog message below this number.
    pub(crate) backlog_below: u64,
}

/// A checkpoint pinned for sending. It can be sent repeatedly, whatever is written meanwhile, because its data stays on disk until this is
/// dropped.
pub(crate) struct OutgoingCheckpoint<'a> {
    database: &'a Database,
    snapshot: DatabaseSnapshot<'a>,
    files: Vec<Arc<MessageFile>>,
    pub(crate) head: CheckpointHead,
}

/// Calls `give` with all parts of the newest checkpoint until it returns false. Deleted messages that are still in files are left out.
/// Blocks.
///
/// # Errors
/// [`Error::Checkpoint`] if there is no checkpoint yet, it cannot be read, or `give` returns false.
pub(crate) fn send(database: &Database, give: impl FnMut(SnapshotPart) -> bool) -> Result<(), Error> {
    let outgoing = OutgoingCheckpoint::of(database)?;
    let sweep = outgoing.has_backlog().then(|| Sweep::new(Vec::new()));
    outgoing.send_marked(&StreamPosition::default(), sweep, give)
}

impl<'a> OutgoingCheckpoint<'a> {
    /// Pins the newest checkpoint of `database` for sending. Blocks the thread.
    pub(crate) fn of(database: &'a Database) -> Result<Self, Error> {
        let (snapshot, files) = database.hold()?;
        let head = snapshot.head()?.ok_or_else(|| gone(database, "it holds no checkpoint yet"))?;
        Ok(Self { database, snapshot, files, head })
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.files.is_empty()
    }

    /// Returns the longest ranges of message numbers that this checkpoint does not need, so that the receiver can delete them. Empty if
    /// this node may have lost a file.
    pub(crate) fn dead(&self) -> Vec<RangeInclusive<u64>> {
        let known = &self.database.files;
        if !known.is_checked() || !known.damage.all().is_empty() {
            return Vec::new();
        }
        let starts = [0].into_iter().chain(self.files.iter().map(|file| file.name.last + 1));
        let ends = self.files.iter().map(|file| file.name.first).chain([u64::MAX]);
        let mut dead = Vec::from_iter(
            starts.zip(ends).filter(|(start, end)| start < end).map(|(start, end)| start..=end - 1),
        );
        dead.sort_unstable_by_key(|range| Reverse(range.end() - range.start()));
        dead.truncate(DEAD_RANGES);
        dead
    }

    /// Calls `give` with a stream of everything after `from`, until it returns false. Blocks.
    pub(crate) fn send(
        &self,
        from: &StreamPosition,
        give: impl FnMut(SnapshotPart) -> bool,
    ) -> Result<(), Error> {
        self.send_marked(from, None, give)
    }

    /// Like `send`. With a `sweep`, which needs the stream from its start, only the messages that the rows refer to are sent.
    fn send_marked(
        &self,
        from: &StreamPosition,
        mut sweep: Option<Sweep>,
        mut give: impl FnMut(SnapshotPart) -> bool,
    ) -> Result<(), Error> {
        let (database, wanted) = (self.database, from.backlog_below..=u64::MAX);
        if let Some(damage) = database.files.damage.within(&wanted) {
            return Err(damage.into());
        }
        let files = || self.files.iter().filter(|file| wanted.contains(&file.name.last));
        let hung_up = || gone(database, "the peer hung up");
        let about = database.estimate() + files().map(|file| file.bytes).sum::<u64>();
        if !give(SnapshotPart::Head(self.head.clone(), about)) {
            return Err(hung_up());
        }
        let mut writer = SnapshotWriter::new();
        let mut give_chunk = |chunk| give(SnapshotPart::Chunk(chunk)).then_some(()).ok_or_else(hung_up);
        let mut row = |family: StreamFamily, key: &[u8], value: &[u8]| {
            let written = writer.row(family, key, value);
            written.ok_or_else(|| database.damaged("a row is longer than any that is written"))?;
            writer.full_chunks().try_for_each(&mut give_chunk)
        };
        for family in RowFamily::ALL {
            let first = match &from.row {
                Some((reached, _)) if *reached > family => continue,
                // Appending a zero byte gives the lowest key after the last one received.
                Some((reached, key)) if *reached == family => [key, &[0][..]].concat(),
                Some(_) | None => Vec::new(),
            };
            self.snapshot.rows_between(family, (&first, None), |key, value| {
                if family == RowFamily::State
                    && let Some(sweep) = &mut sweep
                {
                    database.mark_row(sweep, key, value)?;
                }
                row(family.into(), key, value)
            })?;
        }
        for file in files() {
            for block in file.blocks(from.backlog_below) {
                let block = block.map_err(|damage| database.files.found(file, damage))?;
                let needed = match &sweep {
                    Some(sweep) => block.selection(|number| sweep.is_live(number)),
                    None => block.part(&wanted),
                };
                if let Some((first, bytes)) = needed {
                    row(StreamFamily::Blocks, &first.to_be_bytes(), &bytes)?;
                }
            }
        }
        writer.finish().try_for_each(give_chunk)
    }
}

fn gone(database: &Database, why: &str) -> Error {
    Error::Checkpoint { path: database.path().to_owned(), why: why.to_owned(), remedy: "it is sent again" }
}
