//! Keeps long work from delaying heartbeats, which share its thread.
//!
//! Before work that may take long, another thread takes over all other tasks. That costs a wake-up, so short work does without it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quartet_codec::batch::BatchReader;
use quartet_host::thread::block_in_place;

/// Work with more deliveries than this counts as long. This many take some tens of milliseconds, far below the heartbeat interval.
const DELIVERIES: u64 = 100_000;

/// Work on more bytes than this counts as long. Parsing an ACL of this size takes some tens of milliseconds.
const BYTES: u64 = 256 << 10;

/// The byte limit for short work if a batch has only PUBLISH handshakes. Payloads are only copied and hashed, which takes some milliseconds
/// at this size.
const PAYLOAD_BYTES: u64 = 4 << 20;

/// A task that has had the thread for this long lets the others run.
const TURN: Duration = Duration::from_millis(5);

/// How long a thread simply blocks on a lock before it hands its tasks to another thread. Most entries are applied within this time, so the
/// wait is cheaper than the hand-over.
const SHORT_WAIT: Duration = Duration::from_millis(1);

/// Subscription counts from the broker's state, used to estimate how long a command may take.
#[derive(Clone, Copy)]
pub(crate) struct SubscriptionCounts {
    pub(crate) all: u64,
    /// No message has more receivers than this.
    pub(crate) reach: u64,
}

/// Whether processing this many commands or messages, of `bytes` in total, may take long. In a very large state any command may, because a
/// table may have to grow.
pub(crate) fn may_be_long(messages: u64, bytes: u64, subscriptions: SubscriptionCounts) -> bool {
    bytes > BYTES || messages.saturating_mul(subscriptions.reach).max(subscriptions.all) > DELIVERIES
}

/// Whether applying an entry's batch may take long. A malformed batch is reported later, when it is applied.
pub(crate) fn batch_may_be_long(batch: &Bytes, subscriptions: SubscriptionCounts) -> bool {
    let reader = || BatchReader::new(batch.clone());
    let (commands, bytes) = (reader().map_or(1, BatchReader::count_commands), batch.len() as u64);
    // Batches of only PUBLISH handshakes get higher limits: they grow no large table, and their payloads are not parsed. With many clients,
    // nearly all entries are of this kind.
    let is_light = || {
        bytes <= PAYLOAD_BYTES
            && commands.saturating_mul(subscriptions.reach) <= DELIVERIES
            && reader().is_ok_and(BatchReader::has_only_publishes_and_acks)
    };
    may_be_long(commands, bytes, subscriptions) && !is_light()
}

/// Does `work` on this thread. If it `is_long`, the other tasks continue on another one.
pub(crate) fn run<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long { block_in_place(work) } else { work() }
}

/// Locks `mutex`. If its holder does long work, this thread's other tasks go on in another thread meanwhile. `blocked` counts the threads
/// that wait like that.
pub(crate) fn lock<'a, T>(mutex: &'a Mutex<T>, blocked: Option<&AtomicUsize>) -> MutexGuard<'a, T> {
    if let Some(guard) = mutex.try_lock_for(SHORT_WAIT) {
        return guard;
    }
    if let Some(blocked) = blocked {
        blocked.fetch_add(1, Ordering::Relaxed);
    }
    let guard = block_in_place(|| mutex.lock());
    if let Some(blocked) = blocked {
        blocked.fetch_sub(1, Ordering::Relaxed);
    }
    guard
}

/// How long a task has worked since it last yielded. Many short steps in a row delay other tasks as much as one long step.
#[derive(Default)]
pub(crate) struct Turn(Duration);

impl Turn {
    /// Adds the work since `begun`, and lets the other tasks run if the turn is over.
    pub(crate) async fn worked_since(&mut self, begun: Instant) {
        self.0 += begun.elapsed();
        if self.0 >= TURN {
            self.0 = Duration::ZERO;
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_wide_fan_out() {
        let applying = tokio::spawn(async {
            let (heartbeat, heard) = std::sync::mpsc::channel();
            tokio::spawn(async move { heartbeat.send(()) });
            run(may_be_long(20, 100, SubscriptionCounts { all: 50_000, reach: 50_000 }), || {
                heard.recv_timeout(Duration::from_secs(20))
            })
        });
        assert_eq!(applying.await.unwrap(), Ok(()));
    }

    #[test]
    fn many_small_commands_count_as_short_work_but_one_huge_command_as_long() {
        let fleet = SubscriptionCounts { all: 50_000, reach: 3 };
        assert!(!may_be_long(4000, 100_000, fleet));
        assert!(may_be_long(1, 1 << 20, fleet));
    }
}
