//! `quartet acl show`: prints the cluster's current ACL.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;

use crate::commands::style::FAINT;
use crate::commands::table::escaped;
use crate::commands::target::Target;

/// Print the ACL in force, as it was loaded
///
/// Only the ACL goes to standard output, so it can be saved, changed and loaded again.
///
/// Examples:
///   quartet acl show > acl.txt
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let (member, reply, list) = super::in_force(&arguments.target).await?;
    if arguments.target.output.json {
        return arguments.target.print(&reply, |_| String::new());
    }
    let about = if list.is_loaded() {
        let owner = if reply.owner.is_empty() {
            String::new()
        } else {
            format!(", owned by {}", escaped(&reply.owner))
        };
        format!("{}, in force from entry {}{owner}", super::count_rules(&list), reply.loaded)
    } else {
        "there is no access list: clients may publish and receive everything".to_owned()
    };
    writeln!(anstream::stderr(), "{FAINT}{}: {about}{FAINT:#}", member.name)?;
    let mut out = anstream::stdout().lock();
    out.write_all(list.text().as_bytes())?;
    if list.is_loaded() && !list.text().ends_with('\n') {
        writeln!(out)?;
    }
    Ok(ExitCode::SUCCESS)
}
