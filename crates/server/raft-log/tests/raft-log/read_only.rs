//! Tests of reading a log from outside, while its node writes and purges, and if it is damaged.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use openraft::storage::RaftLogStorage;
use quartet_raft_log::{Entry, Error, Poisoned, ReadOnlyLog, ScannedEntry, open_read_only};

use crate::setup::{append_and_wait, directory, entries, id, identity, reopen};
use crate::torn_tail::copy;

fn read(look: &ReadOnlyLog) -> (Vec<Entry>, Vec<(u64, u64)>) {
    let (mut entries, mut damaged) = (Vec::new(), Vec::new());
    for found in look.entries(0..u64::MAX) {
        match found {
            ScannedEntry::Entry(entry) => entries.push(entry),
            ScannedEntry::Damaged { indexes, .. } => damaged.push((*indexes.start(), *indexes.end())),
        }
    }
    (entries, damaged)
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if !path.ends_with("LOG") {
            // The file `LOG` is left out, because RocksDB may write this diagnostic log at any time.
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

#[tokio::test]
async fn read_only_view_changes_no_file_and_ignores_later_writes() {
    let dir = directory();
    let mut log = reopen(dir.path());
    append_and_wait(&mut log, entries(1, 0..100, 300)).await;
    log.add_poisoned(Poisoned { index: 7, position: 2 }).await.unwrap();
    let before = files(dir.path());
    let seen = open_read_only(dir.path()).unwrap();
    assert_eq!((seen.identity(), seen.reach(), seen.purged()), (&identity(), Some((0, 99)), None));
    assert_eq!(seen.poisoned(), Ok(vec![Poisoned { index: 7, position: 2 }]));
    assert!(seen.fault().is_none());
    assert!(files(dir.path()) == before, "looking changed a file");

    log.purge(id(1, 49)).await.unwrap();
    append_and_wait(&mut log, entries(1, 100..110, 300)).await;
    assert_eq!(read(&seen), (entries(1, 0..100, 300), Vec::new()));
    assert_eq!(read(&open_read_only(dir.path()).unwrap()), (entries(1, 50..110, 300), Vec::new()));
    drop(log);
    assert_eq!(open_read_only(dir.path()).unwrap().reach(), Some((50, 109)), "a stopped one too");
}

/// A flipped bit loses the few entries in one block of a table file. All other entries can still be read.
#[tokio::test]
async fn reading_continues_after_damage() {
    let dir = directory();
    append_and_wait(&mut reopen(dir.path()), entries(1, 0..1000, 300)).await;
    drop(reopen(dir.path()));
    let tables = files(dir.path());
    let tables = tables.iter().filter(|(path, _)| path.extension().is_some_and(|e| e == "sst"));
    let (largest, bytes) = tables.max_by_key(|(_, bytes)| bytes.len()).unwrap();
    let at = bytes.len() / 2;
    let file = fs::OpenOptions::new().write(true).open(largest).unwrap();
    file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();

    let (found, damaged) = read(&open_read_only(dir.path()).unwrap());
    let [(first, last)] = damaged[..] else { panic!("{damaged:?}") };
    assert!(last - first < 50, "{damaged:?}");
    assert_eq!(found, [entries(1, 0..first, 300), entries(1, last + 1..1000, 300)].concat());
}

#[tokio::test]
async fn damage_at_the_end_of_a_table_hides_no_later_entry() {
    let dir = directory();
    append_and_wait(&mut reopen(dir.path()), entries(1, 0..10, 50_000)).await;
    append_and_wait(&mut reopen(dir.path()), entries(1, 10..20, 300)).await;
    let (largest, bytes) = {
        let tables =
            files(dir.path()).into_iter().filter(|(path, _)| path.extension() == Some("sst".as_ref()));
        tables.max_by_key(|(_, bytes)| bytes.len()).unwrap()
    };
    let at = bytes.len() - 25_000;
    fs::OpenOptions::new()
        .write(true)
        .open(largest)
        .unwrap()
        .write_all_at(&[bytes[at] ^ 1], at as u64)
        .unwrap();

    let rest = [entries(1, 0..9, 50_000), entries(1, 10..20, 300)].concat();
    assert!(read(&open_read_only(dir.path()).unwrap()) == (rest, vec![(9, 9)]));
}

#[tokio::test]
async fn read_only_view_reports_lost_synced_writes() {
    let dir = directory();
    let mut log = reopen(dir.path());
    for n in 0..20 {
        append_and_wait(&mut log, entries(1, n * 10..n * 10 + 10, 300)).await;
    }
    let copied = copy(dir.path());
    let path = crate::torn_tail::write_ahead_log(copied.path());
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    let seen = open_read_only(copied.path()).unwrap();
    assert!(matches!(seen.fault(), Some(Error::LostTail { durable: 20, .. })), "{:?}", seen.fault());
    let (found, damaged) = read(&seen);
    assert!((50..150).contains(&found.len()) && damaged.is_empty(), "{} {damaged:?}", found.len());
}
