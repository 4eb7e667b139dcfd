//! Simulates a cluster that spans several sites, with crashes, partitions and an operator who makes mistakes (invariant 34).
//!
//! The nodes run the real broker state and site protocol, and the operator follows the real status output. Raft is replaced by an ideal log
//! that commits at once. Each reply, proposal and replacement of a node's data is a separate step, so it can be delayed, or be prevented by
//! a crash.

mod log;
mod node;
mod operator;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use quartet_broker::{ForkDecision, Message, Mutant, Mutants};
use quartet_replica_core::sites::Placement;

use crate::seed::Random;
use log::Cluster;
use node::Machine;

const STEPS: u32 = 300;

/// The cluster layouts to test, each as the list of its nodes' sites. `west` and `north` are standby sites, and `office` has a witness.
const LAYOUTS: [&[&str]; 5] = [
    &["east", "west"],
    &["east", "east", "east", "west"],
    &["east", "west", "west", "west"],
    &["east", "hall", "office", "west"],
    &["east", "east", "east", "west", "north"],
];

/// The maximum number of rounds that the nodes get to finish all work that needs no operator.
const ROUNDS: u32 = 40;

/// How often the operator may read the status and follow its advice before the cluster must be healthy.
const ADVICES: u32 = 12;

type Checked = Result<(), String>;

/// Counters that show which situations a run has covered.
#[derive(Clone, Copy, Debug)]
pub struct SitesTally {
    /// The number of clusters that were created by promoting a site or by recovering from one node's data.
    pub forks: usize,
    /// The number of promoted clusters that stepped down again, because the older cluster was still running.
    pub yields: usize,
    /// The number of messages that rejoining nodes saved to files, because the surviving cluster lacked their log entries.
    pub saved: usize,
}

struct World {
    random: Random,
    mutants: Mutants,
    /// The virtual time, in milliseconds.
    now: u64,
    machines: Vec<Machine>,
    /// All clusters that have existed in this run. The index is the cluster's id.
    clusters: Vec<Cluster>,
    /// Each acknowledged message, with the id of the cluster and the log index at which it was committed.
    acknowledged: Vec<(usize, u64, Message)>,
    /// The messages that rejoining nodes have saved to files, by payload.
    saved: BTreeMap<bytes::Bytes, Message>,
    /// The ranges of log entries, each with its cluster's id, that a rejoining node could not save and has warned about.
    gaps: Vec<(usize, RangeInclusive<u64>)>,
    /// The clusters that have lost a voter to a command of the operator.
    weakened: BTreeSet<usize>,
    trace: Vec<String>,
}

/// Runs the simulation of sites for one seed, optionally with a planted bug.
///
/// # Errors
/// A check has failed. The error names it, followed by the trace of the run.
pub fn run(seed: u64, planted: Option<Mutant>) -> Result<SitesTally, String> {
    let mut world = World::new(seed, planted);
    (0..STEPS)
        .try_for_each(|_| world.take_random_step())
        .and_then(|()| world.heal_and_check())
        .map_err(|fault| format!("{fault}\n{}", world.trace.join("\n")))?;
    let yields = world
        .clusters
        .iter()
        .filter(|cluster| cluster.last().broker.sites().standing.decision == ForkDecision::Yielded)
        .count();
    Ok(SitesTally { forks: world.clusters.len() - 1, yields, saved: world.saved.len() })
}

fn require(holds: bool, fault: &str) -> Checked {
    if holds { Ok(()) } else { Err(fault.to_owned()) }
}

impl World {
    fn new(seed: u64, planted: Option<Mutant>) -> Self {
        let mut random = Random::new(seed);
        let mutants = match planted {
            Some(mutant) => Mutants::default().with(mutant),
            None => Mutants::default(),
        };
        let layout = LAYOUTS[random.below(LAYOUTS.len())];
        let place = |site: &str| Placement {
            site: site.to_owned(),
            is_witness: site == "office",
            is_standby: matches!(site, "west" | "north"),
            ..Placement::default()
        };
        let machines =
            Vec::from_iter(layout.iter().enumerate().map(|(at, site)| Machine::new(at, place(site))));
        Self {
            random,
            mutants,
            now: 1_000_000,
            clusters: vec![Cluster::first(&machines, mutants)],
            machines,
            acknowledged: Vec::new(),
            saved: BTreeMap::new(),
            gaps: Vec::new(),
            weakened: BTreeSet::new(),
            trace: vec![format!("{layout:?}")],
        }
    }

    fn machine_indexes(&self) -> std::ops::Range<usize> {
        0..self.machines.len()
    }

    fn add_to_trace(&mut self, at: usize, what: impl std::fmt::Display) {
        self.trace.push(format!("{} node {at}: {what}", self.now));
    }

    fn take_random_step(&mut self) -> Checked {
        self.now += 200;
        let at = self.random.below(self.machines.len());
        let site = Vec::from_iter(
            self.machine_indexes()
                .filter(|other| self.machines[*other].placement.site == self.machines[at].placement.site),
        );
        match self.random.below(100) {
            0..2 => self.crash(at),
            2 => {
                for at in site {
                    self.crash(at);
                }
            }
            3..9 => self.start(at),
            9..11 => {
                let side = self.random.below(3);
                for at in site {
                    self.move_to_network_side(at, side);
                }
            }
            11 => self.move_to_network_side(at, 1),
            12 => self.end_partitions(),
            13..17 => self.make_mistake(at)?,
            17 => _ = self.follow_advice(at)?,
            18..26 => self.publish(at)?,
            26..45 => self.replicate(at),
            45..65 => self.ask_others(at),
            _ => self.work(at)?,
        }
        Ok(())
    }

    fn move_to_network_side(&mut self, at: usize, side: usize) {
        if self.machines[at].side != side {
            self.machines[at].side = side;
            self.add_to_trace(at, format!("is on side {side} of the network"));
        }
    }

    fn end_partitions(&mut self) {
        for at in self.machine_indexes() {
            self.move_to_network_side(at, 0);
        }
    }

    /// Runs all nodes until nothing changes any more. Stopped nodes are restarted, as a supervisor would do.
    fn run_until_quiet(&mut self) -> Checked {
        let mut quiet = 0;
        for _ in 0..ROUNDS {
            let before = self.trace.len();
            self.now += 2500;
            for at in self.machine_indexes() {
                self.start(at);
            }
            for at in self.machine_indexes() {
                self.replicate(at);
            }
            for at in self.machine_indexes() {
                self.ask_others(at);
                for _ in 0..2 * self.machines.len() {
                    self.work(at)?;
                }
            }
            quiet = if self.trace.len() == before { quiet + 1 } else { 0 };
            if quiet > 3 {
                break;
            }
        }
        Ok(())
    }

    /// Ends all faults, and checks that following the status advice leads to one healthy cluster without silent message loss.
    fn heal_and_check(&mut self) -> Checked {
        self.end_partitions();
        self.trace.push("all is healed".to_owned());
        self.run_until_quiet()?;
        let serving = BTreeSet::from_iter(
            self.machine_indexes().filter(|at| self.serves(*at)).filter_map(|at| self.cluster_of(at)),
        );
        require(serving.len() < 2, "two clusters serve")?;
        require(
            !serving.is_empty() || self.weakened.contains(&self.expected_survivor()),
            "no cluster serves",
        )?;
        self.follow_advice_until_healthy()?;
        self.promote(0, "east")?;
        self.follow_advice_until_healthy()?;
        let last = self.cluster_of(0).ok_or("a node is left out")?;
        let state = self.clusters[last].last();
        let is_recovered = state.lineage.predecessors.iter().any(|old| old.promoted_site.is_empty());
        let is_as_before = self.machines.iter().all(|machine| {
            machine.disk.is_some_and(|disk| state.has_vote(disk.id) != machine.placement.is_standby)
        });
        require(is_as_before || is_recovered, "the voters are not those of the layout")?;
        self.republish_saved_and_check_losses(last)
    }

    /// The id of the cluster that must survive: the one with the highest claim and rank among those that have not stepped down.
    fn expected_survivor(&self) -> usize {
        let standings = self.clusters.iter().map(|cluster| cluster.last().lineage.standing).enumerate();
        standings
            .filter(|(_, one)| one.decision != ForkDecision::Yielded)
            .max_by_key(|(_, one)| (one.claim(), one.rank))
            .map_or(0, |(id, _)| id)
    }

    fn follow_advice_until_healthy(&mut self) -> Checked {
        for _ in 0..ADVICES {
            self.run_until_quiet()?;
            let mut is_well = true;
            for at in self.machine_indexes() {
                is_well &= self.read_log_of(at);
            }
            let asked = Vec::from_iter(
                self.machine_indexes()
                    .filter(|at| self.machines[*at].process.is_some() && self.state_of(*at).is_some()),
            );
            match self.random.pick(&asked) {
                Some(&at) => {
                    if self.follow_advice(at)?
                        && is_well
                        && self.machine_indexes().all(|other| self.cluster_of(other) == self.cluster_of(at))
                    {
                        return Ok(());
                    }
                }
                None => self.recover_newest(),
            }
        }
        Err("the advice does not end in a healthy cluster".to_owned())
    }

    fn republish_saved_and_check_losses(&mut self, last: usize) -> Checked {
        self.publish_saved(last);
        for (cluster, index, message) in &self.acknowledged {
            match self.clusters[last].last().queued.get(&message.payload) {
                Some(id) => require(*id == message.id, "a saved message has another id")?,
                None => require(
                    self.gaps.iter().any(|(of, gap)| of == cluster && gap.contains(index)),
                    &format!("entry {index} of cluster {cluster} is lost without a word"),
                )?,
            }
        }
        Ok(())
    }
}
