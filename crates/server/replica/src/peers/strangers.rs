//! [`Strangers`]: what calls have shown of nodes that are not in this cluster.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_broker::NodeId;
use tokio::sync::Notify;

/// In a refusal: the node has set its data aside, and waits with an empty disk.
pub(crate) const RETURNS_KEY: &str = "quartet-returns";

/// A running node calls each of its members at least so often: as their leader, or to ask for one.
pub(crate) const CALLS_WITHIN: Duration = Duration::from_millis(2500);

#[derive(Default)]
pub(crate) struct Strangers {
    /// Notified when a call fails because the two nodes are of different clusters.
    pub(crate) met: Notify,
    called: Mutex<Option<Instant>>,
    /// The members that have refused a call with [`RETURNS_KEY`], until the leader looks.
    pub(crate) returning: Mutex<BTreeSet<NodeId>>,
}

impl Strangers {
    /// A node of another cluster has taken this one for its member.
    pub(crate) fn note_call(&self) {
        *self.called.lock() = Some(Instant::now());
        self.met.notify_one();
    }

    pub(crate) fn keep_calling(&self) -> bool {
        self.called.lock().is_some_and(|at| at.elapsed() < CALLS_WITHIN)
    }
}
