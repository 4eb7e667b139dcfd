//! Connects the SUBACKs that wait for the other nodes with the task that asks them (`peers/route_sync.rs`).

use quartet_broker::LogIndex;
use tokio::sync::watch;

/// How far the subscriptions of this node's clients are known to the other nodes.
#[derive(Default)]
pub(crate) struct KnownRoutes {
    pub(crate) wanted: watch::Sender<LogIndex>,
    pub(crate) known: watch::Sender<LogIndex>,
}

impl KnownRoutes {
    /// Asks the peers whether they have applied this entry.
    pub(crate) fn ask(&self, entry: LogIndex) {
        self.wanted.send_modify(|wanted| *wanted = entry.max(*wanted));
    }

    /// Waits until each peer has applied an entry that was [asked](Self::ask) for, or is given up.
    pub(crate) fn wait(&self, entry: LogIndex) -> impl Future<Output = ()> + use<> {
        let mut known = self.known.subscribe();
        async move {
            known.wait_for(|known| *known >= entry).await.ok();
        }
    }
}
