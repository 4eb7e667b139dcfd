//! The indexes and totals of a work queue. All are derived from its per-key queues, and refer to such a queue by the hash of its key.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use crate::receivers::work_queue::SHORTEST_KEY_QUEUE;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::values::amount::Amount;
use crate::values::backlog::BacklogId;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::message::MessageHandle;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

/// A job's place in line. Jobs that were sent to the back together take turns by their attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    /// The number of the job's message, or of the newest message when the job was sent to the back.
    pub(crate) number: u64,
    /// The job's failed attempts, if it was sent to the back.
    pub(crate) sent_back: Option<u32>,
    pub(crate) handle: MessageHandle,
    pub(crate) key: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Indexes {
    /// The keys whose first job is waiting for a worker, in the order of their turns. Suspects are not among them.
    pub(crate) ready: BTreeSet<Place>,
    /// Like `ready`, for the jobs that workers may never answer.
    pub(crate) suspects: BTreeSet<Place>,
    /// The ordering keys whose first job some workers cannot receive, because of the ACL or its size. Sorted by the set of those workers,
    /// and then by the job's age.
    pub(crate) withheld: BTreeSet<(Vec<ConnectionId>, MessageHandle, u64)>,
    pub(crate) open: BTreeMap<(SessionSlot, PacketId), u64>,
    /// The number of open jobs per worker and QoS. Jobs whose QoS 2 handshake was resumed after a reconnect are not counted.
    counts: BTreeMap<(SessionSlot, QoS), u64>,
    /// Finds the job for a late acknowledgement: maps the worker and packet identifier of each timed-out attempt to the job's ordering key.
    pub(crate) late: BTreeMap<(SessionSlot, PacketId), u64>,
    pub(crate) deadlines: BTreeSet<(Timestamp, u64)>,
    /// The keys whose first job is waiting and can expire, ordered by expiry time.
    pub(crate) expiries: BTreeSet<(Timestamp, u64)>,
    pub(crate) dead: BTreeSet<(MessageHandle, u64)>,
    /// The keys that need more jobs loaded from disk, by the id of their on-disk queue.
    pub(crate) needing_refill: BTreeMap<BacklogId, u64>,
    /// The ordering keys that have evictable jobs, sorted by the rough size of their queues ([`KeyQueue::size_class`]), so that eviction
    /// finds the largest.
    pub(super) by_size: BTreeSet<(u32, u64)>,
    pub(super) in_memory: Amount,
    pub(super) on_disk: Amount,
}

impl Indexes {
    /// Whether any job waits for a worker, for the disk or for its expiry.
    pub(crate) fn has_work(&self) -> bool {
        !(self.ready.is_empty()
            && self.suspects.is_empty()
            && self.withheld.is_empty()
            && self.dead.is_empty()
            && self.expiries.is_empty()
            && self.needing_refill.is_empty())
    }

    /// The numbers of a worker's open jobs at QoS 1 and at QoS 2.
    pub(crate) fn open_counts(&self, worker: SessionSlot) -> [u64; 2] {
        [QoS::AtLeastOnce, QoS::ExactlyOnce].map(|qos| self.counts.get(&(worker, qos)).copied().unwrap_or(0))
    }

    /// Adds the queue of `key` to the indexes and totals, or removes it if `is_present` is false. The caller updates `by_size`.
    pub(super) fn update(&mut self, key: u64, key_queue: &KeyQueue, is_present: bool) {
        let (first, value) = (key_queue.jobs.front().map(|job| (job.handle, key)), is_present.then_some(key));
        match key_queue.stage {
            Stage::Ready => {
                let turn = key_queue.handling.turn;
                let place = first.map(|(handle, key)| Place {
                    number: handle.number().max(turn.behind.saturating_sub(1)),
                    sent_back: (turn.behind > 0).then_some(key_queue.attempts),
                    handle,
                    key,
                });
                update_set(
                    if turn.is_suspect() { &mut self.suspects } else { &mut self.ready },
                    place,
                    is_present,
                );
            }
            Stage::Dead(_) => update_set(&mut self.dead, first, is_present),
            Stage::Paused(until) => update_set(&mut self.deadlines, Some((until, key)), is_present),
            Stage::Withheld(until) => {
                update_set(&mut self.deadlines, Some((until, key)), is_present);
                update_set(
                    &mut self.withheld,
                    first.map(|(handle, _)| (key_queue.handling.denied.clone(), handle, key)),
                    is_present,
                );
            }
            Stage::Open(open) => {
                update_set(&mut self.deadlines, open.deadline.map(|at| (at, key)), is_present);
                update_map(&mut self.open, [(open.worker, open.packet_id)], value);
                let (count, delta) =
                    (self.counts.entry((open.worker, open.qos)).or_default(), u64::from(!open.is_resumed));
                *count = if is_present { *count + delta } else { *count - delta };
                if *count == 0 {
                    self.counts.remove(&(open.worker, open.qos));
                }
            }
        }
        let waiting =
            key_queue.jobs.front().filter(|_| !matches!(key_queue.stage, Stage::Open(_) | Stage::Dead(_)));
        update_set(&mut self.expiries, waiting.and_then(|job| Some((job.expires_at?, key))), is_present);
        update_map(&mut self.late, key_queue.handling.late.iter().copied(), value);
        let needing_refill =
            key_queue.backlog.as_ref().filter(|_| length(key_queue.jobs.len()) <= SHORTEST_KEY_QUEUE);
        update_map(&mut self.needing_refill, needing_refill.map(|backlog| backlog.id), value);
        for (sum, part) in
            [(&mut self.in_memory, key_queue.in_memory()), (&mut self.on_disk, key_queue.on_disk())]
        {
            if is_present {
                sum.replace_part(Amount::default(), part)
            } else {
                sum.replace_part(part, Amount::default())
            }
        }
    }
}

fn update_set<K: Ord>(index: &mut BTreeSet<K>, entry: Option<K>, is_present: bool) {
    if let Some(entry) = entry {
        _ = if is_present { index.insert(entry) } else { index.remove(&entry) };
    }
}

fn update_map<K: Ord>(index: &mut BTreeMap<K, u64>, entries: impl IntoIterator<Item = K>, key: Option<u64>) {
    for entry in entries {
        _ = if let Some(key) = key { index.insert(entry, key) } else { index.remove(&entry) };
    }
}
