//! Live progress on standard error. Standard output has only the verdict.
//!
//! ```text
//!   terminal   a line for each fault, and a status line below that is redrawn four times a second
//!   pipe       a line for each fault, and a status line every five seconds; no colours
//! ```

use std::convert::Infallible;
use std::io::Write;
use std::time::Duration;

use anstyle::{AnsiColor, Style};
use indicatif::ProgressBar;
use parking_lot::Mutex;
use quartet_units::grouped;
use tokio::time::sleep;

use crate::history::{Fault, Micros};
use crate::run_state::{RunPhase, RunState};

const FAULT: Style = AnsiColor::Yellow.on_default();
const GOOD: Style = AnsiColor::Green.on_default();
const BAD: Style = AnsiColor::Red.on_default().bold();
const FAINT: Style = Style::new().dimmed();

/// Time between two status lines.
const ON_TERMINAL: Duration = Duration::from_millis(250);
const IN_PIPE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Output {
    Silent,
    Pipe,
    Terminal,
}

/// Writes the live progress of a chaos run to standard error.
#[derive(Debug)]
pub struct Progress {
    output: Output,
    /// Draws the status line on a terminal.
    spinner: ProgressBar,
    /// The description of the fault that is currently active, if any.
    fault: Mutex<Option<String>>,
    began: tokio::time::Instant,
}

impl Progress {
    /// Writes to standard error, in the form for a terminal or a pipe.
    pub fn on_stderr() -> Self {
        let spinner = ProgressBar::new_spinner();
        Self::to(if spinner.is_hidden() { Output::Pipe } else { Output::Terminal }, spinner)
    }

    /// Creates a progress output that prints nothing.
    pub fn silent() -> Self {
        Self::to(Output::Silent, ProgressBar::hidden())
    }

    fn to(output: Output, spinner: ProgressBar) -> Self {
        Self { output, spinner, fault: Mutex::new(None), began: tokio::time::Instant::now() }
    }

    /// Prints a message, prefixed with the elapsed time.
    pub(crate) fn message(&self, line: &str) {
        self.line(&format!("{FAINT}{}{FAINT:#} {line}", self.clock()));
    }

    pub(crate) fn began(&self, fault: &Fault) {
        *self.fault.lock() = Some(fault.said.clone());
        self.line(&format!(
            "{FAINT}{}{FAINT:#} {FAULT}{}{FAULT:#}: {}",
            self.clock(),
            fault.kind,
            fault.said
        ));
    }

    /// Reports that a fault was undone. `all` says whether every node serves again, and `after` how long the wait for that took.
    pub(crate) fn ended(&self, kind: &str, after: Micros, all: bool) {
        *self.fault.lock() = None;
        let (style, whether) = if all { (GOOD, "every node serves") } else { (BAD, "NOT every node serves") };
        let (clock, after) = (self.clock(), seconds(after));
        self.line(&format!(
            "{FAINT}{clock}{FAINT:#} {style}{kind}{style:#} undone, {whether} {after:.1} s later"
        ));
    }

    /// Prints the status line periodically. Never returns.
    pub(crate) async fn watch(&self, run: &RunState) -> Infallible {
        let mut before = (run.now(), 0, 0);
        loop {
            sleep(if self.output == Output::Pipe { IN_PIPE } else { ON_TERMINAL }).await;
            if self.output != Output::Silent {
                let status = self.status(run, &mut before);
                match self.output {
                    Output::Terminal => self.spinner.set_message(in_allowed_colours(status)),
                    Output::Pipe | Output::Silent => self.line(&status),
                }
            }
        }
    }

    fn status(&self, run: &RunState, before: &mut (Micros, u64, u64)) -> String {
        let phase = *run.phase.borrow();
        let clients = {
            let clients = run.clients.lock();
            let connected = clients.iter().filter(|client| client.connected).count();
            format!("{connected} of {} clients connected", clients.len())
        };
        let (acknowledged, arrivals) = {
            let history = run.history.lock();
            (history.counts().1, history.arrivals())
        };
        let now = run.now();
        let span = seconds(now.saturating_sub(before.0)).max(0.001);
        let rate = (acknowledged.saturating_sub(before.1)) as f64 / span;
        let delivered = (arrivals.saturating_sub(before.2)) as f64 / span;
        *before = (now, acknowledged, arrivals);
        let doing = match (phase, &*self.fault.lock()) {
            (RunPhase::Opening, _) => "connecting and subscribing".to_owned(),
            (RunPhase::Loaded, Some(fault)) => format!("{FAULT}{fault}{FAULT:#}"),
            (RunPhase::Loaded, None) => "no fault".to_owned(),
            (RunPhase::Settling | RunPhase::Draining | RunPhase::Over, _) => "finishing".to_owned(),
        };
        format!(
            "{FAINT}{}{FAINT:#} {} acknowledged ({rate:.0}/s), {} delivered ({delivered:.0}/s), {clients}; {doing}",
            self.clock(),
            grouped(acknowledged),
            grouped(arrivals),
        )
    }

    fn clock(&self) -> String {
        format!("{:6.1} s", self.began.elapsed().as_secs_f64())
    }

    fn line(&self, line: &str) {
        if self.output != Output::Silent {
            // Ignore a write error: if standard error is closed, nobody reads the progress.
            let _written = self.spinner.suspend(|| writeln!(anstream::stderr(), "{line}"));
        }
    }

    /// Clears the status line.
    pub(crate) fn close(&self) {
        self.spinner.finish_and_clear();
    }
}

/// Microseconds as seconds.
pub(crate) fn seconds(micros: Micros) -> f64 {
    Duration::from_micros(micros).as_secs_f64()
}

/// Strips colours if they are disabled, for example by `NO_COLOR`. This is needed because indicatif bypasses anstream, which would
/// otherwise do it.
fn in_allowed_colours(text: String) -> String {
    match anstream::stderr().current_choice() {
        anstream::ColorChoice::Never => anstream::adapter::strip_str(&text).to_string(),
        _ => text,
    }
}
