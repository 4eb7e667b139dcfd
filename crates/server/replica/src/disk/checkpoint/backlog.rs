//! The backlogs of a checkpoint: pieces among its rows, and messages in its files. How they are written, read and checked.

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

/// The keys of the state's rows, and those of pieces.
pub(super) const STATE_KEYS: (&[u8], Option<&[u8]>) = (&[], Some(&[PIECE]));
pub(super) const PIECE_KEYS: (&[u8], Option<&[u8]>) = (&[PIECE], None);

/// Reads messages of both kinds from one database.
pub(crate) struct StoredMessages<'a> {
    database: &'a Database,
    backlog: MessageReader<'a>,
}

impl<'a> StoredMessages<'a> {
    pub(crate) fn of(database: &'a Database) -> Self {
        Self { database, backlog: MessageReader::new(&database.files) }
    }

    /// A message; `None` if it was released. A peer can repair the inner error, but not the outer one. Blocks.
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
    /// Writes and syncs the files of a checkpoint, and adds its pieces to the batch. Copies are read from `source`. Blocks.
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
                    // The peers have made the same copy. `apply` must not wait for them.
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
    /// Finds what this checkpoint needs of its pieces and of `files`. `dead` gets the key and the size of every other piece. It ends
    /// with [`Error::Stopped`] once `stopped` says so. Blocks.
    pub(crate) fn mark(
        &self,
        files: &[Arc<MessageFile>],
        stopped: &dyn Fn() -> bool,
        mut dead: impl FnMut(&[u8], usize) -> Result<(), Error>,
    ) -> Result<Sweep, Error> {
        let database = self.database();
        let mut sweep = Sweep::new(files.iter().map(|file| file.name.first..file.name.last + 1).collect());
        let go_on = || if stopped() { Err(Error::Stopped) } else { Ok(()) };
        self.rows_between(RowFamily::State, STATE_KEYS, |key, value| {
            if key != HEAD_KEY {
                sweep.row(
                    &decode_row(key, Bytes::copy_from_slice(value))
                        .map_err(|error| database.damaged(error))?,
                );
            }
            go_on()
        })?;
        self.rows_between(RowFamily::State, PIECE_KEYS, |key, value| {
            let (backlog, last) = piece_of(key).ok_or_else(|| database.damaged("a piece has a wrong key"))?;
            if !sweep.piece(backlog, last, value).map_err(|error| database.damaged(error))? {
                dead(key, key.len() + value.len())?;
            }
            go_on()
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

/// The backlog and the last place of a piece.
fn piece_of(key: &[u8]) -> Option<(BacklogId, u64)> {
    decode_piece_key(key).filter(|(_, last)| *last < u64::MAX)
}

/// Reads a whole file, in which `sweep` has found `needed` messages. Blocks.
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
