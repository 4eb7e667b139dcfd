//! Group commit: one thread writes all queued requests in one batch with one sync.
//!
//! ```text
//!   append ─┐                      ┌───────────── writer thread ─────────────┐
//!   vote ───┤  bounded queue       │ all queued requests →  one WriteBatch   │
//!   truncate┼─────────────────────►│ write + sync        →  durable mark     │──► callbacks, in order
//!   purge ──┤                      │ error               →  permanent failure│
//!   put ────┘                      └─────────────────────────────────────────┘
//! ```
//!
//! Log and vote share one queue, so they are written in the order of Raft's calls: a vote must be on disk before an entry of its term.
//! There is no timer: the next batch collects while a sync runs.
//!
//! The commit position is not queued. It is written with the next batch, because losing it only means a longer wait for the leader after
//! a restart.
//!
//! A failed write or sync is final. The kernel may have dropped the pages that it could not write, so a second successful fsync proves
//! nothing. All waiting and later calls get the same error, and the process has to stop.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use quartet_host::thread::sleep;
use rocksdb::WriteBatch;

use crate::chain::WriteChain;
use crate::codec::{
    encode_entry, encode_entry_in_file, encode_log_id, encode_number, encode_vote, encoded_entry_len,
};
use crate::config::Config;
use crate::directory::explain;
use crate::erasure::empty_unused_files;
use crate::error::Error;
use crate::keys::{Key, LOG, META};
use crate::mark::DurableMark;
use crate::payloads::PayloadWriter;
use crate::poisoned::Poisoned;
use crate::queue::{Completion, LogWrite, Request, Requests};
use crate::quiet::{QUIET_BYTES, QuietPeriods};
use crate::shared::Shared;
use crate::slow_syncs::{SlowSyncReport, SlowSyncs};
use crate::type_config::{Entry, EntryPayload, LogId};
use crate::write_load::WriteLoad;

/// A payload of at least this many bytes is stored in a file outside RocksDB. That costs a second sync, but saves more in copies and
/// writes.
const LARGE: usize = 256 << 10;

/// The same limit under a heavy load, when the second sync is worth the bytes that it saves. A smaller payload would save less than the
/// page that this sync writes.
const LARGE_UNDER_LOAD: usize = 8 << 10;

/// Bytes that a write batch needs beside the entries of a request. A batch that has to grow copies its entries again.
const KEYS_AND_MARKS: usize = 512;

/// The thread that writes the log.
pub(crate) struct Writer {
    shared: Arc<Shared>,
    requests: Requests,
    mark: DurableMark,
    chain: WriteChain,
    payloads: PayloadWriter,
    /// The sequence number of the last write.
    number: u64,
    /// The index of the last entry that was written.
    last: Option<u64>,
    /// The commit position that was last written.
    committed: Option<LogId>,
    /// The entries below this index are deleted.
    purged: u64,
    batch_bytes: usize,
    sync_delay: Option<fn() -> Duration>,
    slow: SlowSyncs,
    quiet: QuietPeriods,
    load: WriteLoad,
    scratch: Vec<u8>,
}

/// Totals for one write batch: its entries, their bytes, and the number of its last append request.
#[derive(Default)]
struct Tally {
    entries: u64,
    bytes: u64,
    request: Option<u64>,
}

impl Writer {
    /// Creates the writer. `number` is the sequence number of the last write on disk.
    pub(crate) fn new(
        shared: Arc<Shared>,
        requests: Requests,
        mark: DurableMark,
        chain: WriteChain,
        payloads: PayloadWriter,
        number: u64,
        config: &Config,
    ) -> Self {
        let tail = shared.tail.read();
        let last = tail.last().map(|last| last.index);
        let purged = tail.purged().map_or(0, |purged| purged.index.saturating_add(1));
        drop(tail);
        let committed = *shared.committed.lock();
        Self {
            shared,
            requests,
            mark,
            chain,
            payloads,
            number,
            last,
            committed,
            purged,
            batch_bytes: config.batch_bytes,
            sync_delay: config.sync_delay,
            slow: SlowSyncs::default(),
            quiet: QuietPeriods::new(Instant::now()),
            load: WriteLoad::new(Instant::now()),
            scratch: Vec::new(),
        }
    }

    #[cfg(test)]
    pub(crate) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Writes requests until all senders of the queue are dropped and the queue is empty.
    pub(crate) fn run(mut self) {
        let panic_guard = PanicGuard(Arc::clone(&self.shared));
        while let Some(first) = self.requests.wait() {
            // A frozen file system blocks any write, not only the sync.
            self.shared.counters.syncing_since(Some(Instant::now()));
            self.collect_and_write_group(first);
            self.shared.counters.syncing_since(None);
        }
        self.flush_before_exit();
        drop(panic_guard);
    }

    /// Writes one group: `first` and the requests queued behind it, up to the maximum size of a batch.
    fn collect_and_write_group(&mut self, first: Request) {
        let mut size = first.size();
        let mut group = vec![first];
        while size < self.batch_bytes {
            let Some(next) = self.requests.next() else {
                break;
            };
            size += next.size();
            group.push(next);
        }
        self.load.add(Instant::now(), size);
        let purged_before = self.purged;
        let outcome = match self.shared.failure() {
            Some(error) => Err(error),
            None => self.write_or_mark_log_failed(&group),
        };
        for Request { work, done, .. } in group {
            if outcome.is_ok()
                && let LogWrite::Vote(vote) = work
            {
                *self.shared.vote.write() = Some(vote);
            }
            match done {
                Completion::Ignored => {}
                Completion::Flushed(callback) => {
                    callback.io_completed(outcome.clone().map_err(Into::into));
                }
                Completion::Waiter(waiter) => {
                    // An error means that the caller has stopped waiting.
                    waiter.send(outcome.clone()).ok();
                }
            }
        }
        if self.purged > purged_before {
            self.shared.database.flush_behind_purge();
        }
        if self.quiet.wrote(Instant::now(), size) {
            self.shared.tail.write().shrink_to(QUIET_BYTES / 4);
            self.payloads.delete_spares();
            // The flush also frees a write-ahead log file for reuse, and a reused file syncs faster.
            self.shared.database.flush_from(QUIET_BYTES);
        }
    }

    fn write_or_mark_log_failed(&mut self, group: &[Request]) -> Result<(), Error> {
        self.write_requests(group).inspect_err(|error| self.shared.fail(error))
    }

    fn write_requests(&mut self, group: &[Request]) -> Result<(), Error> {
        let bytes: usize = group.iter().map(|request| request.size().min(LARGE) + KEYS_AND_MARKS).sum();
        let mut batch = WriteBatch::with_capacity_bytes(bytes);
        let mut tally = Tally::default();
        let purged_before = self.purged;
        for request in group {
            self.add_to_batch(&mut batch, &request.work, &mut tally)
                .map_err(|error| self.explain_payload_error(&error))?;
        }
        self.add_commit_position(&mut batch);
        let mut unneeded_files = None;
        if self.purged > purged_before {
            unneeded_files = Some(self.payloads.forget_below(&self.shared.database, &mut batch, self.purged));
        }
        self.write_and_sync(batch, u64::try_from(group.len()).unwrap_or(u64::MAX), &tally)?;
        // A file may go only when the purge of its entries is on disk.
        if let Some(numbers) = &unneeded_files {
            self.payloads.release(&self.shared.database, numbers);
        }
        Ok(())
    }

    fn explain_payload_error(&self, error: &io::Error) -> Error {
        explain(self.shared.database.dir(), "writing the log", error)
    }

    fn belongs_in_a_file(&self, payload_bytes: usize) -> bool {
        let limit = if self.load.is_heavy() { LARGE_UNDER_LOAD } else { LARGE };
        payload_bytes >= limit && self.shared.uses_payload_files.load(Ordering::Relaxed)
    }

    fn add_entry(&mut self, batch: &mut WriteBatch, entry: &Entry) -> io::Result<()> {
        let database = &self.shared.database;
        let index = entry.log_id.index;
        self.scratch.clear();
        match &entry.payload {
            EntryPayload::Normal(large) if self.belongs_in_a_file(large.len()) => {
                let place = self.payloads.append(database, batch, index, &large.0)?;
                encode_entry_in_file(&entry.log_id, place, &mut self.scratch);
            }
            _ => encode_entry(entry, &mut self.scratch),
        }
        batch.put_cf(database.family(LOG), Key::Entry(index).bytes(), &self.scratch);
        self.last = Some(index);
        Ok(())
    }

    fn add_to_batch(&mut self, batch: &mut WriteBatch, work: &LogWrite, tally: &mut Tally) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let database = &shared.database;
        let log = database.family(LOG);
        let meta = database.family(META);
        match work {
            LogWrite::Append { entries, request } => {
                for entry in entries {
                    self.add_entry(batch, entry)?;
                    tally.bytes += u64::try_from(encoded_entry_len(entry)).unwrap_or(0);
                    tally.entries += 1;
                }
                tally.request = Some(*request);
            }
            LogWrite::Truncate(range) => {
                batch.delete_range_cf(log, Key::Entry(range.start).bytes(), Key::Entry(range.end).bytes());
                self.last = range.start.checked_sub(1);
            }
            LogWrite::Purge(upto) => {
                let end = upto.index.saturating_add(1);
                batch.delete_range_cf(log, Key::Entry(self.purged).bytes(), Key::Entry(end).bytes());
                let poisoned = |index| Key::Poisoned(Poisoned { index, position: 0 });
                batch.delete_range_cf(meta, poisoned(0).bytes(), poisoned(end).bytes());
                self.scratch.clear();
                encode_log_id(upto, &mut self.scratch);
                batch.put_cf(meta, Key::Purged.bytes(), &self.scratch);
                self.purged = end;
                self.last = self.last.max(Some(upto.index));
            }
            LogWrite::Vote(vote) => {
                self.scratch.clear();
                encode_vote(vote, &mut self.scratch);
                batch.put_cf(meta, Key::Vote.bytes(), &self.scratch);
            }
            LogWrite::Put { key, value } => {
                batch.put_cf(database.family(key.family()), key.bytes(), value);
            }
            LogWrite::Seal(last) => {
                last.store(self.payloads.seal()?.max(self.last.unwrap_or(0)), Ordering::Release)
            }
            LogWrite::EmptyUnusedFiles(unerased) => empty_unused_files(database, unerased),
        }
        Ok(())
    }

    /// Adds the commit position to `batch` if it has changed, unless it is past the last written entry: a restart would then look for
    /// missing entries.
    fn add_commit_position(&mut self, batch: &mut WriteBatch) {
        let latest = *self.shared.committed.lock();
        if latest == self.committed || latest.map(|id| id.index) > self.last {
            return;
        }
        let meta = self.shared.database.family(META);
        match latest {
            Some(log_id) => {
                self.scratch.clear();
                encode_log_id(&log_id, &mut self.scratch);
                batch.put_cf(meta, Key::Committed.bytes(), &self.scratch);
            }
            None => batch.delete_cf(meta, Key::Committed.bytes()),
        }
        self.committed = latest;
    }

    fn write_and_sync(&mut self, mut batch: WriteBatch, requests: u64, tally: &Tally) -> Result<(), Error> {
        self.number += 1;
        let database = &self.shared.database;
        let number = encode_number(self.number);
        batch.put_cf(database.family(META), Key::Write.bytes(), number);
        self.chain.extend(database, &mut batch, self.number);

        let begun = Instant::now();
        if let Some(delay) = self.sync_delay {
            // Sleep before the write: data that a slow disk has not written yet may be lost in a power cut.
            sleep(delay());
        }
        self.payloads.sync().map_err(|error| self.explain_payload_error(&error))?;
        database.write(batch)?;
        let took = begun.elapsed();
        self.mark.advance(self.number).map_err(|e| explain(database.dir(), "marking the log durable", &e))?;

        let Tally { entries, bytes, request } = *tally;
        self.shared.counters.synced(requests, entries, bytes, took);
        if let Some(request) = request {
            self.shared.tail.write().flushed(request);
        }
        if let Some(SlowSyncReport { syncs, longest }) = self.slow.ended(Instant::now(), took) {
            let longest_ms = longest.as_millis();
            tracing::warn!(
                syncs,
                longest_ms,
                "slow syncs of the raft log: clients wait longer for acknowledgements"
            );
        }
        Ok(())
    }

    /// Writes the latest commit position and flushes the memtables, so that the next start has nothing to replay.
    fn flush_before_exit(&mut self) {
        self.payloads.delete_spares();
        let pending = *self.shared.committed.lock() != self.committed;
        if pending && self.shared.failure().is_none() {
            // An error can be ignored here, because `write_or_mark_log_failed` has already recorded and logged it.
            self.write_or_mark_log_failed(&[]).ok();
        }
        if self.shared.failure().is_none() {
            self.shared.database.flush(true);
        }
    }
}

/// Makes the log fail if the writer panics: otherwise callers would wait for ever.
struct PanicGuard(Arc<Shared>);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.fail(&self.0.writer_gone());
        }
    }
}

#[cfg(test)]
mod tests;
