//! Tests that damaged data on disk is detected and reported.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use openraft::storage::{RaftLogReader, RaftLogStorage};
use quartet_raft_log::{Config, Error, open, open_consistently, open_read_only};
use rocksdb::{DB, Options};

use crate::setup::{append_and_wait, directory, entries, read_all, reopen, reopen_with_memtable};
use crate::torn_tail::{copy, write_ahead_log};

/// Lets `change` edit entries directly in RocksDB, so that RocksDB's own checksums stay valid.
fn change(dir: &Path, change: impl FnOnce(&DB, &rocksdb::ColumnFamily)) {
    let families = ["default", "log", "meta"];
    let db = DB::open_cf(&Options::default(), dir.join("rocksdb"), families).unwrap();
    change(&db, db.cf_handle("log").unwrap());
}

/// Asserts that reading entry 5 fails with an error naming the entry, the directory and `why`, and that the log then rejects appends.
async fn entry_five_is_damaged(dir: &Path, why: &str) {
    let mut log = reopen(dir);
    let failed = log.failed();
    let mut reader = log.get_log_reader().await;
    // Other entries can be read.
    assert_eq!(reader.try_get_log_entries(0..5).await.unwrap(), entries(1, 0..5, 40));
    assert!(failed.borrow().is_none());
    let error = reader.try_get_log_entries(0..10).await.unwrap_err();
    let text = error.to_string();
    assert!(text.contains("log entry 5 in") && text.contains(why), "{text}");
    assert!(text.contains(dir.to_str().unwrap()), "{text}");
    let said = failed.borrow().clone().unwrap();
    assert!(matches!(said, Error::DamagedEntry { index: 5, .. }), "{said}");
    let refused = log.append(entries(1, 10..11, 40), openraft::storage::IOFlushed::noop());
    assert_eq!(refused.await.unwrap_err().to_string(), text);
}

#[tokio::test]
async fn a_changed_entry_is_detected() {
    let dir = directory();
    append_and_wait(&mut reopen(dir.path()), entries(1, 0..10, 40)).await;
    change(dir.path(), |db, log| {
        let mut value = db.get_cf(log, 5u64.to_be_bytes()).unwrap().unwrap();
        value[30] ^= 4;
        db.put_cf(log, 5u64.to_be_bytes(), value).unwrap();
    });
    entry_five_is_damaged(dir.path(), "checksum mismatch").await;
}

#[tokio::test]
async fn a_missing_entry_is_detected() {
    let dir = directory();
    append_and_wait(&mut reopen(dir.path()), entries(1, 0..10, 40)).await;
    change(dir.path(), |db, log| db.delete_cf(log, 5u64.to_be_bytes()).unwrap());
    entry_five_is_damaged(dir.path(), "missing").await;
}

#[tokio::test]
async fn entry_stored_under_the_wrong_index_is_detected() {
    let dir = directory();
    append_and_wait(&mut reopen(dir.path()), entries(1, 0..10, 40)).await;
    change(dir.path(), |db, log| {
        let value = db.get_cf(log, 6u64.to_be_bytes()).unwrap().unwrap();
        db.put_cf(log, 5u64.to_be_bytes(), value).unwrap();
    });
    entry_five_is_damaged(dir.path(), "it holds entry 6").await;
}

/// RocksDB's recovery would silently drop all writes after the flipped bit, including votes.
#[tokio::test]
async fn a_flipped_bit_in_the_middle_of_the_write_ahead_log_is_detected() {
    let dir = directory();
    let mut log = reopen(dir.path());
    for n in 0..20 {
        append_and_wait(&mut log, entries(1, n * 10..n * 10 + 10, 300)).await;
    }
    let copied = copy(dir.path());
    drop(log);
    let path = write_ahead_log(copied.path());
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    let error = open(&Config::new(copied.path())).err().unwrap();
    assert!(matches!(error, Error::LostTail { durable: 20, .. }), "{error}");
}

/// After the log was closed and reopened, the entries are in a table file.
#[tokio::test]
async fn a_flipped_bit_in_a_table_file_is_detected() {
    let dir = directory();
    append_and_wait(&mut reopen(dir.path()), entries(1, 0..1000, 300)).await;
    drop(reopen(dir.path()));
    let files = fs::read_dir(dir.path().join("rocksdb")).unwrap();
    let tables = files.map(|file| file.unwrap().path());
    let tables = tables.filter(|path| path.extension().is_some_and(|e| e == "sst"));
    let largest = tables.max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap();
    let file = fs::OpenOptions::new().read(true).write(true).open(largest).unwrap();
    let mut byte = [0];
    let at = file.metadata().unwrap().len() / 2;
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 1], at).unwrap();

    let mut log = reopen(dir.path());
    let mut reader = log.get_log_reader().await;
    let error = reader.try_get_log_entries(..).await.unwrap_err();
    assert!(error.to_string().contains("is damaged"), "{error}");
    assert!(log.failed().borrow().is_some());
}

#[test]
fn a_missing_or_damaged_mark_is_detected() {
    for damage in [
        |path: &Path| fs::remove_file(path).unwrap(),
        |path: &Path| fs::write(path, b"").unwrap(),
        |path: &Path| fs::write(path, [0xff; 8192]).unwrap(),
    ] {
        let dir = directory();
        damage(&dir.path().join("durable.mark"));
        let error = open(&Config::new(dir.path())).err().unwrap();
        assert!(error.to_string().contains("durable mark"), "{error}");
    }
}

#[test]
fn a_damaged_database_is_detected() {
    let dir = directory();
    fs::write(dir.path().join("rocksdb/CURRENT"), b"MANIFEST-999999\n").unwrap();
    let error = open(&Config::new(dir.path())).err().unwrap();
    let text = error.to_string();
    assert!(text.lines().count() == 1 && text.contains("MANIFEST-999999"), "{text}");
    assert!(error.is_damage(), "{text}");
}

/// RocksDB mistakes a truncated manifest for an older one. Wherever the manifest is cut, the log must open with all its data or not at all.
#[tokio::test]
async fn truncated_manifest_never_loses_entries_silently() {
    const FLUSHES: usize = 2;
    let dir = directory();
    let mut log = reopen_with_memtable(dir.path(), 1 << 20);
    let files = |dir: &Path, part: &str| {
        let paths = fs::read_dir(dir.join("rocksdb")).unwrap().map(|file| file.unwrap().path());
        paths.filter(|path| path.file_name().unwrap().to_str().unwrap().contains(part)).collect::<Vec<_>>()
    };
    let (tables, mut end) = (files(dir.path(), ".sst").len(), 0);
    log.next_boot().await.unwrap();
    // Each flush creates two table files, one per column family.
    while files(dir.path(), ".sst").len() < tables + 2 * FLUSHES {
        append_and_wait(&mut log, entries(1, end..end + 10, 10_000)).await;
        end += 10;
    }
    let at_rest = open_consistently(&dir.path().join("rocksdb"), || Ok::<_, ()>(copy(dir.path())));
    let whole = at_rest.unwrap().unwrap();
    drop(log);
    let length = fs::metadata(&files(whole.path(), "MANIFEST")[0]).unwrap().len();
    let mut lost = 0;
    for eighths in 1..8 {
        let cut = copy(whole.path());
        let manifest = fs::OpenOptions::new().write(true).open(&files(cut.path(), "MANIFEST")[0]);
        manifest.unwrap().set_len(length * eighths / 8).unwrap();
        match open(&Config::new(cut.path())) {
            Ok(mut opened) => {
                assert_eq!(opened.log.boot().await, 1, "{eighths}/8");
                assert!(read_all(&mut opened.log).await == entries(1, 0..end, 10_000), "{eighths}/8");
            }
            Err(error @ Error::LostWrites { .. }) => {
                assert_eq!(open_read_only(cut.path()).unwrap().fault(), Some(&error));
                lost += 1;
            }
            Err(error) => assert!(error.is_damage(), "{eighths}/8: {error}"),
        }
    }
    assert!(lost > 0, "no cut has left the last write in place");
}

/// An older release does not store the per-write keys that reveal lost writes (see `chain.rs`). Their absence must not be taken for a loss.
#[tokio::test]
async fn writes_by_an_older_release_are_not_reported_as_lost() {
    let dir = directory();
    for round in 0..3 {
        append_and_wait(&mut reopen(dir.path()), entries(1, round..round + 1, 40)).await;
        change(dir.path(), |db, _| {
            // Imitate the older release: store a higher write number, encoded with version byte and checksum.
            let mut number = [&[1][..], &(100 * (round + 1)).to_be_bytes()].concat();
            number.extend(crc32fast::hash(&number).to_be_bytes());
            db.put_cf(db.cf_handle("meta").unwrap(), "W", number).unwrap();
        });
    }
    assert_eq!(read_all(&mut reopen(dir.path())).await, entries(1, 0..3, 40));
}
