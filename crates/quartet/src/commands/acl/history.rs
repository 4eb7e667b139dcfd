//! `quartet acl history` and `quartet acl rollback`: list the earlier ACLs, and restore one of them.

use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use clap::Args;
use quartet_acl::AccessList;
use quartet_admin::access::{GetEarlierAccessList, ListAccessHistory};

use crate::commands::plan::PlanFlags;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// List the ACLs that were in force before, or print one
///
/// The cluster keeps the last 32 ACLs, up to 4 MiB in total. `quartet audit` shows who loaded each.
///
/// Examples:
///   quartet acl history
///   quartet acl history 1207 | diff - acl.txt
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct History {
    /// Print the ACL that was loaded at this log entry
    #[arg(value_name = "ENTRY")]
    entry: Option<u64>,
    #[command(flatten)]
    target: Target,
}

/// Roll back to an earlier ACL
///
/// Without ENTRY it goes back one ACL. The ACL that it replaces joins the history, so a second rollback undoes the first.
///
/// Exit codes: 0 the ACL is in force; 1 it is not in the history, or the change was not committed.
///
/// Examples:
///   quartet acl rollback
///   quartet acl rollback 1207 --dry-run
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Rollback {
    /// Log entry at which the ACL was loaded, as shown by `quartet acl history` [default: the ACL before the one in force]
    #[arg(value_name = "ENTRY")]
    entry: Option<u64>,
    #[command(flatten)]
    plan: PlanFlags,
    #[command(flatten)]
    target: Target,
}

impl History {
    pub(super) async fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(loaded) = self.entry {
            let earlier = self.target.ask(GetEarlierAccessList { loaded }).await?;
            if self.target.output.json {
                return self.target.print(&earlier, |_| String::new());
            }
            // A script compares it with the file that was loaded.
            write!(anstream::stdout(), "{}", earlier.text)?;
            return Ok(ExitCode::SUCCESS);
        }
        let history = self.target.ask(ListAccessHistory {}).await?;
        let mut table =
            Table::new(&[("entry", Align::Right), ("in force until", Align::Left), ("lines", Align::Right)]);
        for list in &history.lists {
            table.row(vec![Cell::plain(list.loaded), Cell::plain(&list.until), Cell::plain(list.lines)]);
        }
        self.target.print(&history, |_| {
            if table.is_empty() { "no earlier list is kept".to_owned() } else { table.to_string() }
        })
    }
}

impl Rollback {
    pub(super) async fn run(self) -> anyhow::Result<ExitCode> {
        let loaded = match self.entry {
            Some(entry) => entry,
            None => self.previous_entry().await?,
        };
        let text = self.target.ask(GetEarlierAccessList { loaded }).await?.text;
        let list = AccessList::restore(&text).map_err(|_| {
            anyhow!("this version of quartet cannot read that list; use the version that the nodes run")
        })?;
        super::load::load(&self.target, &list, None, self.plan).await
    }

    async fn previous_entry(&self) -> anyhow::Result<u64> {
        let history = self.target.ask(ListAccessHistory {}).await?;
        let previous = history.lists.first().context(
            "the cluster has no earlier ACL; load another one with quartet acl load, or remove this one with quartet acl clear",
        )?;
        Ok(previous.loaded)
    }
}
