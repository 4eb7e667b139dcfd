//! The memory mark is a threshold for the process's memory use. Above it, a node accepts only clients that resume a session. Far above it,
//! the node also drops QoS 0 and slows publishers.
//!
//! ```text
//!                mark                     mark + 1/8
//!   ───── normal ──┼── new sessions refused ─┼── QoS 0 dropped too, and publishers slowed on all nodes ─────
//! ```
//! QoS 1 and 2 messages are never dropped for lack of memory. In-flight windows, queues and the proposal window bound how many wait, and
//! their publishers are slowed down. Refused clients find another node. Clients that resume a session are admitted, since they empty the
//! queues.
//!
//! The measured value is the anonymous memory of the process (`RssAnon` in `/proc/self/status`), and the socket buffers where a
//! container's limit counts them. Cached pages of files do not count, since the system can take them back. Freed memory that the allocator
//! keeps does count.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use crate::limits::check_interval::CheckInterval;
use crate::limits::payloads::PayloadAccount;
use crate::limits::unsent::UnsentLimit;
use crate::limits::uploads::Uploads;
use crate::system::{SocketBuffers, allowed_memory, anonymous_memory};
use quartet_metrics::Metrics;

/// The threshold for dropping QoS 0 is `1 / PART` above the memory mark. Each level also ends only `1 / PART` below its threshold, so that
/// it does not flip with each new client.
const PART: u64 = 8;

/// The maximum bytes of QoS 0 messages that wait for all clients together. A larger buffer would only add delay.
const MOST_BACKLOG: u64 = 1 << 30;

/// The default `limits.memory_mark`, in percent of the memory that the process may use. RocksDB's writes, received snapshots and file pages
/// need the rest.
const USUAL_PERCENT: u64 = 75;

/// Large packets that are still being received may use `1 / UPLOADS` of the memory mark. Complete packets wait in the proposal window and
/// in queues, which have their own limits.
const UPLOADS: u64 = 4;

/// The kernel counts socket buffers for a whole cgroup. If its limit is more than this many marks, the node shares it with other programs,
/// whose sockets must not make it refuse clients.
const SHARED_GROUP: u64 = 4;

/// The level of memory pressure, which decides what the node refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Usual,
    RefusesConnects,
    DropsQos0,
}

impl Level {
    fn from_u8(value: u8) -> Self {
        match value {
            0 => Self::Usual,
            1 => Self::RefusesConnects,
            _ => Self::DropsQos0,
        }
    }

    /// The next level at `used` bytes, with the previous level `self`.
    fn next(self, used: u64, mark: u64) -> Self {
        let above = mark.saturating_add(mark / PART);
        let held = |level: Self, mark: u64| used > if self >= level { mark - mark / PART } else { mark };
        if held(Self::DropsQos0, above) {
            Self::DropsQos0
        } else if held(Self::RefusesConnects, mark) {
            Self::RefusesConnects
        } else {
            Self::Usual
        }
    }
}

/// Returns the configured memory threshold in bytes, or the default. The default is unlimited if the system does not report its memory
/// size.
pub fn mark_or_usual(configured: Option<u64>) -> u64 {
    configured.unwrap_or_else(|| allowed_memory().map_or(u64::MAX, |allowed| allowed / 100 * USUAL_PERCENT))
}

/// Compares the process's memory use with the threshold `limits.memory_mark`, and decides what the node refuses.
#[derive(Debug)]
pub struct MemoryMark {
    mark: u64,
    /// The memory reservations for large packets that are still being received.
    pub uploads: Arc<Uploads>,
    /// Accounts for all payload bytes that connections hold in memory.
    pub payloads: Arc<PayloadAccount>,
    level: AtomicU8,
    /// Whether any live node is far above its memory threshold, according to the log entries applied here.
    cluster_short: AtomicBool,
    metrics: Arc<Metrics>,
}

impl MemoryMark {
    /// The memory threshold in bytes. `None` if it is unlimited.
    pub fn mark(&self) -> Option<u64> {
        (self.mark != u64::MAX).then_some(self.mark)
    }

    /// Creates the monitor with a threshold of `mark` bytes, or with the default for `None`.
    pub fn new(mark: Option<u64>, metrics: Arc<Metrics>) -> Self {
        let mark = mark_or_usual(mark);
        metrics.memory_mark.set(mark);
        let uploads = Arc::new(Uploads::new(mark / UPLOADS));
        Self {
            mark,
            uploads,
            payloads: PayloadAccount::new(mark),
            level: AtomicU8::new(Level::Usual as u8),
            cluster_short: AtomicBool::new(false),
            metrics,
        }
    }

    /// Periodically measures the process's memory and updates the level, until the future is dropped.
    pub async fn watch(self: Arc<Self>) {
        let mut interval = CheckInterval::default();
        let sockets = SocketBuffers::under_limit(self.mark.saturating_mul(SHARED_GROUP));
        while let Some(own) = anonymous_memory() {
            let used = own + sockets.as_ref().and_then(SocketBuffers::bytes).unwrap_or(0);
            self.measured(used);
            interval.after(used).await;
        }
        tracing::warn!(
            "memory: this system does not report what the node uses, so limits.memory_mark refuses nothing"
        );
    }

    fn measured(&self, used: u64) {
        self.metrics.memory_used.set(used);
        let (held, waiting) = self.payloads.totals();
        self.metrics.payload_memory.set(held as u64);
        self.metrics.payloads_waiting.set(waiting as u64);
        let before = self.level();
        let level = before.next(used, self.mark);
        if level == before {
            return;
        }
        self.level.store(level as u8, Ordering::Relaxed);
        let (used, mark) = (used >> 20, self.mark >> 20);
        match level {
            Level::Usual => {
                tracing::info!("memory: {used} MiB, below the mark of {mark} MiB again; clients are accepted")
            }
            Level::RefusesConnects if before > level => tracing::warn!(
                "memory: down to {used} MiB, with a mark of {mark} MiB; QoS 0 is delivered again, but new sessions are still refused"
            ),
            Level::RefusesConnects => tracing::warn!(
                "memory: {used} MiB, above the mark of {mark} MiB (limits.memory_mark); clients are refused unless they resume a session"
            ),
            Level::DropsQos0 => tracing::warn!(
                "memory: {used} MiB, far above the mark of {mark} MiB (limits.memory_mark); QoS 0 is dropped too, and publishers are slowed"
            ),
        }
    }

    /// The maximum bytes of QoS 0 messages that may wait for slow clients. It is at most the gap between the two memory thresholds, so slow
    /// clients alone cannot push a node from below the first to above the second.
    pub fn backlog(&self) -> usize {
        usize::try_from((self.mark / PART).min(MOST_BACKLOG)).unwrap_or(usize::MAX)
    }

    /// Whether the node may take on so many new users, which it keeps for good. An import stops well below the mark, since a checkpoint of
    /// its pages takes memory too, and the node must still have room for clients.
    pub fn has_room_for_users(&self, count: usize) -> bool {
        let used = self.metrics.memory_used.get();
        match count {
            0 => true,
            1 => used <= self.mark,
            _ => used <= self.mark / 4 * 3,
        }
    }

    /// The unsent bytes that the kernel may hold for a new socket, which is the node's `nth` open one.
    pub fn unsent_limit(&self, nth: usize) -> UnsentLimit {
        UnsentLimit::of_socket(nth, self.mark)
    }

    fn level(&self) -> Level {
        Level::from_u8(self.level.load(Ordering::Relaxed))
    }

    /// Whether memory is so short that new clients have to wait.
    pub fn refuses_connects(&self) -> bool {
        self.level() >= Level::RefusesConnects
    }

    /// Whether memory use is so far above the threshold that QoS 0 messages are dropped.
    pub fn is_far_above(&self) -> bool {
        self.level() >= Level::DropsQos0
    }

    /// Whether publishers must be throttled. Every node stores what any node accepts, so one node that is short of memory slows the
    /// publishers on all nodes.
    pub fn slows_publishers(&self) -> bool {
        self.is_far_above() || self.cluster_short.load(Ordering::Relaxed)
    }

    /// Records whether the replicated state says that the cluster is short of memory.
    pub fn set_cluster_short(&self, short: bool) {
        if self.cluster_short.swap(short, Ordering::Relaxed) != short {
            match short {
                true => tracing::warn!(
                    "a node is far above its memory mark: publishers at QoS 1 and 2 are slowed"
                ),
                false => tracing::info!("no node is far above its memory mark any more"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn memory_pressure_level_ends_at_a_lower_usage_than_it_began() {
        let memory = MemoryMark::new(Some(80 * MIB), Arc::default());
        let told = [79, 81, 75, 71, 69, 91, 85, 78, 71, 69].map(|used| {
            memory.measured(used * MIB);
            (memory.refuses_connects(), memory.is_far_above())
        });
        let (usual, refuses, drops) = ((false, false), (true, false), (true, true));
        assert_eq!(told, [usual, refuses, refuses, refuses, usual, drops, drops, refuses, refuses, usual]);
    }

    #[test]
    fn used_and_allowed_memory_are_read_from_the_operating_system() {
        assert!(anonymous_memory().expect("a Linux system") > MIB / 4);
        assert!(allowed_memory().expect("a size") > 64 * MIB);
    }

    #[test]
    fn default_memory_mark_is_below_the_allowed_memory() {
        let mark = MemoryMark::new(None, Arc::default()).mark;
        assert!(mark > 0 && mark < allowed_memory().expect("a size"));
    }
}
