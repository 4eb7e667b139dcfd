//! The ledger: who owns each stored byte (invariant 27).
//!
//! An owner is a receiver, with all its keys and its failed jobs, or the user whose delayed messages they are. Limits, giving way and what
//! operators see all ask here. The ledger stores nothing: it reads the sums that the parts of the state keep.

pub(crate) mod largest;
pub(crate) mod limits;
pub(crate) mod listing;

use crate::backlog::summary::Amount;
use crate::cluster::behaviour::mends;
use crate::collector::Collectors;
use crate::message::references::Messages;
use crate::session::Session;
use crate::session::queue::Queue;
use crate::session::slab::Sessions;
use crate::shared::table::Groups;
use crate::{
    BacklogUse, Broker, BudgetBasis, DelayedMessages, MessageStream, QueueName, QueueRules, ReceiverKind,
    Room, Settings, Weakness, Weaknesses, WorkQueue,
};

/// The parts of the state that own bytes or limit them.
#[derive(Clone, Copy, Debug)]
pub struct Ledger<'a> {
    sessions: &'a Sessions,
    groups: &'a Groups,
    collectors: &'a Collectors,
    delayed: &'a DelayedMessages,
    messages: &'a Messages,
    room: &'a Room,
    queue_rules: &'a QueueRules,
    settings: &'a Settings,
    behaviour: u16,
    weaknesses: Weaknesses,
}

impl Broker {
    /// Who owns the stored bytes.
    #[must_use]
    pub fn ledger(&self) -> Ledger<'_> {
        let Self { sessions, groups, collectors, delayed, messages, room, queue_rules, settings, .. } = self;
        let (behaviour, weaknesses) = (self.behaviour, self.weaknesses);
        Ledger {
            sessions,
            groups,
            collectors,
            delayed,
            messages,
            room,
            queue_rules,
            settings,
            behaviour,
            weaknesses,
        }
    }
}

impl<'a> Ledger<'a> {
    /// The same ledger under other settings.
    #[must_use]
    pub fn with(self, settings: &'a Settings) -> Self {
        Self { settings, ..self }
    }

    fn mends(&self, fault: Weakness) -> bool {
        mends(self.behaviour, self.weaknesses, fault)
    }

    fn session(&self, name: QueueName) -> Option<&'a Session> {
        match name {
            QueueName::Session(slot) => self.sessions.get(slot),
            QueueName::Group(_) => None,
        }
    }

    pub(crate) fn kind(&self, name: QueueName) -> ReceiverKind {
        self.session(name).map_or(ReceiverKind::SharedGroup, Session::kind)
    }

    pub(crate) fn queue(&self, name: QueueName) -> Option<&'a Queue> {
        match name {
            QueueName::Session(slot) => self.sessions.get(slot).map(|session| session.outbound.queue()),
            QueueName::Group(id) => self.groups.get(id).map(|group| group.queue()),
        }
    }

    /// All that a receiver owns.
    pub(crate) fn size(&self, name: QueueName) -> Amount {
        let queued = self.queue(name).map(Queue::size).unwrap_or_default();
        let QueueName::Session(slot) = name else { return queued };
        let beside = match self.kind(name) {
            ReceiverKind::Client
            | ReceiverKind::SharedGroup
            | ReceiverKind::Link
            | ReceiverKind::DeadLetters => None,
            ReceiverKind::Stream => self.collectors.stream(slot).map(MessageStream::size),
            ReceiverKind::WorkQueue => self
                .collectors
                .queue(slot)
                .filter(|_| self.mends(Weakness::LinesUncounted))
                .map(WorkQueue::size),
        };
        queued.plus(beside.unwrap_or_default())
    }

    /// What all queues have in memory.
    pub(crate) fn in_memory(&self) -> Amount {
        let (sessions, groups) = (self.sessions.indexes().totals(), self.groups.on_disk());
        let (group_messages, group_bytes) = self.groups.waiting();
        Amount {
            messages: sessions.queued - sessions.on_disk.messages + group_messages - groups.messages,
            bytes: sessions.queued_bytes - sessions.on_disk.bytes + group_bytes - groups.bytes,
        }
    }

    /// What all queues have on disk.
    pub(crate) fn on_disk(&self) -> Amount {
        let (sessions, groups) = (self.sessions.indexes().totals().on_disk, self.groups.on_disk());
        Amount { messages: sessions.messages + groups.messages, bytes: sessions.bytes + groups.bytes }
    }

    fn lines_in_memory(&self) -> Amount {
        let queues = self.collectors.queues().filter(|_| self.mends(Weakness::LinesUncounted));
        queues.map(|(_, queue)| queue.in_memory()).fold(Amount::default(), Amount::plus)
    }

    pub(crate) fn budget_basis(&self) -> Option<BudgetBasis> {
        if self.mends(Weakness::DiskLowersBudget) { self.room.basis } else { self.room.smallest_report() }
    }

    /// The budget and its use.
    #[must_use]
    pub fn usage(&self) -> BacklogUse {
        let (in_memory, on_disk) = (self.in_memory().plus(self.lines_in_memory()), self.on_disk());
        let kept = on_disk.plus(self.collectors.on_disk()).plus(self.delayed.size());
        // Sums over queues are too high where queues share messages, and the other two while they lag behind.
        let used = in_memory.bytes.min(self.messages.bytes()) + kept.weight().min(self.room.estimate());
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
}
