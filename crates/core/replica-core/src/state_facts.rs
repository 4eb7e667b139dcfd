//! A copy of the few values that the member needs from the replicated state, so that it never has to wait for the state's lock.

use alloc::vec::Vec;

use quartet_broker::{Boot, Broker, FLOOR_CLUSTER_VERSION, LogIndex, NodeId, Origin, Timestamp};

/// Values copied from the replicated state after the last applied entry.
#[derive(Debug, Default)]
pub(crate) struct StateFacts {
    pub(crate) applied: LogIndex,
    pub(crate) time: Timestamp,
    pub(crate) date: Timestamp,
    pub(crate) cluster_version: u16,
    pub(crate) reach: u64,
    pub(crate) has_work: bool,
    pub(crate) has_system: bool,
    /// The replicated time at which the state next needs a log entry, for example to expire a session. `None` if nothing is scheduled.
    pub(crate) deadline: Option<Timestamp>,
    /// Whether the leader of an idle cluster may propose its periodic entries less often.
    pub(crate) may_rest: bool,
    /// Each node's latest incarnation (boot), and whether it is still up, meaning that no NodeDown has ended it.
    boots: Vec<(Origin, bool)>,
}

impl StateFacts {
    pub(crate) fn update(&mut self, broker: &Broker) {
        (self.applied, self.time, self.cluster_version) =
            (broker.index(), broker.time(), broker.cluster_version());
        (self.has_work, self.has_system) = (broker.has_work(), broker.has_system());
        // The state may be waiting for the leader to read messages from disk and propose them. A lost proposal is retried only after an
        // entry is applied, so set an immediate deadline to force an entry.
        self.deadline =
            if crate::backlog::awaits_disk_read(broker) { Some(self.time) } else { broker.next_deadline() };
        self.may_rest = !broker.has_system_subscriber();
        (self.reach, self.date) = (broker.max_receivers(), broker.date());
        self.boots.clear();
        self.boots.extend(broker.boots());
    }

    pub(crate) fn is_below_floor(&self) -> bool {
        self.cluster_version < FLOOR_CLUSTER_VERSION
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
