//! Keeps what a node has learnt about a stale disk beyond its next start. Such a disk is an old copy, or has lost synced writes.
//!
//! The proof does not last by itself. Each start counts a boot, so a service manager that keeps restarting the node would soon reach one
//! that the cluster has not seen. And the peers that know of the missing entries may be down by then.

use quartet_broker::Boot;
use quartet_raft_log::RaftLog;
use quartet_replica_core::own_disk::EntryId;

use crate::Error;
use crate::disk::data_directory::{COMMITTED_ELSEWHERE_SLOT, STALE_SLOT};

/// The first byte of a note with this disk's boot number and the one that the cluster knows.
const BOOTS: u8 = 1;

/// The first byte of a note with the term and the index of an entry. Releases before 0.7.0 cannot read it, and so do not start on a disk
/// that it marks as stale either.
const ENTRY: u8 = 2;

/// Marks the disk as stale if `failure` says that it is.
pub(crate) async fn mark_if_stale(log: &RaftLog, failure: &Error) {
    let note = match failure {
        Error::StaleBoot { own, known } => encode_note(BOOTS, [own.0, known.0]),
        Error::ConfirmedEntryMissing(EntryId { term, index }) => encode_note(ENTRY, [*term, *index]),
        _ => return,
    };
    if let Err(error) = log.save_slot(STALE_SLOT, &note).await {
        tracing::warn!("the disk is not marked as stale, so do not start this node on it: {error}");
    }
}

/// Fails if the disk is marked as stale.
///
/// # Errors
/// The error that was noted; [`Error::Log`] if the mark cannot be read.
pub(crate) fn fail_if_marked_stale(log: &RaftLog) -> Result<(), Error> {
    let Some(note) = log.slot(STALE_SLOT)? else { return Ok(()) };
    Err(match decode_note(&note) {
        Some((BOOTS, [own, known])) => Error::StaleBoot { own: Boot(own), known: Boot(known) },
        Some((ENTRY, [term, index])) => Error::ConfirmedEntryMissing(EntryId { term, index }),
        _ => unreadable_error("mark of a stale disk"),
    })
}

/// Records a committed entry that the log lacks.
pub(crate) async fn persist_missing_commit(
    log: &RaftLog,
    EntryId { term, index }: EntryId,
) -> Result<(), Error> {
    Ok(log.save_slot(COMMITTED_ELSEWHERE_SLOT, &encode_note(ENTRY, [term, index])).await?)
}

/// The entry of the last [`persist_missing_commit`].
pub(crate) fn read_missing_commit(log: &RaftLog) -> Result<EntryId, Error> {
    let Some(note) = log.slot(COMMITTED_ELSEWHERE_SLOT)? else { return Ok(EntryId::default()) };
    let Some((ENTRY, [term, index])) = decode_note(&note) else {
        return Err(unreadable_error("note of a committed entry"));
    };
    Ok(EntryId { term, index })
}

fn encode_note(kind: u8, numbers: [u64; 2]) -> Vec<u8> {
    [&[kind], numbers.map(u64::to_be_bytes).as_flattened()].concat()
}

fn decode_note(note: &[u8]) -> Option<(u8, [u64; 2])> {
    let (kind, numbers) = note.split_first()?;
    let (&[first, second], []) = numbers.as_chunks::<8>() else { return None };
    Some((*kind, [first, second].map(u64::from_be_bytes)))
}

fn unreadable_error(what: &'static str) -> Error {
    quartet_raft_log::Error::Malformed { what, why: "unknown format version" }.into()
}
