//! How many copies each client may take from disk into memory, when very many return to their backlogs or replay a stream.
//!
//! A full window and a head are thousands of copies on every node. While all clients together hold few, each gets that. Beyond it the
//! leader reads for a client only when it has acknowledged most of its ration. `apply` takes whatever the leader has read.

use crate::receivers::disk_reads::DiskReads;
use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::ledger::Ledger;
use crate::receivers::session::outbound::Outbound;
use crate::values::digest::length;
use crate::values::receiver::{QueueName, SessionSlot};

/// The memory of a copy in a window and in a mailbox, without its payload.
const COPY_BYTES: u64 = 512;

/// Rations begin when the copies take this part of the smallest memory mark.
const PART_OF_MEMORY: u64 = 8;

/// The rations of all waiting clients together are this part of that. So they alone do not keep the rationing going, and a client that
/// acknowledges in large batches gets its whole window in turn.
const PART_FOR_RATIONS: u64 = 8;

/// Clients that come one after the other do not wait together. Each gets this part of what is left below twice that many copies.
const PART_OF_REST: u64 = 64;

/// The smallest ration: the usual QoS 2 window.
const FEWEST: u64 = 20;

/// What each client may hold now.
#[derive(Clone, Copy, Debug)]
pub struct Ration<'a> {
    reads: DiskReads<'a>,
    /// `None` while there is room for all.
    copies: Option<u64>,
}

impl<'a> DiskReads<'a> {
    /// See [`Ration`].
    #[must_use]
    pub fn ration(self) -> Ration<'a> {
        let indexes = self.receivers.sessions.indexes();
        let held = indexes.totals().inflight
            + indexes.totals().found
            + Ledger::new(self.cluster, self.receivers, self.store).in_memory().messages;
        // The heads of absent clients stay, however long the others wait.
        let most = self.store.room.smallest_memory().map(|mark| {
            mark / PART_OF_MEMORY / COPY_BYTES + u64::from(self.cluster.settings.queued_in_memory)
        });
        let waiting = length(indexes.needing_refill().len() + indexes.reading().len()).max(1);
        Ration {
            reads: self,
            copies: most.filter(|most| held >= *most).map(|most| {
                (most / PART_FOR_RATIONS / waiting)
                    .min((2 * most).saturating_sub(held) / PART_OF_REST)
                    .max(FEWEST)
            }),
        }
    }
}

impl Ration<'_> {
    /// The part of a request that is read now, if any.
    #[must_use]
    pub fn of_refill(self, request: RefillRequest) -> Option<RefillRequest> {
        let head = |outbound: &Outbound| outbound.queue().len() - outbound.queue().on_disk().messages;
        Some(RefillRequest { count: self.grant(request.queue, request.count, head)?, ..request })
    }

    /// The most messages of a stream that a session gets now, if any.
    #[must_use]
    pub fn of_history(self, slot: SessionSlot) -> Option<u64> {
        self.grant(QueueName::Session(slot), u64::MAX, Outbound::found)
    }

    /// Links, groups and work queues are few, and get all that they want.
    fn grant(self, queue: QueueName, wanted: u64, ahead: impl Fn(&Outbound) -> u64) -> Option<u64> {
        let (Some(copies), QueueName::Session(slot)) = (self.copies, queue) else { return Some(wanted) };
        let Some(session) = self.reads.receivers.sessions.get(slot).filter(|session| session.link.is_none())
        else {
            return Some(wanted);
        };
        let held = session.outbound.at_work() + ahead(&session.outbound);
        (held <= copies / 2).then(|| wanted.min(copies - held))
    }
}
