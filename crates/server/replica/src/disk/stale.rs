//! Keeps a node from running on a disk that has forgotten its boots: an old copy, or one that lost what it had synced.
//!
//! Such a disk is known by its boot, which the cluster has seen before. But each start takes the next boot. So a service manager that
//! starts the node again and again would soon reach a new one, and the node would vote. The first refusal is therefore noted on the disk.

use quartet_broker::Boot;
use quartet_raft_log::RaftLog;

use crate::Error;
use crate::disk::data_directory::STALE_SLOT;

/// The format of the note. The two boots follow.
const VERSION: u8 = 1;

/// Notes a failure, if it is that of a stale disk.
pub(crate) async fn note(log: &RaftLog, failure: &Error) {
    let Error::StaleBoot { own, known } = failure else { return };
    let note = [&[VERSION][..], &own.0.to_be_bytes(), &known.0.to_be_bytes()].concat();
    if let Err(error) = log.save_slot(STALE_SLOT, &note).await {
        tracing::warn!("the disk is not marked as stale, so do not start this node on it: {error}");
    }
}

/// Refuses a disk that has the note.
///
/// # Errors
/// [`Error::StaleBoot`], as it was noted; [`Error::Log`].
pub(crate) fn check(log: &RaftLog) -> Result<(), Error> {
    let Some(note) = log.slot(STALE_SLOT)? else { return Ok(()) };
    let boots = note.strip_prefix(&[VERSION]).map(<[u8]>::as_chunks::<8>);
    let Some((&[own, known], [])) = boots else {
        let (what, why) = ("mark of a stale disk", "unknown format version");
        return Err(quartet_raft_log::Error::Malformed { what, why }.into());
    };
    Err(Error::StaleBoot { own: Boot(u64::from_be_bytes(own)), known: Boot(u64::from_be_bytes(known)) })
}
