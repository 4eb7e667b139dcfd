//! `quartet backlog show`: prints the disk usage of queued messages, and the longest queues.

use clap::Args;
use quartet_admin::backlog::GetBacklog;

use super::describe;
use crate::commands::target::Target;

/// Show the disk usage of queued messages, the time until the disk budget is used up, and the longest queues
///
/// The head of a queue is in memory. The rest, its backlog, waits on the disks of all nodes, within a budget.
/// A message for many receivers counts once for the budget, and in full for each queue. Rates are averaged
/// over the last half minute, or over the last six minutes if messages come in bursts.
///
/// Each line `held` names publishers that wait for the same room, for the ten oldest such waits.
///
/// The list has the ten longest queues of all kinds, and full queues however short they are. A link's row
/// includes what its target has not acknowledged yet. The growth of a short queue is measured from the first
/// time that it is listed.
///
/// Exit codes: 0 shown; 1 no node answers.
///
/// Examples:
///   quartet backlog show
///   quartet backlog show --address 10.0.0.7:2884 --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let backlog = arguments.target.newest().await?.ask(GetBacklog {}).await?;
    Ok(arguments.target.output.print(&backlog, describe::details)?)
}
