//! Tests of a power cut on copies of the directory: the write-ahead log is cut at some position after the last synced write. A torn end
//! is dropped, and all acknowledged data is there.

use std::fs;
use std::path::{Path, PathBuf};

use openraft::storage::{RaftLogReader, RaftLogStorage};
use quartet_raft_log::{Config, Error, Vote, open};
use tempfile::TempDir;

use crate::setup::{append_and_wait, directory, entries, read_all, reopen};

/// The newest write-ahead log of a directory.
pub(crate) fn write_ahead_log(dir: &Path) -> PathBuf {
    let files = fs::read_dir(dir.join("rocksdb")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let logs = paths.filter(|path| path.extension().is_some_and(|e| e == "log"));
    logs.max().unwrap()
}

/// A copy of the directory in its current state.
pub(crate) fn copy(dir: &Path) -> TempDir {
    fn copy_into(from: &Path, to: &Path) {
        for entry in fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let target = to.join(entry.file_name());
            if entry.file_type().unwrap().is_dir() {
                fs::create_dir(&target).unwrap();
                copy_into(&entry.path(), &target);
            } else if let Err(error) = fs::copy(entry.path(), target) {
                // RocksDB may have deleted the file in the background since it was listed.
                assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
            }
        }
    }
    let copied = tempfile::tempdir().unwrap();
    copy_into(dir, copied.path());
    copied
}

fn cut(dir: &Path, len: u64) {
    let file = fs::OpenOptions::new().write(true).open(write_ahead_log(dir));
    file.unwrap().set_len(len).unwrap();
}

/// Writes ten rounds of ten entries and one vote. Returns the write-ahead log's length after each round, and copies of the directory after
/// rounds five and ten.
async fn ten_writes(dir: &Path) -> (Vec<u64>, TempDir, TempDir) {
    let mut log = reopen(dir);
    let mut lengths = Vec::new();
    let mut early = None;
    for n in 0..10 {
        append_and_wait(&mut log, entries(1, n * 10..n * 10 + 10, 300)).await;
        log.save_vote(&Vote::new(n + 1, 1)).await.unwrap();
        lengths.push(fs::metadata(write_ahead_log(dir)).unwrap().len());
        if n == 4 {
            early = Some(copy(dir));
        }
    }
    (lengths, early.unwrap(), copy(dir))
}

#[tokio::test]
async fn a_copy_of_the_open_directory_holds_all_that_was_flushed() {
    let dir = directory();
    let (_, early, late) = ten_writes(dir.path()).await;
    for (copied, end) in [(early, 50), (late, 100)] {
        let mut log = reopen(copied.path());
        assert_eq!(read_all(&mut log).await, entries(1, 0..end, 300));
        let mut reader = log.get_log_reader().await;
        let vote = reader.read_vote().await.unwrap();
        assert_eq!(vote, Some(Vote::new(end / 10, 1)));
    }
}

/// Simulates a power cut in which `durable.mark` last reached the disk after round five of ten, and the write-ahead log is cut at various
/// later positions.
#[tokio::test]
async fn log_cut_after_the_durable_mark_keeps_every_complete_write() {
    let dir = directory();
    let (lengths, early, late) = ten_writes(dir.path()).await;
    let mark = fs::read(early.path().join("durable.mark")).unwrap();
    let mut cuts = Vec::new();
    for pair in lengths[4..].windows(2) {
        cuts.extend([pair[0], pair[0] + 1, (pair[0] + pair[1]) / 2, pair[1] - 1]);
    }
    for at in cuts {
        let torn = copy(late.path());
        fs::write(torn.path().join("durable.mark"), &mark).unwrap();
        cut(torn.path(), at);
        let mut log = reopen(torn.path());
        let found = read_all(&mut log).await;
        let whole = lengths.iter().filter(|len| **len <= at).count() as u64;
        // The entries and the vote of a round are two writes: the log may have only the entries.
        let end = found.len() as u64;
        assert!(end == whole * 10 || end == whole * 10 + 10, "cut at {at}: {end}");
        assert_eq!(found, entries(1, 0..end, 300), "cut at {at}");
        let mut reader = log.get_log_reader().await;
        let vote = reader.read_vote().await.unwrap();
        assert_eq!(vote, Some(Vote::new(whole, 1)), "cut at {at}");
        // The log can be written again, also after another restart.
        append_and_wait(&mut log, entries(2, end..end + 5, 300)).await;
        drop((log, reader));
        assert_eq!(read_all(&mut reopen(torn.path())).await.len() as u64, end + 5);
    }
}

/// Data that was synced according to the mark must not be missing: this node may have voted or acknowledged entries.
#[tokio::test]
async fn log_that_ends_before_the_durable_mark_is_rejected() {
    let dir = directory();
    let (lengths, _, late) = ten_writes(dir.path()).await;
    for at in [0, lengths[0], lengths[4], lengths[8], lengths[9] - 1] {
        let short = copy(late.path());
        cut(short.path(), at);
        let before = fs::read(write_ahead_log(short.path())).unwrap();
        let refused = open(&Config::new(short.path())).err().unwrap();
        assert!(matches!(refused, Error::LostTail { .. }), "{at}: {refused}");
        assert_eq!(fs::read(write_ahead_log(short.path())).unwrap(), before);
    }
}
