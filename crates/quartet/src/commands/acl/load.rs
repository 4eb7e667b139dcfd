//! `quartet acl load`: checks an ACL file, prints the changes, and replaces the cluster's ACL.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;
use quartet_acl::AccessList;
use quartet_admin::access::{LoadAccessList, NewAccessList};

use super::difference::difference;
use crate::commands::plan::PlanFlags;
use crate::commands::style::WARNING;
use crate::commands::target::Target;

/// Load an ACL for the whole cluster, in place of the one in force
///
/// The file is in quartet's format or in that of Mosquitto's acl_file. It is checked first, and every error
/// is printed with its line and column. Then the changes are printed. The new ACL is in force on all nodes
/// from the same log entry on.
///
/// The ACL has one owner. If that is a node's file (access.file) or a file of `quartet apply`, the command
/// takes the ACL over and says so.
///
/// Exit codes: 0 the ACL is in force; 1 it has an error, or it was not committed.
///
/// Examples:
///   quartet acl load acl.txt --dry-run
///   quartet acl load /etc/mosquitto/aclfile --address 10.0.0.7:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// File with the ACL
    #[arg(value_name = "FILE")]
    file: PathBuf,

    #[command(flatten)]
    plan: PlanFlags,

    /// Load the file only if the current ACL is still the one from this log entry (see `quartet acl show`); 0 means none was ever loaded
    #[arg(long, value_name = "ENTRY")]
    replaces: Option<u64>,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { file, plan, replaces, target } = arguments;
    load(&target, &super::read(&file)?, replaces, plan).await
}

pub(super) async fn load(
    target: &Target,
    list: &AccessList,
    replaces: Option<u64>,
    plan: PlanFlags,
) -> anyhow::Result<ExitCode> {
    let (member, reply, old) = super::in_force(target).await?;
    ensure!(
        replaces.is_none_or(|seen| seen == reply.loaded),
        "the list in force is that of entry {}; read it with quartet acl show, and make your change to it",
        reply.loaded
    );
    if !list.undeclared_groups().is_empty() {
        // Warn about groups without members: a deny rule with a misspelt group name would have no effect.
        let body = NewAccessList { text: list.text().to_owned(), replaces: None };
        for group in member
            .ask(LoadAccessList { dry_run: true, body })
            .await
            .iter()
            .flat_map(|changes| &changes.empty_groups)
        {
            writeln!(
                anstream::stderr(),
                "{WARNING}group {group:?} has no members so far: no user is in it, and no line names any{WARNING:#}"
            )?;
        }
    }
    let rules = super::count_rules(list);
    if !target.output.json {
        write!(anstream::stdout(), "{}", difference(&old, list))?;
    }
    let summary = |entry| match entry {
        None => format!("{rules}; nothing is loaded"),
        Some(entry) => format!("{rules}, in force from entry {entry}"),
    };
    super::replace(&member, &reply, list.text(), (plan, target.output), summary).await
}
