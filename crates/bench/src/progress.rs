//! Progress on standard error, one line a second. On a terminal each line replaces the last one.

use std::io::{IsTerminal as _, Write as _};
use std::rc::Rc;
use std::time::Duration;

use quartet_units::grouped;
use tokio::time::{Instant, interval_at};

use crate::formatting::number;
use crate::load_state::{LoadPhase, LoadState};
use crate::options::{Options, Scenario};

/// The progress output. It clears its line when it is dropped.
pub(crate) struct Progress {
    state: Rc<LoadState>,
    options: Options,
    terminal: bool,
}

impl Progress {
    /// Shows the progress of this load.
    pub(crate) fn new(state: Rc<LoadState>, options: &Options) -> Self {
        Self { state, options: options.clone(), terminal: std::io::stderr().is_terminal() }
    }

    /// Writes lines without an end.
    pub(crate) async fn show(self) {
        let second = Duration::from_secs(1);
        let mut ticks = interval_at(Instant::now() + second, second);
        let mut last = (0, 0);
        for passed in 1_u64.. {
            ticks.tick().await;
            let state = &self.state;
            let now = (state.opened.get(), state.arrived.get());
            let line = self.line(passed, now.0 - last.0, now.1 - last.1);
            last = now;
            self.state.recent.borrow_mut().clear();
            // A closed standard error needs no progress.
            let mut out = std::io::stderr().lock();
            let _written = if self.terminal {
                write!(out, "\r\x1b[K{line}").and_then(|()| out.flush())
            } else {
                writeln!(out, "{line}")
            };
        }
    }

    fn line(&self, passed: u64, opened: u64, arrived: u64) -> String {
        let state = &self.state;
        let phase = match state.phase.get() {
            LoadPhase::Connecting => "connecting",
            LoadPhase::WarmUp => "warm-up",
            LoadPhase::Measuring if self.options.scenario == Scenario::Connections => "holding",
            LoadPhase::Measuring => "measuring",
            LoadPhase::Ending => "ending",
        };
        let mut line = format!("{passed:>4} s  {phase:<10}");
        if state.phase.get() == LoadPhase::Connecting || self.options.scenario == Scenario::Connections {
            line += &format!("  {} open  {:>7} connects/s", grouped(state.opened.get()), grouped(opened));
        } else {
            line += &format!("  {:>9} messages/s", grouped(arrived));
        }
        let recent = state.recent.borrow();
        if recent.total() > 0 {
            let [p50, p99] = [0.5, 0.99].map(|share| number(recent.percentile(share)));
            line += &format!("  p50 {p50}  p99 {p99}  max {} ms", number(recent.longest()));
        }
        let in_flight = state.sent.get() - state.finished.get();
        if self.options.qos > 0 && state.sent.get() > 0 {
            line += &format!("  in flight {}", grouped(in_flight));
        }
        let faults = state.faults.borrow().total();
        if faults > 0 {
            line += &format!("  faults {}", grouped(faults));
        }
        line
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.terminal {
            // As above.
            let _cleared = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}
