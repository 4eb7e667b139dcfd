//! `quartet site …`: subcommands that move a cluster to another site, and bring a lost site back.

mod lost_changes;
mod newest_lines;
mod promote;
mod publish;
pub(super) mod rejoin;
mod saved_files;

use std::process::ExitCode;

use clap::Subcommand;
use quartet_admin::sites::PreferSite;
use serde_json::json;

use super::cluster::change::ask_leader;
use super::target::Target;

/// Move a cluster to another site, and bring a lost site back
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Promote(promote::Arguments),
    /// Keep the leader in one site while that site is healthy
    ///
    /// Clients near the leader get their answers sooner. Without NAME no site is preferred.
    ///
    /// Examples:
    ///   quartet site prefer room-a
    ///   quartet site prefer
    #[command(verbatim_doc_comment)]
    Prefer {
        /// Name of the site (node.site)
        name: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    Rejoin(rejoin::Arguments),
    Publish(publish::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Promote(arguments) => promote::run(&arguments).await?,
        Command::Prefer { name, target } => {
            ask_leader(&target, PreferSite { name: name.clone().unwrap_or_default() }).await?;
            target.output.print(&json!({ "preferred_site": name }), |_| {
                format!("{} is preferred", name.as_deref().unwrap_or("no site"))
            })?;
        }
        Command::Rejoin(arguments) => rejoin::run(&arguments).await?,
        Command::Publish(arguments) => publish::run(&arguments).await?,
    }
    Ok(ExitCode::SUCCESS)
}
