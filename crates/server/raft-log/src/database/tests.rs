//! Tests of the database's RocksDB options, checked with RocksDB's own counters.

use std::sync::Arc;

use bytes::Bytes;
use openraft::storage::RaftLogStorage;
use openraft::type_config::TypeConfigExt;
use rocksdb::statistics::Ticker;

use super::*;
use crate::batch::Batch;
use crate::config::Config;
use crate::identity::Identity;
use crate::log::assemble;
use crate::type_config::{EntryPayload, IOFlushed, LogId, TypeConfig};

/// A test that kills processes cannot distinguish a synced write from one in the page cache, but RocksDB's counter of syncs can.
#[test]
fn every_write_is_synced() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rocksdb");
    let database = Database::create(&path, dir.path()).unwrap();
    let synced = || database.options.get_ticker_count(Ticker::WalFileSynced);
    let before = synced();
    for n in 1..=10 {
        let mut batch = WriteBatch::default();
        batch.put_cf(database.family(META), Key::Slot(0).bytes(), [n]);
        database.write(batch).unwrap();
        assert_eq!(synced() - before, u64::from(n));
    }
}

/// A flush includes both column families, so each needs a spare memtable to accept writes meanwhile.
#[test]
fn writes_continue_during_a_slow_flush() {
    const MEMTABLE: usize = 8 << 20;
    const ENTRY: usize = 256 << 10;
    let buffers = u64::try_from(WRITE_BUFFERS).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rocksdb");
    drop(Database::create(&path, dir.path()).unwrap());
    let mut options = options();
    // At this rate limit, flushing one memtable takes eight seconds.
    options.set_ratelimiter(1 << 20, 100_000, 10);
    let database = Database::open_with(options, &path, dir.path(), MEMTABLE).unwrap();
    // Fill all memtables except for an eighth of the last one.
    let entries = (buffers * 8 - 1) * (MEMTABLE / 8 / ENTRY) as u64;
    for index in 0..entries {
        let mut batch = WriteBatch::default();
        batch.put_cf(database.family(LOG), Key::Entry(index).bytes(), vec![7; ENTRY]);
        batch.put_cf(database.family(META), Key::Write.bytes(), index.to_be_bytes());
        database.write(batch).unwrap();
    }
    let flushing =
        database.db.property_int_value_cf(database.family(META), properties::NUM_IMMUTABLE_MEM_TABLE);
    let stalled = database.options.get_ticker_count(Ticker::StallMicros);
    assert_eq!(stalled, 0, "microseconds for which writes stood still");
    assert_eq!(flushing, Ok(Some(buffers - 1)), "the flush is not slow enough to show anything");
}

/// Measures write amplification: bytes written to disk for each byte of entries. Each purge leaves `kept` bytes, and another `kept` bytes
/// are appended before the next purge.
async fn written_for_each_byte(kept: usize, memtable_bytes: usize) -> f64 {
    const BYTES: usize = 256 << 10;
    let dir = tempfile::tempdir().unwrap();
    crate::format(dir.path(), &Identity { cluster_id: 1, node_id: 1, name: String::new() }).unwrap();
    let mut config = Config::new(dir.path());
    config.memtable_bytes = memtable_bytes;
    let mut shared = None;
    let opened = assemble(&config, |writer| {
        shared = Some(writer.shared());
        Ok(quartet_host::thread::Thread::spawn("writer", move || writer.run()).ok())
    });
    let (mut log, shared): (_, Arc<_>) = (opened.unwrap().log, shared.unwrap());
    let kept = (kept / BYTES) as u64;
    let entries = 40 * kept;
    for index in 0..entries {
        let payload = EntryPayload::Normal(Batch(Bytes::from(vec![7; BYTES])));
        let entry = Entry { log_id: LogId::new_term_index(1, index), payload };
        let (done, flushed) = TypeConfig::oneshot();
        log.append([entry], IOFlushed::signal(done)).await.unwrap();
        flushed.await.unwrap().unwrap();
        if index > kept && index % kept == 0 {
            log.purge(LogId::new_term_index(1, index - kept)).await.unwrap();
        }
    }
    let written = [Ticker::WalFileBytes, Ticker::FlushWriteBytes, Ticker::CompactWriteBytes];
    let written: u64 = written.iter().map(|ticker| shared.database.options.get_ticker_count(*ticker)).sum();
    #[expect(clippy::cast_precision_loss, reason = "a ratio of some megabytes")]
    let ratio = written as f64 / (entries * BYTES as u64) as f64;
    ratio
}

/// If the memtable is twice the log's maximum size, at most about half of the entries should be rewritten into table files. More would mean
/// that the memtable is flushed too early.
#[tokio::test]
#[expect(clippy::print_stdout, reason = "the figures, with --nocapture")]
async fn most_entries_are_purged_before_they_are_written_twice() {
    let kept = 4 << 20;
    let small = written_for_each_byte(kept, kept).await;
    let large = written_for_each_byte(kept, 4 * kept).await;
    println!(
        "{small:.2} bytes are written for each with a memtable of what is kept, {large:.2} with four times that"
    );
    assert!(small > 1.8, "{small}: the test shows nothing");
    assert!(large < 1.55, "{large}");
}
