//! Keeps the message files of incomplete snapshot transfers. Later transfers reuse them, even after a restart or a change of leader.
//!
//! ```text
//!   <dir>/received/<first>-<last>.<generation>   every message below the end of the last file that is alive at the index
//!   <dir>/received/INDEX                         that index: the highest of the checkpoints that the files came from
//! ```
//!
//! The set starts out as hard links to this node's own message files. None of it is trusted: a snapshot is checked before it is used.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use super::Database;
use crate::Error;
use crate::disk::backlog::{MessageFiles, failed, make_directory, sync};

const RECEIVED: &str = "received";
const INDEX: &str = "INDEX";
const NEXT_INDEX: &str = "INDEX.part";

pub(super) struct ReceivedFiles {
    pub(super) files: Arc<MessageFiles>,
    /// The highest index of the checkpoints that the files came from. The files may lack messages of an earlier state.
    pub(super) index: u64,
}

impl ReceivedFiles {
    /// Finds the files that an earlier run has left in the checkpoint directory. Blocks.
    pub(super) fn find(checkpoints: &Path) -> Result<Option<Self>, Error> {
        let dir = checkpoints.join(RECEIVED);
        match fs::read_to_string(dir.join(INDEX)).ok().and_then(|text| text.trim_end().parse().ok()) {
            Some(index) => Ok(Some(Self { files: MessageFiles::open(dir)?, index })),
            None => remove(&dir).map(|()| None),
        }
    }

    /// Starts a new set by linking the message files of this node's own checkpoint, up to the first known damage. Blocks the thread.
    pub(super) fn begin(checkpoints: &Path, own: Option<&Database>) -> Result<Self, Error> {
        let dir = checkpoints.join(RECEIVED);
        remove(&dir)?;
        make_directory(&dir)?;
        let mut received = Self { files: MessageFiles::open(dir)?, index: 0 };
        if let Some(own) = own {
            let (snapshot, mut files) = own.hold()?;
            if let Some(damage) = own.files.damage.within(&(0..=u64::MAX)) {
                files.retain(|file| file.name.last < *damage.numbers.start());
            }
            received.files.link(&files)?;
            received.raise(snapshot.head()?.map_or(0, |head| head.index()))?;
        }
        Ok(received)
    }

    /// Durably raises the recorded checkpoint index to `index`. Call it before adding files from that checkpoint. Blocks the thread.
    pub(super) fn raise(&mut self, index: u64) -> Result<(), Error> {
        if index <= self.index {
            return Ok(());
        }
        let (dir, next) = (self.files.dir(), self.files.dir().join(NEXT_INDEX));
        let write = || {
            let mut file = File::create(&next)?;
            writeln!(file, "{index}")?;
            file.sync_all()?;
            fs::rename(&next, dir.join(INDEX))
        };
        write().map_err(|error| failed(&next, "writing it", &error))?;
        self.index = index;
        sync(dir)
    }

    /// Deletes the received files and their directory. Blocks the thread.
    pub(super) fn remove(self) -> Result<(), Error> {
        remove(self.files.dir())
    }
}

fn remove(dir: &Path) -> Result<(), Error> {
    // Delete the INDEX file first. If a crash leaves other files behind, the next start then removes them.
    fs::remove_file(dir.join(INDEX)).ok();
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(dir, "removing it", &error)),
        Ok(()) | Err(_) => Ok(()),
    }
}
