//! Lets a new connection wait until the previous connection of the same client is read to its end.
//!
//! ```text
//!   old connection:  … DISCONNECT ─► socket ─► its task ─► number n
//!   new connection:  CONNECT ─► its task ─► request ─┘ done: all is numbered ─► number n + 1, or later
//! ```
//! A client may disconnect and connect again at once. Two tasks then read its sockets, perhaps on two nodes, and the second may be faster.
//! Without this wait the will would be published although the client had deleted it, and acknowledged messages would be sent again.
//!
//! `connection_task/reading.rs` drains the old socket; if that is on another node, the replica asks that node to do so (`Finish`). This
//! affects only ordering, not safety: the log index in each CONNECT lets the state machine reject a connection that a newer one has
//! overtaken.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quartet_broker::LogIndex;
use tokio::sync::oneshot;

use crate::signal::Signal;

/// Number of clients whose latest connection is remembered: about one second of a reconnect storm. Older connections are found in the
/// replicated state.
const REMEMBERED: usize = 16_384;

/// A client that sends this many bytes after a request to drain its connection is considered still active. Fewer may just have been in
/// transit when it left: Linux buffers up to 10 MiB per connection, and a proxy adds more.
const BYTES_ON_THEIR_WAY: usize = 32 << 20;

/// The lower limit, in bytes, that replaces `BYTES_ON_THEIR_WAY` once the socket has been found empty.
const LATE_BYTES: usize = 4 << 10;

/// If a socket held at least this many bytes, TCP flow control may have held back more from the sender.
const FULL_SOCKET: usize = 32 << 10;

/// The handle through which a client's new connection asks the old one to drain its socket, and waits until it has.
#[derive(Debug, Default)]
pub(crate) struct FinishHandle {
    /// The index of the log entry that accepted this connection's CONNECT. Until then, that of the client's connection before it on
    /// this node, or 0.
    connected_at: AtomicU64,
    requested: Signal,
    requests: Mutex<Requests>,
}

#[derive(Debug, Default)]
struct Requests {
    /// The connection is over.
    over: bool,
    /// Bytes that may still arrive before the client is considered to be actively sending. `None` until the first drain request.
    allowance: Option<usize>,
    /// The bytes that have come since the socket was last found empty.
    recent: usize,
    /// The senders that answer pending drain requests. Requesters wait only briefly, so the list stays short.
    waiting: Vec<oneshot::Sender<()>>,
}

impl FinishHandle {
    /// Asks the task to read the socket to its end. Resolves once all data there is proposed, or the connection is over.
    pub(crate) fn request(&self) -> impl Future<Output = ()> + Send + use<> {
        let (answer, answered) = oneshot::channel();
        let mut requests = self.requests.lock();
        if !requests.over {
            requests.waiting.retain(|request| !request.is_closed());
            requests.waiting.push(answer);
            requests.allowance.get_or_insert(BYTES_ON_THEIR_WAY);
            self.requested.raise();
        }
        // Requests are answered by dropping the sender, so a receive error means success.
        async move { answered.await.unwrap_or_default() }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.requests.lock().over
    }

    pub(crate) fn requested(&self) -> impl Future<Output = ()> + Send {
        self.requested.wait()
    }

    /// Answers all pending drain requests. Call it once all data in the socket has been proposed.
    pub(crate) fn complete(&self) {
        let mut requests = self.requests.lock();
        requests.waiting.clear();
        requests.allowance = requests.allowance.min(Some(LATE_BYTES));
    }

    /// Counts the bytes read after a drain request, to detect a client that keeps sending. Does nothing if the client has closed its
    /// socket.
    pub(crate) fn count_read(&self, bytes: usize, has_closed: impl FnOnce() -> bool) {
        let requests = &mut *self.requests.lock();
        if let Some(allowance) = &mut requests.allowance
            && !has_closed()
        {
            *allowance = allowance.saturating_sub(bytes);
            requests.recent += bytes;
        }
    }

    /// Called when the socket is empty. Returns whether so much was just read that TCP flow control has probably held back more.
    pub(crate) fn may_have_more(&self) -> bool {
        std::mem::take(&mut self.requests.lock().recent) >= FULL_SOCKET
    }

    /// Whether the client keeps sending after a drain request, so that waiting for its last command would never end.
    pub(crate) fn keeps_sending(&self) -> bool {
        let requests = self.requests.lock();
        !requests.over && requests.allowance == Some(0)
    }

    pub(crate) fn end(&self) {
        let mut requests = self.requests.lock();
        requests.over = true;
        requests.waiting = Vec::new();
    }

    /// Records the index of the log entry that accepted the CONNECT.
    pub(crate) fn connected(&self, at: LogIndex) {
        self.connected_at.store(at.0, Ordering::Release);
    }

    /// Returns the index of the log entry that accepted this CONNECT or the one before it, or 0.
    pub(crate) fn connected_at(&self) -> LogIndex {
        LogIndex(self.connected_at.load(Ordering::Acquire))
    }
}

/// The last connection of each client whose CONNECT this node has proposed.
#[derive(Debug, Default)]
pub(crate) struct RecentConnections {
    hasher: RandomState,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    by_client: HashMap<u64, RecentConnection>,
    /// Pairs of client id hash and connection serial, oldest first, for eviction.
    order: VecDeque<(u64, u64)>,
}

/// A connection whose CONNECT this node has recently proposed.
#[derive(Clone, Debug)]
pub(crate) struct RecentConnection {
    /// The connection's serial number. Connections accepted later have higher numbers.
    pub(crate) serial: u64,
    pub(crate) finish: Arc<FinishHandle>,
}

impl RecentConnections {
    pub(crate) fn last(&self, client_id: &[u8]) -> Option<RecentConnection> {
        let client = self.hasher.hash_one(client_id);
        self.table.lock().by_client.get(&client).cloned()
    }

    pub(crate) fn note(&self, client_id: &[u8], seen: RecentConnection) {
        let (client, serial) = (self.hasher.hash_one(client_id), seen.serial);
        let mut table = self.table.lock();
        table.by_client.insert(client, seen);
        table.order.push_back((client, serial));
        if table.order.len() > REMEMBERED
            && let Some((client, serial)) = table.order.pop_front()
            && table.by_client.get(&client).is_some_and(|seen| seen.serial == serial)
        {
            table.by_client.remove(&client);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn drain_request_resolves_on_completion_or_when_the_connection_ends() {
        let handle = FinishHandle::default();
        let (first, mut second) = (handle.request(), Box::pin(handle.request()));
        assert!(handle.requested().now_or_never().is_some());
        assert!((&mut second).now_or_never().is_none());
        handle.complete();
        assert!(first.now_or_never().is_some() && second.now_or_never().is_some());
        let third = handle.request();
        assert!(!handle.is_over());
        handle.end();
        assert!(third.now_or_never().is_some() && handle.is_over());
        assert!(handle.request().now_or_never().is_some(), "nothing more will come");
    }

    #[test]
    fn oldest_recent_connection_is_evicted_when_the_table_is_full() {
        let all = RecentConnections::default();
        let see = |client: usize, serial: usize| {
            let seen = RecentConnection { serial: serial as u64, finish: Arc::default() };
            let before = all.last(&client.to_be_bytes());
            all.note(&client.to_be_bytes(), seen);
            before.map(|seen| seen.serial)
        };
        assert_eq!((see(0, 1), see(0, 2), see(1, 3)), (None, Some(1), None));
        for client in 2..REMEMBERED + 2 {
            assert_eq!(see(client, client + 2), None);
        }
        assert_eq!(all.table.lock().by_client.len(), REMEMBERED);
        assert_eq!((see(0, 0), see(REMEMBERED, 0)), (None, Some(REMEMBERED as u64 + 2)));
    }
}
