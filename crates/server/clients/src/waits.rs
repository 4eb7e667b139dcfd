//! What this node knows of its own clients that wait for room, or that were closed for lack of it. Operators read it.
//!
//! The replicated state knows what a client waits for. But only its node knows that before cluster version 9, and only its node sees it
//! give up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_broker::{CloseReason, Limit, WaitingPublisher};
use quartet_connection::MonotonicTime;
use quartet_packet::Utf8String;

/// A shorter wait is ordinary back-pressure, which is neither logged nor counted.
pub const LASTING: Duration = Duration::from_secs(2);

/// A connection whose messages wait.
#[derive(Clone, Debug)]
pub struct WaitingClient {
    /// The serial number of the connection.
    pub serial: u64,
    /// Its client.
    pub client_id: Utf8String,
    /// When its messages began to wait, or one of them last got in.
    pub since: MonotonicTime,
}

/// Connections that ended in the same way.
#[derive(Clone, Debug)]
pub struct Ends<T> {
    /// How many there were since the process started.
    pub count: u64,
    /// The client of the last.
    pub client_id: Utf8String,
    /// What else is known of the last.
    pub detail: T,
}

/// Why the state closes a client for lack of room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosedFor {
    /// See [`CloseReason::NeverFits`].
    NeverFits,
    /// See [`CloseReason::BlocksPublishers`].
    BlocksPublishers,
    /// See [`CloseReason::WillsPileUp`].
    WillsPileUp,
}

/// The connections that ended during a lasting wait, with what the last one waited for.
pub type GivenUp = Ends<Option<Arc<WaitingPublisher>>>;

/// The waits on one node. It has one entry for each connection that waits.
#[derive(Debug, Default)]
pub struct Waits(Mutex<Lists>);

#[derive(Debug, Default)]
struct Lists {
    by_serial: BTreeMap<u64, WaitingClient>,
    by_age: BTreeSet<(MonotonicTime, u64)>,
    /// The key says whether they waited at the quota of their own tenant.
    given_up: BTreeMap<bool, GivenUp>,
    closed: BTreeMap<ClosedFor, Ends<Limit>>,
}

impl Waits {
    /// Records since when a connection waits, or with `None` that it no longer does.
    pub(crate) fn set_wait(&self, serial: u64, client_id: &Utf8String, since: Option<MonotonicTime>) {
        let mut lists = self.0.lock();
        if let Some(before) = lists.by_serial.remove(&serial) {
            lists.by_age.remove(&(before.since, serial));
        }
        if let Some(since) = since {
            lists.by_serial.insert(serial, WaitingClient { serial, client_id: client_id.clone(), since });
            lists.by_age.insert((since, serial));
        }
    }

    pub(crate) fn count_given_up(
        &self,
        client_id: &Utf8String,
        wait: Option<WaitingPublisher>,
        is_at_quota: bool,
    ) {
        count_end(&mut self.0.lock().given_up, is_at_quota, client_id, wait.map(Arc::new));
    }

    /// Counts a connection that the state has closed, if that was for lack of room.
    pub(crate) fn count_closed(&self, client_id: &Utf8String, reason: CloseReason) {
        let (why, limit) = match reason {
            CloseReason::NeverFits(limit) => (ClosedFor::NeverFits, limit),
            CloseReason::BlocksPublishers(limit) => (ClosedFor::BlocksPublishers, limit),
            CloseReason::WillsPileUp(limit) => (ClosedFor::WillsPileUp, limit),
            _ => return,
        };
        count_end(&mut self.0.lock().closed, why, client_id, limit);
    }

    /// The number of connections that wait.
    pub fn count(&self) -> u64 {
        self.0.lock().by_serial.len() as u64
    }

    /// Whether messages of this connection wait.
    pub fn has(&self, serial: u64) -> bool {
        self.0.lock().by_serial.contains_key(&serial)
    }

    /// Up to `most` of the connections that have stood longest, the oldest first.
    pub fn oldest(&self, most: usize) -> Vec<WaitingClient> {
        let lists = self.0.lock();
        lists
            .by_age
            .iter()
            .take(most)
            .filter_map(|(_, serial)| lists.by_serial.get(serial).cloned())
            .collect()
    }

    /// The waits that were given up, each with whether it was at the quota of the client's own tenant.
    pub fn given_up(&self) -> BTreeMap<bool, GivenUp> {
        self.0.lock().given_up.clone()
    }

    /// The clients that were closed for lack of room, each with the limit.
    pub fn closed(&self) -> BTreeMap<ClosedFor, Ends<Limit>> {
        self.0.lock().closed.clone()
    }
}

/// Whether this limit is a quota of one tenant.
pub fn is_quota(limit: Option<Limit>) -> bool {
    matches!(limit, Some(Limit::TenantStorage | Limit::TenantRetained))
}

fn count_end<K: Ord, T>(all: &mut BTreeMap<K, Ends<T>>, key: K, client_id: &Utf8String, detail: T) {
    let count = all.get(&key).map_or(0, |ends| ends.count) + 1;
    all.insert(key, Ends { count, client_id: client_id.clone(), detail });
}
