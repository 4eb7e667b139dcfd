//! Streams a backup to an operator, and counts it in the metrics once it is stored.

use futures::{StreamExt, stream};
use quartet_admin::nodes::{Backup, BackupPart, ConfirmBackup};
use quartet_admin::users::Done;
use quartet_admin::{Audit, Parts, Perform};
use quartet_replica::BackupChunk;
use tonic::Status;

use super::service::{Service, refused};

impl Perform<Backup> for Service {
    async fn perform(&self, Backup { will_confirm }: Backup) -> Result<Parts<BackupPart>, Status> {
        let backup = self.replica().backup().map_err(refused)?;
        // A backup changes nothing, but it is audited because it exports the password hashes of all users.
        self.record(("backup create", String::new()), false).await;
        // An HTTP client never confirms that it has stored the backup. For it the backup counts as made once its last part is sent.
        let counting = (!will_confirm).then(|| self.replica().clone());
        let parts = stream::unfold((backup, counting), async |(mut backup, counting)| {
            let Some(part) = backup.next().await else {
                counting?.count_backup();
                tracing::info!(
                    "the backup counts as made, since its receiver does not say whether it is stored"
                );
                return None;
            };
            let counting = counting.filter(|_| part.is_ok());
            let part =
                part.map(|BackupChunk { bytes, about }| BackupPart { content: bytes, about_bytes: about });
            Some((part.map_err(refused), (backup, counting)))
        });
        Ok(parts.boxed())
    }
}

impl Perform<ConfirmBackup> for Service {
    async fn perform(&self, ConfirmBackup { bytes }: ConfirmBackup) -> Result<Done, Status> {
        self.replica().count_backup();
        tracing::info!("a backup of {bytes} bytes was made and is stored");
        Ok(Done {})
    }
}
