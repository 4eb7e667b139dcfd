//! The lock on the replicated state. Waiting for it does not stall sockets or heartbeats, because a waiting thread first hands its tasks to
//! another thread.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::Applier;
use crate::long_work;

/// How long a thread simply blocks on the lock before handing its tasks to another thread. Most entries are applied within this time, so
/// the wait is cheaper than the hand-over.
const MOMENT: Duration = Duration::from_millis(1);

/// Each reader blocked on the lock occupies a thread. Once this many are blocked, further clients wait asynchronously in
/// `wait_while_crowded`.
const CROWD: usize = 8;

/// How often `wait_while_crowded` rechecks the number of blocked threads.
const AGAIN: Duration = Duration::from_millis(10);

/// The replicated state behind a mutex, with a count of the threads that wait for it.
pub(crate) struct StateLock {
    applier: Mutex<Applier>,
    waiting: AtomicUsize,
}

impl StateLock {
    pub(crate) fn new(applier: Applier) -> Self {
        Self { applier: Mutex::new(applier), waiting: AtomicUsize::new(0) }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Applier> {
        self.applier.try_lock_for(MOMENT).unwrap_or_else(|| {
            self.waiting.fetch_add(1, Ordering::Relaxed);
            let applier = long_work::run(true, || self.applier.lock());
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            applier
        })
    }

    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, Applier>> {
        self.applier.try_lock()
    }

    pub(crate) async fn wait_while_crowded(&self) {
        while self.waiting.load(Ordering::Relaxed) >= CROWD {
            tokio::time::sleep(AGAIN).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    #[test]
    fn waiting_for_the_state_lock_does_not_block_other_tasks() {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        let (state, (tell, told)) = (Arc::new(StateLock::new(Applier::new(0))), mpsc::channel());
        let (reader, _applying) = (Arc::clone(&state), state.lock());
        runtime.spawn(async move {
            tokio::spawn(async move { tell.send(()) });
            drop(reader.lock());
        });
        told.recv_timeout(Duration::from_secs(20)).expect("the other task runs");
    }
}
