//! One account for the payload bytes that connections keep in a node's memory: three eighths of the memory mark.
//!
//! ```text
//!   uploads    large packets that are being read           a quarter of the mark at most      then they are not read (`uploads.rs`)
//!   QoS 0      messages that exist nowhere else            an eighth at most                  then they are dropped
//!   links      large messages of their batches             each link has its own bound
//!   readers    stored messages on their way to sockets     the rest: an eighth to a quarter   then they wait on disk
//! ```
//! A reader reserves before it reads, and never gets more than half of what is free. So the one that wants most waits, and smaller
//! messages pass it. The more readers hold bytes, the less each may read ahead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A message of so many bytes is large: it may have to wait for the account. Each connection can always have one that is smaller.
pub const LARGE: usize = 32 << 10;

/// The bounds of what one reader takes ahead of its socket: some dozen small messages, and what keeps a fast reader busy.
const AHEAD: [usize; 2] = [4 << 10, 4 << 20];

/// What bytes are held for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A large packet that is incomplete.
    Upload,
    /// A QoS 0 message that waits for slow clients.
    Qos0,
    /// A stored message on its way to sockets.
    Reader,
    /// A large message that links have read for their targets.
    Link,
}

/// The account.
#[derive(Debug)]
pub struct PayloadAccount {
    /// An eighth of the memory mark.
    eighth: usize,
    /// By [`Purpose`].
    held: [AtomicUsize; 4],
    /// The number of the readers' charges.
    readers: AtomicUsize,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    /// By size, and then by arrival. Each connection has one at most.
    requests: BTreeMap<(usize, u64), (Instant, oneshot::Sender<Charge>)>,
    arrivals: u64,
}

/// Bytes of the account. They are free again when this is dropped.
#[derive(Debug)]
pub struct Charge {
    account: Arc<PayloadAccount>,
    purpose: Purpose,
    bytes: usize,
}

/// Withdraws a request whose reader has gone.
struct Request<'a>(&'a PayloadAccount, (usize, u64));

impl PayloadAccount {
    /// The account of a node with this memory mark.
    pub fn new(mark: u64) -> Arc<Self> {
        let (held, readers, waiting) = Default::default();
        Arc::new(Self { eighth: usize::try_from(mark).unwrap_or(usize::MAX) / 8, held, readers, waiting })
    }

    /// The bytes that are held for one purpose.
    pub fn held(&self, purpose: Purpose) -> usize {
        self.held[purpose as usize].load(Ordering::Relaxed)
    }

    /// All bytes that are held, and the number of messages that wait for some.
    pub(super) fn totals(&self) -> (usize, usize) {
        (self.held.iter().map(|held| held.load(Ordering::Relaxed)).sum(), self.waiting.lock().requests.len())
    }

    /// The number of messages that have waited for this time or longer.
    pub fn waiting_for(&self, time: Duration) -> usize {
        self.waiting.lock().requests.values().filter(|(since, _)| since.elapsed() >= time).count()
    }

    /// Whether a reader waits.
    pub fn is_awaited(&self) -> bool {
        !self.waiting.lock().requests.is_empty()
    }

    /// The bytes that one reader may take ahead of its socket. The sum over all grows with the logarithm of their number.
    pub fn read_ahead(&self) -> usize {
        (self.eighth / 8 / (self.readers.load(Ordering::Relaxed) + 8)).clamp(AHEAD[0], AHEAD[1])
    }

    /// Counts bytes that have another bound.
    pub fn charge(self: &Arc<Self>, purpose: Purpose, bytes: usize) -> Charge {
        self.held[purpose as usize].fetch_add(bytes, Ordering::Relaxed);
        if purpose == Purpose::Reader {
            self.readers.fetch_add(1, Ordering::Relaxed);
        }
        Charge { account: Arc::clone(self), purpose, bytes }
    }

    /// Reserves bytes for a reader, unless it would have to wait.
    pub fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let waiting = self.waiting.lock();
        let is_next = waiting.requests.first_key_value().is_none_or(|((least, _), _)| bytes < *least);
        (is_next && self.admits(bytes)).then(|| self.charge(Purpose::Reader, bytes))
    }

    /// Reserves bytes for a reader. The wait ends when others have written theirs, or are closed for taking none.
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
        // A message that is larger than half of the account needs its turn too.
        bytes < LARGE || bytes <= limit.saturating_sub(held) / 2 || held <= limit / 8
    }

    fn grant(self: &Arc<Self>) {
        let (mut waiting, mut granted) = (self.waiting.lock(), Vec::new());
        while let Some(first) = waiting.requests.first_entry().filter(|first| self.admits(first.key().0)) {
            granted.push((self.charge(Purpose::Reader, first.key().0), first.remove().1));
        }
        // A charge that nobody takes is dropped, which needs the lock.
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
    fn the_reader_that_wants_most_waits_and_smaller_ones_pass() {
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
    fn one_message_of_any_size_passes_whatever_uploads_hold() {
        let account = PayloadAccount::new(128 << 20);
        let _others = [account.charge(Purpose::Upload, 32 * MIB), account.charge(Purpose::Qos0, 16 * MIB)];
        let _huge = account.try_reserve(100 * MIB).expect("the first one");
        assert!(account.try_reserve(LARGE).is_none() && account.try_reserve(LARGE - 1).is_some());
    }

    #[test]
    fn ten_thousand_readers_read_ahead_within_the_account() {
        let account = PayloadAccount::new(768 << 20);
        let _all = Vec::from_iter((0..10_000).map(|_| account.charge(Purpose::Reader, account.read_ahead())));
        assert!(account.try_reserve(10 * MIB).is_some(), "{:?}", account.totals());
    }
}
