//! The indexes and sums of a work queue. All of them follow from its key queues, and name a key queue by its key.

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

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Indexes {
    /// The oldest job first.
    pub(crate) ready: BTreeSet<(MessageHandle, u64)>,
    /// By the workers that may not get the job, and then by its age.
    pub(crate) withheld: BTreeSet<(Vec<ConnectionId>, MessageHandle, u64)>,
    pub(crate) open: BTreeMap<(SessionSlot, PacketId), u64>,
    /// The number of open jobs of each worker at each QoS, without the resumed ones.
    counts: BTreeMap<(SessionSlot, QoS), u64>,
    /// Attempts that have timed out.
    pub(crate) late: BTreeMap<(SessionSlot, PacketId), u64>,
    pub(crate) deadlines: BTreeSet<(Timestamp, u64)>,
    /// First jobs that can expire, and that no worker has.
    pub(crate) expiries: BTreeSet<(Timestamp, u64)>,
    pub(crate) dead: BTreeSet<(MessageHandle, u64)>,
    /// Key queues that need items from their backlogs.
    pub(crate) needing_refill: BTreeMap<BacklogId, u64>,
    /// Key queues by their [`KeyQueue::size_class`].
    pub(super) by_size: BTreeSet<(u32, u64)>,
    pub(super) in_memory: Amount,
    pub(super) on_disk: Amount,
}

impl Indexes {
    /// The numbers of a worker's open jobs at QoS 1 and at QoS 2.
    pub(crate) fn open_counts(&self, worker: SessionSlot) -> [u64; 2] {
        [QoS::AtLeastOnce, QoS::ExactlyOnce].map(|qos| self.counts.get(&(worker, qos)).copied().unwrap_or(0))
    }

    /// Adds a key queue, or takes it out.
    pub(super) fn follow(&mut self, key: u64, key_queue: &KeyQueue, is_there: bool) {
        let (first, value) = (key_queue.jobs.front().map(|job| (job.handle, key)), is_there.then_some(key));
        match key_queue.stage {
            Stage::Ready => set(&mut self.ready, first, is_there),
            Stage::Dead(_) => set(&mut self.dead, first, is_there),
            Stage::Paused(until) => set(&mut self.deadlines, Some((until, key)), is_there),
            Stage::Withheld(until) => {
                set(&mut self.deadlines, Some((until, key)), is_there);
                set(
                    &mut self.withheld,
                    first.map(|(handle, _)| (key_queue.handling.denied.clone(), handle, key)),
                    is_there,
                );
            }
            Stage::Open(open) => {
                set(&mut self.deadlines, open.deadline.map(|at| (at, key)), is_there);
                map(&mut self.open, [(open.worker, open.packet_id)], value);
                let (count, one) =
                    (self.counts.entry((open.worker, open.qos)).or_default(), u64::from(!open.is_resumed));
                *count = if is_there { *count + one } else { *count - one };
                if *count == 0 {
                    self.counts.remove(&(open.worker, open.qos));
                }
            }
        }
        let waiting =
            key_queue.jobs.front().filter(|_| !matches!(key_queue.stage, Stage::Open(_) | Stage::Dead(_)));
        set(&mut self.expiries, waiting.and_then(|job| Some((job.expires_at?, key))), is_there);
        map(&mut self.late, key_queue.handling.late.iter().copied(), value);
        let needing_refill =
            key_queue.backlog.as_ref().filter(|_| length(key_queue.jobs.len()) <= SHORTEST_KEY_QUEUE);
        map(&mut self.needing_refill, needing_refill.map(|backlog| backlog.id), value);
        for (sum, part) in
            [(&mut self.in_memory, key_queue.in_memory()), (&mut self.on_disk, key_queue.on_disk())]
        {
            if is_there { sum.follow(Amount::default(), part) } else { sum.follow(part, Amount::default()) }
        }
    }
}

fn set<K: Ord>(index: &mut BTreeSet<K>, entry: Option<K>, is_there: bool) {
    if let Some(entry) = entry {
        _ = if is_there { index.insert(entry) } else { index.remove(&entry) };
    }
}

fn map<K: Ord>(index: &mut BTreeMap<K, u64>, entries: impl IntoIterator<Item = K>, key: Option<u64>) {
    for entry in entries {
        _ = if let Some(key) = key { index.insert(entry, key) } else { index.remove(&entry) };
    }
}
