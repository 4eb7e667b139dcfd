//! The removal of a node from the Raft membership. Its id is never given to another node.
//!
//! The removal is not a command. It is applied with the log entry that changes the membership, so no crash can separate the two. It implies
//! `NodeDown`, and sets the node's boot number, which rises with each start, higher than any start can reach. So the node's commands are
//! ignored, and a node that starts with its id is rejected as if its disk were an old copy.

use crate::broker::Broker;
use crate::values::connection_id::{Boot, NodeId, Origin};
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;

impl Broker {
    /// Marks a node as down forever: its connections end, and it cannot come up again. Call it between `begin_entry` and `end_entry`.
    /// Repeating the call changes nothing.
    pub fn remove_node(&mut self, node: NodeId, effects: &mut Effects) {
        if let Some(boot) = self.cluster.proposal_cursors.remove(node) {
            self.end_boot(Origin { node, boot }, effects);
        }
        self.system.nodes.remove(&node);
        self.cluster.sites.gaps.remove(&node);
        self.store.budget.nodes.remove(&node);
    }

    /// Whether the node was a member and has been removed.
    #[must_use]
    pub fn was_removed(&self, node: NodeId) -> bool {
        self.highest_boot(node).is_some_and(|(boot, _)| boot == Boot::REMOVED)
    }

    /// Handles the end of a boot (a run of a node's process). Commands of its connections are ignored from now on. Background work
    /// disconnects their sessions in bounded steps, with the current time as the time of disconnection.
    pub(crate) fn end_boot(&mut self, origin: Origin, effects: &mut Effects) {
        effects.push(Effect::BootEnded(origin));
        self.refresh_system();
        if self.receivers.sessions.indexes().first_of_boot(origin).is_some() {
            self.cluster.ended_boots.insert(origin, self.cluster.time);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::ClusterCommand;
    use crate::commands::cluster::NodeUp;
    use crate::stores::cluster::command_stream::Admission;
    use crate::values::connection_id::CommandNumber;
    use crate::values::settings::Settings;
    use crate::values::timestamp::{LogIndex, Timestamp};

    fn up(broker: &mut Broker, node: u64, boot: u64) -> Origin {
        let origin = Origin { node: NodeId(node), boot: Boot(boot) };
        broker.apply(ClusterCommand::NodeUp(NodeUp { origin }), &mut Effects::all());
        origin
    }

    #[test]
    fn removed_node_is_rejected_even_after_it_restarts() {
        let mut broker = Broker::new(7, Settings::default());
        broker.begin_entry(LogIndex(1), Timestamp(1));
        let origin = up(&mut broker, 3, 5);
        let mut effects = Effects::all();
        broker.remove_node(NodeId(3), &mut effects);
        assert_eq!(*effects, [Effect::BootEnded(origin)], "removing implies NodeDown");
        broker.remove_node(NodeId(3), &mut effects);
        assert_eq!(effects.len(), 1, "once");
        assert_eq!(broker.admit(origin, CommandNumber(1)), Admission::NotAlive);
        let later = up(&mut broker, 3, u64::MAX - 1);
        assert_eq!(broker.admit(later, CommandNumber(1)), Admission::NotAlive, "no later boot of it begins");
        assert!(broker.was_removed(NodeId(3)) && !broker.was_removed(NodeId(4)));
        assert_eq!(broker.digest(), broker.recompute_digest());
    }

    #[test]
    fn node_that_never_started_can_be_removed() {
        let mut broker = Broker::new(7, Settings::default());
        broker.begin_entry(LogIndex(1), Timestamp(1));
        let mut effects = Effects::all();
        broker.remove_node(NodeId(9), &mut effects);
        assert!(effects.is_empty() && broker.was_removed(NodeId(9)));
        let origin = up(&mut broker, 9, 1);
        assert_eq!(broker.admit(origin, CommandNumber(1)), Admission::NotAlive);
    }
}
