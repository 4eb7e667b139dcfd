//! Limits how many password hashes are computed at once, and how many clients wait for one.
//!
//! A hash as `quartet passwd` makes it takes 20 ms of a core and 19 MiB of memory. Half of the cores may compute hashes, so that the node
//! goes on serving during an attack. When the queue is full, clients are told that the node is busy.

use std::sync::Arc;

use quartet_packet::ReasonCode;
use tokio::sync::Semaphore;

use quartet_metrics::CountGauge;
use quartet_metrics::authentication::AuthenticationMetrics;

/// The most clients that wait for each place. The last of them is checked within a few seconds, before it gives up.
const MOST_WAITING: u64 = 128;

pub(super) struct Hashing {
    places: Arc<Semaphore>,
    most_waiting: u64,
    counters: AuthenticationMetrics,
}

impl Hashing {
    pub(super) fn new(counters: AuthenticationMetrics) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get);
        let places = (cores / 2).max(1);
        let most_waiting = u64::try_from(places).unwrap_or(1).saturating_mul(MOST_WAITING);
        Self { places: Arc::new(Semaphore::new(places)), most_waiting, counters }
    }

    /// Runs the work when there is a place. It is not run if the caller has gone by then.
    ///
    /// # Errors
    /// 0x89: too many clients wait already.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReasonCode> {
        let waiting = Waiting::enter(&self.counters.hashes_waiting);
        if self.counters.hashes_waiting.get() > self.most_waiting {
            return Err(ReasonCode::ServerBusy);
        }
        let place = Arc::clone(&self.places).acquire_owned().await.map_err(|_| ReasonCode::ServerBusy)?;
        drop(waiting);
        self.counters.hashes.inc();
        let done = tokio::task::spawn_blocking(move || {
            let done = work();
            drop(place);
            done
        });
        done.await.map_err(|_| ReasonCode::ImplementationSpecificError)
    }
}

/// Counts a waiting client while it waits.
struct Waiting(CountGauge);

impl Waiting {
    fn enter(count: &CountGauge) -> Self {
        count.inc();
        Self(count.clone())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.dec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_queue_is_bounded_and_clients_may_leave_it() {
        let mut hashing = Hashing::new(AuthenticationMetrics::default());
        (hashing.places, hashing.most_waiting) = (Arc::new(Semaphore::new(0)), 2);
        let hashing = Arc::new(hashing);
        let waits = |hashing: &Arc<Hashing>| {
            let hashing = Arc::clone(hashing);
            tokio::spawn(async move { hashing.run(|| 7).await })
        };
        let (first, second) = (waits(&hashing), waits(&hashing));
        while hashing.counters.hashes_waiting.get() < 2 {
            tokio::task::yield_now().await;
        }
        assert_eq!(hashing.run(|| 7).await, Err(ReasonCode::ServerBusy));
        first.abort();
        while hashing.counters.hashes_waiting.get() > 1 {
            tokio::task::yield_now().await;
        }
        hashing.places.add_permits(1);
        assert_eq!(second.await.expect("it ends"), Ok(7));
        assert_eq!(hashing.run(|| 8).await, Ok(8));
        assert_eq!(hashing.counters.hashes_waiting.get(), 0);
    }
}
