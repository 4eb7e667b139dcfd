//! `quartet acl clear`: removes the cluster's ACL, so that clients may publish and receive everything.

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
    // Skip the change only if the node already serves. A node that waits for its first ACL admits clients only after an empty one is
    // loaded.
    if !list.is_loaded() && member.serving() {
        return arguments.target.print(&reply, |_| "there is no access list".to_owned());
    }
    let summary = |entry| match entry {
        None => format!(
            "without its {}, clients could publish and receive everything; nothing is changed",
            super::count_rules(&list)
        ),
        Some(entry) => format!(
            "{WARNING}there is no access list from entry {entry} on: clients may publish and receive everything{WARNING:#}"
        ),
    };
    super::replace(&member, &reply, "", (arguments.plan, arguments.target.output), summary).await
}
