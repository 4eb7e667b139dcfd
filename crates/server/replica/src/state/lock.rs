//! The lock of the state. A thread that serves sockets or heartbeats never waits for it: another thread takes over its tasks first.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::Applier;
use crate::long_work;

/// Most entries are applied within this time. Such a wait costs less than handing over the tasks.
const MOMENT: Duration = Duration::from_millis(1);

/// Each reader that waits has a thread. From so many on, new clients wait without one.
const CROWD: usize = 8;

/// How often these look again.
const AGAIN: Duration = Duration::from_millis(10);

/// The state behind its lock.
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
    fn other_tasks_run_while_one_waits_for_the_state() {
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
