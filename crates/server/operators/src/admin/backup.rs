//! Makes a backup.

use futures::{StreamExt, stream};
use quartet_admin::nodes::{Backup, BackupPart};
use quartet_admin::{Audit, Parts, Perform};
use quartet_replica::BackupChunk;
use tonic::Status;

use super::service::{Service, refused};

impl Perform<Backup> for Service {
    async fn perform(&self, _: Backup) -> Result<Parts<BackupPart>, Status> {
        let backup = self.replica().backup().map_err(refused)?;
        // It changes nothing, but it takes the hashes of all users away.
        self.record(("backup create", String::new()), false).await;
        let parts = stream::unfold(backup, async |mut backup| {
            let part = backup.next().await?;
            let part =
                part.map(|BackupChunk { bytes, about }| BackupPart { content: bytes, about_bytes: about });
            Some((part.map_err(refused), backup))
        });
        Ok(parts.boxed())
    }
}
