//! Limits how many messages each client may load from disk when very many clients resume long queues or replay a stream at once.
//!
//! One client's in-flight window and in-memory queue can hold thousands of message copies, on every node. Once the total of all clients
//! passes a threshold, each may hold only a limited number, its *ration*. The leader then reads more from disk for a client only when it
//! holds at most half of that. Only the leader enforces this: `apply` accepts whatever the leader has read.

use crate::receivers::disk_reads::DiskReads;
use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::ledger::Ledger;
use crate::receivers::session::outbound::Outbound;
use crate::values::digest::length;
use crate::values::receiver::{QueueName, SessionSlot};

/// The bytes of memory that one message copy takes in an in-flight window and in its connection's mailbox, without the payload.
const COPY_BYTES: u64 = 512;

/// To protect memory, each client's reads from disk are limited once the messages loaded for all clients take `1 / PART_OF_MEMORY` of the
/// lowest soft memory limit of any node.
const PART_OF_MEMORY: u64 = 8;

/// When the messages in memory pass a threshold, the clients that wait for more from disk share an allowance of that threshold divided by
/// this number. It is small enough for the total to fall below the threshold again, so a client that acknowledges only in large batches
/// eventually gets its full window.
const PART_FOR_RATIONS: u64 = 8;

/// When the messages in memory pass a threshold, one client may load at most `1 / PART_OF_REST` of the headroom that remains up to twice
/// that threshold. Otherwise clients that arrive one by one would each get a large share, and the total would have no bound.
const PART_OF_REST: u64 = 64;

/// However short memory is, each client may have this many messages loaded from disk. It equals the usual QoS 2 send window.
const MIN_RATION: u64 = 20;

/// The current limit on the messages that each client may load from disk into memory.
#[derive(Clone, Copy, Debug)]
pub struct Ration<'a> {
    reads: DiskReads<'a>,
    /// The maximum number of messages per client. `None` while there is enough memory for all clients.
    copies: Option<u64>,
}

impl<'a> DiskReads<'a> {
    /// Computes how many messages each client may have loaded from disk now, so that many clients resuming long queues at once do not
    /// exhaust memory.
    #[must_use]
    pub fn ration(self) -> Ration<'a> {
        let indexes = self.receivers.sessions.indexes();
        let held = indexes.totals().inflight
            + indexes.totals().read_ahead
            + Ledger::new(self.cluster, self.receivers, self.store).queue_totals_in_memory().messages;
        // The number of messages in memory from which disk reads are limited. The setting `queued_in_memory` is added because offline
        // clients may hold that many, and making other clients wait would never free those.
        let threshold = self.store.budget.smallest_memory_limit().map(|mark| {
            mark / PART_OF_MEMORY / COPY_BYTES + u64::from(self.cluster.settings.queued_in_memory)
        });
        let waiting = length(indexes.needing_refill().len() + indexes.reading().len()).max(1);
        Ration {
            reads: self,
            copies: threshold.filter(|threshold| held >= *threshold).map(|threshold| {
                (threshold / PART_FOR_RATIONS / waiting)
                    .min((2 * threshold).saturating_sub(held) / PART_OF_REST)
                    .max(MIN_RATION)
            }),
        }
    }
}

impl Ration<'_> {
    /// Shrinks a queue's read from disk to what its client may load under the current memory pressure. Returns `None` if the read must
    /// wait.
    #[must_use]
    pub fn of_refill(self, request: RefillRequest) -> Option<RefillRequest> {
        let head = |outbound: &Outbound| outbound.queue().len() - outbound.queue().on_disk().messages;
        Some(RefillRequest { count: self.grant(request.queue, request.count, head)?, ..request })
    }

    /// How many stream messages may be read from disk for this session under the current memory pressure. `None` if the read must wait.
    #[must_use]
    pub fn of_history(self, slot: SessionSlot) -> Option<u64> {
        self.grant(QueueName::Session(slot), u64::MAX, Outbound::read_ahead)
    }

    /// How many of `wanted` messages a queue may load now, or `None` if it must wait. `ahead` counts its loaded but unsent messages. Links,
    /// shared subscriptions and work queues are not limited, because there are few of them.
    fn grant(self, queue: QueueName, wanted: u64, ahead: impl Fn(&Outbound) -> u64) -> Option<u64> {
        let (Some(copies), QueueName::Session(slot)) = (self.copies, queue) else { return Some(wanted) };
        let Some(session) = self.reads.receivers.sessions.get(slot).filter(|session| session.link.is_none())
        else {
            return Some(wanted);
        };
        let held = session.outbound.inflight_count_without_resumed() + ahead(&session.outbound);
        (held <= copies / 2).then(|| wanted.min(copies - held))
    }
}
