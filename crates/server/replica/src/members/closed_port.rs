//! Decides when a cluster port without TLS stops admitting callers that prove nothing (`shared_key/node.rs`).

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::Capability;
use quartet_host::thread::spawn_blocking;

use crate::Error;
use crate::disk::data_directory::{Disk, PORT_CLOSED_SLOT};
use crate::formed::Formed;
use crate::shared_key::{CLOSED_NOTE, Stage};

/// A disk that hangs keeps the port open for no longer than this.
const WRITE: Duration = Duration::from_secs(2);

/// The stage of a node that starts with this disk.
pub(crate) fn stage_of(disk: &Disk) -> Result<Stage, Error> {
    let is_noted = disk.log.slot(PORT_CLOSED_SLOT)?.is_some();
    let is_closed = is_noted || Capability::SafeDefaults.is_in(disk.applier.broker.cluster_version());
    Ok(if is_closed { Stage::Closed } else { Stage::Open })
}

/// Closes the port to callers without proof as soon as cluster version 9 is in force, and notes that on the disk.
pub(crate) async fn close_when_due(formed: Arc<Formed>) {
    let Some(key) = formed.config.shared_key.clone().filter(|key| key.admits_unproved()) else { return };
    let is_due = || Capability::SafeDefaults.is_in(formed.view.roster.read().cluster_version());
    let due = formed.view.wait_for(|| is_due().then_some(()));
    if formed.shutdown.stopping.run_until_cancelled(due).await.is_none() {
        return;
    }
    // The file comes first, because commands need it from now on. `follow` reports a fault.
    let loading = Arc::clone(&key);
    tokio::time::timeout(WRITE, spawn_blocking(move || loading.load(Stage::Closed))).await.ok();
    key.enter(Stage::Closed);
    tracing::info!("the cluster port now admits only callers that prove the shared key");
    // A log that cannot be written stops the node by itself.
    formed.log.save_slot(PORT_CLOSED_SLOT, &CLOSED_NOTE).await.ok();
}
