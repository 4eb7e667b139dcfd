//! Refills the in-memory part of queues: the leader reads the next items of each backlog from disk, and proposes them. Items only refer to
//! messages. The subscriber's node reads the payloads.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_broker::{BacklogId, Broker, QueueName, RefillPart, RefillRequest, mutant};

use super::RETRY_INTERVAL;
use super::source::{BacklogSource, decode_piece_containing};
use crate::Moment;

/// Limits on what the leader is loading from disk into queues at one time: the number of queues, and of items. They bound the size of a log
/// entry, and how long it delays other clients.
const MAX_QUEUES: usize = 256;
const MAX_ITEMS: u64 = 8192;

/// Reads the requested items of one queue. Returns fewer items if some were deleted after the request was made.
pub(super) fn read_part<S: BacklogSource>(
    request: RefillRequest,
    source: &mut S,
) -> Result<RefillPart, S::Error> {
    let RefillRequest { queue, backlog, from, count } = request;
    let mut items = Vec::new();
    while let position = from + items.len() as u64
        && position < from + count
        && let Some((first, piece)) = decode_piece_containing(source, backlog, position)?
    {
        items.extend(
            piece.into_iter().skip((position - first) as usize).take((from + count - position) as usize),
        );
    }
    Ok(RefillPart { queue, backlog, from, items })
}

/// When the in-memory part of a queue runs low, the leader reads the next items from disk and proposes them. This tracks those refills
/// until they are applied.
#[derive(Debug, Default)]
pub(super) struct Refills {
    pending: BTreeMap<BacklogId, (RefillRequest, Moment)>,
    /// The queue that was served last. The next round starts after this queue, so that no queue starves.
    last: Option<QueueName>,
}

impl Refills {
    /// Returns the disk reads to start now for queues whose in-memory part is running low. Called after each applied entry.
    pub(super) fn next_reads(&mut self, now: Moment, broker: &Broker) -> Vec<RefillRequest> {
        let never_retries = mutant!(broker.mutants(), RefillSentOnce);
        self.pending.retain(|backlog, (pending, at)| {
            let is_open = |now: RefillRequest| now.from < pending.from + pending.count;
            (now - *at < RETRY_INTERVAL || never_retries)
                && broker.disk_reads().refill_of(pending.queue, *backlog).is_some_and(is_open)
        });
        let mut items: u64 = self.pending.values().map(|(pending, _)| pending.count).sum();
        let (mut requests, ration) = (Vec::new(), broker.disk_reads().ration());
        let mut wanted =
            broker.disk_reads().refill_requests(self.last).filter_map(|request| ration.of_refill(request));
        while self.pending.len() < MAX_QUEUES
            && items < MAX_ITEMS
            && let Some(request) = wanted.find(|request| !self.pending.contains_key(&request.backlog))
        {
            items += request.count;
            self.last = Some(request.queue);
            self.pending.insert(request.backlog, (request, now));
            requests.push(request);
        }
        requests
    }
}
