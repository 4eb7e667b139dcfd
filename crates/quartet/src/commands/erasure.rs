//! `quartet cluster erase`, and `--wait` of the commands that make the nodes erase messages from their disks.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use quartet_admin::erasure::{Erasure, GetErasure, StartErasure};
use quartet_units::{parse_duration, words};

use super::target::Target;

const POLL: Duration = Duration::from_millis(500);

/// The pause between two lines about the nodes that lag.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// What a command says that does not wait.
const UNDER_WAY: &str =
    "each node now erases the deleted messages from its disk; quartet cluster erase --check says which have";
const FINISHED: &str = "every node has erased the deleted messages from its disk";

/// Have each node erase all deleted messages from its disk
///
/// A delivered or deleted message stays in a node's files until their space is needed. This removes all such
/// messages now. `tenant remove` and `stream purge` do that by themselves.
///
/// Exit codes: 0 begun or, with --wait or --check, finished; 1 a node has not finished, or no node answers.
///
/// Examples:
///   quartet cluster erase --wait
///   quartet cluster erase --check
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Begin no erasure, and only say whether every node has finished the last one
    #[arg(long)]
    check: bool,

    #[command(flatten)]
    wait: WaitFlags,

    #[command(flatten)]
    target: Target,
}

#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct WaitFlags {
    /// Wait until every node has erased the messages from its disk
    #[arg(long)]
    pub(super) wait: bool,

    /// How long to wait. The nodes go on after that
    #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = parse_duration, requires = "wait")]
    wait_timeout: Duration,
}

pub(super) async fn run(Arguments { check, wait, target }: Arguments) -> anyhow::Result<ExitCode> {
    let mut erasure =
        if check { target.ask(GetErasure::default()).await? } else { target.ask(StartErasure {}).await? };
    if wait.wait {
        erasure = wait.wait_for_nodes(&target).await?;
    }
    target.output.print(&erasure, |erasure| match erasure.number {
        Some(0) => "no erasure has been asked for".to_owned(),
        _ if erasure.finished => FINISHED.to_owned(),
        _ if check => lagging(erasure),
        _ => UNDER_WAY.to_owned(),
    })?;
    Ok(if check && !erasure.finished { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

impl WaitFlags {
    /// Waits for the erasure that is due now. Meanwhile it names the nodes that lag.
    async fn wait_for_nodes(self, target: &Target) -> anyhow::Result<Erasure> {
        let began = Instant::now();
        let mut reported = began;
        let mut number = None;
        loop {
            // Any node can answer, so one that stops does not end the wait.
            let news = match target.ask(GetErasure { number }).await {
                Ok(erasure) if erasure.finished => return Ok(erasure),
                Ok(erasure) => {
                    number = erasure.number;
                    lagging(&erasure)
                }
                Err(error) => format!("{error:#}"),
            };
            if began.elapsed() >= self.wait_timeout {
                let waited = words::span(self.wait_timeout.as_millis() as u64);
                bail!(
                    "after {waited} the erasure is not finished: {news}. It goes on; see quartet cluster erase --check"
                );
            }
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                writeln!(anstream::stderr(), "erasing: {news}").ok();
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits if the flags say so. Returns the line that tells how the erasure stands.
    pub(super) async fn follow(self, target: &Target) -> anyhow::Result<&'static str> {
        if !self.wait {
            return Ok(UNDER_WAY);
        }
        self.wait_for_nodes(target).await.map(|_| FINISHED)
    }
}

fn lagging(erasure: &Erasure) -> String {
    Vec::from_iter(erasure.lagging.iter().map(|one| format!("{} {}", one.node, one.step))).join("; ")
}
