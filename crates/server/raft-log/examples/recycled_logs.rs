//! Measures the gain from recycled write-ahead logs: two databases with otherwise equal options are written and synced in turns.
//!
//! Run it with `cargo run --release --example recycled_logs [directory]`.
#![allow(clippy::print_stdout, reason = "the numbers are what the program is for")]

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

// This import is needed only because the library's build script links the prebuilt RocksDB.
use quartet_raft_log as _;
use rocksdb::{ColumnFamilyDescriptor, DB, DBRecoveryMode, Options, WriteBatch, WriteOptions};

/// The memtable size in bytes. It is small, so that the first write-ahead logs fill up quickly.
const MEMTABLE: usize = 16 << 20;
const ROUNDS: usize = 12;
const ROUND: Duration = Duration::from_millis(700);

/// One database and the durations of its syncs.
struct Side {
    recycled: usize,
    db: DB,
    next: u64,
    took: Vec<Duration>,
}

impl Side {
    fn open(dir: &Path, recycled: usize) -> Result<Self, rocksdb::Error> {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_recycle_log_file_num(recycled);
        options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        let mut log = Options::default();
        log.set_write_buffer_size(MEMTABLE);
        let families = [ColumnFamilyDescriptor::new("log", log)];
        let db = DB::open_cf_descriptors(&options, dir.join(recycled.to_string()), families)?;
        Ok(Self { recycled, db, next: 0, took: Vec::new() })
    }

    fn write(&mut self, bytes: usize, sync: bool) -> Result<(), rocksdb::Error> {
        let log = self.db.cf_handle("log").expect("it was opened with the database");
        let mut batch = WriteBatch::default();
        batch.put_cf(log, self.next.to_be_bytes(), vec![0x5a; bytes]);
        self.next += 1;
        if self.next.is_multiple_of(1000) {
            batch.delete_range_cf(log, 0_u64.to_be_bytes(), self.next.to_be_bytes());
        }
        let mut options = WriteOptions::default();
        options.set_sync(sync);
        self.db.write_opt(batch, &options)
    }

    fn round(&mut self, bytes: usize) -> Result<(), rocksdb::Error> {
        let begun = Instant::now();
        while begun.elapsed() < ROUND {
            let write = Instant::now();
            self.write(bytes, true)?;
            self.took.push(write.elapsed());
        }
        Ok(())
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let base = std::env::args().nth(1).map_or_else(std::env::temp_dir, PathBuf::from);
    let dir = base.join(format!("recycled_logs-{}", std::process::id()));
    std::fs::create_dir_all(&dir)?;
    let mut sides = [Side::open(&dir, 0)?, Side::open(&dir, 1)?];
    for side in &mut sides {
        // Fill some write-ahead logs, so that there are old ones to recycle.
        (0..160).try_for_each(|_| side.write(1 << 20, false))?;
    }
    println!("bytes a write  logs kept  syncs/s  p50      p99");
    for bytes in [300, 4000, 64 << 10] {
        for round in 0..ROUNDS {
            sides[round % 2].round(bytes)?;
            sides[(round + 1) % 2].round(bytes)?;
        }
        for side in &mut sides {
            let mut took = std::mem::take(&mut side.took);
            took.sort_unstable();
            let total: Duration = took.iter().sum();
            let each = total / u32::try_from(took.len())?;
            let at = |percent: usize| took[(took.len() - 1) * percent / 100];
            let rate = 1.0 / each.as_secs_f64();
            println!("{bytes:>13} {:>10} {rate:>8.0}  {:<8.0?} {:.1?}", side.recycled, at(50), at(99));
        }
    }
    drop(sides);
    std::fs::remove_dir_all(dir)?;
    Ok(())
}
