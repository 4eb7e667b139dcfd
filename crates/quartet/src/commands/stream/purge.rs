//! `quartet stream purge`: deletes the messages of one device or customer from a stream.

use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;
use quartet_admin::streams::{PurgeStream, Purged};
use quartet_units::words;

use super::Named;
use crate::commands::erasure::WaitFlags;
use crate::commands::pages;
use crate::commands::plan::{PlanFlags, warn};
use crate::commands::progress::{Progress, interruptible};
use crate::commands::whole_plan::WholePlan;

/// Delete the messages of a stream that match a filter, and erase them from the disks
///
/// The other messages keep their positions. The stream's readers lose their waiting copies too. Copies of
/// other subscribers, links and streams stay, and so do messages that are published meanwhile.
///
/// Exit codes: 0 deleted; 1 no message matches, a reader keeps copies, not everything was committed, or the wait has ended.
///
/// Examples:
///   quartet stream purge plant --filter 'plant/press-7/#' --dry-run
///   quartet stream purge plant --filter 'plant/press-7/#' --force --wait
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Topic, or topic filter with + or #
    #[arg(long)]
    filter: String,

    #[command(flatten)]
    wait: WaitFlags,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    stream: Named,
}

pub(super) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { filter, wait, plan, stream: Named { name, target } } = arguments;
    let member = target.serving().await?;
    let page = |from| PurgeStream { name: name.clone(), filter: filter.clone(), from };
    let dry_run = async |from| member.ask(PlanFlags::DRY_RUN.of(page(from))).await;
    let whole = WholePlan::of_pages(dry_run, |page| page.next).await?;
    plan.accept(&whole, target.output)?;
    let found: u64 = whole.losses.iter().map(|loss| loss.messages).sum();
    let mut progress = Progress::new(found, "message", "deleted");
    let purge = async |from| Ok(member.ask(plan.of(page(from))).await?.answer.unwrap_or_default());
    let mut kept_by = Vec::new();
    let result = interruptible(pages::each(purge, |page, _| {
        progress.add(page.removed);
        kept_by.extend(page.kept_by);
        progress.show();
        Ok(())
    }))
    .await;
    let removed = progress.finish(result)?;
    for warning in &whole.warnings {
        warn(warning);
    }
    let purged = Purged { removed, next: None, kept_by };
    target.output.print(&purged, |_| format!("{} deleted", words::count(removed, "message")))?;
    ensure!(
        purged.kept_by.is_empty(),
        "these readers keep copies, since their queues would have too many gaps: {:?}; for each, run quartet client withdraw ID --all, and then purge again",
        purged.kept_by
    );
    let erasure = wait.follow(&target).await?;
    target.output.say(erasure)?;
    // The erasure has run all the same: the stream may have deleted the messages earlier. But a typo must not look like success.
    ensure!(found > 0, "no message of the stream {name} matches {filter:?}; see quartet stream show {name}");
    Ok(ExitCode::SUCCESS)
}
