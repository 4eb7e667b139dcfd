//! `quartet export`: prints the cluster's ACL, settings, streams, queues, links, limits and users as a file for `quartet apply`.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::resources::Kind;

use super::any_member::AnyMember;
use super::apply::listed;
use super::target::Target;
use crate::cluster_file::write::Export;

/// Print the ACL, settings, streams, queues, links, limits and users as a file for `quartet apply`
///
/// The file has no secrets and no messages: only a backup moves those.
///
/// Example:
///   quartet export > cluster.toml
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Leave out the users, for example if your devices are enrolled automatically
    #[arg(long)]
    no_users: bool,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(Arguments { no_users, target }: Arguments) -> anyhow::Result<ExitCode> {
    let (mut member, mut export) = (AnyMember::of(&target).await?, Export::new());
    for (kind, _) in Kind::ALL.into_iter().filter(|(kind, _)| !no_users || *kind != Kind::User) {
        export.add(kind, listed(&mut member, kind).await?.into_iter().map(|(resource, _)| resource));
    }
    // Print only after everything is fetched, because a partial file would still be valid input for `quartet apply`.
    if target.output.json {
        target.output.print(&export.text.parse::<toml::Table>()?, |_| String::new())?;
    } else {
        std::io::stdout().write_all(export.text.as_bytes())?;
    }
    let mut notes = anstream::stderr();
    writeln!(
        notes,
        "The file has no secrets: only a backup moves those. Elsewhere, its users get new ones."
    )?;
    for variable in export.variables {
        writeln!(
            notes,
            "Set {variable} before you apply it: that value may have a key. quartet link show has it."
        )?;
    }
    Ok(ExitCode::SUCCESS)
}
