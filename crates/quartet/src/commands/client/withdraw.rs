//! `quartet client withdraw`: deletes waiting messages from a client's queue.

use std::process::ExitCode;

use clap::{ArgGroup, Args};
use quartet_admin::session_changes::{WithdrawMessages, Withdrawn};
use quartet_units::words;

use crate::commands::plan::PlanFlags;
use crate::commands::target::Target;

/// Delete waiting messages from a client's queue, so that it never gets them
///
/// `quartet client queue` lists the messages with their positions. It is too late for a message that has
/// been sent. Other subscribers keep their copies.
///
/// Exit codes: 0 withdrawn; 1 it was too late for a message, there is no such session, or no node answers.
///
/// Examples:
///   quartet client withdraw press-7 --position 12 --force
///   quartet client withdraw press-7 --position 12 --last-position 40 --force
///   quartet client withdraw press-7 --all --force
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, group(ArgGroup::new("which").required(true)))]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    /// The message at this position
    #[arg(long, value_name = "POSITION", group = "which")]
    position: Option<u64>,

    /// Also the following messages, up to this position
    #[arg(long, value_name = "POSITION", conflicts_with = "all")]
    last_position: Option<u64>,

    /// `seen` of `quartet client queue --json`. A later message at one of the positions then stays
    #[arg(long, value_name = "NUMBER", conflicts_with = "all")]
    seen: Option<u64>,

    /// All messages that wait now
    #[arg(long, group = "which")]
    all: bool,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { client_id, position, last_position, seen, all, plan, target } = arguments;
    let answer =
        plan.ask(&target, WithdrawMessages { client_id, position, last_position, all, seen }).await?;
    target.output.print(&answer, |Withdrawn { withdrawn, too_late, .. }| {
        let done = format!("{} withdrawn", words::count(*withdrawn, "message"));
        if *too_late == 0 {
            done
        } else {
            format!("{done}; it was too late for {too_late}, which had left the queue")
        }
    })?;
    Ok(if answer.too_late == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
