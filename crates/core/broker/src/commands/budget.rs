//! The commands that change the disk budget and the limits of single queues.

use crate::broker::Broker;
use crate::receivers::queue::rules::{MAXIMUM_QUEUE_RULES, QueueRule};
use crate::stores::budget::basis::BudgetBasis;
use crate::stores::budget::{BacklogMeasure, NodeRoom};
use crate::values::capability::Capability;
use crate::values::connection_id::Origin;
use crate::values::receiver::RuleHolder;
use crate::values::timestamp::LogIndex;

/// A node reports its room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReportRoom {
    /// The node's live boot.
    pub origin: Origin,
    /// See [`NodeRoom::disk`].
    pub disk: u64,
    /// See [`NodeRoom::short_of_memory`].
    pub short_of_memory: bool,
    /// See [`NodeRoom::memory`].
    pub memory: u64,
    /// The node's last measure. It counts if it is the newest.
    pub measured: Option<BacklogMeasure>,
}

impl ReportRoom {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let Self { origin, disk, short_of_memory, memory, measured } = self;
        if !broker.cluster.has(Capability::Backlogs) || !broker.cluster.proposal_cursors.alive(origin) {
            return;
        }
        broker.store.room.nodes.insert(origin.node, NodeRoom { disk, short_of_memory, memory });
        if let Some(measure) = measured.filter(|measure| measure.index > broker.store.room.measure.index) {
            broker.store.room.measure = measure;
        }
    }
}

/// Raises the basis. A lower one changes nothing, so the command may come late and twice.
///
/// The leader proposes it, since `apply` does not know the members, and so not whether the smallest has reported yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RaiseBudget(pub BudgetBasis);

impl RaiseBudget {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let Self(BudgetBasis { disk, node }) = self;
        if broker.ledger().is_raised_by(disk) {
            broker.store.room.basis =
                Some(BudgetBasis { disk: disk.max(broker.ledger().least_basis()), node });
        }
    }
}

/// An operator sets or removes a rule. Lower limits remove nothing by themselves.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SetQueueRule {
    /// Whom the rule is for.
    pub holder: RuleHolder,
    /// The whole new rule; the default removes it.
    pub rule: QueueRule,
    /// The last entry that the proposer had applied. The command counts only if no rule was changed since.
    pub read_at: LogIndex,
}

impl SetQueueRule {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let rules = &broker.receivers.queue_rules;
        let has_room = rules.iter().len() < MAXIMUM_QUEUE_RULES || rules.get(&self.holder).is_some();
        if broker.cluster.has(Capability::Backlogs) && rules.changed_at <= self.read_at && has_room {
            if self.rule == QueueRule::default() {
                broker.registry.delete_annotation((&self.holder).into());
            }
            broker.receivers.set_queue_rule(&broker.cluster, self.holder, self.rule);
        }
    }
}
