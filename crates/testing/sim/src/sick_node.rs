//! An extra phase of some runs, after the cluster has healed: one node becomes *sick* (it runs, but its disk or one direction of its
//! network fails), and all clients reconnect (invariant 31).
//!
//! This phase runs only with the ideal log, without openraft, because the simulated Raft network does not support leadership transfer.

use std::time::Duration;

use crate::cluster::{Cluster, index_of};
use crate::finding::Finding;

/// The number of simulation rounds in one `leaderless` timeout, which is 5 s in a real node.
const ROUNDS: u64 = 50;

/// The number of rounds within which every client must be served: twice the `leaderless` timeout. The wait for the last commands of the
/// client's old connection comes on top.
const BOUND: u64 = 2 * ROUNDS;

/// What is wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Ailment {
    CannotCall,
    CannotBeCalled,
    DiskHangs,
    DiskIsFull,
}

/// A node that still runs, but has a disk or network failure.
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

    /// For how long the calls from node `from` to node `to` have been failing. `None` if they succeed.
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
        // First run without faults for a while, so that the nodes forget the delays that they measured in the fault phase.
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
        // A leader that cannot call out, or a follower that cannot be called, stays ready, because the ideal log needs no calls from leader
        // to follower.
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
