//! Keeps a node from running on a stale disk: an old copy, or a disk that has lost synced writes.
//!
//! A stale disk is recognised by its boot number, which the cluster has already seen. But each start increments that number, so a service
//! manager that keeps restarting the node would soon reach an unseen one, and the node would vote. The first rejection is therefore
//! recorded on the disk.

use quartet_broker::Boot;
use quartet_raft_log::RaftLog;

use crate::Error;
use crate::disk::data_directory::STALE_SLOT;

/// The format version of the stale-disk marker. It is followed by this disk's boot number and the one that the cluster knows.
const VERSION: u8 = 1;

/// Marks the disk as stale if `failure` is `Error::StaleBoot`.
pub(crate) async fn note(log: &RaftLog, failure: &Error) {
    let Error::StaleBoot { own, known } = failure else { return };
    let note = [&[VERSION][..], &own.0.to_be_bytes(), &known.0.to_be_bytes()].concat();
    if let Err(error) = log.save_slot(STALE_SLOT, &note).await {
        tracing::warn!("the disk is not marked as stale, so do not start this node on it: {error}");
    }
}

/// Fails if the disk is marked as stale.
///
/// # Errors
/// [`Error::StaleBoot`] with the recorded boot numbers; [`Error::Log`] if the marker cannot be read.
pub(crate) fn check(log: &RaftLog) -> Result<(), Error> {
    let Some(note) = log.slot(STALE_SLOT)? else { return Ok(()) };
    let boots = note.strip_prefix(&[VERSION]).map(<[u8]>::as_chunks::<8>);
    let Some((&[own, known], [])) = boots else {
        let (what, why) = ("mark of a stale disk", "unknown format version");
        return Err(quartet_raft_log::Error::Malformed { what, why }.into());
    };
    Err(Error::StaleBoot { own: Boot(u64::from_be_bytes(own)), known: Boot(u64::from_be_bytes(known)) })
}
