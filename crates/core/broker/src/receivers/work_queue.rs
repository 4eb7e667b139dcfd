//! [`WorkQueue`]: delivers each message (a *job*) to one subscriber (a *worker*). Jobs with the same ordering key stay in order.
//!
//! New jobs wait in the *input queue*, which is the queue of the work queue's link (its internal session, see `collectors.rs`). From there
//! each job moves to the *key queue* of its key. This module holds the data, and `jobs.rs` moves the jobs.
//!
//! ```text
//!   the input queue ─► the job's key queue ─► Ready ─► Open at a worker ─► done
//!                                                ▲         │ rejected, timed out, or worker lost
//!                                                └ Paused ◄┴─► Dead: the last attempt ─► a dead letter, or kept as failed
//! ```
//! Only the first job of a key queue is sent to a worker. A long key queue overflows to a separate backlog on disk, so a slow key delays no
//! other key. A key without jobs has no key queue and costs nothing.

pub(crate) mod indexes;
pub(crate) mod key_queue;
pub(crate) mod roster;
pub(crate) mod rules;
pub(crate) mod worker;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use quartet_packet::{PacketId, TopicFilter};

use crate::receivers::work_queue::indexes::Indexes;
use crate::receivers::work_queue::key_queue::{KeyQueue, OpenJob, Stage};
use crate::receivers::work_queue::rules::WorkRules;
use crate::values::amount::Amount;
use crate::values::backlog::Backlog;
use crate::values::collections::index::replace;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, length};
use crate::values::receiver::SessionSlot;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

/// The maximum number of jobs that a work queue holds in memory in its per-key queues, and the maximum number of those queues. The limit
/// exists because a checkpoint writes all of them.
pub(crate) const MAX_JOBS_IN_MEMORY: u64 = 32_768;

/// The lower and upper bound of `WorkQueue::key_queue_length`, the number of jobs that one key may hold in memory.
const SHORTEST_KEY_QUEUE: u64 = 2;
const LONGEST_KEY_QUEUE: u64 = 256;

/// After an operator changes a work queue's filter, workers may still subscribe with an old one. At most this many old filters are
/// remembered, because each adds a lookup to every search for workers.
const MAX_FORMER_FILTERS: usize = 8;

pub(crate) const ALL_IDS: RangeInclusive<PacketId> = PacketId::MIN..=PacketId::MAX;

/// Identifies the queue of one ordering key: the session slot of its work queue, and the hash of the key.
pub(crate) type KeyQueueName = (SessionSlot, u64);

/// A queue that delivers each message (a job) to one subscriber (a worker), and retries the job if it fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkQueue {
    /// The work queue's name.
    pub name: Box<str>,
    /// The configuration that an operator has set.
    pub rules: WorkRules,
    /// The work queue's counters and scheduling state.
    pub progress: WorkProgress,
    /// The permanently failed jobs whose dead letter no receiver has accepted. The list is kept when it becomes empty, so that its
    /// positions are never reused.
    pub failed: Option<Box<Backlog>>,
    /// The jobs that count as done although their worker may have lost them in a restart (see `jobs/in_doubt.rs`). The list is kept when it
    /// becomes empty, so that its positions are never reused.
    pub in_doubt: Option<Box<Backlog>>,
    /// The work queue's previous filters, oldest first. Workers that subscribe with `$share` may still use them.
    pub former_filters: Vec<TopicFilter>,
    /// The deliveries that have timed out but that their worker may still acknowledge, by worker and packet identifier. The in-flight
    /// windows bound their number. If the job has since failed permanently, the value locates it in `failed`.
    pub unanswered: BTreeMap<(SessionSlot, PacketId), Option<FailedJob>>,
    /// For each worker that has jobs, the highest send sequence number that it has acknowledged. This shows which jobs the worker can have
    /// started (see `jobs/begun.rs`).
    pub answered: BTreeMap<SessionSlot, u64>,
    /// The dead letters that nobody has acknowledged yet.
    pub letters: AwaitedLetters,
    /// The points among the waiting jobs at which an operator changed the ordering key, oldest first.
    pub barriers: Vec<Barrier>,
    /// The jobs of each key that is being worked on.
    pub key_queues: BTreeMap<u64, KeyQueue>,
    /// Derived from the other fields, and not stored.
    pub indexes: Indexes,
}

/// A list of jobs that a work queue keeps on disk for operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum JobList {
    /// The permanently failed jobs, [`WorkQueue::failed`].
    Failed,
    /// The jobs that a worker may have lost in a restart, [`WorkQueue::in_doubt`].
    InDoubt,
}

/// A job in [`WorkQueue::failed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailedJob {
    /// The job's position in the list of failed jobs.
    pub position: u64,
    /// The size of the job's topic, properties and payload, in bytes.
    pub size: u32,
}

/// The counters and scheduling state of a work queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct WorkProgress {
    /// The number of jobs that workers have finished.
    pub done: u64,
    /// The number of attempts that have failed.
    pub failed: u64,
    /// Whether dispatching stopped at the work limit of a log entry, so that more jobs may be ready to send.
    pub is_behind: bool,
    /// The session slot of the worker that got the last job. Round robin among equally loaded workers continues after this slot.
    pub last_worker: u32,
    /// The index of the log entry in which a job was last sent; 0 before cluster version 5. When work queues share workers, the queue with
    /// the lowest value is served first.
    pub served_at: u64,
    /// The request number of the last applied operator command that retries or deletes jobs
    /// ([`LinkChange::Jobs`](crate::commands::link::LinkChange::Jobs)). 0 if there was none.
    pub last_request: u64,
}

/// Marks the first job that was queued after the ordering key changed. Jobs from there on wait until all earlier jobs have ended.
///
/// The job is identified by both queue position and message number, because neither is enough alone. Positions can be reused after drops,
/// and a will keeps the message number that it got at CONNECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Barrier {
    /// The next free position in the queue of new jobs when the ordering key changed.
    pub position: u64,
    /// The next unused message number when the ordering key changed.
    pub number: u64,
}

/// The dead letters that are published but not yet acknowledged. The work queue keeps their failed jobs until then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AwaitedLetters {
    /// The failed jobs, by the number of their dead letter's message.
    pub jobs: BTreeMap<u64, FailedJob>,
    /// The number of failed jobs that were removed because their dead letter was acknowledged.
    pub acknowledged: u64,
}

impl WorkQueue {
    /// Creates a work queue from its per-key queues, each paired with the hash of its key, and builds the indexes.
    pub fn restored(
        name: Box<str>,
        rules: WorkRules,
        progress: WorkProgress,
        key_queues: impl IntoIterator<Item = (u64, KeyQueue)>,
    ) -> Self {
        let mut queue = Self {
            name,
            rules,
            progress,
            failed: None,
            in_doubt: None,
            former_filters: Vec::new(),
            unanswered: BTreeMap::new(),
            answered: BTreeMap::new(),
            letters: AwaitedLetters::default(),
            barriers: Vec::new(),
            key_queues: BTreeMap::new(),
            indexes: Indexes::default(),
        };
        for (key, key_queue) in key_queues {
            let bytes = key_queue.jobs.iter().map(|job| u64::from(job.size)).sum();
            queue.change(key, |empty| *empty = KeyQueue { bytes, ..key_queue });
        }
        queue
    }

    /// The queue of each ordering key that has jobs, with the hash of the key.
    pub fn key_queues(&self) -> impl ExactSizeIterator<Item = (u64, &KeyQueue)> {
        self.key_queues.iter().map(|(key, key_queue)| (*key, key_queue))
    }

    /// The number of jobs in all per-key queues, in memory and on disk.
    #[must_use]
    pub fn jobs(&self) -> u64 {
        self.indexes.in_memory.messages + self.indexes.on_disk.messages
    }

    /// The number of jobs that have been sent to a worker and await its acknowledgement.
    #[must_use]
    pub fn open(&self) -> u64 {
        length(self.indexes.open.len())
    }

    /// The size of the failed jobs and of the on-disk parts of the per-key queues. The list of possibly lost jobs (`in_doubt`) is not
    /// included.
    pub(crate) fn on_disk(&self) -> Amount {
        self.indexes.on_disk.plus(self.failed.as_deref().map(Backlog::size).unwrap_or_default())
    }

    /// The number of failed jobs that the work queue keeps.
    #[must_use]
    pub fn kept(&self) -> u64 {
        self.failed.as_deref().map_or(0, Backlog::message_count)
    }

    /// The number of failed jobs that the work queue has ever kept, without those whose dead letter was acknowledged later.
    #[must_use]
    pub fn ever_kept(&self) -> u64 {
        self.failed.as_ref().map_or(0, |failed| failed.end - 1).saturating_sub(self.letters.acknowledged)
    }

    /// The on-disk list of failed jobs, or of jobs that a worker may have lost in a restart. `None` if the list has never had a job.
    #[must_use]
    pub fn list(&self, list: JobList) -> Option<&Backlog> {
        match list {
            JobList::Failed => self.failed.as_deref(),
            JobList::InDoubt => self.in_doubt.as_deref(),
        }
    }

    /// Whether the per-key queues are below their memory limit and can accept another job.
    pub(crate) fn has_capacity(&self) -> bool {
        self.indexes.in_memory.messages.max(length(self.key_queues.len())) < MAX_JOBS_IN_MEMORY
    }

    pub(crate) fn in_memory(&self) -> Amount {
        self.indexes.in_memory
    }

    /// The size of the per-key queues and the failed jobs. New jobs that are not yet sorted by key are not included.
    pub(crate) fn size(&self) -> Amount {
        self.in_memory().plus(self.on_disk())
    }

    /// The key with the largest queue, to within a factor of two. `None` if no key has a job that may be evicted.
    pub(crate) fn longest_key_queue(&self) -> Option<u64> {
        self.indexes.by_size.last().map(|(_, key)| *key)
    }

    /// Evicts jobs of the key with the largest queue; see `KeyQueue::evict` for the result. Returns `None` if no job may be evicted.
    pub(crate) fn evict(&mut self, is_oldest: bool, wanted: Amount) -> Option<(Option<Delivery>, Amount)> {
        Some(self.change(self.longest_key_queue()?, |key_queue| key_queue.evict(is_oldest, wanted)))
    }

    /// Whether `worker` has an unacknowledged job from this work queue, even one that has timed out.
    pub(crate) fn has_jobs_at(&self, worker: SessionSlot) -> bool {
        self.open_at(worker, ALL_IDS).next().is_some() || self.unanswered_at(worker, ALL_IDS).next().is_some()
    }

    /// The timed-out attempts of `worker` whose packet identifiers are in `ids`.
    pub(crate) fn unanswered_at(
        &self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
    ) -> impl Iterator<Item = (SessionSlot, PacketId)> {
        self.unanswered.range((worker, *ids.start())..=(worker, *ids.end())).map(|(attempt, _)| *attempt)
    }

    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        let in_doubt = self.in_doubt.as_deref().and_then(Backlog::earliest_run_expiry);
        self.indexes.deadlines.first().map(|(at, _)| *at).into_iter().chain(in_doubt).min()
    }

    /// The open jobs of `worker` whose packet identifiers are in `ids`, each with the hash of its key.
    pub(crate) fn open_at(
        &self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
    ) -> impl Iterator<Item = (u64, OpenJob)> {
        let keys = self.indexes.open.range((worker, *ids.start())..=(worker, *ids.end()));
        keys.filter_map(|(_, key)| {
            if let Stage::Open(open) = self.key_queues.get(key)?.stage { Some((*key, open)) } else { None }
        })
    }

    /// The maximum number of jobs that one key holds in memory. The limit shrinks as more keys have jobs.
    pub(crate) fn key_queue_length(&self) -> u64 {
        (MAX_JOBS_IN_MEMORY / 4 / length(self.key_queues.len()).max(1))
            .clamp(SHORTEST_KEY_QUEUE, LONGEST_KEY_QUEUE)
    }

    /// Applies `change` to the queue of `key` and updates the indexes. The queue is created if it is missing, and removed if it ends up
    /// empty.
    pub(crate) fn change<R>(&mut self, key: u64, change: impl FnOnce(&mut KeyQueue) -> R) -> R {
        let key_queue = self.key_queues.entry(key).or_default();
        self.indexes.update(key, key_queue, false);
        let before = key_queue.size_class();
        let result = change(key_queue);
        replace(&mut self.indexes.by_size, [before, key_queue.size_class()].map(|class| Some((class?, key))));
        self.indexes.update(key, key_queue, true);
        if key_queue.jobs.is_empty() && key_queue.backlog.is_none() {
            self.key_queues.remove(&key);
        }
        result
    }

    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self {
            name,
            rules,
            progress,
            failed,
            in_doubt,
            former_filters,
            unanswered,
            answered,
            letters,
            barriers,
            key_queues,
            indexes: _,
        } = self;
        let WorkProgress { done, failed: failures, is_behind, last_worker, served_at, last_request } =
            *progress;
        let mixer = rules
            .add_to_digest(mixer.bytes(name.as_bytes()))
            .word(done)
            .word(failures)
            .flag(is_behind)
            .word(last_worker.into());
        let mixer =
            [served_at, last_request].into_iter().filter(|word| *word > 0).fold(mixer, DigestHasher::word);
        let mixer = failed.iter().chain(in_doubt).fold(mixer, |mixer, kept| mixer.word(kept.digest()));
        let mixer = former_filters.iter().fold(mixer, |mixer, filter| mixer.bytes(filter.as_bytes()));
        let mixer = unanswered.iter().fold(mixer, |mixer, ((worker, id), job)| {
            mixer.word(worker.0.into()).word(id.get().into()).optional(job.map(|job| job.position))
        });
        let answered = answered.iter().flat_map(|(worker, sequence)| [worker.0.into(), *sequence]);
        let barriers = barriers.iter().flat_map(|&Barrier { position, number }| [position, number]);
        let mixer = answered.chain(barriers).fold(letters.add_to_digest(mixer), DigestHasher::word);
        key_queues.iter().fold(mixer, |mixer, (key, key_queue)| key_queue.add_to_digest(mixer.word(*key)))
    }

    /// The work queue's name without the tenant prefix, as the tenant's clients see it.
    pub(crate) fn name_in_tenant(&self) -> &str {
        Namespace::split_name(&self.name).map_or(&self.name, |(_, seen)| seen)
    }

    /// The position of the oldest failed job whose dead letter still awaits an acknowledgement, if there is such a job.
    #[must_use]
    pub fn oldest_awaiting(&self) -> Option<u64> {
        let failed = self.failed.as_ref()?;
        self.letters.jobs.values().map(|job| job.position).find(|position| failed.contains(*position))
    }

    /// Whether this work queue replaces the shared subscription `share`, whose members are then its workers.
    pub(crate) fn replaces_share(&self, share: &TopicFilter) -> bool {
        share.share().is_some_and(|(name, pattern)| {
            *name == *self.name && self.filters().any(|filter| filter.as_str() == pattern)
        })
    }

    /// The shared subscriptions that the work queue replaces: first for its current filter, then for its previous filters.
    pub(crate) fn shares(&self) -> impl Iterator<Item = TopicFilter> {
        self.filters()
            .filter_map(|filter| format!("$share/{}/{}", self.name, filter.as_str()).as_str().try_into().ok())
    }

    /// The current filter, and then the previous ones.
    pub(crate) fn filters(&self) -> impl Iterator<Item = &TopicFilter> {
        core::iter::once(&self.rules.filter).chain(&self.former_filters)
    }

    /// Remembers the current filter before `next` replaces it, so that clients that subscribed to `$share` with the old filter remain
    /// workers.
    pub(crate) fn remember_filter(&mut self, next: &TopicFilter) {
        self.former_filters.push(self.rules.filter.clone());
        self.former_filters.retain(|former| former != next);
        self.former_filters.drain(..self.former_filters.len().saturating_sub(MAX_FORMER_FILTERS));
    }
}

impl AwaitedLetters {
    /// Adds the awaited dead letters to a digest. The default value adds nothing, so that older releases get the same digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { jobs, acknowledged } = self;
        let jobs = jobs.iter().flat_map(|(number, FailedJob { position, size: _ })| [*number, *position]);
        jobs.chain((*acknowledged > 0).then_some(*acknowledged)).fold(mixer, DigestHasher::word)
    }
}
