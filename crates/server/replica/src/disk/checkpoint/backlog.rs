//! Writes, reads and checks a checkpoint's backlogs (the on-disk parts of queues). Their items are stored in rows called *pieces*, and
//! their messages in files.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use quartet_broker::{BacklogId, Message, MessageHandle};
use quartet_codec::backlog::{PIECE, decode_piece_key};
use quartet_codec::message::{decode_message, encode_message};
use quartet_codec::rows::{HEAD_KEY, decode_row};
use quartet_replica_core::backlog::{Sweep, UnwrittenBacklog, UnwrittenMessage};

use super::database::{CheckpointBatch, Database, DatabaseSnapshot, RowFamily};
use crate::Error;
use crate::disk::backlog::{Damage, FILE_BYTES, FilesWriter, MessageFile, MessageReader};

/// The key range of the state's rows, and that of the pieces (rows of backlog items), which sort after them.
pub(super) const STATE_KEYS: (&[u8], Option<&[u8]>) = (&[], Some(&[PIECE]));
pub(super) const PIECE_KEYS: (&[u8], Option<&[u8]>) = (&[PIECE], None);

/// Reads a checkpoint's messages, whether they are stored in rows or in backlog files.
pub(crate) struct StoredMessages<'a> {
    database: &'a Database,
    backlog: MessageReader<'a>,
}

impl<'a> StoredMessages<'a> {
    pub(crate) fn of(database: &'a Database) -> Self {
        Self { database, backlog: MessageReader::new(&database.files) }
    }

    /// Reads a message; `None` if it was released. The inner error is a damaged backlog file, which a peer can repair; the outer error
    /// cannot be repaired that way. Blocks the thread.
    pub(crate) fn get(&mut self, handle: MessageHandle) -> Result<Result<Option<Message>, Damage>, Error> {
        if !handle.is_in_backlog() {
            return self.database.message(handle).map(Ok);
        }
        match self.backlog.get(handle.number()) {
            Ok(found) => {
                found.map(decode_message).transpose().map(Ok).map_err(|error| self.database.damaged(error))
            }
            Err(damage) => Ok(Err(damage)),
        }
    }
}

impl Database {
    /// Passes a row of the state, or a piece, to `sweep`. Returns false for a piece that is not needed.
    pub(super) fn mark_row(&self, sweep: &mut Sweep, key: &[u8], value: &[u8]) -> Result<bool, Error> {
        if key >= PIECE_KEYS.0 {
            let (backlog, last) = piece_of(key).ok_or_else(|| self.damaged("a piece has a wrong key"))?;
            return sweep.piece(backlog, last, value).map_err(|error| self.damaged(error));
        }
        if key != HEAD_KEY {
            sweep.row(&decode_row(key, Bytes::copy_from_slice(value)).map_err(|error| self.damaged(error))?);
        }
        Ok(true)
    }

    /// Writes and syncs the new backlog messages as files, and adds the rows of backlog items to `batch`. Messages that are copies of
    /// stored ones are read from `source`. Blocks the thread.
    pub(super) fn write_backlog(
        &self,
        unwritten: &UnwrittenBacklog,
        source: &Self,
        batch: &mut CheckpointBatch<'_>,
    ) -> Result<(), Error> {
        let (mut writer, mut stored) =
            (FilesWriter::new(&self.files, FILE_BYTES), StoredMessages::of(source));
        let (mut copy, mut lost) = (BytesMut::new(), None);
        for (number, message) in unwritten.messages() {
            match message {
                UnwrittenMessage::Encoded(bytes) => writer.push(number, bytes)?,
                UnwrittenMessage::CopyOf(original) => match stored.get(*original)? {
                    Ok(Some(message)) => {
                        copy.clear();
                        encode_message(&message, &mut copy);
                        writer.push(number, &copy)?;
                    }
                    // The original is unreadable. Record the copy as lost, to be repaired from peers that made the same copy: `apply` must
                    // not wait for them.
                    Ok(None) | Err(_) => lost = Some((lost.map_or(number, |(first, _)| first), number)),
                },
            }
        }
        self.files.add(writer.finish()?)?;
        if let Some((first, last)) = lost {
            let why = format!("the originals of messages from {first} to {last} could not be read");
            self.files.damage.note(&Damage { numbers: first..=last, path: self.files.dir().to_owned(), why });
        }
        unwritten.pieces().for_each(|(key, value)| batch.raw(RowFamily::State, &key, &value));
        Ok(())
    }
}

impl DatabaseSnapshot<'_> {
    /// The mark phase of garbage collection: finds the pieces (rows of backlog items) and the messages in `files` that this checkpoint
    /// needs. Calls `dead` with the key and size of every unneeded piece. Returns [`Error::Stopped`] once `stopped` is true. Blocks the
    /// thread.
    pub(crate) fn mark(
        &self,
        files: &[Arc<MessageFile>],
        stopped: &dyn Fn() -> bool,
        mut dead: impl FnMut(&[u8], usize) -> Result<(), Error>,
    ) -> Result<Sweep, Error> {
        let database = self.database();
        let mut sweep = Sweep::new(files.iter().map(|file| file.name.first..file.name.last + 1).collect());
        self.rows(RowFamily::State, |key, value| {
            if !database.mark_row(&mut sweep, key, value)? {
                dead(key, key.len() + value.len())?;
            }
            if stopped() { Err(Error::Stopped) } else { Ok(()) }
        })?;
        Ok(sweep)
    }

    /// Checks that every item and every message that the checkpoint needs is there. It reads all files. The inner error is the first
    /// damage among them. Blocks.
    pub(super) fn check_backlog(&self, files: &[Arc<MessageFile>]) -> Result<Result<(), Damage>, Error> {
        let database = self.database();
        let sweep = self.mark(files, &|| false, |_, _| Ok(()))?;
        if sweep.missing_items() > 0 {
            return Err(
                database.damaged(format!("{} items of backlogs have no piece", sweep.missing_items()))
            );
        }
        let homeless = sweep.without_file().next();
        let before = files
            .iter()
            .zip(sweep.files())
            .take_while(|(file, _)| homeless.is_none_or(|number| file.name.last < number));
        for (file, live) in before {
            if let Err(damage) = check_file(file, &sweep, live.count) {
                return Ok(Err(damage));
            }
        }
        Ok(homeless.map_or(Ok(()), |number| Err(database.files.missing(number, number))))
    }
}

/// Decodes the key of a piece (a row of backlog items) into the backlog's id and the position of the piece's last item.
fn piece_of(key: &[u8]) -> Option<(BacklogId, u64)> {
    decode_piece_key(key).filter(|(_, last)| *last < u64::MAX)
}

/// Reads a whole file and checks that it contains all `needed` messages that `sweep` marked as live in it. Blocks the thread.
pub(crate) fn check_file(file: &MessageFile, sweep: &Sweep, needed: u64) -> Result<(), Damage> {
    let mut found = 0;
    for block in file.blocks(0) {
        found += block?.messages().filter(|(number, _)| sweep.is_live(*number)).count() as u64;
    }
    match needed.saturating_sub(found) {
        0 => Ok(()),
        lacking => Err(file.damage(format!("it lacks {lacking} of the messages that queues refer to"))),
    }
}
