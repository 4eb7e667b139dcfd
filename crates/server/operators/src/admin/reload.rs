//! Makes a node read its configuration again.

use std::sync::Arc;

use quartet_admin::Perform;
use quartet_admin::nodes::{ConfigChange, Reload, Reloaded, TakesEffect};
use quartet_host::thread::spawn_blocking;
use tonic::Status;

use super::service::{Service, refused};
use quartet_configuration::changes::Change;
use quartet_configuration::reference::Applies;

impl Perform<Reload> for Service {
    async fn perform(&self, _: Reload) -> Result<Reloaded, Status> {
        let reload = Arc::clone(&self.reload);
        // The reload reads files, so run it on a blocking thread.
        let read = spawn_blocking(move || reload.now()).await;
        let read = read.map_err(|error| Status::internal(error.to_string()))?.map_err(refused)?;
        Ok(Reloaded {
            changes: read.changes.into_iter().map(change).collect(),
            files_read: read.files_read,
            kept: read.kept,
        })
    }
}

fn change(Change { path, from, to, applies }: Change) -> ConfigChange {
    let takes_effect = match applies {
        Applies::AtOnce => TakesEffect::Done,
        Applies::NextConnection => TakesEffect::DoneForNewConnections,
        Applies::Restart => TakesEffect::NeedsRestart,
        Applies::Formation => TakesEffect::ClusterSetting,
    };
    ConfigChange { path, from, to, takes_effect: takes_effect.into() }
}
