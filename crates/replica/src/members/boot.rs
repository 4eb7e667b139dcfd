//! Keeps a boot of this node live. A boot is one run of its numbered command stream.
//!
//! ```text
//!   next boot number on disk ─► NodeUp proposed repeatedly ─► applied here: the boot is live, clients are served
//!        ▲                                                             │
//!        └───────────────── its end is applied here ◄──────────────────┘
//!                           (all connections closed)
//! ```
//!
//! A node that was declared down because it was slow continues under its next boot, in the same process.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Boot, ClusterCommand, NodeUp};

use crate::Error;
use crate::replica::shared::{Formed, Shared};
use crate::tick::{IDLE_TICK, tick};

/// NodeUp is proposed again after this time until it is applied. Repeating it is harmless.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Keeps a boot of this node live until the replica stops. The number of the first boot is already on disk.
pub(crate) async fn run(shared: Arc<Shared>, formed: Arc<Formed>) {
    tokio::select! {
        ended = keep_alive(&shared, &formed) => if let Err(error) = ended { shared.fail(error) },
        () = shared.retiring.cancelled() => {}
        () = shared.stopping.cancelled() => {}
    }
}

async fn keep_alive(shared: &Shared, formed: &Formed) -> Result<(), Error> {
    let mut live = shared.origin.subscribe();
    loop {
        let origin = formed.origin();
        let known = shared.roster.read().highest_boot(origin.node);
        match known {
            // If the log knows a later boot than this disk, the disk was restored from an old copy.
            Some((Boot::REMOVED, _)) => return Err(Error::Removed { node: origin.node.0 }),
            Some((known, _)) if known > origin.boot => {
                return Err(Error::StaleBoot { own: origin.boot, known });
            }
            Some((known, false)) if known == origin.boot => {
                let next = Boot(formed.log.next_boot().await?);
                tracing::warn!(
                    "boot {} of this node was declared over; it goes on as boot {}",
                    known.0,
                    next.0
                );
                formed.peers.peer_check.set_boot(next);
            }
            Some((known, true)) if known == origin.boot => {
                // The boot is live. The channel reports its end; the time-out covers an end that came before this line.
                tokio::select! {
                    changed = live.changed() => if changed.is_err() { return Ok(()) },
                    () = tick(IDLE_TICK) => {}
                }
            }
            Some(_) | None => {
                shared.proposals.cluster(&ClusterCommand::NodeUp(NodeUp { origin }));
                tokio::select! {
                    changed = live.changed() => if changed.is_err() { return Ok(()) },
                    () = tokio::time::sleep(RETRY_INTERVAL) => {}
                }
            }
        }
    }
}
