//! Receives a snapshot from the leader. A transfer whose RPC breaks is resumed by the next RPC.
//!
//! ```text
//!   position(transfer) ─► begin ─► write … ✗ the call breaks
//!   position(transfer) ─► begin ─► write … ─► finish
//! ```
//!
//! Received rows are valid only within their transfer, because another transfer sends a different checkpoint. Message files are reused by
//! later transfers.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::received_files::ReceivedFiles;
use super::{Checkpoints, IncomingCheckpoint, ReceivedCheckpoint, StreamPosition};
use crate::Error;

/// An unfinished transfer's rows are deleted after this long without an RPC. The sender gives up sooner.
const ABANDONED: Duration = Duration::from_secs(45);

/// How long an RPC waits for the previous one, which may be checking a whole snapshot. After that it fails, and the sender retries.
const WAIT: Duration = Duration::from_secs(5);

pub(super) struct Reception {
    /// The number of the latest RPC. It stops an earlier RPC that broke unnoticed from writing after the next one has begun.
    attempt: u64,
    partial: Option<PartialSnapshot>,
    received: Option<ReceivedFiles>,
}

impl Reception {
    pub(super) fn with(received: Option<ReceivedFiles>) -> Self {
        Self { attempt: 0, partial: None, received }
    }
}

struct PartialSnapshot {
    transfer: u64,
    incoming: IncomingCheckpoint,
    touched: Instant,
}

/// A checkpoint that a leader is about to send.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotOffer {
    /// The transfer's random id, which stays the same across retries.
    pub(crate) transfer: u64,
    /// The index of the snapshot's last entry.
    pub(crate) index: u64,
    pub(crate) has_backlog: bool,
    /// Ranges of message numbers that the snapshot does not need, and that the receiver may delete.
    pub(crate) dead: Vec<RangeInclusive<u64>>,
}

/// The receiver's answer to a `SnapshotOffer`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OfferAnswer {
    /// The leader should send the part of the snapshot after this position.
    From(StreamPosition),
    /// The receiver already has files from a later checkpoint. The leader must offer a checkpoint with at least this log index.
    AtLeast(u64),
}

/// Identifies one RPC that streams snapshot data. Only the latest one may write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt(u64);

impl Checkpoints {
    /// Answers a leader's snapshot offer, and prepares to start or resume that transfer. Blocks the thread.
    pub(crate) fn position(&self, offer: SnapshotOffer) -> Result<OfferAnswer, Error> {
        let mut reception = self.reception()?;
        reception.attempt += 1;
        if let Some(mut partial) = reception.partial.take() {
            // Interrupt even if the offer is for a different transfer: this completes the last message file, so that it can be reused.
            let position = partial.incoming.interrupt()?;
            if partial.transfer == offer.transfer {
                reception.partial = Some(PartialSnapshot { touched: Instant::now(), ..partial });
                return Ok(OfferAnswer::From(position));
            }
        }
        let mut collected = None;
        if offer.has_backlog {
            let own = self.index().unwrap_or(0);
            let received = match reception.received.take().filter(|received| received.index > own) {
                Some(received) => received,
                None => ReceivedFiles::begin(&self.dir, self.database().as_deref())?,
            };
            let received = reception.received.insert(received);
            if received.index > offer.index {
                return Ok(OfferAnswer::AtLeast(received.index));
            }
            received.raise(offer.index)?;
            // Delete files that the snapshot does not need, because the disk may be too small for both states. This is safe: a message that
            // is unneeded at a committed entry stays so, however this node reaches that entry.
            if own < offer.index {
                received.files.remove_within(&offer.dead);
                self.database().iter().for_each(|own| own.files.remove_within(&offer.dead));
            }
            collected = Some(&received.files);
        }
        let mut incoming = self.receive()?;
        collected.into_iter().for_each(|files| incoming.collect_in(files));
        let position = incoming.interrupt()?;
        reception.partial =
            Some(PartialSnapshot { transfer: offer.transfer, incoming, touched: Instant::now() });
        Ok(OfferAnswer::From(position))
    }

    /// Begins a stream of a transfer that was offered before. Blocks.
    pub(crate) fn begin_stream(&self, transfer: u64) -> Result<Attempt, Error> {
        let mut reception = self.reception()?;
        if reception.partial.as_ref().is_none_or(|partial| partial.transfer != transfer) {
            return Err(self.not_received("this node does not know the transfer"));
        }
        reception.attempt += 1;
        Ok(Attempt(reception.attempt))
    }

    /// Adds the next bytes of a stream. Blocks.
    pub(crate) fn write_stream(&self, attempt: Attempt, chunk: &[u8]) -> Result<(), Error> {
        let mut reception = self.reception()?;
        let mut partial = self.partial(&mut reception, attempt)?;
        partial.incoming.write(chunk)?;
        reception.partial = Some(PartialSnapshot { touched: Instant::now(), ..partial });
        Ok(())
    }

    /// The stream has ended: checks and loads the snapshot. Blocks.
    pub(crate) fn finish_stream(&self, attempt: Attempt) -> Result<ReceivedCheckpoint, Error> {
        let mut reception = self.reception()?;
        let partial = self.partial(&mut reception, attempt)?;
        if !partial.incoming.is_complete() {
            // A connection that is cut may look like the end of its stream.
            reception.partial = Some(partial);
            return Err(self.not_received("the peer sent less than all of it"));
        }
        partial.incoming.finish()
    }

    /// Whether [`tidy_reception`](Self::tidy_reception) may have work. It does not wait.
    pub(crate) fn has_reception(&self) -> bool {
        self.reception
            .try_lock()
            .is_some_and(|reception| reception.partial.is_some() || reception.received.is_some())
    }

    /// Deletes the rows of an abandoned transfer, and the received files once this node's own checkpoint is at least as new. Blocks the
    /// thread.
    pub(crate) fn tidy_reception(&self) -> Result<(), Error> {
        let Some(mut reception) = self.reception.try_lock() else { return Ok(()) };
        if let Some(mut partial) = reception.partial.take_if(|partial| partial.touched.elapsed() >= ABANDONED)
        {
            partial.incoming.interrupt()?;
        }
        let (own, is_idle) = (self.index().unwrap_or(0), reception.partial.is_none());
        reception
            .received
            .take_if(|received| is_idle && received.index <= own)
            .map_or(Ok(()), ReceivedFiles::remove)
    }

    fn reception(&self) -> Result<MutexGuard<'_, Reception>, Error> {
        self.reception
            .try_lock_for(WAIT)
            .ok_or_else(|| self.not_received("this node is checking another one"))
    }

    fn partial(&self, reception: &mut Reception, attempt: Attempt) -> Result<PartialSnapshot, Error> {
        let is_current = reception.attempt == attempt.0;
        reception
            .partial
            .take_if(|_| is_current)
            .ok_or_else(|| self.not_received("a later call has taken over"))
    }

    fn not_received(&self, why: &str) -> Error {
        let why = format!("a snapshot was not received: {why}");
        Error::SnapshotTransfer { path: self.dir.clone(), why }
    }
}
