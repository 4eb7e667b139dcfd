//! Reads the newest checkpoint of a node that may write the next one, or replace it by a snapshot, at the same time.

use std::path::Path;

use quartet_raft_log::open_consistently;

use super::database::Database;
use super::directory;
use crate::Error;
use crate::disk::checkpoint::CheckpointHead;

/// How often opening is tried if the node replaces its database meanwhile. A node does that only when it was far behind, so not twice in a
/// row.
const TRIES: usize = 3;

/// Opens a consistent view of the database in use; `None` if there is no checkpoint yet. Blocks.
///
/// # Errors
/// [`Error::Checkpoint`] if the database cannot be read, or its files keep changing.
pub(crate) fn open_read_only(dir: &Path) -> Result<Option<(Database, CheckpointHead)>, Error> {
    for _ in 0..TRIES {
        if !dir.exists() {
            return Ok(None);
        }
        let Some(number) = directory::current(dir)? else { return Ok(None) };
        let path = directory::database(dir, number);
        // The database may not exist yet, because its number is recorded before it is created. Look for RocksDB's own CURRENT file.
        let is_made = path.join("CURRENT").exists();
        let opened = is_made.then(|| open_consistently(&path, || Database::open_read_only(&path)));
        if directory::current(dir)? != Some(number) {
            continue;
        }
        let Some(opened) = opened else { return Ok(None) };
        let Some(database) = opened.transpose()? else { break };
        let head = database.head()?;
        return Ok(head.map(|head| (database, head)));
    }
    Err(Error::Checkpoint {
        path: dir.to_owned(),
        why: "its files change while they are read".to_owned(),
        remedy: "try again, or read the disk of another node",
    })
}
