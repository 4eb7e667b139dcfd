//! `quartet link refused` and `quartet link retry`: list, clear and retry a link's dead letters.

use anyhow::{Context, bail};
use clap::Args;
use quartet_admin::links::{ClearRefused, ListRefused, RefusedMessage, Retried, RetryRefused};
use quartet_units::words;
use serde_json::Value;

use super::NamedLink;
use crate::commands::plan::{PlanFlags, print_warnings};
use crate::commands::progress::{Progress, interruptible};
use crate::commands::table::escaped;
use crate::commands::target::ask_member;

/// The number of dead letters requested per page: the most that a node returns.
const PAGE: u64 = 1000;

/// Maximum number of payload characters in the human-readable list.
const SHOWN: usize = 80;

/// List a link's dead letters (messages that it could not deliver), oldest first
///
/// With --json each line is one message, with the first 1,024 bytes of its payload unless you add --whole.
///
/// Exit codes: 0 listed or cleared; 1 there is no such link, or no node answers.
///
/// Examples:
///   quartet link refused readings
///   quartet link refused readings --all --json
///   quartet link refused readings --clear --force
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Maximum number of dead letters to list
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: u64,

    /// List all dead letters
    #[arg(long, conflicts_with = "limit")]
    all: bool,

    /// With --json, list up to 2 MiB of each payload. This needs one request for each message
    #[arg(long, requires = "json")]
    whole: bool,

    /// Permanently delete all dead letters of the link
    #[arg(long, conflicts_with_all = ["limit", "all", "whole"])]
    clear: bool,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    link: NamedLink,
}

/// Lists the dead letters, printing each page as it arrives, or clears them.
pub(super) async fn run(Arguments { limit, all, whole, clear, plan, link }: Arguments) -> anyhow::Result<()> {
    let name = &link.name;
    if clear {
        let cleared = link.planned(plan, ClearRefused { name: name.clone() }).await?;
        return link.print(&cleared, format!("dropped {}", words::count(cleared.dropped, "refused message")));
    }
    let (most, member) = (if all { u64::MAX } else { limit }, link.target.newest().await?);
    let (mut next, mut listed, mut total) = (Some(0), 0, 0);
    while let Some(from) = next.filter(|_| listed < most) {
        let limit = PAGE.min(most - listed);
        let page =
            ask_member(&member, ListRefused { name: name.clone(), from, limit: limit as u32, whole }).await?;
        for message in page.messages.iter().take(usize::try_from(most - listed).unwrap_or(usize::MAX)) {
            link.target.output.print_line(message, describe)?;
            listed += 1;
        }
        (next, total) = (page.next, page.total);
    }
    if link.target.output.json {
        return Ok(());
    }
    let summary = if total == 0 {
        format!("the link {name} keeps no refused message")
    } else {
        format!(
            "{listed} of {}; quartet link retry {name} sends them again",
            words::count(total, "refused message")
        )
    };
    Ok(link.target.output.say(&summary)?)
}

fn describe(refused: &RefusedMessage) -> String {
    let message: Value = refused.message.parse().unwrap_or_default();
    let payload = match message["payload"].as_str() {
        Some(text) if text.chars().nth(SHOWN).is_some() => text.chars().take(SHOWN).chain(['…']).collect(),
        Some(text) => text.to_owned(),
        None => format!("({}, no text)", words::bytes(refused.payload_bytes)),
    };
    let time = jiff::Timestamp::from_millisecond(refused.time.cast_signed()).unwrap_or_default();
    let topic = escaped(message["topic"].as_str().unwrap_or_default());
    format!(
        "{}  {time:.0}  {topic}  {}\n   {}: {}",
        refused.position,
        escaped(&payload),
        refused.reason,
        escaped(&refused.answer)
    )
}

/// Retries up to `count` of the dead letters that exist now. A message that fails again meanwhile is not retried a second time.
pub(super) async fn retry(link: &NamedLink, count: Option<u64>, plan: PlanFlags) -> anyhow::Result<()> {
    let (name, member) = (&link.name, link.target.newest().await?);
    let total =
        ask_member(&member, ListRefused { name: name.clone(), from: 0, limit: 1, whole: false }).await?.total;
    let wanted = total.min(count.unwrap_or(total));
    let request = |count| RetryRefused { name: name.clone(), count: Some(count) };
    let outcome = member.ask(PlanFlags::DRY_RUN.of(request(wanted))).await?;
    plan.accept(&outcome.plan, link.target.output)?;
    print_warnings(&outcome.plan);
    let mut progress = Progress::new(wanted, "message", "queued again");
    let result = interruptible(async {
        let mut left = wanted;
        while left > 0 {
            let answer = ask_member(&member, plan.of(request(left))).await?.answer;
            let Retried { retried, stopped } = answer.context("the node gives no answer")?;
            left -= retried;
            progress.add(retried);
            progress.show();
            match stopped {
                Some(why) => bail!("{why}; what is not queued stays a dead letter"),
                None if retried == 0 => break,
                None => {}
            }
        }
        Ok(())
    })
    .await;
    let done = progress.finish(result)?;
    let text = format!("queued {} for the link {name} again", words::count(done, "message"));
    link.print(&Retried { retried: done, stopped: None }, text)
}
