//! Limits how many password hashes are computed at once, and how many clients wait for one.
//!
//! A hash with the parameters of `quartet passwd` takes 20 ms of CPU time and 19 MiB of memory. All hashes together have an eighth of
//! `limits.memory_mark` and half of the cores, so that the node keeps serving during an attack. When the queue is full, clients are told that
//! the node is busy.

use std::sync::Arc;

use quartet_edge::limits::memory::mark_or_usual;
use quartet_edge::system::usable_cores;
use quartet_host::thread::spawn_blocking;
use quartet_packet::ReasonCode;
use tokio::sync::Semaphore;

use super::password_hash::USUAL_MEMORY;
use quartet_metrics::CountGauge;
use quartet_metrics::authentication::AuthenticationMetrics;

/// Maximum number of waiting clients per hashing slot. The last in line is checked within a few seconds, before it gives up.
const MOST_WAITING: u64 = 128;

/// Hashes may use `1 / SHARE` of the memory mark. By default a third of the mark lies between it and the process's limit, so they fit even
/// in a node that has reached it.
const SHARE: u64 = 8;

pub(super) struct Hashing {
    /// Each place stands for a core, and for `place_bytes` of memory. A larger hash takes several.
    places: Arc<Semaphore>,
    all_places: u32,
    place_bytes: u64,
    /// A hash that needs more memory could end the process, even alone.
    pub(super) largest: u64,
    most_waiting: u64,
    counters: AuthenticationMetrics,
}

/// The most memory that one hash may take under this memory mark.
pub(super) fn largest_hash(mark: u64) -> u64 {
    (mark / 3).max(USUAL_MEMORY)
}

impl Hashing {
    pub(super) fn new(memory_mark: Option<u64>, counters: AuthenticationMetrics) -> Self {
        Self::within(mark_or_usual(memory_mark), usable_cores(), counters)
    }

    fn within(mark: u64, cores: usize, counters: AuthenticationMetrics) -> Self {
        let room = mark / SHARE;
        let by_memory = u16::try_from(room / USUAL_MEMORY).unwrap_or(u16::MAX);
        let places = u16::try_from(cores / 2).unwrap_or(u16::MAX).min(by_memory).max(1);
        Self {
            places: Arc::new(Semaphore::new(places.into())),
            all_places: places.into(),
            place_bytes: (room / u64::from(places)).max(USUAL_MEMORY),
            largest: largest_hash(mark),
            most_waiting: u64::from(places) * MOST_WAITING,
            counters,
        }
    }

    /// How many places a hash with this much memory takes. One that is larger than all together runs alone.
    fn places_for(&self, memory: u64) -> u32 {
        u32::try_from(memory.div_ceil(self.place_bytes)).unwrap_or(u32::MAX).clamp(1, self.all_places)
    }

    /// Runs `work`, which takes `memory` bytes, on a blocking thread once there is room. It does not run if the future is dropped before.
    ///
    /// # Errors
    /// Returns 0x89 (Server busy) if too many clients are already waiting, and 0x83 if this node has too little memory for the hash.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        memory: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReasonCode> {
        if memory > self.largest {
            tracing::warn!(
                "a password is not checked: its hash takes {} MiB, more than a third of limits.memory_mark; set the password again, or give \
                 the node more memory",
                memory >> 20
            );
            return Err(ReasonCode::ImplementationSpecificError);
        }
        let waiting = Waiting::enter(&self.counters.hashes_waiting);
        if self.counters.hashes_waiting.get() > self.most_waiting {
            return Err(ReasonCode::ServerBusy);
        }
        let place = Arc::clone(&self.places)
            .acquire_many_owned(self.places_for(memory))
            .await
            .map_err(|_| ReasonCode::ServerBusy)?;
        drop(waiting);
        self.counters.hashes.inc();
        let done = spawn_blocking(move || {
            let done = work();
            drop(place);
            done
        });
        done.await.map_err(|_| ReasonCode::ImplementationSpecificError)
    }
}

/// A guard that counts one client in the gauge of waiting clients until it is dropped.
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

    const MIB: u64 = 1 << 20;

    #[test]
    fn memory_mark_bounds_the_hashes_on_any_number_of_cores() {
        for (mark, cores, at_once) in
            [(768, 128, 5), (384, 128, 2), (64, 128, 1), (768, 4, 2), (1 << 20, 128, 64)]
        {
            let hashing = Hashing::within(mark * MIB, cores, AuthenticationMetrics::default());
            assert_eq!(
                hashing.all_places / hashing.places_for(USUAL_MEMORY),
                at_once,
                "{mark} MiB, {cores} cores"
            );
            for memory in [USUAL_MEMORY, 64 * MIB, 256 * MIB] {
                let at_once = u64::from(hashing.all_places / hashing.places_for(memory));
                assert!(at_once == 1 || at_once * memory <= mark * MIB / SHARE, "{mark} MiB, {cores} cores");
            }
        }
    }

    #[tokio::test]
    async fn hash_that_could_end_the_process_is_not_computed() {
        let hashing = Hashing::within(384 * MIB, 2, AuthenticationMetrics::default());
        assert_eq!(hashing.run(128 * MIB, || 7).await, Ok(7));
        assert_eq!(hashing.run(256 * MIB, || 7).await, Err(ReasonCode::ImplementationSpecificError));
    }

    #[tokio::test]
    async fn full_hash_queue_rejects_clients_and_cancelled_waiters_leave_it() {
        let mut hashing = Hashing::new(None, AuthenticationMetrics::default());
        (hashing.places, hashing.most_waiting) = (Arc::new(Semaphore::new(0)), 2);
        let hashing = Arc::new(hashing);
        let waits = |hashing: &Arc<Hashing>| {
            let hashing = Arc::clone(hashing);
            tokio::spawn(async move { hashing.run(0, || 7).await })
        };
        let (first, second) = (waits(&hashing), waits(&hashing));
        while hashing.counters.hashes_waiting.get() < 2 {
            tokio::task::yield_now().await;
        }
        assert_eq!(hashing.run(0, || 7).await, Err(ReasonCode::ServerBusy));
        first.abort();
        while hashing.counters.hashes_waiting.get() > 1 {
            tokio::task::yield_now().await;
        }
        hashing.places.add_permits(1);
        assert_eq!(second.await.expect("it ends"), Ok(7));
        assert_eq!(hashing.run(0, || 8).await, Ok(8));
        assert_eq!(hashing.counters.hashes_waiting.get(), 0);
    }
}
