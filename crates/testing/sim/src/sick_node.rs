//! A further phase of some runs: one node of a healed cluster is half alive, and all clients connect again (invariant 31).
//!
//! It needs the ideal log, since the simulated network of Raft does not carry a transfer of the lead.

use std::time::Duration;

use crate::cluster::{Cluster, index_of};
use crate::finding::Finding;

/// Rounds in the time `leaderless`, which is 5 s in the product.
const ROUNDS: u64 = 50;

/// Every client is served within twice that time, and the wait for the last commands of its old connection.
const BOUND: u64 = 2 * ROUNDS;

/// What is wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Ailment {
    CannotCall,
    CannotBeCalled,
    DiskHangs,
    DiskIsFull,
}

/// The node that is half alive.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct SickNode {
    at: usize,
    ailment: Ailment,
    since: u64,
}

impl Cluster {
    pub(crate) fn has(&self, at: usize, ailment: Ailment) -> bool {
        self.sick.is_some_and(|sick| (sick.at, sick.ailment) == (at, ailment))
    }

    /// How long the calls of one node have not reached another.
    pub(crate) fn unanswered(&self, from: usize, to: usize) -> Option<Duration> {
        let fail =
            from != to && (self.has(from, Ailment::CannotCall) || self.has(to, Ailment::CannotBeCalled));
        self.sick.filter(|_| fail).map(|sick| Duration::from_millis(self.now - sick.since))
    }

    pub(crate) fn serve_beside_a_sick_node(&mut self) -> Result<(), Finding> {
        let ailments =
            [Ailment::CannotCall, Ailment::CannotBeCalled, Ailment::DiskHangs, Ailment::DiskIsFull];
        let round_time = self.options.member.leaderless.as_millis() as u64 / ROUNDS;
        let rounds = BOUND + self.options.member.last_commands.as_millis() as u64 / round_time;
        // The nodes forget the delays of the first phase.
        self.pass_rounds(ROUNDS, 250)?;
        let sick = SickNode {
            at: self.random.below(self.nodes.len()),
            ailment: ailments[self.random.below(ailments.len())],
            since: self.now,
        };
        self.trace.note(self.step, &sick);
        self.sick = Some(sick);
        (0..self.clients.len()).for_each(|client| self.client_cuts(client));
        self.pass_rounds(rounds, round_time)?;
        self.sick = None;
        if let Some(client) = self.clients.iter().position(|client| !client.connected) {
            return Err(Finding::new(
                "a healthy majority serves every client",
                format!("client {client} waits beside {sick:?}"),
            ));
        }
        // Of a leader that cannot call, and a follower that cannot be called, the ideal log asks nothing.
        let leads = self.ideal_leader.1.map(index_of) == Some(sick.at);
        let may_stay = sick.ailment == if leads { Ailment::CannotCall } else { Ailment::CannotBeCalled };
        let ready = self.ready_nodes();
        if !(0..self.nodes.len()).filter(|at| *at != sick.at || may_stay).eq(ready.iter().copied()) {
            return Err(Finding::new(
                "just the healthy nodes are ready",
                format!("{ready:?} beside {sick:?}"),
            ));
        }
        Ok(())
    }

    /// The nodes that a load balancer would use.
    pub(crate) fn ready_nodes(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|at| self.nodes[*at].process.as_ref().is_some_and(|process| process.serving()))
            .collect()
    }

    fn pass_rounds(&mut self, rounds: u64, time: u64) -> Result<(), Finding> {
        (0..rounds).try_for_each(|_| {
            (self.step, self.now) = (self.step + 1, self.now + time);
            self.round(&mut vec![0; self.clients.len()])
        })
    }
}
