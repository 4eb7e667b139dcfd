//! `quartet cluster upgrade`.

use std::io::Write;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use quartet_admin::membership::Upgrade;

use super::behaviour::Behaviour;
use super::change::ask_leader;
use crate::commands::target::Target;

/// Turn on what is new in the release that all nodes run
///
/// The leader does this by itself, cluster.upgrade_after after the last node was upgraded. From then on
/// no node can go back to the release before. The version of the rules that all nodes follow is called
/// the behaviour; `quartet cluster status` shows it.
///
/// Exit codes: 0 it is turned on; 1 refused, with the nodes that run an older release.
///
/// Examples:
///   quartet cluster upgrade
///   quartet cluster upgrade --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let target = arguments.target;
    // A leader of release 0.1.0 does not know this request.
    let members = target.members().await?;
    if let Some(Behaviour { in_force, newest, old, .. }) = Behaviour::of(&members)
        && newest > in_force
        && !old.is_empty()
    {
        bail!(
            "behaviour {newest} is not known by every node: {}; upgrade them first: nothing has changed",
            old.join(", ")
        );
    }
    let reply = ask_leader(&target, Upgrade {}).await?;
    let already = if reply.changed { "" } else { " already" };
    writeln!(anstream::stdout(), "behaviour {} is in force{already}", reply.behaviour)?;
    Ok(ExitCode::SUCCESS)
}
