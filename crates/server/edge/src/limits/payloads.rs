//! Accounts for the payload bytes that connections hold in a node's memory. Together they may use three eighths of `limits.memory_mark`.
//!
//! ```text
//!   uploads    large packets that are being read           a quarter of the mark at most      then they are not read (`uploads.rs`)
//!   QoS 0      messages that exist nowhere else            an eighth at most                  then they are dropped
//!   links      large messages of their batches             each link has its own bound
//!   readers    stored messages on their way to sockets     the rest: an eighth to a quarter   then they wait on disk
//! ```
//! A reader is a connection that loads stored messages to send them. It reserves memory before it loads, and gets at most half of what is
//! free. So the largest request waits, and smaller messages overtake it. The more readers hold memory, the less each may read ahead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The size in bytes from which a message may have to wait for a memory reservation. Each connection can always hold one smaller message.
pub const LARGE: usize = 32 << 10;

/// The minimum and maximum bytes that a connection loads ahead of writing to its socket: a few dozen small messages, and enough to keep a
/// fast client busy.
const AHEAD: [usize; 2] = [4 << 10, 4 << 20];

/// The reason why payload bytes are held in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A large packet that is still being received.
    Upload,
    /// A QoS 0 message that waits for slow clients.
    Qos0,
    /// A stored message on its way to sockets.
    Reader,
    /// A large message that a link (a bridge to another system) has loaded to send to its target.
    Link,
}

/// Tracks the payload bytes that connections hold in memory, and makes readers of stored messages wait when too many are held.
#[derive(Debug)]
pub struct PayloadAccount {
    /// One eighth of `limits.memory_mark`, in bytes.
    eighth: usize,
    /// The bytes currently held, indexed by [`Purpose`].
    held: [AtomicUsize; 4],
    /// The number of outstanding `Charge`s with `Purpose::Reader`.
    readers: AtomicUsize,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    /// The waiting reservations, ordered by size and then by arrival. Each connection has at most one.
    requests: BTreeMap<(usize, u64), (Instant, oneshot::Sender<Charge>)>,
    arrivals: u64,
}

/// A number of bytes counted in the `PayloadAccount`. Dropping the charge releases them.
#[derive(Debug)]
pub struct Charge {
    account: Arc<PayloadAccount>,
    purpose: Purpose,
    bytes: usize,
}

/// A guard that removes a waiting reservation from the queue if its caller stops waiting.
struct Request<'a>(&'a PayloadAccount, (usize, u64));

impl PayloadAccount {
    /// The most bytes of messages that wait for room: another eighth of the mark. Connections keep that account themselves.
    pub fn limit_of_held(&self) -> u64 {
        self.eighth as u64
    }

    /// Creates the account for a node whose `limits.memory_mark` is `mark` bytes.
    pub fn new(mark: u64) -> Arc<Self> {
        let (held, readers, waiting) = Default::default();
        Arc::new(Self { eighth: usize::try_from(mark).unwrap_or(usize::MAX) / 8, held, readers, waiting })
    }

    /// The bytes that are held for one purpose.
    pub fn held(&self, purpose: Purpose) -> usize {
        self.held[purpose as usize].load(Ordering::Relaxed)
    }

    /// Returns the total bytes held, and the number of messages that wait for a memory reservation.
    pub(super) fn totals(&self) -> (usize, usize) {
        (self.held.iter().map(|held| held.load(Ordering::Relaxed)).sum(), self.waiting.lock().requests.len())
    }

    /// The number of messages that have waited at least `time` for a memory reservation.
    pub fn waiting_for(&self, time: Duration) -> usize {
        self.waiting.lock().requests.values().filter(|(since, _)| since.elapsed() >= time).count()
    }

    /// Whether any memory reservation is waiting to be granted.
    pub fn is_awaited(&self) -> bool {
        !self.waiting.lock().requests.is_empty()
    }

    /// How many bytes one connection may load ahead of writing to its socket. The total over all readers grows only with the logarithm of
    /// their number.
    pub fn read_ahead(&self) -> usize {
        (self.eighth / 8 / (self.readers.load(Ordering::Relaxed) + 8)).clamp(AHEAD[0], AHEAD[1])
    }

    /// Adds `bytes` to the account without checking its limit. The caller must limit them in another way.
    pub fn charge(self: &Arc<Self>, purpose: Purpose, bytes: usize) -> Charge {
        self.held[purpose as usize].fetch_add(bytes, Ordering::Relaxed);
        if purpose == Purpose::Reader {
            self.readers.fetch_add(1, Ordering::Relaxed);
        }
        Charge { account: Arc::clone(self), purpose, bytes }
    }

    /// Reserves memory for loading a stored message. Returns `None` if the reservation would have to wait.
    pub fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let waiting = self.waiting.lock();
        let is_next = waiting.requests.first_key_value().is_none_or(|((least, _), _)| bytes < *least);
        (is_next && self.admits(bytes)).then(|| self.charge(Purpose::Reader, bytes))
    }

    /// Reserves memory for loading a stored message. May wait until other connections have written their messages, or are closed because
    /// their clients do not read.
    pub async fn reserve(self: &Arc<Self>, bytes: usize) -> Charge {
        let (grant, granted) = oneshot::channel();
        let _request = {
            let mut waiting = self.waiting.lock();
            waiting.arrivals += 1;
            let key = (bytes, waiting.arrivals);
            waiting.requests.insert(key, (Instant::now(), grant));
            Request(self, key)
        };
        self.grant();
        granted.await.expect("a request leaves the account only with its charge")
    }

    fn admits(&self, bytes: usize) -> bool {
        let others = self.held(Purpose::Upload) + self.held(Purpose::Qos0) + self.held(Purpose::Link);
        let (limit, held) = (
            (3 * self.eighth).saturating_sub(others).clamp(self.eighth, 2 * self.eighth),
            self.held(Purpose::Reader),
        );
        // The last condition admits a message of any size when little is held. Otherwise one above half of the limit would wait for ever.
        bytes < LARGE || bytes <= limit.saturating_sub(held) / 2 || held <= limit / 8
    }

    fn grant(self: &Arc<Self>) {
        let (mut waiting, mut granted) = (self.waiting.lock(), Vec::new());
        while let Some(first) = waiting.requests.first_entry().filter(|first| self.admits(first.key().0)) {
            granted.push((self.charge(Purpose::Reader, first.key().0), first.remove().1));
        }
        // Unlock before sending: if a receiver is gone, its charge is dropped, and that takes the lock again.
        drop(waiting);
        granted.into_iter().for_each(|(charge, reader)| drop(reader.send(charge)));
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.held[self.purpose as usize].fetch_sub(self.bytes, Ordering::Relaxed);
        if self.purpose == Purpose::Reader {
            self.account.readers.fetch_sub(1, Ordering::Relaxed);
        }
        if self.purpose == Purpose::Reader || self.bytes >= LARGE {
            self.account.grant();
        }
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        self.0.waiting.lock().requests.remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn large_reservation_waits_while_smaller_ones_are_granted() {
        let account = PayloadAccount::new(128 << 20);
        let mut held = Vec::from_iter(std::iter::from_fn(|| account.try_reserve(8 * MIB)));
        assert_eq!(held.len(), 3, "of 32 MiB");
        let mut large = Box::pin(account.reserve(8 * MIB));
        assert!((&mut large).now_or_never().is_none());
        assert!(account.reserve(9 * MIB).now_or_never().is_none());
        assert!(account.reserve(MIB).now_or_never().is_some());
        assert_eq!(account.totals(), (24 * MIB, 1), "a reader that has gone waits no more");
        assert_eq!([Duration::ZERO, Duration::MAX].map(|time| account.waiting_for(time)), [1, 0]);
        held.pop();
        assert!(large.now_or_never().is_some());
    }

    #[test]
    fn first_reservation_of_any_size_is_granted_even_if_uploads_fill_their_share() {
        let account = PayloadAccount::new(128 << 20);
        let _others = [account.charge(Purpose::Upload, 32 * MIB), account.charge(Purpose::Qos0, 16 * MIB)];
        let _huge = account.try_reserve(100 * MIB).expect("the first one");
        assert!(account.try_reserve(LARGE).is_none() && account.try_reserve(LARGE - 1).is_some());
    }

    #[test]
    fn read_ahead_of_ten_thousand_readers_leaves_memory_for_a_large_message() {
        let account = PayloadAccount::new(768 << 20);
        let _all = Vec::from_iter((0..10_000).map(|_| account.charge(Purpose::Reader, account.read_ahead())));
        assert!(account.try_reserve(10 * MIB).is_some(), "{:?}", account.totals());
    }
}
