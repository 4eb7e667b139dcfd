//! `quartet acl clear`: removes the cluster's ACL, so that clients may publish and receive everything.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;

use crate::commands::plan::PlanFlags;
use crate::commands::style::WARNING;
use crate::commands::target::Target;

/// Remove the ACL: every client that is authenticated may then publish and receive everything
///
/// To deny everything instead, load an ACL that says `default deny`.
///
/// Exit codes: 0 there is no ACL now; 1 this was not committed.
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let (member, reply, list) = super::in_force(&arguments.target).await?;
    let mut out = anstream::stdout();
    // Skip the change only if the node already serves. A node that waits for its first ACL admits clients only after an empty one is
    // loaded.
    if !list.is_loaded() && member.serving() {
        writeln!(out, "there is no access list")?;
        return Ok(ExitCode::SUCCESS);
    }
    let Some(entry) = super::replace(&member, &reply, "", arguments.plan).await? else {
        writeln!(
            out,
            "without its {}, clients could publish and receive everything; nothing is changed",
            super::count_rules(&list)
        )?;
        return Ok(ExitCode::SUCCESS);
    };
    writeln!(
        out,
        "{WARNING}there is no access list from entry {entry} on: clients may publish and receive everything{WARNING:#}"
    )?;
    Ok(ExitCode::SUCCESS)
}
