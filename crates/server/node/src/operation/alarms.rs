//! The present troubles of this node, for its status. `quartet_admin::members` makes one verdict of those of all nodes.
//!
//! ```text
//!   conditions   hold now, or do not: memory, connections, disk, files, links that fail ───────────────┐
//!   readings     counts of refusals and drops, positions of links ─► recent: has risen, stands still ──┴─► status
//! ```
//! What one client does wrong is no trouble: a wrong password, a denied topic, its own rate or packet size. Neither is what clients have
//! asked for, such as the expiry of a message. No probe and no command that waits depends on troubles.

mod conditions;
mod readings;
mod recent;

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_admin::backlog::Backlog;
use quartet_admin::troubles::Trouble;
use quartet_replica::{Status, tick};

use crate::operation::handle::Handle;
use recent::{Reading, Recent};

/// Pause between two looks at the counters: the time of a refusal or a drop is known this exactly.
const LOOK: Duration = Duration::from_secs(1);

/// What this node remembers of its counters.
pub(crate) struct Troubles {
    node: String,
    recent: Mutex<Recent>,
    /// The stalled work queues, each with a position. Naming a key reads the disk, which a status must not wait for.
    stalls: Mutex<Vec<(Trouble, u64)>>,
}

impl Troubles {
    /// For the node of this name.
    pub(crate) fn new(node: String) -> Self {
        Self { node, recent: Mutex::default(), stalls: Mutex::default() }
    }

    /// All troubles that this node has or sees now.
    pub(crate) fn present(&self, handle: &Handle, status: &Status, backlog: &Backlog) -> Vec<Trouble> {
        let mut troubles = self.look(handle);
        troubles.extend(
            conditions::of(handle, status, backlog).into_iter().map(|trouble| trouble.on(&self.node)),
        );
        troubles.extend(conditions::of_room(backlog));
        troubles.extend(conditions::of_clock(handle).map(|trouble| trouble.on(&self.node)));
        troubles
    }

    fn look(&self, handle: &Handle) -> Vec<Trouble> {
        // Locked first, so that readings are handled in the order in which they were taken.
        let mut recent = self.recent.lock();
        let serves = handle.context.serves();
        let mut readings = readings::of(handle, &self.node);
        readings.extend(
            self.stalls
                .lock()
                .iter()
                .map(|(trouble, position)| Reading::Position(trouble.clone(), *position)),
        );
        recent.look(readings, serves, Instant::now())
    }
}

/// Looks at the counters and the work queues until dropped.
pub(crate) async fn watch(handle: Handle) {
    tokio::join!(watch_counters(&handle), watch_queues(&handle));
}

async fn watch_queues(handle: &Handle) {
    loop {
        tick(LOOK).await;
        let (replica, names) = (handle.replica.clone(), readings::queue_names(&handle.replica));
        let stalls = match names.is_empty() {
            true => Vec::new(),
            false => tokio::task::spawn_blocking(move || {
                names.iter().filter_map(|name| readings::stalled(&replica, name)).collect()
            })
            .await
            .unwrap_or_default(),
        };
        *handle.troubles.stalls.lock() = stalls;
    }
}

async fn watch_counters(handle: &Handle) {
    let mut serving = handle.replica.serving();
    loop {
        handle.troubles.look(handle);
        tokio::select! {
            () = tick(LOOK) => {}
            // What is counted from the first client on is news.
            Ok(()) = serving.changed() => {}
        }
    }
}
