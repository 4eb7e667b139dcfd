//! `quartet drain`: stops a node gracefully, and waits until it has exited.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::bail;
use clap::Args;
use quartet_admin::nodes::{Drain, GetNode};
use quartet_admin::{Error, members};
use quartet_units::words;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::calendar;
use super::target::Target;

/// Stop a node gracefully, as SIGTERM does
///
/// The node reports that it is not ready, and serves its clients until load balancers have noticed
/// (node.drain_wait). Then it hands over the leadership, disconnects its clients gradually, and exits. It
/// stays a member: start it again, and it continues. Without NODE the command stops the node of --address or
/// --config, or the node installed on this machine.
///
/// The command refuses if the other voters could not commit together, for example because one is down, lags,
/// or has a disk that hangs. The only node of a cluster is stopped without that check.
///
/// Exit codes: 0 it has stopped (with --no-wait: it has begun to stop); 1 refused, it does not answer,
/// or it has not stopped in time.
///
/// Examples:
///   quartet drain node-2
///   quartet drain --address 10.0.0.1:2884 --no-wait
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the node
    #[arg(value_name = "NODE")]
    node: Option<String>,

    #[command(flatten)]
    target: Target,

    /// Do not wait until it has stopped
    #[arg(long)]
    no_wait: bool,

    /// Stop the node even if the cluster loses its quorum and cannot acknowledge messages
    #[arg(long)]
    force: bool,
}

/// Pause between two checks whether the node has stopped.
const PAUSE: Duration = Duration::from_millis(100);

/// Extra time to wait for the process to exit, beyond the drain wait and the time-out that the node reports.
const MARGIN: Duration = Duration::from_secs(5);

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let (name, address) = arguments.target.one(arguments.node.as_deref()).await?;
    let failed = |error| anyhow::anyhow!("{name} {error}");
    let before = address.ask(GetNode {}).await.map_err(failed)?;
    if !arguments.force {
        members::check_release(&before).map_err(failed)?;
    }
    let reply = address.ask(Drain { force: arguments.force }).await.map_err(failed)?;
    let answer =
        |stopped: bool| json!({ "node": name, "stopped": stopped, "connections": reply.connections });
    let clients = words::count(reply.connections, "client");
    if arguments.no_wait {
        return arguments.target.print(&answer(false), |_| format!("{name} is draining, with {clients}"));
    }
    let most = Duration::from_millis(reply.wait_milliseconds.saturating_add(reply.timeout_milliseconds));
    let until = Instant::now() + most + MARGIN;
    while Instant::now() < until {
        sleep(PAUSE).await;
        let stopped = match address.ask(GetNode {}).await {
            // A lower uptime means that the node has stopped, and a supervisor has already restarted it.
            Ok(status) => status.uptime_milliseconds < before.uptime_milliseconds,
            Err(Error::Refused(_)) => true,
            Err(_) => false,
        };
        if stopped {
            return arguments
                .target
                .print(&answer(true), |_| format!("{name} has stopped; it had {clients}"));
        }
    }
    bail!("{name} has not stopped after {}; its log says why", calendar::span(most + MARGIN))
}
