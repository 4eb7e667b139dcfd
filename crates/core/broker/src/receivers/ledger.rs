//! The ledger: who owns each stored byte (invariant 27).
//!
//! An owner is a receiver, with all its keys and its failed jobs, or the user whose delayed messages they are. Limits, giving way and what
//! operators see all ask here. The ledger stores nothing: it reads the sums that the parts of the state keep.

pub(crate) mod budget;
pub(crate) mod freeing;
pub(crate) mod largest;
pub(crate) mod limits;
pub(crate) mod listing;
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
use crate::values::capability::Capability;
use crate::values::receiver::{QueueName, ReceiverKind};
use crate::values::settings::Settings;

/// The parts of the state that own bytes or limit them.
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

    /// Returns a view of the ledger with other settings.
    #[must_use]
    pub fn with(self, settings: &'a Settings) -> Self {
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

    /// All that a receiver owns.
    pub(crate) fn size(&self, name: QueueName) -> Amount {
        let queued = self.receivers.queue(name).map(Queue::size).unwrap_or_default();
        let slot = match name {
            QueueName::Session(slot) => slot,
            QueueName::Group(id) => {
                let group = self.receivers.groups.get(id).filter(|_| {
                    self.cluster.has(Capability::ReturnedCharged)
                        && !mutant!(self.cluster.mutants, ReturnedUnowned)
                });
                return group.map_or(queued, Group::size);
            }
        };
        let beside = match self.kind(name) {
            ReceiverKind::Client
            | ReceiverKind::SharedGroup
            | ReceiverKind::Link
            | ReceiverKind::DeadLetters => None,
            ReceiverKind::Stream => self.receivers.collectors.stream(slot).map(MessageStream::size),
            ReceiverKind::WorkQueue => self
                .receivers
                .collectors
                .queue(slot)
                .filter(|_| {
                    self.cluster.has(Capability::KeyQueuesCharged)
                        && !mutant!(self.cluster.mutants, KeyQueuesUncounted)
                })
                .map(WorkQueue::size),
        };
        queued.plus(beside.unwrap_or_default())
    }

    /// What all queues have in memory.
    pub(crate) fn in_memory(&self) -> Amount {
        let (sessions, groups) =
            (self.receivers.sessions.indexes().totals(), self.receivers.groups.on_disk());
        let (group_messages, group_bytes) = self.receivers.groups.waiting();
        Amount {
            messages: sessions.queued - sessions.on_disk.messages + group_messages - groups.messages,
            bytes: sessions.queued_bytes - sessions.on_disk.bytes + group_bytes - groups.bytes,
        }
    }

    /// What all queues have on disk.
    pub(crate) fn on_disk(&self) -> Amount {
        let (sessions, groups) =
            (self.receivers.sessions.indexes().totals().on_disk, self.receivers.groups.on_disk());
        Amount { messages: sessions.messages + groups.messages, bytes: sessions.bytes + groups.bytes }
    }

    /// What all owners have on disk. A message counts once for each.
    pub(crate) fn in_backlogs(&self) -> Amount {
        self.on_disk().plus(self.receivers.collectors.on_disk()).plus(self.store.delayed.size())
    }

    fn key_queues_in_memory(&self) -> Amount {
        let queues = self.receivers.collectors.queues().filter(|_| {
            self.cluster.has(Capability::KeyQueuesCharged)
                && !mutant!(self.cluster.mutants, KeyQueuesUncounted)
        });
        queues.map(|(_, queue)| queue.in_memory()).fold(Amount::default(), Amount::plus)
    }

    /// What ended sessions and groups still have in memory. It is released in steps, and nobody has to give way for it meanwhile.
    fn ended_bytes(&self) -> u64 {
        let Receivers { sessions, groups, .. } = self.receivers;
        if self.cluster.has(Capability::EndedQueuesFree) && !mutant!(self.cluster.mutants, EndedQueuesCounted)
        {
            sessions.indexes().totals().ended_bytes + groups.abandoned_bytes()
        } else {
            0
        }
    }

    /// The basis of the budget; `None` until it is found.
    #[must_use]
    pub fn budget_basis(&self) -> Option<BudgetBasis> {
        if self.cluster.has(Capability::BudgetBasis) && !mutant!(self.cluster.mutants, DiskLowersBudget) {
            self.store.room.basis
        } else {
            self.store.room.smallest_report()
        }
    }

    /// The budget and its use.
    #[must_use]
    pub fn usage(&self) -> BacklogUse {
        let (in_memory, on_disk) = (self.in_memory().plus(self.key_queues_in_memory()), self.on_disk());

        // Sums over queues are too high where queues share messages, and the other two while they lag behind.
        let used = in_memory.bytes.saturating_sub(self.ended_bytes()).min(self.store.messages.bytes())
            + self.in_backlogs().weight().min(self.store.room.estimate());
        let (set, percent) =
            (self.settings.backlog_budget, u64::from(self.settings.backlog_disk_percent).min(100));
        let share = |basis: BudgetBasis| basis.disk / 100 * percent;
        let basis = self.budget_basis().filter(|basis| percent > 0 && share(*basis) < set);
        BacklogUse {
            used,
            budget: basis.map(share).or((set < u64::MAX).then_some(set)),
            basis,
            messages_on_disk: on_disk.messages,
        }
    }

    /// The bytes of all streams and delayed messages, and of the long key queues of work queues. Each counts its own.
    #[must_use]
    pub fn collected_bytes(&self) -> u64 {
        self.receivers.collectors.on_disk().plus(self.store.delayed.size()).weight()
    }
}
