//! What a member remembers of the replicated state, so that it never waits for the entry that is being applied.

use alloc::vec::Vec;

use quartet_broker::{Boot, Broker, Capability, LogIndex, NodeId, Origin, Timestamp};

/// Facts of the state after the last entry.
#[derive(Debug, Default)]
pub(crate) struct StateFacts {
    pub(crate) applied: LogIndex,
    pub(crate) time: Timestamp,
    pub(crate) date: Timestamp,
    pub(crate) cluster_version: u16,
    pub(crate) reach: u64,
    pub(crate) has_work: bool,
    pub(crate) has_system: bool,
    /// When the state next needs an entry.
    pub(crate) deadline: Option<Timestamp>,
    /// Whether an idle leader may leave out entries that nobody needs.
    pub(crate) may_rest: bool,
    /// The highest boot of each node, and whether it is live.
    boots: Vec<(Origin, bool)>,
}

impl StateFacts {
    pub(crate) fn follow(&mut self, broker: &Broker) {
        (self.applied, self.time, self.cluster_version) =
            (broker.index(), broker.time(), broker.cluster_version());
        (self.has_work, self.has_system) = (broker.has_work(), broker.has_system());
        // A lost read is noticed after an entry.
        self.deadline =
            if crate::backlog::is_awaited(broker) { Some(self.time) } else { broker.next_deadline() };
        self.may_rest = Capability::QuietLog.is_in(self.cluster_version) && !broker.has_system_subscriber();
        (self.reach, self.date) = (broker.reach(), broker.date());
        self.boots.clear();
        self.boots.extend(broker.boots());
    }

    pub(crate) fn highest_boot(&self, node: NodeId) -> Option<(Boot, bool)> {
        self.boots
            .iter()
            .find(|(origin, _)| origin.node == node)
            .map(|(origin, is_live)| (origin.boot, *is_live))
    }

    pub(crate) fn live_boots(&self) -> impl Iterator<Item = Origin> {
        self.boots.iter().filter(|(_, is_live)| *is_live).map(|(origin, _)| *origin)
    }
}
