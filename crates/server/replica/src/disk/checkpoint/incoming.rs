//! Receives a checkpoint from a peer into its own database, and loads it before it is used.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use super::StreamPosition;
use super::database::{Database, RowFamily};
use super::stream::{SnapshotReader, StreamFamily};
use crate::Error;
use crate::config::MemoryShares;
use crate::disk::backlog::block::Block;
use crate::disk::backlog::{FILE_BYTES, FilesWriter, MessageFiles};
use crate::disk::checkpoint::CheckpointHead;
use crate::state::Applier;

/// Received rows are written to the database in batches of up to about this many bytes.
const BATCH: u64 = 4 << 20;

/// A checkpoint that is being received. It is removed on drop unless it is finished.
pub(crate) struct IncomingCheckpoint {
    // Declared before `place`, so that the database is closed before its directory is removed.
    database: Option<Database>,
    /// The files that receive backlog messages: either the new database's own, or those in a separate directory that survives a failed
    /// transfer.
    files: Arc<MessageFiles>,
    writer: FilesWriter,
    /// The column family and key of the last row written, after which an interrupted transfer resumes.
    reached: Option<(RowFamily, Vec<u8>)>,
    place: ReceivingDirectory,
    /// The cluster that the checkpoint must come from; `None` accepts any cluster.
    cluster_id: Option<u128>,
    reader: SnapshotReader,
}

/// The directory of a checkpoint that is being received. It is removed on drop, unless the checkpoint was put in use.
pub(super) struct ReceivingDirectory {
    pub(super) number: u64,
    path: PathBuf,
    adopted: bool,
}

impl Drop for ReceivingDirectory {
    fn drop(&mut self) {
        if !self.adopted {
            fs::remove_dir_all(&self.path).ok();
        }
    }
}

/// A complete and valid checkpoint that is synced but not in use yet.
#[derive(Clone)]
pub(crate) struct ReceivedCheckpoint {
    pub(crate) head: CheckpointHead,
    contents: Arc<Mutex<Option<ReceivedState>>>,
}

// Field order matters: the database is closed before its directory is removed.
pub(super) struct ReceivedState {
    pub(super) applier: Applier,
    pub(super) database: Database,
    place: ReceivingDirectory,
}

impl ReceivedState {
    pub(super) fn number(&self) -> u64 {
        self.place.number
    }

    /// Takes the state and the database, and keeps the directory.
    pub(super) fn adopted(mut self) -> (Applier, Database) {
        self.place.adopted = true;
        (self.applier, self.database)
    }
}

impl std::fmt::Debug for ReceivedCheckpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Received({:?})", self.head.last_log_id)
    }
}

impl ReceivedCheckpoint {
    #[cfg(test)]
    pub(super) fn contents_number(&self) -> u64 {
        self.contents.lock().as_ref().map_or(0, ReceivedState::number)
    }

    /// The received state. Only the first call returns it.
    pub(super) fn take(&self) -> Option<ReceivedState> {
        self.contents.lock().take()
    }
}

impl IncomingCheckpoint {
    pub(super) fn create(
        path: PathBuf,
        number: u64,
        cluster_id: Option<u128>,
        memory: MemoryShares,
    ) -> Result<Self, Error> {
        let place = ReceivingDirectory { number, path: path.clone(), adopted: false };
        let database = Database::open(&path, memory)?;
        let files = Arc::clone(&database.files);
        let (writer, reader) = (FilesWriter::new(&files, FILE_BYTES), SnapshotReader::default());
        Ok(Self { database: Some(database), files, writer, reached: None, place, cluster_id, reader })
    }

    /// Appends received backlog messages to `files` instead of the new database's own files. Call it before the first `write`.
    pub(super) fn collect_in(&mut self, files: &Arc<MessageFiles>) {
        (self.files, self.writer) = (Arc::clone(files), FilesWriter::new(files, FILE_BYTES));
    }

    /// Ends an interrupted stream, and returns the position at which the next stream should resume. Blocks the thread.
    pub(super) fn interrupt(&mut self) -> Result<StreamPosition, Error> {
        self.reader = SnapshotReader::default();
        self.writer.end_file()?;
        self.files.add(self.writer.take())?;
        Ok(StreamPosition { row: self.reached.clone(), backlog_below: self.files.end() })
    }

    /// Stores the next chunk of the snapshot stream. After an error, `self` must be dropped. Blocks the thread.
    pub(crate) fn write(&mut self, chunk: &[u8]) -> Result<(), Error> {
        let Some(database) = &self.database else { return Err(Error::Stopped) };
        self.reader.push(chunk);
        let (mut batch, mut reached) = (database.batch(), None);
        while let Some(record) = self.reader.next().map_err(|why| wrong(&self.place, why))? {
            let StreamFamily::Rows(family) = record.family else {
                let block = Block::parse(record.value).map_err(|why| wrong(&self.place, why.to_owned()))?;
                if *block.numbers().start()
                    < self.writer.last().map_or_else(|| self.files.end(), |last| last + 1)
                {
                    return Err(wrong(&self.place, "its blocks are not in order".to_owned()));
                }
                block.messages().try_for_each(|(number, message)| self.writer.push(number, message))?;
                continue;
            };
            batch.raw(family, &record.key, &record.value);
            reached = Some((family, record.key));
            if batch.bytes() >= BATCH {
                database.load_batch(std::mem::replace(&mut batch, database.batch()))?;
            }
        }
        database.load_batch(batch)?;
        if let Some((family, key)) = reached {
            self.reached = Some((family, key.to_vec()));
        }
        self.files.add(self.writer.take())
    }

    /// Whether the end of the stream has arrived.
    pub(super) fn is_complete(&self) -> bool {
        self.reader.is_complete()
    }

    /// Call after the last chunk. Syncs, loads and checks the database, so that any fault is found before it is put in use. Blocks the
    /// thread.
    pub(crate) fn finish(mut self) -> Result<ReceivedCheckpoint, Error> {
        let Some(database) = self.database.take() else { return Err(Error::Stopped) };
        if !self.reader.is_complete() {
            return Err(wrong(&self.place, "the peer sent less than all of it".to_owned()));
        }
        database.flush()?;
        self.interrupt()?;
        if !Arc::ptr_eq(&self.files, &database.files) {
            database.files.link(&self.files.hold(|| ()).0)?;
        }
        let head = database.head()?.ok_or_else(|| wrong(&self.place, "it has no head".to_owned()))?;
        let snapshot = database.snapshot();
        let applier = snapshot.load(self.cluster_id.unwrap_or(head.cluster_id))?;
        let applier = applier.ok_or_else(|| wrong(&self.place, "it has no rows".to_owned()))?;
        snapshot.check_messages(&applier)?;
        database.files.remove_from(applier.broker.next_message().0)?;
        if let Err(damage) = snapshot.check_backlog(&database.files.hold(|| ()).0)? {
            // Delete the files from the damaged one on, so that the next transfer sends them again.
            self.files.remove_from(*damage.numbers.start())?;
            return Err(wrong(&self.place, damage.to_string()));
        }
        drop(snapshot);
        let contents = ReceivedState { applier, database, place: self.place };
        Ok(ReceivedCheckpoint { head, contents: Arc::new(Mutex::new(Some(contents))) })
    }
}

fn wrong(place: &ReceivingDirectory, why: String) -> Error {
    Error::SnapshotTransfer { path: place.path.clone(), why }
}
