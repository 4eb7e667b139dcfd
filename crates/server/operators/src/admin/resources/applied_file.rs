//! Remembers the digest of the file that `quartet apply` last applied. The file may contain passwords, so the digest is itself hashed like
//! a password.

use quartet_admin::Perform;
use quartet_admin::resources::{FileState, IsFileApplied, NoteAppliedFile};
use quartet_admin::users::Done;
use quartet_authentication::secret;
use quartet_broker::{AnnotationKind, SecretHash};
use tonic::Status;

use crate::admin::Service;
use crate::admin::scan::in_turn;
use crate::admin::user_fields::hash_password;

impl Perform<IsFileApplied> for Service {
    async fn perform(&self, IsFileApplied { owner, digest }: IsFileApplied) -> Result<FileState, Status> {
        self.check_serving_and_owner(&owner)?;
        let hash = self.replica().read(|broker| {
            broker
                .registry()
                .annotation(&AnnotationKind::AppliedFile.of(&owner))
                .map(|text| SecretHash::Text(text.into()))
        });
        in_turn(move || FileState {
            is_applied: hash.is_some_and(|hash| secret::is_hash_of(&hash, digest.as_bytes())),
        })
        .await
    }
}

impl Perform<NoteAppliedFile> for Service {
    async fn perform(&self, NoteAppliedFile { owner, digest }: NoteAppliedFile) -> Result<Done, Status> {
        self.check_serving_and_owner(&owner)?;
        let hash = in_turn(move || digest.map(|digest| hash_password(&digest, false, None)).transpose())
            .await?
            .map_err(Status::internal)?;
        self.annotate(vec![AnnotationKind::AppliedFile.of(&owner)], hash.as_deref()).await.map(|()| Done {})
    }
}
