//! Tracks the snapshots that this leader is sending, so that the log entries after them are not purged.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_broker::{LogIndex, NodeId};

/// How long a finished snapshot transfer still blocks log purging. The follower loads the snapshot and catches up, and may be slow to
/// answer meanwhile.
const AFTERWARDS: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Transfers {
    /// For each member: the last entry of its snapshot, and when the transfer ended.
    by_node: Mutex<HashMap<NodeId, (LogIndex, Option<Instant>)>>,
    /// Set when a new checkpoint is needed, because a follower already has files from a later checkpoint than this node's.
    wants_checkpoint: AtomicBool,
}

/// A guard that marks a snapshot transfer as under way until it is dropped.
pub(crate) struct Transfer<'a> {
    transfers: &'a Transfers,
    node: NodeId,
    last: LogIndex,
}

impl Transfers {
    pub(crate) fn begin(&self, node: NodeId, last: LogIndex) -> Transfer<'_> {
        self.by_node.lock().insert(node, (last, None));
        Transfer { transfers: self, node, last }
    }

    /// Lists the running and recently finished transfers: each one's receiver, and the snapshot's last log index.
    pub(crate) fn under_way(&self) -> Vec<(NodeId, LogIndex)> {
        let mut by_node = self.by_node.lock();
        by_node.retain(|_, (_, ended)| ended.is_none_or(|ended| ended.elapsed() < AFTERWARDS));
        by_node.iter().map(|(node, (last, _))| (*node, *last)).collect()
    }

    pub(crate) fn ask_for_checkpoint(&self) {
        self.wants_checkpoint.store(true, Ordering::Relaxed);
    }

    /// Whether a checkpoint was asked for since the last call.
    pub(crate) fn wants_checkpoint(&self) -> bool {
        self.wants_checkpoint.swap(false, Ordering::Relaxed)
    }
}

impl Transfer<'_> {
    /// Stops keeping the log at once, because the follower has not accepted the snapshot.
    pub(crate) fn cancel(&self) {
        self.transfers.by_node.lock().retain(|node, (last, _)| (*node, *last) != (self.node, self.last));
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        let mut by_node = self.transfers.by_node.lock();
        if let Some((_, ended)) = by_node.get_mut(&self.node).filter(|(last, _)| *last == self.last) {
            *ended = Some(Instant::now());
        }
    }
}
