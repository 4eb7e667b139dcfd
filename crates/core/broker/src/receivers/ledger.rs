//! [`Ledger`]: attributes each stored byte to an owner (invariant 27).
//!
//! An *owner* is a receiver or, for delayed messages, the user who published them. A work queue also owns its per-key queues and its failed
//! jobs. An owner's *weight* is the bytes of its messages plus a fixed overhead per message. The *budget* is the disk space that all owners
//! may use together.
//!
//! Limit checks, eviction and operators' listings all use the ledger. It stores nothing, and only reads totals that the state maintains.

pub(crate) mod budget;
pub(crate) mod freeing;
pub(crate) mod largest;
pub(crate) mod limits;
pub(crate) mod lines;
pub(crate) mod links;
pub(crate) mod listing;
mod shares;
mod slices;
mod tenants;

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::groups::group::Group;
use crate::receivers::ledger::budget::BacklogUse;
use crate::receivers::queue::Queue;
use crate::receivers::session::Session;
use crate::receivers::stream::MessageStream;
use crate::receivers::work_queue::WorkQueue;
use crate::stores::budget::basis::BudgetBasis;
use crate::stores::cluster::ClusterState;
use crate::stores::store::Store;
use crate::values::amount::Amount;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, ReceiverKind};
use crate::values::settings::Settings;

/// A read-only view that reports how much each receiver or user stores, and which limits apply.
#[derive(Clone, Copy, Debug)]
pub struct Ledger<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a Receivers,
    pub(crate) store: &'a Store,
    pub(crate) settings: &'a Settings,
}

impl<'a> Ledger<'a> {
    pub(crate) fn new(cluster: &'a ClusterState, receivers: &'a Receivers, store: &'a Store) -> Self {
        Self { cluster, receivers, store, settings: &cluster.settings }
    }

    /// Returns a ledger that evaluates the same state against `settings` instead of the cluster's settings.
    #[must_use]
    pub fn with_settings(self, settings: &'a Settings) -> Self {
        Self { settings, ..self }
    }

    pub(crate) fn session(&self, name: QueueName) -> Option<&'a Session> {
        match name {
            QueueName::Session(slot) => self.receivers.sessions.get(slot),
            QueueName::Group(_) => None,
        }
    }

    pub(crate) fn kind(&self, name: QueueName) -> ReceiverKind {
        self.session(name).map_or(ReceiverKind::SharedGroup, Session::kind)
    }

    /// The total size charged to a receiver: its queue, plus any stream contents, jobs, or messages that consumers have returned.
    pub(crate) fn size_charged_to(&self, name: QueueName) -> Amount {
        let queued = self.receivers.queue(name).map(Queue::size).unwrap_or_default();
        let slot = match name {
            QueueName::Session(slot) => slot,
            QueueName::Group(id) => {
                if self.cluster.replays(OldRule::BeforeReturnedCharged)
                    || mutant!(self.cluster.mutants, ReturnedUnowned)
                {
                    return queued;
                }
                return self.receivers.groups.get(id).map_or(queued, Group::size);
            }
        };
        let outside_queue = match self.kind(name) {
            ReceiverKind::Client
            | ReceiverKind::SharedGroup
            | ReceiverKind::Link
            | ReceiverKind::DeadLetters
            | ReceiverKind::SideQueue => None,
            ReceiverKind::Stream => self.receivers.collectors.stream(slot).map(MessageStream::size),
            ReceiverKind::WorkQueue if !self.charges_key_queues() => None,
            ReceiverKind::WorkQueue => self.receivers.collectors.queue(slot).map(WorkQueue::size),
        };
        queued.plus(outside_queue.unwrap_or_default())
    }

    /// The total size of the in-memory parts of all session and shared-subscription queues.
    pub(crate) fn queue_totals_in_memory(&self) -> Amount {
        let sessions = self.receivers.sessions.indexes().totals();
        let groups = self.receivers.groups.on_disk();
        let (group_messages, group_bytes) = self.receivers.groups.waiting();
        Amount {
            messages: sessions.queued - sessions.on_disk.messages + group_messages - groups.messages,
            bytes: sessions.queued_bytes - sessions.on_disk.bytes + group_bytes - groups.bytes,
        }
    }

    /// The total size of the on-disk parts of all session and shared-subscription queues.
    pub(crate) fn queue_totals_on_disk(&self) -> Amount {
        let sessions = self.receivers.sessions.indexes().totals().on_disk;
        let groups = self.receivers.groups.on_disk();
        Amount { messages: sessions.messages + groups.messages, bytes: sessions.bytes + groups.bytes }
    }

    /// The on-disk size of all queues, streams, work queues and delayed messages. A message is counted once for each of its owners.
    pub(crate) fn total_on_disk(&self) -> Amount {
        self.queue_totals_on_disk()
            .plus(self.receivers.collectors.size_on_disk())
            .plus(self.store.delayed.size())
    }

    fn key_queue_totals_in_memory(&self) -> Amount {
        if self.charges_key_queues() { self.receivers.collectors.sums().in_memory } else { Amount::default() }
    }

    /// Whether the per-key queues of a work queue count as its own. They do not in older cluster versions.
    fn charges_key_queues(&self) -> bool {
        !self.cluster.replays(OldRule::BeforeKeyQueuesCharged)
            && !mutant!(self.cluster.mutants, KeyQueuesUncounted)
    }

    /// The bytes that ended sessions and shared subscriptions still hold in memory. Background work releases them gradually. They are not
    /// charged to the budget, so that they cause no eviction in the meantime.
    fn bytes_of_ended_queues(&self) -> u64 {
        let Receivers { sessions, groups, .. } = self.receivers;
        if !self.cluster.replays(OldRule::BeforeEndedQueuesFree)
            && !mutant!(self.cluster.mutants, EndedQueuesCounted)
        {
            sessions.indexes().totals().ended_bytes + groups.abandoned_bytes()
        } else {
            0
        }
    }

    /// The disk capacity from which the storage budget is computed, as a configured percentage. `None` until it has been determined from
    /// the capacities that the nodes report.
    #[must_use]
    pub fn disk_capacity_for_budget(&self) -> Option<BudgetBasis> {
        if !self.cluster.replays(OldRule::BeforeBudgetBasis)
            && !mutant!(self.cluster.mutants, DiskLowersBudget)
        {
            self.store.budget.basis
        } else {
            self.store.budget.smallest_report()
        }
    }

    /// The size of the disk budget, and how much of it is used.
    #[must_use]
    pub fn budget_usage(&self) -> BacklogUse {
        let in_memory = self.queue_totals_in_memory().plus(self.key_queue_totals_in_memory());

        // The exact usage is unknown, so take the lower of two overestimates, for memory and for disk. A sum over queues counts a shared
        // message several times, and the store's totals lag behind removals.
        let in_store = self.store.messages.bytes().saturating_sub(self.store.dead_letters.bytes());
        let used = in_memory.bytes.saturating_sub(self.bytes_of_ended_queues()).min(in_store)
            + self.total_on_disk().weight().min(self.store.budget.estimated_backlog_bytes());
        let configured = self.settings.backlog_budget;
        let percent = u64::from(self.settings.backlog_disk_percent).min(100);
        let share_of_disk = |basis: BudgetBasis| basis.disk / 100 * percent;
        let basis =
            self.disk_capacity_for_budget().filter(|basis| percent > 0 && share_of_disk(*basis) < configured);
        let budget = match basis {
            Some(basis) => Some(share_of_disk(basis)),
            None if configured < u64::MAX => Some(configured),
            None => None,
        };
        BacklogUse { used, budget, basis, messages_on_disk: self.queue_totals_on_disk().messages }
    }

    /// The on-disk bytes of all streams, delayed messages, per-key job queues and failed jobs. A shared message is counted once for each of
    /// its owners.
    #[must_use]
    pub fn disk_bytes_outside_queues(&self) -> u64 {
        self.receivers.collectors.size_on_disk().plus(self.store.delayed.size()).weight()
    }
}
