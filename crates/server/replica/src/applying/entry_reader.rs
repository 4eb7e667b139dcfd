//! Reads the payloads of committed entries that Raft has passed on without them.
//!
//! Raft keeps all entries that are to be applied in memory. To bound that, `raft-log/reader.rs` returns the later entries of a large range
//! blank, without payloads. This module rereads them, a few at a time, just before they are applied.

use std::collections::VecDeque;
use std::io;

use openraft::storage::RaftLogReader;
use quartet_raft_log::{Entry, EntryPayload, LogReader};

/// Rereads from the log the entries that Raft passed on without their payload.
pub(crate) struct EntryReader {
    reader: LogReader,
    /// Entries that were read ahead and not returned yet.
    ahead: VecDeque<Entry>,
}

impl EntryReader {
    pub(crate) fn new(reader: LogReader) -> Self {
        Self { reader, ahead: VecDeque::new() }
    }

    /// Returns the committed entry `given` with its payload, reading it from the log if `given` is blank.
    pub(crate) async fn entry(&mut self, given: Entry) -> Result<Entry, io::Error> {
        if !matches!(given.payload, EntryPayload::Blank) {
            return Ok(given);
        }
        let index = given.log_id.index;
        // Entries that were read ahead were perhaps not committed, and may have been replaced since.
        if self.ahead.front().is_none_or(|next| next.log_id != given.log_id) {
            self.ahead = self.reader.limited_get_log_entries(index, u64::MAX).await?.into();
        }
        match self.ahead.pop_front() {
            Some(entry) if entry.log_id == given.log_id => Ok(entry),
            found => {
                let found = found.map_or("nothing".to_owned(), |entry| entry.log_id.to_string());
                Err(io::Error::other(format!(
                    "the log has {found} in place of the committed entry {}",
                    given.log_id
                )))
            }
        }
    }

    /// Drops the entries that were read ahead.
    pub(crate) fn end(&mut self) {
        self.ahead = VecDeque::new();
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::TryStreamExt;
    use openraft::storage::RaftLogStorage;
    use quartet_raft_log::{Batch, Config, IOFlushed, Identity, LogId};

    use super::*;

    #[tokio::test]
    async fn entries_without_a_payload_are_read_from_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let identity = Identity { cluster_id: 1, node_id: 1, name: String::new() };
        quartet_raft_log::format(dir.path(), &identity).unwrap();
        let mut log = quartet_raft_log::open(&Config::new(dir.path())).unwrap().log;
        let entry = |index: u64| {
            let payload = match index % 10 {
                0 => EntryPayload::Blank,
                _ => EntryPayload::Normal(Batch(Bytes::from(vec![index as u8; 1 << 20]))),
            };
            Entry { log_id: LogId::new_term_index(1, index), payload }
        };
        let entries: Vec<_> = (0..40).map(entry).collect();
        log.append(entries.clone(), IOFlushed::noop()).await.unwrap();
        let mut reader = log.get_log_reader().await;
        let given: Vec<_> = reader.entries_stream(0..40).await.try_collect().await.unwrap();
        assert_ne!(given, entries, "the last ones have no payload");
        let mut entry_reader = EntryReader::new(reader);
        for (given, whole) in given.into_iter().zip(&entries) {
            assert_eq!(entry_reader.entry(given).await.unwrap(), *whole);
        }
        // The log holds an entry of another term at this index. It must not be returned in place of the committed one.
        let other = Entry { log_id: LogId::new_term_index(2, 39), payload: EntryPayload::Blank };
        let refused = entry_reader.entry(other).await.unwrap_err();
        assert!(refused.to_string().contains("in place of"), "{refused}");
    }
}
