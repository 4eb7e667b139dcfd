//! The lock on the replicated state. Waiting for it does not stall sockets or heartbeats, because a waiting thread first hands its tasks to
//! another thread.

use std::any::type_name;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use super::Applier;
use crate::long_work;

/// A read in steps lets `apply` run after this time. Under full load it then waits for an entry, so shorter turns would make it slow.
const TURN: Duration = Duration::from_micros(250);

/// A read that holds the state for this long is named in the debug log. `benches/looks.py` reads those lines.
const LONG_READ: Duration = Duration::from_micros(500);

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
        long_work::lock(&self.applier, Some(&self.waiting))
    }

    /// Reads the state between two entries.
    pub(crate) fn read<R, F: FnOnce(&Applier) -> R>(&self, look: F) -> R {
        let applier = self.lock();
        let begun = Instant::now();
        let found = look(&applier);
        end_read(applier, begun, type_name::<F>());
        found
    }

    /// Calls `step` until it has a result, and lets `apply` run in between.
    pub(crate) fn read_in_steps<R, F: FnMut(&Applier) -> ControlFlow<R>>(&self, mut step: F) -> R {
        loop {
            let applier = self.lock();
            let begun = Instant::now();
            let mut flow = step(&applier);
            while flow.is_continue() && begun.elapsed() < TURN {
                flow = step(&applier);
            }
            end_read(applier, begun, type_name::<F>());
            if let ControlFlow::Break(found) = flow {
                return found;
            }
        }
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

fn end_read(applier: MutexGuard<'_, Applier>, begun: Instant, reader: &str) {
    let held = begun.elapsed();
    if held < TURN {
        return;
    }
    // Without a fair unlock, the reader's next turn would get the lock again before a waiting thread has woken up.
    MutexGuard::unlock_fair(applier);
    if held >= LONG_READ {
        tracing::debug!(microseconds = held.as_micros(), reader, "a read has held the state");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    #[test]
    fn read_in_steps_lets_a_waiting_thread_in() {
        let state = StateLock::new(Applier::new(0));
        let has_entered = &std::sync::atomic::AtomicBool::new(false);
        std::thread::scope(|scope| {
            let (begin, begun) = mpsc::channel();
            let state = &state;
            scope.spawn(move || {
                begun.recv().expect("the read begins");
                let _applying = state.lock();
                has_entered.store(true, Ordering::Relaxed);
            });
            let limit = Instant::now() + Duration::from_secs(20);
            state.read_in_steps(|_| {
                begin.send(()).ok();
                let is_over = has_entered.load(Ordering::Relaxed) || Instant::now() >= limit;
                if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            assert!(Instant::now() < limit, "the read has kept the state to itself");
        });
    }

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
