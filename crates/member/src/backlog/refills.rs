//! The leader reads the next items of backlogs for their readers, and proposes them. Payloads are read by the reader's own node.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use quartet_broker::{Broker, QueueName, RefillPart, RefillRequest, Weakness};
use quartet_codec::Malformed;
use quartet_codec::backlog::decode_piece;

use crate::Moment;

/// A refill that is not applied after this time is read again.
const AGAIN: Duration = Duration::from_secs(1);

/// Most queues and items that are being read or proposed. They bound the size of an entry, and how long it delays other clients.
const QUEUES: usize = 256;
const ITEMS: u64 = 8192;

/// One row of items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The place of its last item.
    pub last: u64,
    /// Its bytes.
    pub value: Bytes,
}

/// Where a node looks for a piece.
type Look<'a, E> = &'a mut dyn FnMut(u64) -> Result<Option<Piece>, E>;

/// Reads the items of a request. `in_memory` and `on_disk` return the first piece of its backlog that ends at a place or later. The part is
/// shorter if items are gone since they were requested.
///
/// # Errors
/// Those of the two, and [`Malformed`].
pub fn read_part<E: From<Malformed>>(
    request: RefillRequest,
    in_memory: Look<'_, E>,
    on_disk: Look<'_, E>,
) -> Result<RefillPart, E> {
    let RefillRequest { queue, backlog, from, count } = request;
    let mut items = Vec::new();
    while let place = from + items.len() as u64
        && place < from + count
    {
        let with_place = |piece: Option<Piece>| match piece {
            Some(piece) => decode_piece(piece.last, piece.value)
                .map(|piece| Some(piece).filter(|(first, _)| *first <= place)),
            None => Ok(None),
        };
        // In this order: a checkpoint moves pieces from memory to disk.
        let found = match with_place(in_memory(place)?)? {
            None => with_place(on_disk(place)?)?,
            found => found,
        };
        let Some((first, piece)) = found else { break };
        items.extend(piece.into_iter().skip((place - first) as usize).take((from + count - place) as usize));
    }
    Ok(RefillPart { queue, backlog, from, items })
}

/// The refills that a leader has under way.
#[derive(Debug, Default)]
pub(crate) struct Refills {
    asked: BTreeMap<QueueName, (RefillRequest, Moment)>,
    /// The queue that was asked for last. The next turn begins behind it, so that none starves.
    last: Option<QueueName>,
}

impl Refills {
    /// What has to be read after an entry.
    pub(crate) fn follow(&mut self, now: Moment, broker: &Broker) -> Vec<RefillRequest> {
        let is_patient = broker.weaknesses.has(Weakness::RefillSentOnce);
        self.asked.retain(|queue, (asked, at)| {
            let is_open =
                |now: RefillRequest| now.backlog == asked.backlog && now.from < asked.from + asked.count;
            (now - *at < AGAIN || is_patient) && broker.refill_request(*queue).is_some_and(is_open)
        });
        let mut items: u64 = self.asked.values().map(|(asked, _)| asked.count).sum();
        let (mut requests, mut wanted) = (Vec::new(), broker.refill_requests(self.last));
        while self.asked.len() < QUEUES
            && items < ITEMS
            && let Some(request) = wanted.find(|request| !self.asked.contains_key(&request.queue))
        {
            items += request.count;
            self.last = Some(request.queue);
            self.asked.insert(request.queue, (request, now));
            requests.push(request);
        }
        requests
    }
}
