//! Counters of a log since it was opened, for metrics and tests.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use quartet_host::durations::{DurationCounts, DurationHistogram};

/// A snapshot of the counters. They are read one by one, so sums may be off by operations in progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Synced writes. Each is one write batch and one fsync.
    pub syncs: u64,
    /// Requests completed by synced writes. The excess over `syncs` is the number of syncs that group commit saved.
    pub requests: u64,
    /// Entries written to disk.
    pub entries: u64,
    /// The stored size of the written entries, in bytes.
    pub bytes: u64,
    /// Time spent in synced writes, in total.
    pub sync_time: Duration,
    /// The duration of the longest synced write.
    pub sync_time_max: Duration,
    /// How long the synced write that is in progress has taken so far; zero without one.
    pub syncing_for: Duration,
    /// A histogram of the durations of synced writes.
    pub sync_times: DurationCounts,
    /// How often a request had to wait because the writer's queue was full.
    pub queue_full: u64,
    /// Reads that needed only the tail in memory.
    pub reads_from_tail: u64,
    /// Reads that needed RocksDB.
    pub reads_from_disk: u64,
    /// Bytes of entries in memory.
    pub tail_bytes: u64,
}

/// The live counters behind `Statistics`. Relaxed ordering is enough: no decision depends on them.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    syncs: AtomicU64,
    requests: AtomicU64,
    entries: AtomicU64,
    bytes: AtomicU64,
    sync_nanos: AtomicU64,
    sync_nanos_max: AtomicU64,
    syncing_since: Mutex<Option<Instant>>,
    sync_times: DurationHistogram,
    queue_full: AtomicU64,
    reads_from_tail: AtomicU64,
    reads_from_disk: AtomicU64,
}

impl Counters {
    pub(crate) fn syncing_since(&self, since: Option<Instant>) {
        *self.syncing_since.lock() = since;
    }

    pub(crate) fn synced(&self, requests: u64, entries: u64, bytes: u64, took: Duration) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.requests.fetch_add(requests, Ordering::Relaxed);
        self.entries.fetch_add(entries, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.sync_nanos.fetch_add(nanos, Ordering::Relaxed);
        self.sync_nanos_max.fetch_max(nanos, Ordering::Relaxed);
        self.sync_times.add(took);
    }

    pub(crate) fn queue_full(&self) {
        self.queue_full.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn read_from_tail(&self) {
        self.reads_from_tail.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn read_from_disk(&self) {
        self.reads_from_disk.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn read(&self, tail_bytes: u64) -> Statistics {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Statistics {
            syncs: get(&self.syncs),
            requests: get(&self.requests),
            entries: get(&self.entries),
            bytes: get(&self.bytes),
            sync_time: Duration::from_nanos(get(&self.sync_nanos)),
            sync_time_max: Duration::from_nanos(get(&self.sync_nanos_max)),
            syncing_for: self.syncing_since.lock().map_or(Duration::ZERO, |since| since.elapsed()),
            sync_times: self.sync_times.read(),
            queue_full: get(&self.queue_full),
            reads_from_tail: get(&self.reads_from_tail),
            reads_from_disk: get(&self.reads_from_disk),
            tail_bytes,
        }
    }
}
