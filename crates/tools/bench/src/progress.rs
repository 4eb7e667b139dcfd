//! Progress on standard error, one line a second. On a terminal each line replaces the last one.

use std::io::Write as _;

use indicatif::ProgressBar;
use quartet_units::grouped;
use serde::{Deserialize, Serialize};

use crate::formatting::number;
use crate::histogram::Histogram;
use crate::load_state::{LoadPhase, LoadState};
use crate::options::{Options, Scenario};

/// The benchmark's counters at one moment, for the progress line.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sample {
    phase: LoadPhase,
    opened: u64,
    arrived: u64,
    sent: u64,
    finished: u64,
    returned: u64,
    faults: u64,
    /// The latencies recorded since the previous sample.
    recent: Histogram,
}

impl Sample {
    pub(crate) fn take(state: &LoadState) -> Self {
        Self {
            phase: state.phase.get(),
            opened: state.opened.get(),
            arrived: state.arrived.get(),
            sent: state.sent.get(),
            finished: state.finished.get(),
            returned: state.away.borrow().total(),
            faults: state.faults.borrow().total(),
            recent: state.recent.take(),
        }
    }

    /// Merges in the sample of another benchmark thread or process.
    pub(crate) fn add(mut self, other: &Self) -> Self {
        self.phase = other.phase;
        self.opened += other.opened;
        self.arrived += other.arrived;
        self.sent += other.sent;
        self.finished += other.finished;
        self.returned += other.returned;
        self.faults += other.faults;
        self.recent.add(&other.recent);
        self
    }
}

/// The progress output. It clears its line when it is dropped.
pub(crate) struct Progress<'a> {
    options: &'a Options,
    spinner: ProgressBar,
    seconds: u64,
    last: Sample,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(options: &'a Options) -> Self {
        Self { options, spinner: ProgressBar::new_spinner(), seconds: 0, last: Sample::default() }
    }

    /// Prints the progress line for this sample. It is called once a second.
    pub(crate) fn show(&mut self, sample: Sample) {
        self.seconds += 1;
        let line = self.line(&sample);
        self.last = sample;
        if self.spinner.is_hidden() {
            // Ignore a write error: if standard error is closed, nobody reads the progress.
            let _written = writeln!(std::io::stderr(), "{line}");
        } else {
            self.spinner.set_message(line);
        }
    }

    fn line(&self, sample: &Sample) -> String {
        let Sample { phase, opened, arrived, sent, finished, returned, faults, ref recent } = *sample;
        let only_connects = self.options.scenario == Scenario::Connections;
        let name = match phase {
            LoadPhase::Connecting => "connecting",
            LoadPhase::WarmUp => "warm-up",
            LoadPhase::Measuring if only_connects => "holding",
            LoadPhase::Measuring => "measuring",
            LoadPhase::Ending => "ending",
        };
        let mut line = format!("{:>4} s  {name:<10}", self.seconds);
        if phase == LoadPhase::Connecting || only_connects {
            line +=
                &format!("  {} open  {:>7} connects/s", grouped(opened), grouped(opened - self.last.opened));
        } else {
            line += &format!("  {:>9} messages/s", grouped(arrived - self.last.arrived));
        }
        if recent.total() > 0 {
            let [p50, p99] = [0.5, 0.99].map(|share| number(recent.percentile(share)));
            line += &format!("  p50 {p50}  p99 {p99}  max {} ms", number(recent.longest()));
        }
        if self.options.qos > 0 && sent > 0 {
            line += &format!("  in flight {}", grouped(sent - finished));
        }
        if returned > 0 {
            line += &format!("  returned {}", grouped(returned));
        }
        if faults > 0 {
            line += &format!("  faults {}", grouped(faults));
        }
        line
    }
}
