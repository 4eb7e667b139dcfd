//! [`WorkQueue`]: hands each message to one worker, in order for each key.
//!
//! ```text
//!   the link's queue ─► the key queue of its key ─► Ready ─► Open at a worker ─► done
//!                                                ▲        │ refused, unanswered, its worker lost
//!                                                └ Paused ◄┴─► Dead: the last attempt ─► a dead letter, or kept as failed
//! ```
//! Only the first job of a key queue is worked on. A long key queue continues in a backlog of its own, so a slow key holds up no other.
//! A key without jobs has no key queue, and costs nothing.

mod indexes;
pub(crate) mod key_queue;
pub(crate) mod roster;
pub(crate) mod rules;
pub(crate) mod worker;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;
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

/// Most jobs that the key queues of one queue keep in memory, and most key queues. Each checkpoint writes all of them.
pub(crate) const IN_MEMORY: u64 = 32_768;

/// The bounds of what one key queue keeps in memory.
const SHORTEST_KEY_QUEUE: u64 = 2;
const LONGEST_KEY_QUEUE: u64 = 256;

pub(crate) const ALL_IDS: RangeInclusive<PacketId> = PacketId::MIN..=PacketId::MAX;

/// A key queue: the slot of its queue, and its key.
pub(crate) type KeyQueueName = (SessionSlot, u64);

/// A work queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkQueue {
    /// The work queue's name.
    pub name: Box<str>,
    /// The work queue's rules.
    pub rules: WorkRules,
    /// The work queue's progress so far.
    pub progress: WorkProgress,
    /// The jobs that have failed for good, and whose dead letter nobody took. It stays when it is empty, so no place is used twice.
    pub failed: Option<Box<Backlog>>,
    /// The jobs that count as done, though their worker may have forgotten them (`in_doubt.rs`). It stays when it is empty too.
    pub in_doubt: Option<Box<Backlog>>,
    /// The filters that the work queue had before, the oldest first. Workers with `$share` may still name them.
    pub former_filters: Vec<TopicFilter>,
    /// The attempts that have timed out and still take a place in the window of their worker, which bounds them. Each has its job, if that
    /// is among the failed ones.
    pub unanswered: BTreeMap<(SessionSlot, PacketId), Option<FailedJob>>,
    /// For each worker that has jobs: the sequence of the latest job that it has answered (`begun.rs`).
    pub answered: BTreeMap<SessionSlot, u64>,
    /// The dead letters that nobody has acknowledged yet.
    pub letters: AwaitedLetters,
    /// Where the key has changed among the waiting jobs, the oldest first.
    pub barriers: Vec<Barrier>,
    pub(crate) key_queues: BTreeMap<u64, KeyQueue>,
    pub(crate) indexes: Indexes,
}

/// A list of jobs that a work queue keeps on disk for operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum JobList {
    /// [`WorkQueue::failed`].
    Failed,
    /// [`WorkQueue::in_doubt`].
    InDoubt,
}

/// A job in [`WorkQueue::failed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailedJob {
    /// The job's place among the failed jobs.
    pub place: u64,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
}

/// The small parts of a work queue that change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct WorkProgress {
    /// Jobs that workers have finished.
    pub done: u64,
    /// Attempts that have failed.
    pub failed: u64,
    /// The work of an entry ran out before all was handed out that could be.
    pub is_behind: bool,
    /// The worker that got the last job. Among equals the next one is chosen.
    pub last_worker: u32,
    /// The entry in which the work queue last handed out a job; 0 before cluster version 5. Queues that share workers take turns by it.
    pub served_at: u64,
    /// The number of the last [`LinkChange::Jobs`](crate::commands::link::LinkChange::Jobs); 0 if there was none.
    pub last_request: u64,
}

impl WorkQueue {
    /// A queue with these key queues, by the hashes of their keys.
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

    /// The work queue's key queues.
    pub fn key_queues(&self) -> impl ExactSizeIterator<Item = (u64, &KeyQueue)> {
        self.key_queues.iter().map(|(key, key_queue)| (*key, key_queue))
    }

    /// The jobs in its key queues.
    #[must_use]
    pub fn jobs(&self) -> u64 {
        self.indexes.in_memory.messages + self.indexes.on_disk.messages
    }

    /// The number of jobs that are at a worker.
    #[must_use]
    pub fn open(&self) -> u64 {
        length(self.indexes.open.len())
    }

    pub(crate) fn on_disk(&self) -> Amount {
        self.indexes.on_disk.plus(self.failed.as_deref().map(Backlog::size).unwrap_or_default())
    }

    /// The number of failed jobs that the work queue keeps.
    #[must_use]
    pub fn kept(&self) -> u64 {
        self.failed.as_deref().map_or(0, Backlog::messages)
    }

    /// The number of failed jobs that the work queue has ever kept, without those whose dead letter was acknowledged later.
    #[must_use]
    pub fn ever_kept(&self) -> u64 {
        self.failed.as_ref().map_or(0, |failed| failed.end - 1).saturating_sub(self.letters.acknowledged)
    }

    /// The jobs of one list.
    #[must_use]
    pub fn list(&self, list: JobList) -> Option<&Backlog> {
        match list {
            JobList::Failed => self.failed.as_deref(),
            JobList::InDoubt => self.in_doubt.as_deref(),
        }
    }

    /// Whether another job can go into a key queue.
    pub(crate) fn has_room(&self) -> bool {
        self.indexes.in_memory.messages.max(length(self.key_queues.len())) < IN_MEMORY
    }

    pub(crate) fn in_memory(&self) -> Amount {
        self.indexes.in_memory
    }

    /// What the work queue owns beside the queue of its link.
    pub(crate) fn size(&self) -> Amount {
        self.in_memory().plus(self.on_disk())
    }

    /// The key of about the longest key queue, if that has jobs behind its first.
    pub(crate) fn longest_key_queue(&self) -> Option<u64> {
        self.indexes.by_size.last().map(|(_, key)| *key)
    }

    /// Drops jobs of that key queue. Returns the one that was in memory, or what was on disk.
    pub(crate) fn shed(&mut self, is_oldest: bool, wanted: Amount) -> Option<(Option<Delivery>, Amount)> {
        Some(self.change(self.longest_key_queue()?, |key_queue| key_queue.shed(is_oldest, wanted)))
    }

    pub(crate) fn has_jobs_at(&self, worker: SessionSlot) -> bool {
        self.open_at(worker, ALL_IDS).next().is_some() || self.unanswered_at(worker, ALL_IDS).next().is_some()
    }

    pub(crate) fn unanswered_at(
        &self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
    ) -> impl Iterator<Item = (SessionSlot, PacketId)> {
        self.unanswered.range((worker, *ids.start())..=(worker, *ids.end())).map(|(attempt, _)| *attempt)
    }

    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        let in_doubt = self.in_doubt.as_deref().and_then(Backlog::expires_at);
        self.indexes.deadlines.first().map(|(at, _)| *at).into_iter().chain(in_doubt).min()
    }

    /// The jobs at a worker, by their packet identifiers.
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

    /// The jobs that one key queue keeps in memory: the more key queues, the fewer.
    pub(crate) fn key_queue_length(&self) -> u64 {
        (IN_MEMORY / 4 / length(self.key_queues.len()).max(1)).clamp(SHORTEST_KEY_QUEUE, LONGEST_KEY_QUEUE)
    }

    /// Changes a key queue, and what follows from it. It begins empty, and ends when it is empty.
    pub(crate) fn change<R>(&mut self, key: u64, change: impl FnOnce(&mut KeyQueue) -> R) -> R {
        let key_queue = self.key_queues.entry(key).or_default();
        self.indexes.follow(key, key_queue, false);
        let before = key_queue.size_class();
        let result = change(key_queue);
        replace(&mut self.indexes.by_size, [before, key_queue.size_class()].map(|class| Some((class?, key))));
        self.indexes.follow(key, key_queue, true);
        if key_queue.jobs.is_empty() && key_queue.backlog.is_none() {
            self.key_queues.remove(&key);
        }
        result
    }

    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let WorkProgress { done, failed, is_behind, last_worker, served_at, last_request } = self.progress;
        let mixer = self
            .rules
            .mix(mixer.bytes(self.name.as_bytes()))
            .word(done)
            .word(failed)
            .flag(is_behind)
            .word(last_worker.into());
        let mixer =
            [served_at, last_request].into_iter().filter(|word| *word > 0).fold(mixer, DigestHasher::word);
        let mixer =
            self.failed.iter().chain(&self.in_doubt).fold(mixer, |mixer, kept| mixer.word(kept.digest()));
        let mixer = self.former_filters.iter().fold(mixer, |mixer, filter| mixer.bytes(filter.as_bytes()));
        let mixer = self.unanswered.iter().fold(mixer, |mixer, ((worker, id), job)| {
            mixer.word(worker.0.into()).word(id.get().into()).optional(job.map(|job| job.place))
        });
        let answered = self.answered.iter().flat_map(|(worker, sequence)| [worker.0.into(), *sequence]);
        let barriers = self.barriers.iter().flat_map(|barrier| [barrier.place, barrier.number]);
        let mixer = answered.chain(barriers).fold(self.letters.mix(mixer), DigestHasher::word);
        self.key_queues().fold(mixer, |mixer, (key, key_queue)| key_queue.mix(mixer.word(key)))
    }

    /// The queue's name without its tenant.
    pub(crate) fn seen_name(&self) -> &str {
        Namespace::split_name(&self.name).map_or(&self.name, |(_, seen)| seen)
    }

    /// The place of the oldest failed job whose dead letter is not acknowledged.
    #[must_use]
    pub fn oldest_awaiting(&self) -> Option<u64> {
        let failed = self.failed.as_ref()?;
        self.letters.jobs.values().map(|job| job.place).find(|place| failed.has(*place))
    }

    /// Whether the members of this shared subscription are its workers.
    pub(crate) fn stands_in_for(&self, share: &TopicFilter) -> bool {
        share.share().is_some_and(|(name, pattern)| {
            *name == *self.name && self.filters().any(|filter| filter.as_str() == pattern)
        })
    }

    /// The shared subscriptions that the work queue stands in for. The one with its current filter comes first.
    pub(crate) fn shares(&self) -> impl Iterator<Item = TopicFilter> {
        self.filters()
            .filter_map(|filter| format!("$share/{}/{}", self.name, filter.as_str()).as_str().try_into().ok())
    }

    fn filters(&self) -> impl Iterator<Item = &TopicFilter> {
        core::iter::once(&self.rules.filter).chain(&self.former_filters)
    }

    /// Remembers the current filter before `next` replaces it.
    pub(crate) fn remember_filter(&mut self, next: &TopicFilter) {
        self.former_filters.push(self.rules.filter.clone());
        self.former_filters.retain(|former| former != next);
        self.former_filters.drain(..self.former_filters.len().saturating_sub(FORMER_FILTERS));
    }
}

/// Where the jobs with a new key begin. Neither value alone tells: drops can free places, and a will has the number of its CONNECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Barrier {
    /// The next place in the queue of the link.
    pub place: u64,
    /// The number of the next message.
    pub number: u64,
}

/// The dead letters whose jobs a queue still keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AwaitedLetters {
    /// The failed jobs, by the number of their dead letter's message.
    pub jobs: BTreeMap<u64, FailedJob>,
    /// The number of failed jobs that an acknowledgement has ended.
    pub acknowledged: u64,
}

impl AwaitedLetters {
    /// Adds nothing while it is empty, so that older releases get the same digest.
    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let jobs = self.jobs.iter().flat_map(|(number, job)| [*number, job.place]);
        jobs.chain((self.acknowledged > 0).then_some(self.acknowledged)).fold(mixer, DigestHasher::word)
    }
}

/// Most former filters of a queue. Each entry looks for the members of all of them.
const FORMER_FILTERS: usize = 8;
