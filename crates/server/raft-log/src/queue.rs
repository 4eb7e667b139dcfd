//! The bounded queue to the writer thread. A caller first waits for a permit, and its request is then always accepted.
//!
//! Requests and bytes are bounded. A permit is returned when its request is on disk, not when the writer takes it. So the memory is
//! bounded even if a sync hangs.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::RwLockWriteGuard;
use quartet_host::thread::block_on;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::erasure::UnerasedFiles;
use crate::error::Error;
use crate::keys::Key;
use crate::shared::Shared;
use crate::tail::Tail;
use crate::type_config::{Entry, IOFlushed, LogId, Vote};

/// Maximum number of queued requests. Raft has only a few in progress, so the limit is reached only if the disk hangs.
const QUEUE_REQUESTS: usize = 1024;
/// The bytes that each request counts against the queue's limit, in addition to its entries.
pub(crate) const REQUEST_COST: usize = 128;

pub(crate) enum LogWrite {
    /// Appends entries. `request` is the number that `Tail::append` returned for them.
    Append {
        entries: Vec<Entry>,
        request: u64,
    },
    /// Removes the entries with these indexes from the end of the log.
    Truncate(Range<u64>),
    /// Removes the entries up to and including this log id, and the records of their commands that panicked.
    Purge(LogId),
    Vote(Vote),
    Put {
        key: Key,
        value: Vec<u8>,
    },
    /// Closes the payload files, and reports the highest index that has been written.
    Seal(Arc<AtomicU64>),
    EmptyUnusedFiles(UnerasedFiles),
}

/// How the completion of a request is reported.
pub(crate) enum Completion {
    Ignored,
    Flushed(IOFlushed),
    Waiter(oneshot::Sender<Result<(), Error>>),
}

pub(crate) struct Request {
    pub(crate) work: LogWrite,
    pub(crate) done: Completion,
    /// The request's share of the queue's byte limit. Released when the completed request is dropped.
    room: OwnedSemaphorePermit,
}

impl Request {
    pub(crate) fn size(&self) -> usize {
        self.room.num_permits()
    }
}

/// The sending end of the queue.
pub(crate) struct Queue {
    sender: mpsc::Sender<Request>,
    room: Arc<Semaphore>,
    bytes: usize,
}

/// Reserved capacity in the queue for one request: a channel slot, and its bytes.
pub(crate) struct QueuePermit<'a> {
    permit: mpsc::Permit<'a, Request>,
    room: OwnedSemaphorePermit,
}

/// The receiving end of the queue.
pub(crate) struct Requests(mpsc::Receiver<Request>);

impl Requests {
    /// Waits for a request; `None` after the [`Queue`] was dropped and all requests were taken.
    pub(crate) fn wait(&mut self) -> Option<Request> {
        block_on(self.0.recv())
    }

    /// Takes a request without waiting.
    pub(crate) fn next(&mut self) -> Option<Request> {
        self.0.try_recv().ok()
    }
}

/// Creates a queue for requests of `bytes` in total.
pub(crate) fn queue(bytes: usize) -> (Queue, Requests) {
    let (sender, receiver) = mpsc::channel(QUEUE_REQUESTS);
    let bytes = bytes.min(Semaphore::MAX_PERMITS);
    let room = Arc::new(Semaphore::new(bytes));
    let queue = Queue { sender, room, bytes };
    (queue, Requests(receiver))
}

impl Queue {
    /// Waits for a permit for `bytes`. A request that is larger than the whole queue reserves all of it.
    pub(crate) async fn reserve(&self, bytes: usize, shared: &Shared) -> Result<QueuePermit<'_>, Error> {
        let cost = bytes.saturating_add(REQUEST_COST).min(self.bytes);
        if self.room.available_permits() < cost || self.sender.capacity() == 0 {
            shared.counters.queue_full();
        }
        let cost = u32::try_from(cost).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.room).acquire_many_owned(cost).await;
        let (Ok(room), Ok(permit)) = (room, self.sender.reserve().await) else {
            return Err(shared.writer_gone());
        };
        Ok(QueuePermit { permit, room })
    }
}

impl QueuePermit<'_> {
    /// Queues a request that changes the tail (the log's in-memory part). The caller holds the tail's lock, so that tail and queue see
    /// changes in the same order.
    pub(crate) fn send(self, _tail: &RwLockWriteGuard<'_, Tail>, work: LogWrite, done: Completion) {
        self.put(work, done);
    }

    /// Queues a request that does not change the log's entries, such as a vote.
    pub(crate) fn put(self, work: LogWrite, done: Completion) {
        let Self { permit, room } = self;
        permit.send(Request { work, done, room });
    }
}
