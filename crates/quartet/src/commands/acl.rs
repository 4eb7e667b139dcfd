//! The subcommands of `quartet acl`, which show, test and replace the cluster's ACL.

mod clear;
mod difference;
mod history;
mod load;
mod show;
mod test;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Subcommand;
use quartet_acl::AccessList;
use quartet_admin::access::{self, GetAccessList, ReplaceAccessList};
use quartet_admin::members::Member;
use quartet_admin::nodes::Node;
use quartet_admin::plan::{Outcome, Plan};
use quartet_configuration::access_file;
use quartet_replica::Serving;
use quartet_units::words;
use serde_json::json;

use super::output::Output;
use super::plan::{PlanFlags, in_words, print_warnings};
use super::target::Target;

/// Show, test and change the ACL, which says who may publish and receive what.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Load(load::Arguments),
    Show(show::Arguments),
    Test(test::Arguments),
    Clear(clear::Arguments),
    History(history::History),
    Rollback(history::Rollback),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Load(arguments) => load::run(arguments).await,
        Command::Show(arguments) => show::run(arguments).await,
        Command::Test(arguments) => test::run(arguments).await,
        Command::History(history) => history.run().await,
        Command::Rollback(rollback) => rollback.run().await,
        Command::Clear(arguments) => clear::run(arguments).await,
    }
}

/// Whether a node can load an ACL: it serves clients, or it only waits for its first ACL.
fn can_load(member: &Member) -> bool {
    let waits = |status: &Node| status.not_serving_reason == Serving::AccessList.reason();
    member.serving() || member.status.as_ref().is_ok_and(waits)
}

/// Fetches the current ACL from the node with the highest applied index among those that can load one. Returns the node, its reply and the
/// parsed ACL.
async fn in_force(target: &Target) -> anyhow::Result<(Member, access::AccessList, AccessList)> {
    let members = target.members().await?;
    let faults: Vec<String> = members.iter().filter_map(Member::fault).collect();
    let applied = |member: &Member| member.status.as_ref().map_or(0, |status| status.applied);
    let Some(member) = members.into_iter().filter(can_load).max_by_key(applied) else {
        bail!("no node serves: {}", faults.join("; "));
    };
    let reply = member.address.ask(GetAccessList {}).await;
    let reply = reply.with_context(|| format!("the ACL cannot be read from {}", member.name))?;
    let list = AccessList::restore(&reply.text).map_err(|problems| {
        anyhow::anyhow!(
            "this version of quartet cannot read the ACL of {} ({}); use the version that the nodes run",
            member.name,
            problems.first().map(ToString::to_string).unwrap_or_default()
        )
    })?;
    Ok((member, reply, list))
}

/// Replaces the ACL `old` with `text`. It prints the new ACL or, after a dry run, the plan. `summary` gets the log index from which the new
/// ACL applies, which a dry run lacks.
async fn replace(
    member: &Member,
    old: &access::AccessList,
    text: &str,
    (plan, output): (PlanFlags, Output),
    summary: impl FnOnce(Option<u64>) -> String,
) -> anyhow::Result<ExitCode> {
    let request = ReplaceAccessList { text: text.to_owned(), replaces: old.loaded };
    let outcome = member.address.in_cluster(&old.cluster_id).ask(plan.of(request)).await;
    let Outcome { plan, answer } = outcome.with_context(|| member.name.clone())?;
    if let Some(new) = answer {
        print_warnings(&plan);
        output.print(&new, |new| summary(Some(new.loaded)))?;
    } else {
        output.print(&json!({ "plan": plan }), |_| {
            // The command has printed the rules itself.
            in_words(&Plan { differences: Vec::new(), ..plan.clone() }) + &summary(None)
        })?;
    }
    Ok(ExitCode::SUCCESS)
}

fn count_rules(list: &AccessList) -> String {
    words::count(u64::try_from(list.len()).unwrap_or(u64::MAX), "rule")
}

/// Reads an ACL from a file. The error lists every problem with its line and column.
fn read(path: &Path) -> anyhow::Result<AccessList> {
    access_file::read(path).map(|written| written.list).map_err(|faults| anyhow::anyhow!(faults.join("\n")))
}
