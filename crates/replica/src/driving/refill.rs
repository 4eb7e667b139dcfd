//! Reads the next items of backlogs, which this leader then proposes.

use std::sync::Arc;

use quartet_broker::{Refill, RefillRequest};
use quartet_codec::Malformed;
use quartet_member::backlog::read_part;

use crate::Error;
use crate::disk::blocking;
use crate::formed::Formed;

enum ReadFailure {
    Disk(Error),
    Malformed(Malformed),
}

impl From<Malformed> for ReadFailure {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

/// # Errors
/// [`Error::Checkpoint`]: this node stops, and another leader reads its own disk.
pub(crate) async fn read(formed: &Formed, requests: Vec<RefillRequest>) -> Result<Refill, Error> {
    let (applier, checkpoints) = (Arc::clone(&formed.applier), Arc::clone(&formed.checkpoints));
    let part = move |request: RefillRequest| {
        let mut in_memory = |place| Ok(applier.lock().messages.backlog.piece(request.backlog, place));
        let mut on_disk = |place| match checkpoints.database() {
            Some(database) => database.piece(request.backlog, place).map_err(ReadFailure::Disk),
            None => Ok(None),
        };
        read_part(request, &mut in_memory, &mut on_disk).map_err(|failure| match failure {
            ReadFailure::Disk(error) => error,
            ReadFailure::Malformed(malformed) => checkpoints.damaged(malformed),
        })
    };
    let mut parts: Vec<_> =
        blocking(move || requests.into_iter().map(part).collect::<Result<_, _>>()).await??;
    parts.retain(|part| !part.items.is_empty());
    Ok(Refill { parts })
}
