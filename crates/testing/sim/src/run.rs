//! Runs the simulation for one seed, and reports the outcome.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quartet_broker::EventCounters;

use crate::checkers;
use crate::cluster::Cluster;
use crate::finding::{Finding, PANICS};
use crate::planted_bug::PlantedBug;
use crate::quiet::WaitTally;
use crate::raft::{LATER_TERM_ASSERTION, RaftTally};
use crate::upgrade::UpgradeTally;

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct SimulationRun {
    /// The seed from which all options and random choices of the run are derived.
    pub seed: u64,
    /// The number of steps in the first phase, during which faults are injected.
    pub steps: u64,
    /// The bug to plant on purpose, if any, to test the checkers.
    pub planted: Option<PlantedBug>,
    /// Whether to keep the lines of the trace, which is slow.
    pub trace: bool,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    /// The hash of the whole trace: equal for equal seeds.
    pub trace_hash: u64,
    /// The number of committed log entries.
    pub entries: u64,
    /// Messages that were published.
    pub messages: usize,
    /// Deliveries to subscribers.
    pub deliveries: usize,
    /// The core's counters.
    pub counters: EventCounters,
    /// The sum of the nodes' boot counters, which rise with each start or restart.
    pub boots: u64,
    /// The counters of Raft events. They are all 0 if the run did not use openraft.
    pub raft: RaftTally,
    /// What has happened around the upgrade. All counters are 0 if the run began at the newest cluster version.
    pub upgrades: UpgradeTally,
    /// What has happened around the waiting line.
    pub waits: WaitTally,
    /// The first violation, if there is one.
    pub finding: Option<Finding>,
    /// Whether openraft's mistaken debug assertion, [`LATER_TERM_ASSERTION`], has ended the run early. That is not a violation.
    pub is_cut_short: bool,
    /// The options that the seed drew, as text.
    pub options: String,
    /// The lines of the trace, if they were kept.
    pub lines: Vec<String>,
}

impl SimulationRun {
    /// A run of the default length.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { seed, steps: DEFAULT_STEPS, planted: None, trace: false }
    }

    /// Returns the run with a planted bug.
    #[must_use]
    pub fn with_bug(self, planted: PlantedBug) -> Self {
        Self { planted: Some(planted), ..self }
    }

    /// Runs the fault phase and the healing phase, and checks the result.
    #[must_use]
    pub fn run(self) -> RunOutcome {
        let mut cluster = match Cluster::new(self.seed, self.planted, self.trace) {
            Ok(cluster) => cluster,
            Err(finding) => return RunOutcome::failed_to_start(finding),
        };
        // A panic is a finding like any other. It is reported with the options and the trace.
        let finished = catch_unwind(AssertUnwindSafe(|| whole(&mut cluster, self.steps)));
        let finding = match finished {
            Ok(Ok(())) => None,
            Ok(Err(finding)) => Some(finding),
            Err(panic) => {
                let text = panic.downcast_ref::<String>().cloned();
                let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
                Some(Finding::new(PANICS, text.unwrap_or_default()))
            }
        };
        let is_cut_short =
            finding.as_ref().is_some_and(|it| it.is_panic() && it.detail == LATER_TERM_ASSERTION);
        RunOutcome {
            trace_hash: cluster.trace.hash(),
            entries: cluster.entries().0,
            messages: cluster.history.messages.len(),
            deliveries: cluster.history.deliveries.values().map(Vec::len).sum(),
            counters: cluster.log.tip().statistics().counters,
            boots: cluster.nodes.iter().map(|node| node.boot.0).sum(),
            raft: cluster.raft.as_ref().map(|raft| raft.tally).unwrap_or_default(),
            upgrades: cluster.upgrades,
            waits: cluster.waits,
            finding: finding.filter(|_| !is_cut_short),
            is_cut_short,
            options: format!("{:#?}", cluster.options),
            lines: cluster.trace.into_lines(),
        }
    }

    /// The command that repeats this run with its trace.
    #[must_use]
    pub fn replay(self) -> String {
        // Suggest the same kind of build as this one, because a failed debug assertion reproduces only with assertions on.
        let program = match (cfg!(feature = "mutants"), cfg!(debug_assertions)) {
            (true, _) => "scripts/test-simulation.sh",
            (false, true) => "scripts/edit.sh run --bin quartet-sim",
            (false, false) => "cargo run --bin quartet-sim",
        };
        let planted = self.planted.map_or_else(String::new, |planted| format!(" --planted {planted}"));
        format!("{program} -- run --seed {} --steps {}{planted} --trace", self.seed, self.steps)
    }
}

/// The default number of steps in the fault phase. It is enough for a few dozen messages and a dozen reconnects.
pub const DEFAULT_STEPS: u64 = 3000;

fn whole(cluster: &mut Cluster, steps: u64) -> Result<(), Finding> {
    for _ in 0..steps {
        cluster.chaos()?;
        // These steps come on top, so that a run with an upgrade has as many faults as the others.
        while cluster.is_lull() {
            cluster.chaos()?;
        }
    }
    match cluster.heal() {
        Ok(()) => checkers::judge(cluster),
        // If the run hangs, first look for a duplicated or reordered message, because that is the more informative finding.
        Err(finding) => checkers::judge_unfinished(cluster).and(Err(finding)),
    }
}

impl RunOutcome {
    fn failed_to_start(finding: Finding) -> Self {
        Self {
            trace_hash: 0,
            entries: 0,
            messages: 0,
            deliveries: 0,
            counters: EventCounters::default(),
            boots: 0,
            raft: RaftTally::default(),
            upgrades: UpgradeTally::default(),
            waits: WaitTally::default(),
            finding: Some(finding),
            is_cut_short: false,
            options: String::new(),
            lines: Vec::new(),
        }
    }
}
