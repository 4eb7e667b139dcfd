//! Writes a state that was imported from another broker as a backup, from which a new cluster can start.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;

use bytes::BytesMut;
use quartet_broker::{ImportedState, RowChange, Settings};
use quartet_codec::message::encode_message;
use quartet_codec::rows::{HEAD_KEY, put_key, put_row};
use quartet_raft_log::LogId;

use super::contents::{BackupContents, BackupExaminer};
use super::title::BackupTitle;
use crate::Error;
use crate::config::Config;
use crate::disk::checkpoint::CheckpointHead;
use crate::disk::checkpoint::{RowFamily, SnapshotWriter};
use crate::tick::wall_clock;

/// Writes the backup from which [`restore`](super::restore()) begins a cluster with this state and these settings.
///
/// # Errors
/// Returns any error from writing to `out`.
pub fn write_first_state(state: ImportedState, settings: Settings, mut out: impl Write) -> io::Result<()> {
    let now = wall_clock();
    let (broker, messages) = state.build(rand::random(), settings, now);
    let title = BackupTitle { release: env!("CARGO_PKG_VERSION").to_owned(), made: now.0 };
    out.write_all(title.line().as_bytes())?;

    let mut writer = SnapshotWriter::new();
    let mut row = |family, key: &[u8], value: &mut BytesMut| {
        writer.row(family, key, &value.split()).ok_or_else(|| io::Error::other("a row is too long"))?;
        writer.full_chunks().try_for_each(|chunk| out.write_all(&chunk))
    };
    let (mut key, mut value) = (Vec::new(), BytesMut::new());
    let last_log_id = Some(LogId::new_term_index(1, broker.index().0));
    CheckpointHead::put(
        &CheckpointHead { cluster_id: 0, last_log_id, membership: Default::default() },
        &mut value,
    );
    let mut written = row(RowFamily::State, HEAD_KEY, &mut value);
    broker.all_rows().drain(|change| {
        if let (RowChange::Put(put), Ok(())) = (change, &written) {
            key.clear();
            put_key(&put.key(), &mut key);
            put_row(&put, &mut value);
            written = row(RowFamily::State, &key, &mut value);
        }
    });
    written?;
    for (handle, message) in messages {
        encode_message(&message, &mut value);
        row(RowFamily::Messages, &handle.0.to_be_bytes(), &mut value)?;
    }
    writer.finish().try_for_each(|chunk| out.write_all(&chunk))?;
    out.flush()
}

/// Fails if an imported state is waiting to be restored, so that the node does not start empty: devices would reconnect to a cluster
/// without their sessions, and a restore would no longer be possible. An unreadable file is assumed to be such a state. Blocks the thread.
///
/// # Errors
/// [`Error::FirstStateWaits`], with the path of the imported state.
pub(crate) fn check_none_waits(config: &Config) -> Result<(), Error> {
    let Some(path) = config.first_state.as_deref().filter(|path| path.exists()) else { return Ok(()) };
    // A file that lists members is an ordinary backup, not an import, and does not prevent the start.
    if examine(path).is_some_and(|contents| !contents.members.is_empty()) {
        return Ok(());
    }
    Err(Error::FirstStateWaits(path.to_owned()))
}

fn examine(path: &Path) -> Option<BackupContents> {
    let (mut file, mut examiner) = (BufReader::new(File::open(path).ok()?), BackupExaminer::default());
    loop {
        let bytes = file.fill_buf().ok()?;
        if bytes.is_empty() {
            return examiner.finish().ok();
        }
        examiner.push(bytes).ok()?;
        let length = bytes.len();
        file.consume(length);
    }
}
