//! The commands that change the disk budget (the disk space that all queued messages may use) and the limits of single queues.

use alloc::vec;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::queue::rules::{MAX_QUEUE_RULES, QueueRule};
use crate::stores::budget::basis::BudgetBasis;
use crate::stores::budget::{BacklogMeasure, NodeCapacity};
use crate::stores::registry::annotation::AnnotationKey;
use crate::values::capability::Capability;
use crate::values::connection_id::Origin;
use crate::values::old_rule::OldRule;
use crate::values::receiver::RuleHolder;
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::LogIndex;

/// A node reports its disk and memory capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReportRoom {
    /// The reporting node and its current boot (the run of its process).
    pub origin: Origin,
    /// The bytes available to on-disk queues on this node, including those that they already use. See [`NodeCapacity::disk`].
    pub disk: u64,
    /// Whether the node's memory use is far above its soft limit. See [`NodeCapacity::short_of_memory`].
    pub short_of_memory: bool,
    /// The node's soft memory limit in bytes, or 0 if it has none. See [`NodeCapacity::memory`].
    pub memory: u64,
    /// The node's latest measurement of the disk space that queues use. It is ignored unless it is newer than the one in the state.
    pub measured: Option<BacklogMeasure>,
}

impl ReportRoom {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let Self { origin, disk, short_of_memory, memory, measured } = self;
        if broker.cluster.replays(OldRule::BeforeBacklogs) || !broker.cluster.proposal_cursors.alive(origin) {
            return;
        }
        broker.store.budget.nodes.insert(origin.node, NodeCapacity { disk, short_of_memory, memory });
        if let Some(measure) = measured.filter(|measure| measure.index > broker.store.budget.measure.index) {
            broker.store.budget.measure = measure;
        }
    }
}

/// Lets queued messages use more disk space, by raising the disk size of which their budget is a percentage. A lower size changes nothing,
/// so the command may be late or repeated.
///
/// The leader proposes it because `apply` does not know the Raft membership, and so cannot tell whether the node with the smallest disk has
/// reported yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RaiseBudget(pub BudgetBasis);

impl RaiseBudget {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let Self(BudgetBasis { disk, node }) = self;
        if broker.ledger().is_raised_by(disk) {
            broker.store.budget.basis =
                Some(BudgetBasis { disk: disk.max(broker.ledger().min_basis()), node });
        }
    }
}

/// An operator sets or removes the queue limits of one user, session or link. Lowering a limit does not itself drop any message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SetQueueRule {
    /// The user, session or link that the rule applies to.
    pub holder: RuleHolder,
    /// The complete new rule. `QueueRule::default()` removes the rule.
    pub rule: QueueRule,
    /// The last log index that the proposer had applied. The command is ignored if any rule has changed since.
    pub read_at: LogIndex,
}

impl SetQueueRule {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let rules = &broker.receivers.queue_rules;
        let has_capacity = rules.iter().len() < MAX_QUEUE_RULES || rules.get(&self.holder).is_some();
        if !broker.cluster.replays(OldRule::BeforeBacklogs)
            && rules.changed_at <= self.read_at
            && has_capacity
        {
            if self.rule == QueueRule::default() {
                broker.registry.delete_annotation((&self.holder).into());
            }
            broker.change_queue_rules(vec![(self.holder, self.rule)]);
        }
    }
}

impl Broker {
    /// Puts an operator's rules into force. The default rule removes its holder.
    pub(super) fn change_queue_rules(&mut self, mut changes: Vec<(RuleHolder, QueueRule)>) {
        if self.cluster.has(Capability::KeepsByDefault) {
            for (holder, rule) in &mut changes {
                rule.when_full = rule.when_full.map(WhenQueueFull::without_retired);
                let before = self.receivers.queue_rules.get(holder).unwrap_or_default();
                if rule.when_full != before.when_full {
                    self.registry.delete_annotation(AnnotationKey::from(&*holder).migrated());
                }
            }
        }
        self.receivers.set_queue_rules(&self.cluster, changes);
    }
}
