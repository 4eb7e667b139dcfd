//! Limits the memory for large incomplete packets of all clients together.
//!
//! ```text
//!   header of a large packet read ──► memory reserved ──► rest read ──► complete: released
//!                                       │ none free: not read, in order of arrival
//!                                       ▼
//!                          once a second the slowest upload may be evicted, if it is slow and had its time
//! ```
//! A packet may have 10 MiB (`limits.maximum_packet_size`) and may arrive slowly, so ten thousand clients could take 100 GiB. A client with
//! a reservation can always finish, so there is no deadlock. A slow client keeps its reservation as long as no other waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Packets up to this size need no reservation: each connection may buffer as much anyway, even before CONNACK.
pub const SMALL: usize = 64 << 10;

/// The unit of reservations in bytes.
const UNIT: usize = 1 << 10;

/// No upload is evicted before it is this old, because connections start slowly.
const PATIENCE: Duration = Duration::from_secs(10);

/// Uploads of at least this speed, in bytes a second, are never evicted: 10 MiB take less than three minutes.
const FAST: u64 = 64 << 10;

/// Pause between two evictions.
const EVERY: Duration = Duration::from_secs(1);

/// The memory for large packets that are being read.
#[derive(Debug)]
pub struct Uploads {
    /// The memory that is not reserved. One permit stands for `UNIT` bytes.
    free: Arc<Semaphore>,
    total: u32,
    table: Mutex<Table>,
}

#[derive(Debug)]
struct Table {
    next: u64,
    places: BTreeMap<u64, Flow>,
    /// The time of the last eviction.
    last: Instant,
}

/// The progress of an upload.
#[derive(Debug)]
struct Flow {
    since: Instant,
    bytes: usize,
    told: Arc<Notify>,
}

impl Flow {
    /// The upload's speed in bytes a second, if it is slow and old enough to be evicted.
    fn slowness(&self, now: Instant) -> Option<u64> {
        let age = now.saturating_duration_since(self.since);
        let pace = u64::try_from(self.bytes).unwrap_or(u64::MAX) / age.as_secs().max(1);
        (age >= PATIENCE && pace < FAST).then_some(pace)
    }
}

/// The reservation of one packet, until it is complete or its connection ends.
#[derive(Debug)]
pub struct Upload {
    all: Arc<Uploads>,
    number: u64,
    told: Arc<Notify>,
    _place: OwnedSemaphorePermit,
}

impl Uploads {
    /// Creates a pool in which at most `bytes` bytes can be reserved at once.
    pub(crate) fn new(bytes: u64) -> Self {
        let units = usize::try_from(bytes).unwrap_or(usize::MAX) / UNIT;
        let total = u32::try_from(units.clamp(1, Semaphore::MAX_PERMITS)).unwrap_or(u32::MAX);
        let free = Arc::new(Semaphore::new(usize::try_from(total).unwrap_or(usize::MAX)));
        let table = Table { next: 0, places: BTreeMap::new(), last: Instant::now() };
        Self { free, total, table: Mutex::new(table) }
    }

    /// Waits until `bytes` can be reserved for a packet. A packet larger than the pool reserves the whole pool.
    pub async fn enter(self: Arc<Self>, bytes: usize) -> Upload {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX).min(self.total);
        let place = Arc::clone(&self.free).acquire_many_owned(units);
        tokio::pin!(place);
        let place = loop {
            tokio::select! {
                biased;
                place = &mut place => match place {
                    Ok(place) => break place,
                    // The semaphore is never closed.
                    Err(_) => std::future::pending().await,
                },
                () = tokio::time::sleep(EVERY) => self.evict_slowest(Instant::now()),
            }
        };
        let told = Arc::new(Notify::new());
        let mut table = self.table.lock();
        let number = table.next;
        table.next += 1;
        table.places.insert(number, Flow { since: Instant::now(), bytes: 0, told: Arc::clone(&told) });
        drop(table);
        Upload { all: self, number, told, _place: place }
    }

    /// Evicts the slowest upload, since others wait.
    fn evict_slowest(&self, now: Instant) {
        let mut table = self.table.lock();
        if now.saturating_duration_since(table.last) < EVERY {
            return;
        }
        let slow = table.places.iter().filter_map(|(number, flow)| Some((flow.slowness(now)?, *number)));
        if let Some((_, number)) = slow.min()
            && let Some(flow) = table.places.remove(&number)
        {
            table.last = now;
            flow.told.notify_one();
        }
    }
}

impl Upload {
    /// Updates the number of bytes that have arrived.
    pub fn has(&self, bytes: usize) {
        if let Some(flow) = self.all.table.lock().places.get_mut(&self.number) {
            flow.bytes = bytes;
        }
    }

    /// Waits until this upload is evicted.
    pub async fn evicted(&self) {
        self.told.notified().await;
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.all.table.lock().places.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn upload_waits_until_earlier_reservations_are_released() {
        let uploads = Arc::new(Uploads::new(20 << 20));
        let first = Arc::clone(&uploads).enter(10 << 20).await;
        let second = Arc::clone(&uploads).enter(10 << 20).await;
        let third = Arc::clone(&uploads).enter(1 << 20);
        tokio::pin!(third);
        assert!(third.as_mut().now_or_never().is_none(), "20 MiB are all there is");
        drop(first);
        drop(third.await);
        let all = Arc::clone(&uploads).enter(usize::MAX);
        assert!(all.now_or_never().is_none(), "the second one is there");
        drop(second);
        drop(Arc::clone(&uploads).enter(usize::MAX).await);
    }

    fn goes(upload: &Upload) -> bool {
        upload.evicted().now_or_never().is_some()
    }

    #[tokio::test]
    async fn the_slowest_upload_is_evicted_if_others_wait() {
        let uploads = Arc::new(Uploads::new(30 << 20));
        let mut places = Vec::new();
        // Start two slow uploads and one fast one.
        for bytes in [200_000, 100_000, 9 << 20] {
            let place = Arc::clone(&uploads).enter(10 << 20).await;
            place.has(bytes);
            places.push(place);
        }
        assert!(!places.iter().any(goes), "nobody waits");
        let later = Instant::now() + Duration::from_secs(100);
        uploads.evict_slowest(later);
        uploads.evict_slowest(later + EVERY / 2);
        assert_eq!(places.iter().map(goes).collect::<Vec<_>>(), [false, true, false], "one at a time");
        drop(places.remove(1));
        drop(Arc::clone(&uploads).enter(10 << 20).await);
    }

    #[tokio::test]
    async fn new_and_fast_uploads_are_not_evicted() {
        let uploads = Arc::new(Uploads::new(10 << 20));
        let place = Arc::clone(&uploads).enter(10 << 20).await;
        let begun = Instant::now();
        uploads.evict_slowest(begun + PATIENCE / 2);
        assert!(!goes(&place), "it has just begun");
        place.has(9 << 20);
        uploads.evict_slowest(begun + PATIENCE * 2);
        assert!(!goes(&place), "it is fast");
        place.has(1 << 10);
        uploads.evict_slowest(begun + PATIENCE * 2);
        assert!(goes(&place), "it is slow");
    }
}
