//! What happens to the disk of one node, and what the operator does about it.

use super::Scenario;
use crate::checks::WITHIN;
use crate::faults::Fault;
use crate::operator::Change;
use crate::world::machine::Machine;
use crate::world::random::{millis, pick};

impl Scenario {
    pub(super) fn lose_disk(&mut self) {
        self.cluster.until_all_serve();
        self.replace(self.victim());
    }

    fn replace(&mut self, node: Machine) {
        tracing::info!("fault: {node} starts on an empty disk");
        self.cluster.node(node).wipe();
        self.cluster.node(node).start();
        self.cluster.run_for(millis(100..=5000));
        // The only seed rightly founds a cluster if a fault keeps the members from calling it (docs/members.md).
        if self.cluster.seeds == [node] {
            self.cluster.complete(Change::Replace(node))
        } else {
            self.make(Change::Replace(node))
        }
    }

    /// The copy meets a node that knows better before further faults come. Otherwise nobody can know (docs/members.md).
    pub(super) fn set_disk_back(&mut self) {
        self.cluster.until_all_serve();
        let (node, behind) = (self.victim(), pick(&self.cluster.voters));
        self.cluster.node(node).take_snapshot();
        self.cluster.inject(Fault::Kill(behind));
        self.cluster.run_for(millis(1000..=6000));
        tracing::info!("fault: {node} starts on an old copy of its disk");
        self.cluster.node(node).set_back();
        self.cluster.node(node).start();
        self.cluster.run_for(millis(2000..=3000));
        self.inject();
        [node, behind].into_iter().for_each(|node| self.cluster.node(node).start());
        self.suffer();
        self.cluster.until("a set-back node stops or serves", |cluster| {
            !cluster.nodes[&node].runs() || cluster.nodes[&node].is_ready()
        });
        self.cluster.run_for(WITHIN / 2);
        self.replace(node);
    }
}
