//! Tests of a power cut while a write-ahead log overwrites an old one, so that stale records with valid checksums lie after and between the
//! new ones. RocksDB's own crash test does not cover recycled logs.
//!
//! ```text
//!   copy: before ── some writes ──► copy: after        torn file: some bytes of `after` over those of `before`
//!                                                         └─► opens, and has the log as it was before or after one of the writes
//! ```

use std::fs;
use std::path::Path;

use openraft::storage::RaftLogStorage;
use quartet_raft_log::{Entry, RaftLog, open_consistently};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use crate::setup::{append_and_wait, directory, entries, read_all, reopen_with_memtable};
use crate::torn_tail::{copy, write_ahead_log};

/// A small memtable size, so that write-ahead logs are recycled soon.
const MEMTABLE: usize = 1 << 20;
/// How many before/after pairs of directory copies are tested, and how many partly written files are made from each pair.
const PAIRS: usize = 12;
const TEARS: usize = 4;
/// The maximum number of writes that a simulated power cut can affect. Normally one is in progress, but more if a disk reports a sync too
/// early.
const WRITES: usize = 3;
/// A disk writes a sector completely or not at all.
const SECTOR: usize = 512;

fn reopen(dir: &Path) -> RaftLog {
    reopen_with_memtable(dir, MEMTABLE)
}

/// Copies the log's directory, retrying until no flush changed it during the copy.
fn at_rest(dir: &Path) -> TempDir {
    let copied = open_consistently(&dir.join("rocksdb"), || Ok::<_, ()>(copy(dir)));
    copied.unwrap().unwrap()
}

/// The expected contents of the log.
struct Model {
    random: StdRng,
    term: u64,
    entries: Vec<Entry>,
}

impl Model {
    /// Performs one write: usually an append of random size, sometimes a truncation or a purge.
    async fn write(&mut self, log: &mut RaftLog) {
        let next = self.entries.last().map_or(0, |last| last.log_id.index + 1);
        match self.random.random_range(0..20) {
            0 if self.entries.len() > 100 => {
                self.entries.truncate(self.entries.len() - 50);
                // A new term distinguishes the entries that follow from the removed ones.
                self.term += 1;
                log.truncate_after(self.entries.last().map(|last| last.log_id)).await.unwrap();
            }
            1 | 2 if self.entries.len() > 100 => {
                let purged: Vec<Entry> = self.entries.drain(..self.entries.len() - 50).collect();
                log.purge(purged.last().unwrap().log_id).await.unwrap();
                // A purge returns before it is on disk, and may start a flush. These two writes wait for both.
                log.save_slot(0, b"").await.unwrap();
                log.save_slot(0, b"").await.unwrap();
            }
            _ => {
                let count = self.random.random_range(1..40);
                let bytes = self.random.random_range(0..3000);
                let appended = entries(self.term, next..next + count, bytes);
                self.entries.extend(appended.iter().cloned());
                append_and_wait(log, appended).await;
            }
        }
    }

    /// Applies a part of the changes between two states of a file: up to a random byte, or random sectors.
    fn tear(&mut self, before: &[u8], after: &[u8]) -> Vec<u8> {
        let differs = |at: &usize| before[*at] != after[*at];
        let first = (0..after.len()).find(differs).unwrap();
        let last = (0..after.len()).rev().find(differs).unwrap();
        let mut torn = before.to_vec();
        if self.random.random() {
            let end = self.random.random_range(first..=last);
            torn[..end].copy_from_slice(&after[..end]);
        } else {
            for sector in first / SECTOR..=last / SECTOR {
                let bytes = sector * SECTOR..after.len().min((sector + 1) * SECTOR);
                if self.random.random() {
                    torn[bytes.clone()].copy_from_slice(&after[bytes]);
                }
            }
        }
        torn
    }
}

#[tokio::test]
async fn torn_write_to_a_recycled_wal_does_not_bring_back_old_records() {
    let seed = rand::random::<u64>();
    let mut model = Model { random: StdRng::seed_from_u64(seed), term: 1, entries: Vec::new() };
    let dir = directory();
    let mut log = reopen(dir.path());
    let mut torn = 0;
    for round in 0.. {
        assert!(round < 2000, "seed {seed}: write-ahead logs are not recycled");
        let recycled = torn > 0 || (round > 100 && round % 10 == 0);
        let before = recycled.then(|| at_rest(dir.path()));
        let mut states = vec![model.entries.clone()];
        for _ in 0..model.random.random_range(1..=WRITES) {
            model.write(&mut log).await;
            states.push(model.entries.clone());
        }
        let Some(before) = before else { continue };
        let after = at_rest(dir.path());
        let [old, new] = [&before, &after].map(|dir| write_ahead_log(dir.path()));
        let [old_bytes, new_bytes] = [&old, &new].map(|path| fs::read(path).unwrap());
        // Skip this pair of copies unless the writes went into one recycled file, whose name and length stay the same.
        if old.file_name() != new.file_name() || old_bytes.len() != new_bytes.len() {
            continue;
        }
        for _ in 0..TEARS {
            let cut = copy(before.path());
            fs::write(write_ahead_log(cut.path()), model.tear(&old_bytes, &new_bytes)).unwrap();
            let mut found = reopen(cut.path());
            let read = read_all(&mut found).await;
            assert!(states.contains(&read), "seed {seed}, round {round}: {} entries", read.len());
            // The log can be written again, also after another restart.
            let next = read.last().map_or(0, |last| last.log_id.index + 1);
            let more = entries(model.term + 1, next..next + 5, 300);
            append_and_wait(&mut found, more.clone()).await;
            drop(found);
            assert_eq!(read_all(&mut reopen(cut.path())).await, [read, more].concat());
        }
        torn += 1;
        if torn == PAIRS {
            break;
        }
    }
    drop(log);
    assert_eq!(read_all(&mut reopen(dir.path())).await, model.entries);
}
