//! The subcommands of `quartet dead-letters`, which list, retry and clear what the cluster has acknowledged and could not deliver.

use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use quartet_admin::dead_letters::{
    ClearDeadLetters, ClearedLetters, DeadLetterPage, DeadReason, GetDeadLetter, ListDeadLetters,
    RetriedLetters, RetryDeadLetters, Selection,
};
use quartet_admin::members::Member;
use quartet_units::words;
use serde_json::json;

use super::output::Output;
use super::pages;
use super::plan::PlanFlags;
use super::table::{Align, Cell, Table};
use super::target::Target;
use super::whole_plan::WholePlan;

/// List, retry and clear the messages that the cluster has acknowledged and could not deliver.
///
/// A link has dead letters of its own: see `quartet link refused`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the dead letters, the oldest first
    List {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        target: Target,
    },
    /// Print one dead letter with its payload, as JSON
    Show {
        /// Its number, as shown by `quartet dead-letters list`
        number: u64,
        #[command(flatten)]
        target: Target,
    },
    /// Publish dead letters with the rights of their client, or give them back to their receiver
    ///
    /// Those with the reason `repetition` or `will-denied` are left out, unless you give their number or their reason.
    ///
    /// Exit codes: 0 all were retried or left out; 1 some are still denied, have no receiver or found no room.
    ///
    /// Examples:
    ///   quartet dead-letters retry
    ///   quartet dead-letters retry --client meter-7
    ///   quartet dead-letters retry 17 18
    #[command(verbatim_doc_comment)]
    Retry {
        /// Only those with these numbers
        #[arg(value_name = "NUMBER")]
        numbers: Vec<u64>,
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        target: Target,
    },
    /// Delete dead letters
    ///
    /// Examples:
    ///   quartet dead-letters clear --dry-run
    ///   quartet dead-letters clear --reason repetition --force
    #[command(verbatim_doc_comment)]
    Clear {
        /// Only those with these numbers
        #[arg(value_name = "NUMBER")]
        numbers: Vec<u64>,
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        target: Target,
    },
}

#[derive(Args, Debug)]
pub(crate) struct Which {
    /// Only those of this client id
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    client: Option<String>,
    /// Only those whose topic matches this filter
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    filter: Option<String>,
    /// Only those with this reason, such as publish-denied or repetition
    #[arg(long, value_parser = parse_reason)]
    reason: Option<DeadReason>,
}

impl Which {
    fn selection(self, numbers: Vec<u64>) -> Selection {
        Selection {
            numbers: (!numbers.is_empty()).then_some(numbers),
            client_id: self.client.unwrap_or_default(),
            filter: self.filter.unwrap_or_default(),
            reason: self.reason,
            from: String::new(),
        }
    }
}

fn parse_reason(text: &str) -> Result<DeadReason, serde_json::Error> {
    serde_json::from_value(json!(text))
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List { which, target } => {
            let member = target.newest().await?;
            let Selection { client_id, filter, reason, .. } = which.selection(Vec::new());
            let page = async |from| {
                member
                    .ask(ListDeadLetters {
                        client_id: client_id.clone(),
                        filter: filter.clone(),
                        reason,
                        from,
                        limit: 0,
                    })
                    .await
            };
            pages::print(page, target.output, table).await?;
        }
        Command::Show { number, target } => {
            let letter = target.newest().await?.ask(GetDeadLetter { number }).await?;
            Output::JSON.print(&letter, |_| String::new())?;
        }
        Command::Retry { numbers, which, target } => {
            retry(&target.newest().await?, which.selection(numbers), target.output).await?
        }
        Command::Clear { numbers, which, plan, target } => {
            clear(&target.newest().await?, which.selection(numbers), plan, target.output).await?
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn retry(member: &Member, selection: Selection, output: Output) -> anyhow::Result<()> {
    let mut sum = RetriedLetters::default();
    let request =
        async |from| member.ask(RetryDeadLetters { body: Selection { from, ..selection.clone() } }).await;
    let result = pages::each(request, |page, _| {
        let RetriedLetters { retried, obsolete, denied, without_receiver, left_out, stopped, next: _ } = page;
        sum.retried += retried;
        sum.obsolete += obsolete;
        sum.denied += denied;
        sum.without_receiver += without_receiver;
        sum.left_out += left_out;
        sum.stopped = stopped;
        Ok(())
    })
    .await;
    output.print(&sum, retried_in_words)?;
    result?;
    if let Some(why) = sum.stopped {
        bail!(why);
    }
    if sum.denied + sum.without_receiver > 0 {
        bail!(
            "some dead letters stay; quartet dead-letters list shows them, and quartet acl test says why a topic is denied"
        );
    }
    Ok(())
}

fn retried_in_words(sum: &RetriedLetters) -> String {
    let mut lines = vec![format!("retried {}", words::count(sum.retried, "dead letter"))];
    for (count, what) in [
        (sum.obsolete, "deleted: expired, published meanwhile, or replaced by a newer delayed message"),
        (sum.denied, "still denied"),
        (sum.without_receiver, "without their receiver, which has ended or unsubscribed"),
        (sum.left_out, "left out: repetitions and wills are retried only by their number or --reason"),
    ] {
        if count > 0 {
            lines.push(format!("{count} {what}"));
        }
    }
    lines.join("\n")
}

async fn clear(member: &Member, selection: Selection, plan: PlanFlags, output: Output) -> anyhow::Result<()> {
    let request = |from| ClearDeadLetters { body: Selection { from, ..selection.clone() } };
    let dry_run = async |from| member.ask(PlanFlags::DRY_RUN.of(request(from))).await;
    plan.accept(&WholePlan::of_pages(dry_run, |page| page.next).await?, output)?;

    let mut cleared = 0;
    let page =
        async |from| member.ask(plan.of(request(from))).await?.answer.context("the node gives no answer");
    let result = pages::each(page, |page, _| {
        cleared += page.cleared;
        Ok(())
    })
    .await;
    output.print(&ClearedLetters { cleared, next: None }, |_| {
        format!("cleared {}", words::count(cleared, "dead letter"))
    })?;
    result
}

fn table(page: &DeadLetterPage) -> Table {
    let (left, right) = (Align::Left, Align::Right);
    let columns = [
        ("number", right),
        ("time", left),
        ("reason", left),
        ("client", left),
        ("topic", left),
        ("size", right),
    ];
    let mut table = Table::new(&columns).dropping(&["size", "time"]);
    for one in &page.messages {
        table.row(vec![
            Cell::plain(one.number),
            Cell::plain(&one.time),
            Cell::plain(json!(one.reason).as_str().unwrap_or_default()),
            Cell::plain(&one.client_id),
            Cell::plain(one.message["topic"].as_str().unwrap_or_default()),
            Cell::plain(words::bytes(one.payload_bytes)),
        ]);
    }
    table
}
