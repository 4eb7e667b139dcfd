//! *Collectors* are streams and work queues. Both store matching messages even while no client is subscribed.
//!
//! ```text
//!   PUBLISH ─► the collector's link ─┬─► stream: messages on disk, by position ─► readers (reading.rs)
//!              has its filters       └─► work queue: the link's queue ─► a queue for each ordering key ─► workers (jobs.rs)
//! ```
//! Each stream or work queue receives its messages through a *link* named `NAME/stream` or `NAME/queue`: an internal session like that of a
//! bridge, but with no connection to another system. So it is matched, added, removed, limited and stored like a bridge, and its QoS 0
//! messages go through the log. `Collectors` holds the state that a bridge does not have.

mod index;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use quartet_packet::{QoS, RetainHandling, SubscriptionOptions, TopicFilter};

use crate::receivers::collectors::index::{CollectorIndex, CollectorSums, Summary};
use crate::receivers::reading::Reading;
use crate::receivers::session::Session;
use crate::receivers::session::cursors::Cursor;
use crate::receivers::stream::used_positions::UsedPositions;
use crate::receivers::stream::{MessageStream, StreamRules};
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::key_queue::KeyQueue;
use crate::receivers::work_queue::roster::Rosters;
use crate::receivers::work_queue::rules::WorkRules;
use crate::stores::registry::tenants::Tenants;
use crate::values::amount::Amount;
use crate::values::backlog::{Backlog, BacklogId};
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::stream_request::STREAM_PREFIX;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

/// The subscription options of streams and work queues. Retained messages are not collected, because they were published earlier.
pub(crate) const OPTIONS: SubscriptionOptions = SubscriptionOptions {
    qos: QoS::ExactlyOnce,
    no_local: false,
    retain_as_published: true,
    retain_handling: RetainHandling::DoNotSend,
};

/// A stream or a work queue.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "there are few, and each is behind an Arc")]
pub enum Collector {
    /// A stream keeps messages for a time.
    Stream(MessageStream),
    /// A work queue hands each message to one worker.
    Queue(WorkQueue),
}

/// The configuration of a stream or a work queue, as set by an operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CollectorRules {
    /// The rules of a stream.
    Stream(StreamRules),
    /// The rules of a work queue.
    Queue(WorkRules),
}

/// Distinguishes streams from work queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectorKind {
    /// A stream, which keeps messages so that clients can replay them. See [`MessageStream`].
    Stream,
    /// A work queue, which hands each message to one worker. See [`WorkQueue`].
    Queue,
}

/// All streams and work queues, by the slot of their internal session. A checkpoint shares them through the `Arc`, and rewrites each
/// changed stream or work queue in full.
#[derive(Clone, Debug, Default)]
pub(crate) struct Collectors {
    pub(crate) used_positions: UsedPositions,
    pub(crate) rosters: Rosters,
    by_slot: BTreeMap<SessionSlot, Arc<Collector>>,
    pub(crate) changed: BTreeSet<SessionSlot>,
    index: CollectorIndex,
}

/// The streams and work queues that a checkpoint must write (`Some`) or delete (`None`).
pub(crate) type CollectorChanges = Vec<(SessionSlot, Option<Arc<Collector>>)>;

impl CollectorKind {
    /// The word for this kind in texts that users see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Stream => "stream",
            Self::Queue => "queue",
        }
    }

    /// The name of the internal link that feeds the stream or work queue `name`. The result contains a `/`, so it cannot collide with a
    /// link that an operator has named.
    #[must_use]
    pub fn internal_link_name(self, name: &str) -> String {
        self.receiver_kind().name_with_suffix(name)
    }

    /// The corresponding kind of receiver.
    #[must_use]
    pub fn receiver_kind(self) -> ReceiverKind {
        match self {
            Self::Stream => ReceiverKind::Stream,
            Self::Queue => ReceiverKind::WorkQueue,
        }
    }
}

impl Collector {
    /// The name of the stream or work queue.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Stream(stream) => &stream.name,
            Self::Queue(queue) => &queue.name,
        }
    }

    /// A copy of the configuration of the stream or work queue.
    #[must_use]
    pub fn rules(&self) -> CollectorRules {
        match self {
            Self::Stream(stream) => CollectorRules::Stream(stream.rules.clone()),
            Self::Queue(queue) => CollectorRules::Queue(queue.rules.clone()),
        }
    }

    /// The lists that a stream or work queue keeps on disk. A stream has one, with its messages. A work queue has lists of failed jobs, of
    /// jobs that may not have been processed, and one for each ordering key with many jobs. New jobs are not included: they wait in the
    /// queue of its internal session.
    pub fn backlogs(&self) -> impl Iterator<Item = &Backlog> {
        let items = match self {
            Self::Stream(stream) => [Some(&stream.items), None],
            Self::Queue(queue) => [queue.failed.as_deref(), queue.in_doubt.as_deref()],
        };
        items
            .into_iter()
            .flatten()
            .chain(self.key_queues().filter_map(|key_queue| key_queue.backlog.as_deref()))
    }

    /// The in-memory jobs of a work queue that are already sorted into a queue per ordering key. A stream has none.
    pub fn keyed_jobs_in_memory(&self) -> impl Iterator<Item = &Delivery> {
        self.key_queues().flat_map(|key_queue| &key_queue.jobs)
    }

    pub(crate) fn size_on_disk(&self) -> Amount {
        match self {
            Self::Stream(stream) => stream.size(),
            Self::Queue(queue) => queue.on_disk(),
        }
    }

    fn key_queues(&self) -> impl Iterator<Item = &KeyQueue> {
        let queue = if let Self::Queue(queue) = self { Some(queue) } else { None };
        queue.into_iter().flat_map(WorkQueue::key_queues).map(|(_, key_queue)| key_queue)
    }
}

impl CollectorRules {
    /// Whether all filters and the dead-letter topic are inside a tenant's namespace.
    #[must_use]
    pub fn are_inside_namespace(&self, namespace: Namespace<'_>) -> bool {
        let dead_letters = match self {
            Self::Stream(_) => None,
            Self::Queue(rules) => rules.dead_letters.as_ref(),
        };
        self.filters().iter().all(|filter| namespace.seen_filter(filter).is_some())
            && dead_letters.is_none_or(|topic| namespace.contains(topic))
    }

    /// Whether these rules are allowed for `name`. A name of the form `TENANT:NAME` requires that the tenant exists, is not being removed,
    /// and owns all topics in the rules.
    pub(crate) fn are_allowed_for(&self, name: &str, tenants: &Tenants) -> bool {
        !name.contains(':')
            || tenants.of_name(name).is_some_and(|tenant| {
                tenants.is_live(tenant.id) && self.are_inside_namespace(tenant.namespace())
            })
    }

    /// Whether these rules are for a stream or for a work queue.
    #[must_use]
    pub fn kind(&self) -> CollectorKind {
        match self {
            Self::Stream(_) => CollectorKind::Stream,
            Self::Queue(_) => CollectorKind::Queue,
        }
    }

    /// The topic filters that select the messages to store.
    #[must_use]
    pub fn filters(&self) -> &[TopicFilter] {
        match self {
            Self::Stream(rules) => &rules.filters,
            Self::Queue(rules) => core::slice::from_ref(&rules.filter),
        }
    }
}

impl Collectors {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_slot.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_slot.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (SessionSlot, &Arc<Collector>)> {
        self.by_slot.iter().map(|(slot, collector)| (*slot, collector))
    }

    pub(crate) fn get(&self, slot: SessionSlot) -> Option<&Collector> {
        self.by_slot.get(&slot).map(|collector| &**collector)
    }

    pub(crate) fn streams(&self) -> impl Iterator<Item = (SessionSlot, &MessageStream)> {
        self.iter().filter_map(|(slot, collector)| {
            if let Collector::Stream(stream) = &**collector { Some((slot, stream)) } else { None }
        })
    }

    pub(crate) fn queues(&self) -> impl Iterator<Item = (SessionSlot, &WorkQueue)> {
        self.iter().filter_map(|(slot, collector)| {
            if let Collector::Queue(queue) = &**collector { Some((slot, queue)) } else { None }
        })
    }

    pub(crate) fn stream(&self, slot: SessionSlot) -> Option<&MessageStream> {
        if let Collector::Stream(stream) = self.get(slot)? { Some(stream) } else { None }
    }

    /// Finds a stream by the id under which its messages are stored on disk.
    pub(crate) fn stream_by_backlog_id(&self, items: BacklogId) -> Option<&MessageStream> {
        self.stream(self.slot_of_stream(items)?)
    }

    pub(crate) fn slot_of_stream(&self, items: BacklogId) -> Option<SessionSlot> {
        self.index.streams.get(&items).copied()
    }

    pub(crate) fn queue(&self, slot: SessionSlot) -> Option<&WorkQueue> {
        if let Collector::Queue(queue) = self.get(slot)? { Some(queue) } else { None }
    }

    pub(crate) fn stream_mut(&mut self, slot: SessionSlot) -> Option<&mut MessageStream> {
        if let Collector::Stream(stream) = self.get_mut(slot)? { Some(stream) } else { None }
    }

    pub(crate) fn queue_mut(&mut self, slot: SessionSlot) -> Option<&mut WorkQueue> {
        if let Collector::Queue(queue) = self.get_mut(slot)? { Some(queue) } else { None }
    }

    /// Borrows a stream or work queue mutably, and marks it as changed for the next checkpoint.
    pub(crate) fn get_mut(&mut self, slot: SessionSlot) -> Option<&mut Collector> {
        if self.index.borrowed.is_none_or(|(last, _)| last != slot) {
            self.update_index();
            self.index.lend(slot, Summary::of(self.get(slot)?));
        }
        let collector = self.by_slot.get_mut(&slot)?;
        self.changed.insert(slot);
        Some(Arc::make_mut(collector))
    }

    /// Inserts a stream or work queue without marking it for the next checkpoint, as when it is loaded from storage.
    pub(crate) fn restore(&mut self, slot: SessionSlot, collector: Arc<Collector>) {
        self.remove(slot);
        if let Collector::Queue(queue) = &*collector {
            let attempts = queue.indexes.open.keys().chain(queue.unanswered.keys()).map(|(worker, _)| worker);
            self.index.workers.extend(attempts.chain(queue.answered.keys()).map(|worker| (*worker, slot)));
        }
        self.index.update(slot, [Summary::default(), Summary::of(&collector)]);
        self.by_slot.insert(slot, collector);
    }

    pub(crate) fn remove(&mut self, slot: SessionSlot) -> Option<Arc<Collector>> {
        self.update_index();
        let collector = self.by_slot.remove(&slot)?;
        self.index.update(slot, [Summary::of(&collector), Summary::default()]);
        self.index.workers.retain(|(_, queue)| *queue != slot);
        Some(collector)
    }

    /// Brings the index up to date with the collector that `get_mut` has last lent out.
    fn update_index(&mut self) {
        if let Some((slot, before)) = self.index.borrowed.take() {
            self.index.update(slot, [before, self.get(slot).map(Summary::of).unwrap_or_default()]);
        }
    }

    pub(crate) fn sums(&self) -> CollectorSums {
        let Some((slot, before)) = &self.index.borrowed else { return self.index.sums };
        self.index.sums.with_change(before.sums, self.get(*slot).map(CollectorSums::of).unwrap_or_default())
    }

    /// The deadlines of all collectors. After the first they are in order.
    fn deadlines(
        &self,
    ) -> (Option<(Timestamp, SessionSlot)>, impl Iterator<Item = (Timestamp, SessionSlot)>) {
        let borrowed = self.index.borrowed.map(|(slot, _)| slot);
        (
            borrowed.and_then(|slot| Some((Summary::of(self.get(slot)?).deadline?, slot))),
            self.index.deadlines.iter().copied().filter(move |(_, slot)| Some(*slot) != borrowed),
        )
    }

    /// The collectors whose deadline has come, in no order.
    pub(crate) fn due_slots(&self, now: Timestamp) -> impl Iterator<Item = SessionSlot> {
        let (first, others) = self.deadlines();
        let is_due = move |(at, _): &(Timestamp, _)| *at <= now;
        first.filter(is_due).into_iter().chain(others.take_while(is_due)).map(|(_, slot)| slot)
    }

    /// The work queues whose jobs or dead letters wait for something, and perhaps one more, by slot.
    pub(crate) fn queues_with_pending_work(&self) -> impl Iterator<Item = (SessionSlot, &WorkQueue)> {
        self.index.busy.iter().filter_map(|slot| Some((*slot, self.queue(*slot)?)))
    }

    /// The work queues from which a worker has jobs, and perhaps some from which it had, by slot.
    pub(crate) fn queues_that_gave_jobs_to(
        &self,
        worker: SessionSlot,
    ) -> impl Iterator<Item = (SessionSlot, &WorkQueue)> {
        let all = self.index.workers.range((worker, SessionSlot(0))..=(worker, SessionSlot(u32::MAX)));
        all.filter_map(|(_, slot)| Some((*slot, self.queue(*slot)?)))
    }

    /// Call this before a worker gets a job, and after it has lost its last.
    pub(crate) fn set_has_jobs(&mut self, worker: SessionSlot, queue: SessionSlot, has_jobs: bool) {
        if has_jobs {
            self.index.workers.insert((worker, queue));
        } else {
            self.index.workers.remove(&(worker, queue));
        }
    }

    /// Checks an invariant: the index says what a new one would.
    pub(crate) fn is_index_consistent(&self) -> bool {
        let mut kept = self.clone();
        kept.update_index();
        let mut rebuilt = Self::default();
        for (slot, collector) in self.iter() {
            rebuilt.restore(slot, Arc::clone(collector));
        }
        let CollectorIndex { borrowed: _, sums, deadlines, busy, streams, workers } = kept.index;
        let new = rebuilt.index;
        sums == new.sums
            && deadlines == new.deadlines
            && busy == new.busy
            && streams == new.streams
            && workers.is_superset(&new.workers)
    }

    pub(crate) fn changed_count(&self) -> usize {
        self.changed.len()
    }

    /// Returns the streams and work queues that have changed since the last call, for a checkpoint to write.
    pub(crate) fn take_changed(&mut self) -> CollectorChanges {
        mem::take(&mut self.changed)
            .into_iter()
            .map(|slot| (slot, self.by_slot.get(&slot).cloned()))
            .collect()
    }

    /// The on-disk size of all streams and work queues, except new jobs that are not yet sorted by key.
    pub(crate) fn size_on_disk(&self) -> Amount {
        self.sums().on_disk
    }

    /// The number of jobs in all work queues, including failed jobs that are kept, but not new jobs that are yet to be sorted by ordering
    /// key.
    pub(crate) fn job_count(&self) -> u64 {
        self.sums().jobs
    }

    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        let (first, mut others) = self.deadlines();
        first.into_iter().chain(others.next()).map(|(at, _)| at).min()
    }

    /// The digest of all streams and work queues. It is 0 if there are none, so that older releases get the same digest. Recomputing it on
    /// each call is affordable, because their in-memory state is bounded.
    pub(crate) fn digest(&self) -> u64 {
        // The used positions have a digest of their own.
        let Self { used_positions: _, rosters: _, by_slot, changed: _, index: _ } = self;
        let mut digest = 0;
        for (slot, collector) in by_slot {
            let hasher = DigestHasher::new(DigestKind::Collector).word(slot.0.into());
            digest ^= match &**collector {
                Collector::Stream(stream) => stream.add_to_digest(hasher.word(1)).finish(),
                Collector::Queue(queue) => queue.add_to_digest(hasher.word(2)).finish(),
            };
        }
        digest
    }
}

impl Session {
    /// Makes up for stream messages that this session's queue has dropped. A cursor tracks the stream position reached while a stream's
    /// messages wait in the queue, and is removed once they have all left. If any were dropped, the session rereads the stream from that
    /// position, once for each of its filters on that stream.
    pub(crate) fn reread_dropped_stream_messages(&mut self, collectors: &Collectors) {
        if self.outbound.cursors.0.is_empty() {
            return;
        }
        let mut cursors = self.outbound.cursors.0.take();
        let outbound = &self.outbound;
        // A subscription can have only one replay of a stream in progress, so rereading dropped messages has to wait until the current
        // replay ends.
        let still_reads = |stream| {
            outbound
                .replays()
                .iter()
                .any(|(_, replay)| replay.reading.as_ref().is_some_and(|reading| reading.backlog == stream))
        };
        let is_passed = |cursor: &mut Cursor| {
            outbound.front_position() >= cursor.queue_end
                && !(cursor.loss.is_some() && still_reads(cursor.stream))
        };
        let with_loss =
            Vec::from_iter(cursors.extract_if(.., is_passed).filter(|cursor| cursor.loss.is_some()));
        self.outbound.cursors.0 = cursors.into();
        for cursor in with_loss {
            let Some(stream) = collectors.stream_by_backlog_id(cursor.stream) else {
                continue;
            };
            let prefix = format!("{STREAM_PREFIX}{}/", stream.name);
            for (filter, _) in self
                .filters
                .beginning_with(&prefix)
                .take_while(|(filter, _)| filter.as_str().starts_with(&prefix))
            {
                let joined = cursor
                    .joined
                    .iter()
                    .find(|(other, _)| other == filter)
                    .map_or(0, |(_, position)| *position);
                let unread = cursor.next.max(joined)..stream.positions().end;
                if !unread.is_empty() {
                    let reading = Reading {
                        backlog: cursor.stream,
                        unread,
                        since: Timestamp(0),
                        last: 0,
                        takes_oldest: false,
                        notifies: false,
                        ahead: VecDeque::new(),
                    };
                    self.outbound.read(filter.clone(), Box::new(reading));
                }
            }
        }
    }
}
