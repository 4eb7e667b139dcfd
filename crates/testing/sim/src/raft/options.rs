//! The options of a run over Raft: voters, timeouts, the network, and how often each fault comes.

use std::sync::Arc;

use openraft::Config;

use crate::raft::network::Weather;
use crate::raft::rules::raft_rules;
use crate::seed::Random;

/// The kinds of random event in the simulated Raft layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RaftMove {
    /// A message arrives, or is lost.
    Deliver,
    /// A disk syncs.
    Sync,
    /// Time passes at a server.
    Tick,
    /// The power fails at one machine, or at all.
    PowerLoss,
    /// A stopped machine starts again.
    Start,
    /// The network is partitioned, in one or both directions.
    Partition,
    /// All network partitions heal.
    Mend,
    /// A leader begins a change of membership.
    MembershipChange,
    /// The process of a removed server ends.
    Retire,
    /// A machine loses its disk.
    LoseDisk,
}

/// The Raft options of one simulation run.
#[derive(Clone, Debug)]
pub(crate) struct RaftOptions {
    /// How many servers are voters at the beginning.
    pub(crate) voters: usize,
    pub(crate) config: Arc<Config>,
    pub(crate) network: Weather,
    /// The maximum number of Raft events (`RaftMove`) for each step of the cluster simulation.
    pub(crate) pace: usize,
    pub(crate) weights: [(RaftMove, usize); 10],
}

impl RaftOptions {
    /// Draws random Raft options for a cluster of `nodes` nodes.
    pub(crate) fn draw(random: &mut Random, nodes: usize) -> Self {
        let fault = |random: &mut Random, percent: usize, most: usize| match random.chance(percent) {
            true => random.between(1, most),
            false => 0,
        };
        let partition = fault(random, 90, 6);
        let changes = random.chance(60);
        Self {
            voters: *random.pick(&[nodes, nodes, 3, 3, nodes - 1, 1]).unwrap_or(&nodes),
            config: Arc::new(draw_config(random)),
            network: Weather {
                lost: *random.pick(&[0, 5, 20]).unwrap_or(&0),
                repeated: *random.pick(&[0, 5, 20]).unwrap_or(&0),
                reordered: *random.pick(&[0, 10, 50]).unwrap_or(&0),
            },
            pace: random.between(6, 18),
            weights: [
                (RaftMove::Deliver, random.between(300, 700)),
                (RaftMove::Sync, random.between(50, 400)),
                (RaftMove::Tick, random.between(30, 90)),
                (RaftMove::PowerLoss, fault(random, 70, 6)),
                // Stopped machines are always restarted soon, because a machine that stays down has no unsynced writes for a fault to
                // destroy.
                (RaftMove::Start, random.between(1, 20)),
                (RaftMove::Partition, partition),
                (RaftMove::Mend, random.between(1, 4)),
                (RaftMove::MembershipChange, if changes { random.between(3, 16) } else { 0 }),
                (RaftMove::Retire, if changes { random.between(1, 3) } else { 0 }),
                (RaftMove::LoseDisk, if changes { fault(random, 60, 2) } else { 0 }),
            ],
        }
    }

    /// Draws the next Raft event at random, according to `weights`.
    pub(crate) fn draw_move(&self, random: &mut Random) -> RaftMove {
        let total = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut at = random.below(total);
        let found = self.weights.iter().find(|(_, weight)| {
            let here = at < *weight;
            at = at.saturating_sub(*weight);
            here
        });
        found.map_or(RaftMove::Deliver, |(chosen, _)| *chosen)
    }
}

/// Draws an openraft configuration: the production settings, but with short timeouts and few entries per message.
fn draw_config(random: &mut Random) -> Config {
    let election = *random.pick(&[60, 80, 120, 200]).unwrap_or(&120);
    let config = Config {
        heartbeat_interval: 50,
        election_timeout_min: election,
        max_payload_entries: 6,
        ..raft_rules(2 * election)
    };
    config.validate().expect("the times fit each other")
}
