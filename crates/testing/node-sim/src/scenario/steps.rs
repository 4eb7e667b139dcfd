//! An operator stops or removes a voter while another is sick. Without `--force`, that is refused or leaves the cluster serving.

use std::time::Duration;

use quartet_admin::Error;
use quartet_admin::members::Tally;
use quartet_admin::membership::RemoveMember;
use quartet_admin::nodes::Drain;
use quartet_packet::QoS;

use super::Scenario;
use crate::checks::WITHIN;
use crate::client::{Audience, Plan, Publishing};
use crate::faults::{Fault, both_ways};
use crate::operator::{self, Change};
use crate::process::fail;
use crate::world::machine::Machine;
use crate::world::network::Line;
use crate::world::now;
use crate::world::random::{number, pick};
use crate::{history, log};

/// After this time the nodes know of a fault. A cut between followers takes the longest: `node_down_after`, and two calls.
const KNOWN_AFTER: Duration = Duration::from_secs(18);

impl Scenario {
    pub(super) fn take_a_voter_beside_a_fault(&mut self) {
        self.cluster.until_all_serve();
        let voters = self.cluster.voters.clone();
        let sick = self.victim();
        let fault = match number(1..=5) {
            1 => Fault::Kill(sick),
            2 => Fault::SlowDisk(sick, Duration::from_secs(200)),
            3 => Fault::Lines(both_ways(&[sick], &voters), Line::CUT),
            4 => Fault::Lines(both_ways(&[sick], &voters), Line { largest_packet: 576, ..Line::GOOD }),
            _ => Fault::Lines(both_ways(&[sick], &[pick(&voters)]), Line::CUT),
        };
        // A wrong MTU shows only under large packets.
        let publishing = Publishing {
            padding: 2000,
            audience: Audience::Nobody,
            ..Publishing::every(1000, QoS::AtLeastOnce)
        };
        self.cluster.add_client(Plan::publisher(publishing));
        self.cluster.inject(fault);
        self.cluster.run_for(KNOWN_AFTER);
        self.cluster.until_promises_are_kept();
        let node = pick(&voters);
        let is_taken = match number(1..=3) {
            1 => self.drain(node),
            2 => self.stop_if_it_can(node),
            _ => self.remove(node),
        };
        if is_taken {
            self.check_that_a_node_serves(node);
        }
        self.cluster.heal();
        if !self.cluster.next_voters.contains(&node) {
            self.cluster.complete(Change::Remove(node));
            self.cluster.complete(Change::Add(self.new_machine()));
        }
    }

    /// `quartet drain`. Returns whether the node stops.
    fn drain(&mut self, node: Machine) -> bool {
        tracing::info!("operator: drain {node}");
        history::note_break_in_service(node);
        let asked = self.cluster.request(node, Drain { force: false });
        // The check may outlast the operator's patience, and still let the node stop.
        drop(self.cluster.finish("a request ends", asked));
        self.cluster.run_for(Duration::from_secs(3));
        let is_stopping = log::take("an operator asks this node to drain").contains(&node);
        if is_stopping {
            self.cluster.node(node).stop();
        }
        is_stopping
    }

    /// `quartet cluster wait --can-stop`, and then SIGTERM. Returns whether the node stops.
    fn stop_if_it_can(&mut self, node: Machine) -> bool {
        let asked = self.cluster.spawn(operator::status(self.cluster.voters.clone()));
        let members = self.cluster.finish("the status is known", asked);
        let known =
            quartet_admin::members::roster(&members).iter().find(|known| known.name == node.to_string());
        let can_stop =
            known.is_some_and(|known| Tally::from_members(&members).check_stop(known.node_id).is_ok());
        tracing::info!(can_stop, "operator: wait until {node} can stop");
        if can_stop {
            self.cluster.inject(Fault::Stop(node));
        }
        can_stop
    }

    /// `quartet cluster remove` for a follower. Returns whether the removal has begun.
    fn remove(&mut self, node: Machine) -> bool {
        let Some(leader) = self.cluster.leader().filter(|leader| *leader != node) else { return false };
        tracing::info!("operator: remove {node}");
        self.cluster.next_voters.retain(|voter| *voter != node);
        self.cluster.node(node).has_own_disk = false;
        let asked = self.cluster.request(leader, RemoveMember { name: node.to_string(), force: false });
        let answer = self.cluster.finish("a request ends", asked);
        let is_refused = matches!(answer, Err(Error::Declined(why)) if why.contains("--force"));
        if is_refused {
            self.cluster.next_voters.clone_from(&self.cluster.voters);
            self.cluster.node(node).has_own_disk = true;
        }
        !is_refused
    }

    fn check_that_a_node_serves(&mut self, taken: Machine) {
        // A graceful stop may take this long.
        self.cluster.run_for(Duration::from_secs(10));
        let begun = now();
        while history::with(|history| history.acknowledged_up_to.values().all(|sent| *sent < begun)) {
            if now() > begun + WITHIN {
                fail(
                    "a step without --force leaves the cluster serving",
                    format!("{taken} was taken; {}", self.cluster.health.sentence()),
                );
            }
            self.cluster.run_for(Duration::from_secs(1));
        }
    }
}
