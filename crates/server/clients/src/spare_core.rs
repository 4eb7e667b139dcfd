//! [`SpareCore`]: lends Raft's core to the clients, while they need it and Raft does not.
//!
//! The clients have one thread less than the cores. One more for good would take the processor from Raft, and make log entries smaller, so
//! that QoS 1 and 2 would lose more than QoS 0 gains. Instead, one connection in each few moves to a further thread, and back.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quartet_host::Runtime;
use tokio::runtime::Handle;

/// The load is measured over periods of at least this length.
const PERIOD: Duration = Duration::from_millis(100);

/// The core is lent while the clients' threads work for this share of their time, and Raft for less than that one.
const BUSY: f64 = 0.75;
const IDLE: f64 = 0.15;

/// Spawns the tasks of connections, and moves some between the clients' runtime and a thread of its own.
pub(crate) struct SpareCore {
    home: Handle,
    cores: usize,
    raft_time: Box<dyn Fn() -> Duration + Send + Sync>,
    /// Started when it is first needed. `None` if that has failed.
    spare: OnceLock<Option<Runtime>>,
    is_lent: AtomicBool,
    period_began: Mutex<Times>,
}

/// How long the threads have worked until a moment.
#[derive(Clone, Copy)]
struct Times {
    at: Instant,
    clients: Duration,
    raft: Duration,
}

impl Times {
    fn call_for_spare_core(self, before: Self, client_threads: usize) -> bool {
        let period = self.at - before.at;
        self.clients.saturating_sub(before.clients) >= period.mul_f64(BUSY * client_threads as f64)
            && self.raft.saturating_sub(before.raft) < period.mul_f64(IDLE)
    }
}

impl SpareCore {
    /// `home` is the clients' runtime. `raft_time` tells how long Raft has worked so far.
    pub(crate) fn new(
        home: Handle,
        cores: usize,
        raft_time: impl Fn() -> Duration + Send + Sync + 'static,
    ) -> Arc<Self> {
        let times = Times { at: Instant::now(), clients: busy_time(&home), raft: raft_time() };
        Arc::new(Self {
            home,
            cores,
            raft_time: Box::new(raft_time),
            spare: OnceLock::new(),
            is_lent: AtomicBool::new(false),
            period_began: Mutex::new(times),
        })
    }

    /// Spawns the task of the connection with this serial number.
    pub(crate) fn spawn_connection(
        self: &Arc<Self>,
        serial: u64,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let has_spare = self.home.metrics().num_workers() < self.cores;
        if has_spare && serial.is_multiple_of(self.cores as u64) {
            Arc::clone(self).spawn_movable(Box::pin(task), false);
        } else {
            self.home.spawn(task);
        }
    }

    fn spawn_movable(self: Arc<Self>, mut task: BoxFuture<'static, ()>, is_on_spare: bool) {
        let runtime = self.spare_runtime().filter(|_| is_on_spare).unwrap_or(&self.home).clone();
        runtime.spawn(async move {
            // The new task polls at once, which gives all that the connection waits for the new waker.
            let must_move = poll_fn(|context| {
                if task.as_mut().poll(context).is_ready() {
                    return Poll::Ready(false);
                }
                self.end_period_if_due();
                if self.is_lent.load(Ordering::Relaxed) == is_on_spare {
                    Poll::Pending
                } else {
                    Poll::Ready(true)
                }
            });
            if must_move.await {
                self.spawn_movable(task, !is_on_spare);
            }
        });
    }

    fn spare_runtime(&self) -> Option<&Handle> {
        self.spare.get()?.as_ref().map(Runtime::handle)
    }

    /// Decides for the next period. The connections call this, so that an idle node needs no timer.
    fn end_period_if_due(&self) {
        let at = Instant::now();
        let Some(mut began) = self.period_began.try_lock().filter(|began| at >= began.at + PERIOD) else {
            return;
        };
        let clients = busy_time(&self.home) + self.spare_runtime().map_or(Duration::ZERO, busy_time);
        let times = Times { at, clients, raft: (self.raft_time)() };
        let is_lent = times.call_for_spare_core(*began, self.home.metrics().num_workers())
            && self.spare.get_or_init(start_spare_thread).is_some();
        self.is_lent.store(is_lent, Ordering::Relaxed);
        *began = times;
    }
}

fn start_spare_thread() -> Option<Runtime> {
    let started = Runtime::start("clients-spare", 1);
    started.inspect_err(|error| tracing::warn!("the clients get no further thread: {error}")).ok()
}

/// How long the threads of a runtime have worked so far.
pub(crate) fn busy_time(runtime: &Handle) -> Duration {
    let metrics = runtime.metrics();
    (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).sum()
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::*;

    #[test]
    fn core_is_lent_only_to_busy_clients_beside_an_idle_raft() {
        let before = Times { at: Instant::now(), clients: PERIOD, raft: PERIOD };
        let is_lent = |clients, raft, threads| {
            let (clients, raft) = (PERIOD.mul_f64(1.0 + clients), PERIOD.mul_f64(1.0 + raft));
            Times { at: before.at + PERIOD, clients, raft }.call_for_spare_core(before, threads)
        };
        assert!(is_lent(0.9, 0.0, 1) && is_lent(2.7, 0.1, 3));
        assert!(!is_lent(0.5, 0.0, 1) && !is_lent(0.9, 0.0, 3) && !is_lent(1.0, 0.3, 1));
    }

    #[test]
    fn busy_connection_moves_to_the_spare_thread_and_back_when_raft_works() {
        let home = Runtime::start("home", 1).expect("a runtime");
        let is_raft_busy = Arc::new(AtomicBool::new(false));
        let (start, is_busy) = (Instant::now(), Arc::clone(&is_raft_busy));
        let raft_time =
            move || if is_busy.load(Ordering::Relaxed) { start.elapsed() } else { Duration::ZERO };
        let core = SpareCore::new(home.handle().clone(), 2, raft_time);
        let (report, mut thread) = watch::channel(String::new());
        core.spawn_connection(2, async move {
            while report.send(std::thread::current().name().unwrap_or_default().to_owned()).is_ok() {
                std::thread::sleep(PERIOD / 10);
                // A timer, whose waker has to follow the task.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
        let mut is_soon_on = |name: &str| {
            let found = async {
                tokio::time::timeout(600 * PERIOD, thread.wait_for(|now| now == name)).await.is_ok()
            };
            home.handle().block_on(found)
        };
        assert!(is_soon_on("clients-spare"));
        is_raft_busy.store(true, Ordering::Relaxed);
        assert!(is_soon_on("home"));
    }
}
