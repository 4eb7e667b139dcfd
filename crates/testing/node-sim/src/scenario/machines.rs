//! What an operator does to machines: boots clones, swaps disks, and moves nodes.

use std::time::Duration;

use super::Scenario;
use crate::faults::{Fault, both_ways};
use crate::world::machine::Machine;
use crate::world::network::{self, Line};
use crate::world::random::{chance, millis, number, pick};

impl Scenario {
    /// Some members, at least one.
    fn some_members(&self) -> Vec<Machine> {
        if chance(50) { vec![self.victim()] } else { self.cluster.members().into_iter().take(5).collect() }
    }

    /// Clones boot in the same network, and their service managers keep starting them.
    pub(super) fn boot_clones(&mut self) {
        self.cluster.until_all_serve();
        let originals = self.some_members();
        // With its own address, a clone of a node that does not answer is that node after a move.
        let has_own_address = chance(40);
        if !has_own_address && chance(40) {
            for original in &originals {
                self.cluster.inject(Fault::Kill(*original));
            }
        }
        let mut cut = Vec::new();
        for original in originals {
            let clone = self.cluster.clone_node(original, has_own_address);
            // So it is if the clone's host name leads to the clone itself.
            if chance(50) {
                cut.extend(both_ways(&[clone], &[original]));
            }
        }
        self.cluster.inject(Fault::Lines(cut.clone(), Line::CUT));
        self.cluster.start_clones();
        if has_own_address {
            self.cluster.until("the clones stop", |cluster| cluster.clones.iter().all(|clone| !clone.runs()));
        }
        for _ in 0..number(1..=2) {
            self.cluster.run_for(millis(0..=3000));
            self.cluster.start_clones();
            self.suffer();
        }
        self.cluster.until_all_serve();
        self.cluster.delete_clones();
        for (from, to) in cut {
            network::set_line(from, to, Line::GOOD);
        }
    }

    /// Two machines get each other's disks, until the operator notices.
    pub(super) fn swap_disks(&mut self) {
        self.cluster.until_all_serve();
        let one = self.victim();
        let other = pick(&Vec::from_iter(self.cluster.members().into_iter().filter(|node| *node != one)));
        self.cluster.swap_disks([one, other]);
        self.cluster.heal();
        self.cluster.run_for(Duration::from_secs(pick(&[1, 10])));
        self.cluster.swap_disks([one, other]);
        self.cluster.heal();
    }

    /// Nodes start at new addresses, in any order.
    pub(super) fn move_nodes(&mut self) {
        self.cluster.until_all_serve();
        let (members, seeds) = (self.cluster.members(), self.cluster.seeds.clone());
        let mut moving = if chance(50) { vec![self.victim()] } else { members.clone() };
        if moving == members {
            // As the manual has it: nodes that have joined know no seeds, and one seed knows all members.
            for joined in members.iter().filter(|node| !seeds.contains(node)) {
                self.cluster.node(*joined).configuration.seeds.clear();
            }
            self.cluster.node(members[0]).configuration.seeds.clone_from(&members);
        }
        self.cluster.move_nodes(&moving);
        while !moving.is_empty() {
            let node = moving.swap_remove(number(1..=moving.len() as u64) as usize - 1);
            self.cluster.node(node).start();
            self.cluster.run_for(millis(pick(&[0..=20, 0..=4000])));
        }
        if members.iter().any(|node| self.cluster.nodes[node].configuration.seeds.is_empty()) {
            // Only one node knows the new addresses. If a fault took it now, nobody could find them (docs/members-reference.md).
            self.cluster.until_all_serve();
        }
        if chance(50) {
            self.suffer();
        }
        self.cluster.until_all_serve();
        self.cluster.until_addresses_are_written();
        for node in self.cluster.nodes.values_mut() {
            node.configuration.seeds.clone_from(&seeds);
            node.write_configuration();
        }
    }
}
