//! Tests of group commit. They start the writer themselves, so that they know which requests are queued before.

use std::thread;

use bytes::Bytes;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use tempfile::TempDir;
use tokio::sync::oneshot;

use super::*;
use crate::batch::Batch;
use crate::config::Config;
use crate::identity::Identity;
use crate::log::{RaftLog, assemble};
use crate::queue::REQUEST_COST;
use crate::tail::cost;
use crate::type_config::{Entry, EntryPayload, IOFlushed, TypeConfig, Vote};

type Flushed = oneshot::Receiver<io::Result<()>>;

/// A formatted directory, and a log whose writer is not running yet.
fn idle(change: impl FnOnce(&mut Config)) -> (TempDir, RaftLog, Writer) {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity { cluster_id: 1, node_id: 1, name: "test".to_owned() };
    crate::format(dir.path(), &identity).unwrap();
    let mut config = Config::new(dir.path());
    change(&mut config);
    let mut writer = None;
    let opened = assemble(&config, |w| {
        writer = Some(w);
        Ok(None)
    });
    (dir, opened.unwrap().log, writer.unwrap())
}

fn entry(index: u64, bytes: usize) -> Entry {
    Entry {
        log_id: LogId::new_term_index(1, index),
        payload: EntryPayload::Normal(Batch(Bytes::from(vec![7; bytes]))),
    }
}

async fn append(log: &mut RaftLog, entry: Entry) -> Flushed {
    let (done, flushed) = TypeConfig::oneshot();
    log.append([entry], IOFlushed::signal(done)).await.unwrap();
    flushed
}

#[tokio::test]
async fn queued_requests_are_committed_with_a_single_sync() {
    let (_dir, mut log, writer) = idle(|_| {});
    let mut flushed = Vec::new();
    for index in 0..100 {
        flushed.push(append(&mut log, entry(index, 40)).await);
    }
    let mut reader = log.get_log_reader().await;
    let entries = reader.try_get_log_entries(0..1000).await.unwrap();
    assert_eq!(entries.len(), 100, "readable before the flush");
    assert!(flushed.iter_mut().all(|f| f.try_recv().is_err()));
    assert_eq!(log.statistics().syncs, 0);

    let counting = log.clone();
    let running = thread::spawn(move || writer.run());
    for flushed in flushed {
        flushed.await.unwrap().unwrap();
    }
    let statistics = counting.statistics();
    assert_eq!((statistics.syncs, statistics.requests, statistics.entries), (1, 100, 100));
    drop((log, counting));
    running.join().unwrap();
}

#[tokio::test]
async fn sync_delay_slows_down_appends_and_votes() {
    const DELAY: Duration = Duration::from_millis(100);
    let (_dir, mut log, writer) = idle(|config| config.sync_delay = Some(|| DELAY));
    let running = thread::spawn(move || writer.run());
    let begun = Instant::now();
    append(&mut log, entry(0, 40)).await.await.unwrap().unwrap();
    log.save_vote(&Vote::new(1, 1)).await.unwrap();
    assert!(begun.elapsed() >= 2 * DELAY);
    assert!(log.statistics().sync_time >= 2 * DELAY);
    drop(log);
    running.join().unwrap();
}

#[tokio::test]
async fn a_truncation_returns_when_it_is_on_disk() {
    let (_dir, mut log, mut writer) = idle(|_| {});
    for index in 0..10 {
        append(&mut log, entry(index, 40)).await;
    }
    let next = writer.requests.next().unwrap();
    writer.collect_and_write_group(next);
    let on_disk = |writer: &Writer| writer.shared.database.last_index(0).unwrap();
    assert_eq!(on_disk(&writer), Some(9));

    let mut truncating = log.clone();
    let mut truncated = Box::pin(truncating.truncate_after(Some(LogId::new_term_index(1, 4))));
    assert!(futures::poll!(&mut truncated).is_pending(), "the writer is held back");
    let mut reader = log.get_log_reader().await;
    assert_eq!(reader.try_get_log_entries(0..10).await.unwrap().len(), 5, "nobody reads them any more");
    assert_eq!(on_disk(&writer), Some(9));
    let next = writer.requests.next().unwrap();
    writer.collect_and_write_group(next);
    assert!(futures::poll!(&mut truncated).is_ready());
    assert_eq!(on_disk(&writer), Some(4));
    drop(truncated);
    log.truncate_after(Some(LogId::new_term_index(1, 4))).await.unwrap();
    assert!(writer.requests.next().is_none(), "there was nothing to truncate");
}

#[tokio::test]
async fn group_commit_splits_writes_at_batch_bytes() {
    let one = cost(&entry(0, 1000)) + REQUEST_COST;
    let (_dir, mut log, writer) = idle(|config| config.batch_bytes = 10 * one);
    let mut last = None;
    for index in 0..100 {
        last = Some(append(&mut log, entry(index, 1000)).await);
    }
    let running = thread::spawn(move || writer.run());
    last.unwrap().await.unwrap().unwrap();
    assert_eq!(log.statistics().syncs, 10);
    drop(log);
    running.join().unwrap();
}

#[tokio::test]
async fn a_full_queue_makes_append_wait_and_is_counted() {
    let (_dir, mut log, writer) = idle(|config| config.queue_bytes = 1 << 20);
    let first = append(&mut log, entry(0, 1 << 20)).await;
    assert_eq!(log.statistics().queue_full, 0);
    let mut second = Box::pin(append(&mut log, entry(1, 40)));
    assert!(futures::poll!(&mut second).is_pending());
    let running = thread::spawn(move || writer.run());
    let second = second.await;
    first.await.unwrap().unwrap();
    second.await.unwrap().unwrap();
    assert_eq!(log.statistics().queue_full, 1);
    drop(log);
    running.join().unwrap();
}

#[tokio::test]
async fn commit_position_is_written_only_with_its_entries_and_adds_no_sync() {
    let (dir, mut log, mut writer) = idle(|_| {});
    append(&mut log, entry(0, 40)).await;
    append(&mut log, entry(1, 40)).await;
    let committed = Some(LogId::new_term_index(1, 1));
    log.save_committed(committed).await.unwrap();
    let on_disk = |writer: &Writer| {
        let read = writer.shared.database.get(Key::Committed);
        read.unwrap().is_some()
    };
    // Write one request per batch, so that entry 0 is written while the commit position is already 1.
    writer.batch_bytes = 1;
    for expected in [false, true] {
        let next = writer.requests.next().unwrap();
        writer.collect_and_write_group(next);
        assert_eq!(on_disk(&writer), expected);
    }
    assert_eq!(log.statistics().syncs, 2);
    drop((log, writer, dir));
}

#[tokio::test]
async fn first_log_failure_is_returned_to_all_waiting_and_later_callers() {
    let (_dir, mut log, writer) = idle(|_| {});
    let mut failed = log.failed();
    let flushed = [append(&mut log, entry(0, 40)).await, append(&mut log, entry(1, 40)).await];
    let first = writer.shared.database.damaged("for the test");
    let later = writer.shared.writer_gone();
    writer.shared.fail(&first);
    writer.shared.fail(&later);
    let running = thread::spawn(move || writer.run());
    for flushed in flushed {
        let error = flushed.await.unwrap().unwrap_err();
        assert_eq!(error.to_string(), first.to_string());
    }
    failed.wait_for(|failed| failed.as_ref() == Some(&first)).await.unwrap();
    let vote = log.save_vote(&Vote::new(1, 1)).await.unwrap_err();
    assert_eq!(vote.to_string(), first.to_string());
    assert_eq!(log.next_boot().await, Err(first.clone()));
    let mut reader = log.get_log_reader().await;
    let read = reader.try_get_log_entries(0..2).await.unwrap_err();
    assert_eq!(read.to_string(), first.to_string());
    assert_eq!(log.statistics().syncs, 0, "nothing is written after a failure");
    drop((log, reader));
    running.join().unwrap();
}

#[tokio::test]
async fn writer_thread_panic_marks_the_log_as_failed() {
    let (_dir, log, writer) = idle(|_| {});
    let mut failed = log.failed();
    let guard = PanicGuard(Arc::clone(&writer.shared));
    let panicked = thread::spawn(move || {
        let _alarm = guard;
        let _writer = writer;
        panic!("for the test");
    });
    assert!(panicked.join().is_err());
    let error = failed.wait_for(Option::is_some).await.unwrap().clone();
    assert!(matches!(error, Some(Error::WriterGone { .. })), "{error:?}");
}
