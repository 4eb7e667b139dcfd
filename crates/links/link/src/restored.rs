//! Which of a restored link's messages the old cluster has written. The target has that cluster's last position.
//!
//! A message gets its position when it is sent. So it has the same one in both clusters, unless messages before it were dropped. Drops in
//! the old cluster can only lead to a duplicate. Drops in this one are counted, so that no message is passed over for them.

use quartet_broker::Restored;

use crate::Record;

/// How far the old cluster has come.
#[derive(Clone, Copy, Debug)]
pub struct WrittenBefore {
    /// How the link stood at the restore.
    pub restored: Restored,
    /// The old cluster's last position at the target.
    pub position: u64,
}

impl WrittenBefore {
    /// Whether the target has this record. `dropped_unsent` is the link's present count.
    #[must_use]
    pub fn has(&self, record: &Record, dropped_unsent: u64) -> bool {
        let Restored { first_message, last_position, dropped_unsent: dropped_before, .. } = self.restored;
        let highest = record.position() + dropped_unsent.saturating_sub(dropped_before);
        record.delivery.handle.number() < first_message && highest.min(last_position) <= self.position
    }
}

/// The name of a link's positions in the cluster with this upper half of an id, given their name in any cluster.
#[must_use]
pub fn stream_in_cluster(stream: &str, cluster: u64) -> String {
    format!("quartet-{cluster:016x}-{}", stream.splitn(3, '-').last().unwrap_or_default())
}
