//! The subcommands of `quartet delayed`, which list and cancel the messages that wait for delayed publishing.

use std::collections::HashSet;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::{ArgGroup, Subcommand};
use quartet_admin::delayed::{AT_ONCE, CancelDelayed, Cancelled, DelayedMessages, ListDelayed, Numbers};
use quartet_admin::members::Member;
use quartet_units::words;

use super::output::Output;
use super::pages;
use super::plan::PlanFlags;
use super::progress::{Progress, interruptible};
use super::table::{Align, Cell, Table};
use super::target::Target;
use super::whole_plan::WholePlan;

/// List and cancel the messages that were published to $delayed/SECONDS/TOPIC.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the delayed messages, in the order in which they are due
    List {
        /// Only messages whose destination topic matches this filter
        #[arg(long)]
        filter: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Cancel delayed messages
    ///
    /// Exit codes: 0 cancelled; 1 no such message is pending, or the change was not confirmed.
    ///
    /// Examples:
    ///   quartet delayed cancel 17 18 --force
    ///   quartet delayed cancel --filter 'lamps/7/#' --force
    #[command(verbatim_doc_comment, group = ArgGroup::new("which").args(["numbers", "filter"]).required(true))]
    Cancel {
        /// Numbers of the messages, as shown by `quartet delayed list`
        #[arg(value_name = "NUMBER")]
        numbers: Vec<u64>,
        /// Cancel all messages whose destination topic matches this filter
        #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
        filter: Option<String>,
        #[command(flatten)]
        plan: PlanFlags,

        #[command(flatten)]
        target: Target,
    },
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List { filter, target } => {
            let (member, filter) = (target.newest().await?, filter.unwrap_or_default());
            pages::print(
                async |from| member.ask(ListDelayed { filter: filter.clone(), from, limit: 0 }).await,
                target.output,
                table,
            )
            .await?;
        }
        Command::Cancel { mut numbers, filter, plan, target } => {
            let member = target.newest().await?;
            if let Some(filter) = filter {
                let page =
                    async |from| member.ask(ListDelayed { filter: filter.clone(), from, limit: 0 }).await;
                pages::each(page, |page, _| {
                    numbers.extend(page.messages.iter().map(|message| message.number));
                    Ok(())
                })
                .await?;
            }
            cancel(&member, numbers, plan, target.output).await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn cancel(
    member: &Member,
    mut numbers: Vec<u64>,
    plan: PlanFlags,
    output: Output,
) -> anyhow::Result<()> {
    // A number in two pages would be planned twice.
    let mut seen = HashSet::new();
    numbers.retain(|number| seen.insert(*number));
    let request = |page: &[u64]| CancelDelayed { body: Numbers { numbers: page.to_vec() } };
    let mut whole = WholePlan::default();
    for page in numbers.chunks(AT_ONCE) {
        let outcome = member.ask(PlanFlags::DRY_RUN.of(request(page))).await?;
        whole.add_page(outcome.plan);
    }
    plan.accept(&whole.into_plan(), output)?;
    let mut progress = Progress::new(numbers.len() as u64, "message", "cancelled");
    let mut due = 0;
    let result = interruptible(async {
        for page in numbers.chunks(AT_ONCE) {
            let answer =
                member.ask(plan.of(request(page))).await?.answer.context("the node gives no answer")?;
            due += answer.due_meanwhile;
            progress.add(answer.cancelled);
            progress.show();
        }
        Ok(())
    })
    .await;
    let cancelled = progress.finish(result)?;
    ensure!(cancelled > 0, "no such message waits; see quartet delayed list");
    let doubt = if due > 0 {
        format!("; {due} became due meanwhile, and may have been published")
    } else {
        String::new()
    };
    Ok(output.print(&Cancelled { cancelled, due_meanwhile: due }, |_| {
        format!("cancelled {}{doubt}", words::count(cancelled, "message"))
    })?)
}

fn table(page: &DelayedMessages) -> Table {
    let (left, right) = (Align::Left, Align::Right);
    let columns = [
        ("number", right),
        ("due", left),
        ("topic", left),
        ("key", left),
        ("qos", right),
        ("size", right),
        ("from", left),
    ];
    let mut table = Table::new(&columns).dropping(&["from", "size", "qos"]);
    for one in &page.messages {
        let [key, from] = [&one.key, &one.client_id].map(|text| Cell::plain(text.as_deref().unwrap_or("-")));
        let [due, topic, size] = [&one.due, &one.topic, &words::bytes(one.payload_bytes)].map(Cell::plain);
        table.row(vec![Cell::plain(one.number), due, topic, key, Cell::plain(one.qos), size, from]);
    }
    table
}
