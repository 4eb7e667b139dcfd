//! The replicated state of this node, with its position in Raft's log.

pub(crate) mod connection_event;
pub(crate) mod lock;
pub(crate) mod replay;
pub(crate) mod roster;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use quartet_broker::{
    Broker, Command, ConnectionCommand, Effect, Effects, FaultKind, Faults, LogIndex, NodeId, Origin,
    Settings,
};
use quartet_raft_log::{Entry, EntryPayload, LogId, Poisoned, StoredMembership};
use quartet_replica_core::apply::{
    ApplyFailure, EntryContent, EntryOutcome, Host, MessageStore, apply_entry,
};

use crate::Error;
use connection_event::ConnectionEvent;

/// The replicated state, the message store, and the position in the log.
pub(crate) struct Applier {
    pub(crate) broker: Broker,
    pub(crate) messages: MessageStore,
    pub(crate) last_applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// Commands that are known to panic, and are skipped.
    pub(crate) poisoned: Arc<BTreeSet<Poisoned>>,
    pub(crate) hooks: TestHooks,
    /// The limit on bytes of messages in memory; see [`Limits::message_memory`](crate::Limits::message_memory).
    pub(crate) message_memory: u64,
    /// A command has panicked, or a snapshot is being installed: this state must not be used any more.
    pub(crate) torn: bool,
    /// For a replay of the log by an operator: the effects of the last entry on connections. `None` on a running node.
    pub(crate) witness: Option<Vec<ConnectionEvent>>,
}

/// Faults that tests inject, see [`Config::panic_on_topic`](crate::Config::panic_on_topic).
#[derive(Clone, Default)]
pub(crate) struct TestHooks {
    pub(crate) panic_on_topic: Option<Arc<str>>,
    pub(crate) diverge_on_topic: Option<Arc<str>>,
    pub(crate) fault_on_topic: Option<Arc<str>>,
}

impl Applier {
    /// The state before the first entry of the cluster `cluster_id`.
    pub(crate) fn new(cluster_id: u128) -> Self {
        // The seed of the state's hash tables is the same on every node of a cluster, and unknown to clients.
        let seed = (cluster_id >> 64) as u64 ^ cluster_id as u64;
        Self::at(Broker::new(seed, Settings::default()), MessageStore::default(), None, Default::default())
    }

    /// Creates an applier from the contents of a checkpoint.
    pub(crate) fn at(
        broker: Broker,
        messages: MessageStore,
        last_applied: Option<LogId>,
        membership: StoredMembership,
    ) -> Self {
        let (poisoned, hooks, torn, witness) = Default::default();
        Self {
            broker,
            messages,
            last_applied,
            membership,
            poisoned,
            hooks,
            message_memory: u64::MAX,
            torn,
            witness,
        }
    }

    /// Copies the settings of this node, which are not part of the replicated state, from another applier.
    pub(crate) fn with_rules_of(mut self, other: &Self) -> Self {
        self.poisoned = Arc::clone(&other.poisoned);
        self.hooks = other.hooks.clone();
        self.message_memory = other.message_memory;
        self
    }

    pub(crate) fn voters(&self) -> Vec<NodeId> {
        self.membership.voter_ids().map(NodeId).collect()
    }

    /// Applies one entry. `own` is this node's id and boot, which select the effects on its connections. The inner error is a command that
    /// has panicked.
    pub(crate) fn apply(
        &mut self,
        entry: &Entry,
        own: Option<Origin>,
    ) -> Result<Result<EntryOutcome, Poisoned>, Error> {
        let index = entry.log_id.index;
        let mut removed = Vec::new();
        let content = match &entry.payload {
            EntryPayload::Normal(batch) => EntryContent::Batch(&batch.0),
            EntryPayload::Blank => EntryContent::Raft(&[]),
            EntryPayload::Membership(membership) => {
                let before = self.membership.membership().nodes().map(|(node, _)| *node);
                removed.extend(before.filter(|node| membership.get_node(node).is_none()).map(NodeId));
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                EntryContent::Raft(&removed)
            }
        };
        let Self { broker, messages, poisoned, hooks, witness, .. } = self;
        let mut host = Process { index, poisoned, hooks, witness, faults: Faults::default() };
        let applied = apply_entry(broker, messages, LogIndex(index), content, own, &mut host);
        self.torn |= applied.is_err();
        match applied {
            Ok(mut outcome) => {
                self.last_applied = Some(entry.log_id);
                outcome.faults.add(&host.faults);
                Ok(Ok(outcome))
            }
            Err(ApplyFailure::Panicked(position)) => Ok(Err(Poisoned { index, position })),
            Err(ApplyFailure::Malformed(why)) => {
                Err(Error::Entry { index: LogIndex(index), why: why.to_string() })
            }
            Err(ApplyFailure::Outdated(cluster_version)) => Err(Error::outdated(cluster_version, None)),
        }
    }
}

/// The `Host` for applying one entry: it skips known bad commands, catches panics, injects test faults and records effects.
struct Process<'a> {
    index: u64,
    poisoned: &'a BTreeSet<Poisoned>,
    hooks: &'a TestHooks,
    witness: &'a mut Option<Vec<ConnectionEvent>>,
    faults: Faults,
}

impl Host for Process<'_> {
    fn is_poisoned(&self, position: u32) -> bool {
        self.poisoned.contains(&Poisoned { index: self.index, position })
    }

    fn try_apply(
        &mut self,
        broker: &mut Broker,
        command: &mut Option<Command>,
        effects: &mut Effects,
    ) -> bool {
        let is_on = |asked: &Option<Arc<str>>| match (&*command, asked) {
            (Some(Command::Connection(ConnectionCommand::Publish(publish))), Some(topic)) => {
                publish.message.topic.as_bytes() == topic.as_bytes()
            }
            _ => false,
        };
        if is_on(&self.hooks.fault_on_topic) {
            self.faults.count(FaultKind::Message);
        }
        let (diverges, panics) = (is_on(&self.hooks.diverge_on_topic), is_on(&self.hooks.panic_on_topic));
        let run = || match command.take() {
            // Simulates a fault of this node's memory: all other nodes apply the command.
            Some(_) if diverges => {}
            Some(command) => {
                assert!(!panics, "QUARTET_TEST_PANIC_ON_TOPIC asks for this panic");
                broker.apply(command, effects);
            }
            None => broker.end_entry(effects),
        };
        catch_unwind(AssertUnwindSafe(run)).is_ok()
    }

    fn observes_all(&self) -> bool {
        self.witness.is_some()
    }

    fn observe(&mut self, effects: &[Effect], messages: &MessageStore) {
        *self.witness = Some(ConnectionEvent::all_of(effects, messages));
    }
}
