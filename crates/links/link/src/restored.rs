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
    /// Whether that position may have passed messages of tenants which had gone to side queues.
    pub may_lack_tenants: bool,
}

impl WrittenBefore {
    /// Whether the target has this record. `dropped_unsent` is the link's present count.
    #[must_use]
    pub fn has(&self, record: &Record, dropped_unsent: u64) -> bool {
        let Restored { first_message, last_position, dropped_unsent: dropped_before, .. } = self.restored;
        if self.may_lack_tenants && record.tenant().is_some() {
            return false;
        }
        let highest = record.position() + dropped_unsent.saturating_sub(dropped_before);
        record.delivery.handle.number() < first_message && highest.min(last_position) <= self.position
    }
}

/// The name under which a target stores the position of `link`, in the cluster with this upper half of an id.
#[must_use]
pub fn stream_name(cluster: u64, link: &str) -> String {
    format!("quartet-{cluster:016x}-{link}")
}

/// The [`stream_name`] of the same link in another cluster.
#[must_use]
pub fn stream_in_cluster(stream: &str, cluster: u64) -> String {
    stream_name(cluster, stream.splitn(3, '-').last().unwrap_or_default())
}
