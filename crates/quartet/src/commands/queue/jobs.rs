//! `quartet queue jobs`, `retry` and `purge`: list, retry and delete the jobs of a work queue.

use std::process::ExitCode;

use clap::{ArgGroup, Args};
use quartet_admin::work_queues::{ChangedJobs, JobChoice, Jobs, ListJobs, PurgeJobs, RetryJobs};
use quartet_units::words;

use crate::commands::plan::PlanFlags;
use crate::commands::stream::Named;
use crate::commands::table::{Align, Cell, Table};

/// List the current job of each key with its worker, the failed jobs with their reasons, and the jobs that wait
///
/// Examples:
///   quartet queue jobs orders --failed
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct List {
    #[command(flatten)]
    queue: Named,
    /// Only the failed jobs
    #[arg(long)]
    failed: bool,
    /// Only the jobs in doubt. A job is in doubt if its worker reconnected during the QoS 2 handshake. The queue counts the job as done,
    /// but a worker that restarted may have lost it
    #[arg(long, conflicts_with = "failed")]
    in_doubt: bool,
    /// Begin with this job
    #[arg(long, value_name = "ID")]
    from: Option<String>,
    /// Maximum number of jobs to list
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
}

/// Retry jobs
///
/// A failed job, or one in doubt, goes to the end of the queue. A job that waits for a retry, or one that a disconnected
/// worker holds, is handed out at once. At QoS 2 the first worker may have done it already.
///
/// Examples:
///   quartet queue retry orders --failed
///   quartet queue retry orders job-1042
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, group(ArgGroup::new("which").required(true)))]
pub(crate) struct Retry {
    #[command(flatten)]
    chosen: Chosen,
}

/// Delete jobs
///
/// Examples:
///   quartet queue purge orders failed-7 --force
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, group(ArgGroup::new("which").required(true)))]
pub(crate) struct Purge {
    #[command(flatten)]
    chosen: Chosen,
    /// All failed and waiting jobs, except those that connected workers hold
    #[arg(long, group = "which")]
    all: bool,
    #[command(flatten)]
    plan: PlanFlags,
}

#[derive(Args, Debug)]
struct Chosen {
    #[command(flatten)]
    queue: Named,
    /// Job ids, as shown by `quartet queue jobs`
    #[arg(value_name = "ID", group = "which")]
    ids: Vec<String>,
    /// All failed jobs
    #[arg(long, group = "which")]
    failed: bool,
    /// All jobs in doubt
    #[arg(long, group = "which")]
    in_doubt: bool,
}

impl List {
    pub(super) async fn run(self) -> anyhow::Result<ExitCode> {
        let Self { queue: Named { name, target }, failed, in_doubt, from, limit } = self;
        let none = match (failed, in_doubt) {
            (true, _) => "no failed job is kept",
            (_, true) => "no job is in doubt",
            _ => {
                "no job is being worked on, and no failed one is kept; quartet queue show counts those that wait"
            }
        };
        let request = ListJobs { name, failed, in_doubt, from: from.unwrap_or_default(), limit };
        target.print(&target.ask(request).await?, |page| table(page, none))
    }
}

impl Retry {
    pub(super) async fn run(self) -> anyhow::Result<ExitCode> {
        let Chosen { queue: Named { name, target }, ids, failed, in_doubt } = self.chosen;
        let request = RetryJobs { name, body: JobChoice { ids, failed, in_doubt, all: false } };
        target.print(&target.ask(request).await?, |changed| outcome("repeated", changed))
    }
}

impl Purge {
    pub(super) async fn run(self) -> anyhow::Result<ExitCode> {
        let Self { chosen: Chosen { queue: Named { name, target }, ids, failed, in_doubt }, all, plan } =
            self;
        let request = PurgeJobs { name, body: JobChoice { ids, failed, in_doubt, all } };
        target.print(&plan.ask(&target, request).await?, |changed| outcome("deleted", changed))
    }
}

fn outcome(verb: &str, ChangedJobs { jobs, left }: &ChangedJobs) -> String {
    let rest = if *left > 0 { format!("; run it again for the other {left}") } else { String::new() };
    format!("{verb} {}{rest}", words::count(*jobs, "job"))
}

fn table(page: &Jobs, none: &str) -> String {
    if page.jobs.is_empty() && page.next.is_none() {
        return none.to_owned();
    }
    let mut table = Table::new(&[
        ("job", Align::Left),
        ("state", Align::Left),
        ("attempts", Align::Right),
        ("age", Align::Right),
        ("worker", Align::Left),
        ("key", Align::Left),
        ("behind", Align::Right),
        ("topic", Align::Left),
    ])
    .dropping(&["behind", "age", "attempts"]);
    for job in &page.jobs {
        let offline = if job.worker_connected { "" } else { " (offline)" };
        table.row(vec![
            Cell::plain(&job.id),
            Cell::plain(
                job.reason.as_ref().map_or(job.state.clone(), |reason| format!("{}: {reason}", job.state)),
            ),
            Cell::plain(job.failed_attempts),
            Cell::plain(words::span(job.age_milliseconds)),
            Cell::plain(job.worker.as_ref().map_or("-".to_owned(), |worker| format!("{worker}{offline}"))),
            Cell::plain(job.key.as_deref().unwrap_or("-")),
            Cell::plain(job.behind),
            Cell::plain(&job.topic),
        ]);
    }
    let more =
        page.next.as_ref().map(|next| format!("more follow; go on with --from {next}")).unwrap_or_default();
    format!("{table}{more}")
}
