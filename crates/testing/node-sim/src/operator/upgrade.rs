//! An operator who raises the cluster version at any moment, whatever else goes on.

use std::time::Duration;

use quartet_admin::membership::Upgrade;
use tokio::time::sleep;

use super::address;
use crate::history;
use crate::world::random::millis;

/// The pause between two tries. It is short, so that the raise often comes right after the last missing member is back.
const AGAIN: Duration = Duration::from_millis(300);

/// Tries `quartet cluster upgrade` from a random moment on, until it succeeds.
pub(crate) async fn run() {
    sleep(millis(0..=20_000)).await;
    loop {
        let served = history::with(|history| Vec::from_iter(history.acknowledged_up_to.keys().copied()));
        for node in served {
            if address(node).ask(Upgrade { force: true }).await.is_ok() {
                let open = history::with(|history| {
                    history.clients.iter().map(|client| client.in_flight).sum::<usize>()
                });
                tracing::info!(
                    "operator: the cluster version is raised, and {open} messages of publishers are in flight"
                );
                return;
            }
        }
        sleep(AGAIN).await;
    }
}
