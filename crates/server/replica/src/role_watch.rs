//! Waits for a change of Raft's leader, term or members.
//!
//! openraft's server metrics also hold the time of the last contact with the leader. So on a follower they change twice for each entry.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use quartet_raft_log::TypeConfig;

type Metrics = RaftServerMetrics<TypeConfig>;

pub(crate) struct RoleWatch {
    metrics: WatchReceiverOf<TypeConfig, Metrics>,
    seen: Metrics,
}

impl RoleWatch {
    pub(crate) fn new(metrics: WatchReceiverOf<TypeConfig, Metrics>) -> Self {
        let seen = metrics.borrow_watched().clone();
        Self { metrics, seen }
    }

    /// Returns `None` once Raft has stopped. Cancelling it loses no change.
    pub(crate) async fn changed(&mut self) -> Option<()> {
        let role = |metrics: &Metrics| (metrics.vote, metrics.state, metrics.current_leader);
        loop {
            self.metrics.changed().await.ok()?;
            let now = self.metrics.borrow_watched();
            if role(&now) != role(&self.seen)
                || !Arc::ptr_eq(&now.membership_config, &self.seen.membership_config)
            {
                self.seen = now.clone();
                return Some(());
            }
        }
    }
}
