//! `quartet retained delete`: deletes the retained messages that match a topic or a filter.

use std::io::{IsTerminal, Write, stdin};
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use quartet_admin::members::Member;
use quartet_admin::plan::Plan;
use quartet_admin::retained::RemoveRetained;
use quartet_units::words;
use serde_json::json;

use crate::commands::pages;
use crate::commands::plan::PlanFlags;
use crate::commands::progress::{Progress, interruptible};
use crate::commands::target::Target;
use crate::commands::whole_plan::WholePlan;

/// Delete the retained message of a topic, or all that match a filter
///
/// New subscribers do not get these messages any more; clients that are subscribed already are not
/// notified. Messages that are published meanwhile stay. Topics that begin with $ are matched only by
/// filters that begin with $, and those of $SYS cannot be removed.
///
/// Exit codes: 0 removed; 1 there was none, not everything was committed, or you answered no.
///
/// Examples:
///   quartet retained delete building/1/door --force
///   quartet retained delete 'building/1/#' --force          asks first, and says how many there are
///   quartet retained delete 'building/+/door' --force --yes
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Topic, or topic filter with + or #
    #[arg(value_name = "TOPIC|FILTER")]
    filter: String,

    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { filter, yes, plan, target } = arguments;
    let member = target.newest().await?;
    let whole = plan_all(&member, &filter).await?;
    plan.accept(&whole, target.output)?;
    let found = whole.losses.iter().map(|loss| loss.messages).sum();
    if filter.contains(['+', '#']) && !yes && found > 0 && !confirmed(&format!("remove {}", messages(found)))?
    {
        bail!("nothing is removed");
    }
    let mut progress = Progress::new(found, "retained message", "removed");
    let remove = async |from| {
        let outcome = member.ask(plan.of(RemoveRetained { filter: filter.clone(), from, limit: 0 })).await?;
        Ok(outcome.answer.unwrap_or_default())
    };
    let result = interruptible(pages::each(remove, |page, _| {
        progress.add(page.removed);
        progress.show();
        Ok(())
    }))
    .await;
    let removed = progress.finish(result)?;
    if removed == 0 {
        bail!("nothing is retained for {filter:?}");
    }
    target.print(&json!({ "removed": removed }), |_| format!("{} removed", messages(removed)))
}

/// The plan of all pages.
async fn plan_all(member: &Member, filter: &str) -> anyhow::Result<Plan> {
    let page = |from| RemoveRetained { filter: filter.to_owned(), from, limit: 0 };
    let dry_run = async |from| member.ask(PlanFlags::DRY_RUN.of(page(from))).await;
    WholePlan::of_pages(dry_run, |page| page.next).await
}

fn messages(count: u64) -> String {
    words::count(count, "retained message")
}

/// Asks for confirmation at the terminal.
fn confirmed(question: &str) -> anyhow::Result<bool> {
    if !stdin().is_terminal() {
        bail!("to {question}, add --yes: there is no terminal for the question");
    }
    write!(anstream::stderr(), "{question}? [y/N] ")?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}
