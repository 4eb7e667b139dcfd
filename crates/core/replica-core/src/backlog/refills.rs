//! The leader reads the next items of backlogs for their readers, and proposes them. Payloads are read by the reader's own node.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_broker::{BacklogId, Broker, QueueName, RefillPart, RefillRequest, mutant};

use super::AGAIN;
use super::source::{BacklogSource, items_around};
use crate::Moment;

/// Most queues and items that are being read or proposed. They bound the size of an entry, and how long it delays other clients.
const QUEUES: usize = 256;
const ITEMS: u64 = 8192;

/// Reads the items of a request. The part is shorter if items are gone since they were requested.
pub(super) fn read_part<S: BacklogSource>(
    request: RefillRequest,
    source: &mut S,
) -> Result<RefillPart, S::Error> {
    let RefillRequest { queue, backlog, from, count } = request;
    let mut items = Vec::new();
    while let place = from + items.len() as u64
        && place < from + count
        && let Some((first, piece)) = items_around(source, backlog, place)?
    {
        items.extend(piece.into_iter().skip((place - first) as usize).take((from + count - place) as usize));
    }
    Ok(RefillPart { queue, backlog, from, items })
}

/// The refills that a leader has under way.
#[derive(Debug, Default)]
pub(super) struct Refills {
    asked: BTreeMap<BacklogId, (RefillRequest, Moment)>,
    /// The queue that was asked for last. The next turn begins behind it, so that none starves.
    last: Option<QueueName>,
}

impl Refills {
    /// What has to be read after an entry.
    pub(super) fn follow(&mut self, now: Moment, broker: &Broker) -> Vec<RefillRequest> {
        let is_patient = mutant!(broker.mutants(), RefillSentOnce);
        self.asked.retain(|backlog, (asked, at)| {
            let is_open = |now: RefillRequest| now.from < asked.from + asked.count;
            (now - *at < AGAIN || is_patient)
                && broker.disk_reads().refill_of(asked.queue, *backlog).is_some_and(is_open)
        });
        let mut items: u64 = self.asked.values().map(|(asked, _)| asked.count).sum();
        let (mut requests, ration) = (Vec::new(), broker.disk_reads().ration());
        let mut wanted =
            broker.disk_reads().refill_requests(self.last).filter_map(|request| ration.of_refill(request));
        while self.asked.len() < QUEUES
            && items < ITEMS
            && let Some(request) = wanted.find(|request| !self.asked.contains_key(&request.backlog))
        {
            items += request.count;
            self.last = Some(request.queue);
            self.asked.insert(request.backlog, (request, now));
            requests.push(request);
        }
        requests
    }
}
