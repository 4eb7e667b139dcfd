//! Reads items from backlogs (the on-disk parts of queues), so that the leader can propose commands that contain them.

use std::sync::Arc;

use quartet_broker::{BacklogId, Message, MessageHandle};
use quartet_codec::Malformed;
use quartet_replica_core::apply::MessageLocation;
use quartet_replica_core::backlog::{BacklogRead, BacklogReadResult, BacklogSource, Piece};

use crate::Error;
use crate::disk::blocking;
use crate::disk::checkpoint::Checkpoints;
use crate::disk::checkpoint::{Database, StoredMessages};
use crate::formed::Formed;
use crate::state::lock::StateLock;

enum ReadFailure {
    Disk(Error),
    Malformed(Malformed),
}

impl From<Malformed> for ReadFailure {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

struct Source<'a> {
    applier: &'a StateLock,
    /// The checkpoint database and a reader for its messages; `None` before the first checkpoint.
    disk: Option<(&'a Database, StoredMessages<'a>)>,
}

impl BacklogSource for Source<'_> {
    type Error = ReadFailure;

    fn piece_in_memory(&mut self, backlog: BacklogId, place: u64) -> Option<Piece> {
        self.applier.lock().messages.backlog.piece(backlog, place)
    }

    fn piece_on_disk(&mut self, backlog: BacklogId, place: u64) -> Result<Option<Piece>, ReadFailure> {
        self.disk
            .as_ref()
            .map_or(Ok(None), |(database, _)| database.piece(backlog, place).map_err(ReadFailure::Disk))
    }

    fn message(&mut self, handle: MessageHandle) -> Result<Option<Arc<Message>>, ReadFailure> {
        let location = self.applier.lock().messages.get(handle);
        Ok(match (location, &mut self.disk) {
            (MessageLocation::Memory(message), _) => Some(message),
            (MessageLocation::Disk(handle), Some((_, stored))) => {
                stored.get(handle).map_err(ReadFailure::Disk)?.ok().flatten().map(Arc::new)
            }
            (MessageLocation::Disk(_) | MessageLocation::Missing, _) => None,
        })
    }
}

/// # Errors
/// [`Error::Checkpoint`]: this node stops, and another leader reads its own disk.
pub(crate) async fn read(formed: &Formed, read: BacklogRead) -> Result<BacklogReadResult, Error> {
    let (applier, checkpoints) = (Arc::clone(&formed.applier), Arc::clone(&formed.checkpoints));
    blocking(move || read_now(&applier, &checkpoints, read)).await?
}

/// Like [`read`], on this thread.
pub(crate) fn read_now(
    applier: &StateLock,
    checkpoints: &Checkpoints,
    read: BacklogRead,
) -> Result<BacklogReadResult, Error> {
    let database = checkpoints.database();
    let disk = database.as_deref().map(|database| (database, StoredMessages::of(database)));
    read.read_from(&mut Source { applier, disk }).map_err(|failure| match failure {
        ReadFailure::Disk(error) => error,
        ReadFailure::Malformed(malformed) => checkpoints.damaged(malformed),
    })
}
