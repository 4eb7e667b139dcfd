//! The snapshot that this node is receiving from its leader, over as many calls as it takes.
//!
//! ```text
//!   position(transfer) ─► begin ─► write … ✗ the call breaks
//!   position(transfer) ─► begin ─► write … ─► finish
//! ```
//!
//! Rows belong to one transfer, since another one has another checkpoint. Message files serve later transfers too.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::received_files::ReceivedFiles;
use super::{Checkpoints, IncomingCheckpoint, ReceivedCheckpoint, StreamPosition};
use crate::Error;

/// The rows of a transfer are removed after this time without a call. Its sender gives up earlier.
const ABANDONED: Duration = Duration::from_secs(45);

/// How long a call waits for the one before it, which may be checking a whole snapshot. Then its sender asks again.
const WAIT: Duration = Duration::from_secs(5);

pub(super) struct Reception {
    /// Counts the calls. A call that broke unnoticed must not write after the next one has begun.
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
    /// A random number, the same for all attempts.
    pub(crate) transfer: u64,
    /// The index of the snapshot's last entry.
    pub(crate) index: u64,
    pub(crate) has_backlog: bool,
    /// The numbers of messages that it does not need.
    pub(crate) dead: Vec<RangeInclusive<u64>>,
}

/// The answer to an offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OfferAnswer {
    /// Send what comes after this.
    From(StreamPosition),
    /// The files here are of a later checkpoint. Offer one with at least this entry.
    AtLeast(u64),
}

/// One call that writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt(u64);

impl Checkpoints {
    /// Prepares for a transfer, or for its next attempt. Blocks.
    pub(crate) fn position(&self, offer: SnapshotOffer) -> Result<OfferAnswer, Error> {
        let mut reception = self.reception()?;
        reception.attempt += 1;
        if let Some(mut partial) = reception.partial.take() {
            // Also for another transfer: it completes the last file.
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
            // The disk may not hold both states. What is dead at a committed entry stays dead, however this node gets there.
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

    /// Removes the rows of an abandoned transfer, and files that this node's own checkpoint has passed. Blocks.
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
        Error::Checkpoint { path: self.dir.clone(), why, remedy: "the peer sends it again" }
    }
}
