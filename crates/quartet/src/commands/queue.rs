//! The subcommands of `quartet queue`, which manage work queues: queues that hand each message to one worker.

mod jobs;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use quartet_admin::Operation;
use quartet_admin::work_queues::{
    AddWorkQueue, ChangeWorkQueue, GetWorkQueue, ListWorkQueues, RemoveWorkQueue, WorkQueue, WorkValues,
};
use quartet_units::words;

use super::plan::PlanFlags;
use super::stream::Named;
use super::table::{Align, Cell, Table, facts};
use super::target::Target;

/// Hand each message to one worker, in order for each key, with retries and dead letters.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add a work queue, which collects all messages that match its filter, with or without workers
    ///
    /// Workers subscribe at QoS 1 or 2 to $queue/NAME, or to $share/NAME/FILTER. A job is done when
    /// its worker acknowledges it (docs/queues.md).
    ///
    /// Examples:
    ///   quartet queue add jobs --filter 'jobs/#' --key topic.2 --attempts 5 --dead-letters failed/jobs
    #[command(verbatim_doc_comment, mut_arg("filter", |filter| filter.required(true)))]
    Add(Values),
    /// List the work queues
    List(Target),
    /// Show a work queue: its rules, its jobs and its workers
    Show(Named),
    /// Change the rules of a work queue; its jobs stay
    ///
    /// Examples:
    ///   quartet queue change jobs --timeout 30s
    #[command(verbatim_doc_comment)]
    Change(Values),
    Jobs(jobs::List),
    Retry(jobs::Retry),
    Purge(jobs::Purge),
    /// Remove a work queue
    Remove {
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        queue: Named,
    },
}

#[derive(Args, Debug)]
// Here `--key` is the ordering key of jobs, so the flag for the TLS key is renamed.
#[command(mut_arg("key", |of_tls| of_tls.long("certificate-key")))]
pub(crate) struct Values {
    /// Topic filter of the messages that become jobs
    #[arg(long)]
    filter: Option<String>,
    /// Ordering key: publisher, topic, a topic level such as topic.2, or all. Jobs with the same key run in order, one at a time. By
    /// default, a new queue has no key
    #[arg(long = "key", id = "job_key", value_name = "KEY")]
    key: Option<String>,
    /// Maximum number of jobs in flight per worker: 1 for slow jobs, hundreds for quick ones. The default is 20, or 1 for a worker at QoS 2
    /// with a clean session
    #[arg(long, value_name = "COUNT")]
    window: Option<String>,
    /// Maximum number of attempts per job, or unlimited. The default for a new queue is 5 with --dead-letters, and otherwise unlimited
    #[arg(long, value_name = "COUNT")]
    attempts: Option<String>,
    /// Delay before the first retry; it doubles with each attempt, up to 64 times this value. The default for a new queue is 1s
    #[arg(long, value_name = "SPAN")]
    pause: Option<String>,
    /// How long a worker at QoS 1 may take to acknowledge a job, or never. The default for a new queue is 5min
    #[arg(long, value_name = "SPAN")]
    timeout: Option<String>,
    /// Dead-letter topic, on which a job is published after its last attempt; if nobody receives it there, the queue keeps the job
    #[arg(long, value_name = "TOPIC")]
    dead_letters: Option<String>,
    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    queue: Named,
}

impl Values {
    fn parts(self) -> (Named, WorkValues) {
        let Self { filter, key, window, attempts, pause, timeout, dead_letters, queue, plan: _ } = self;
        (queue, WorkValues { filter, key, window, attempts, pause, timeout, dead_letters })
    }
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Add(values) => {
            let (plan, (Named { name, target }, body)) = (values.plan, values.parts());
            define(&target, plan, AddWorkQueue { name, body }).await
        }
        Command::Change(values) => {
            let (plan, (Named { name, target }, body)) = (values.plan, values.parts());
            define(&target, plan, ChangeWorkQueue { name, body }).await
        }
        Command::Jobs(list) => list.run().await,
        Command::Retry(retry) => retry.run().await,
        Command::Purge(purge) => purge.run().await,
        Command::List(target) => {
            target.print(&target.newest().await?.ask(ListWorkQueues {}).await?, |all| list(&all.queues))
        }
        Command::Show(Named { name, target }) => {
            target.print(&target.newest().await?.ask(GetWorkQueue { name }).await?, details)
        }
        Command::Remove { plan, queue: Named { name, target } } => {
            target.print(&plan.ask(&target, RemoveWorkQueue { name }).await?, |queue| {
                format!(
                    "the queue {} is removed, with {}",
                    queue.name,
                    words::count(queue.waiting + queue.kept, "job")
                )
            })
        }
    }
}

async fn define(
    target: &Target,
    plan: PlanFlags,
    request: impl Operation<Answer = WorkQueue>,
) -> anyhow::Result<ExitCode> {
    target.print(&plan.ask_beside(target, request, |queue| &queue.warnings).await?, details)
}

fn list(queues: &[WorkQueue]) -> String {
    if queues.is_empty() {
        return "there are no work queues; quartet queue add --help shows how to add one".to_owned();
    }
    let numbers = ["workers", "waiting", "open", "oldest", "done", "dead"].map(|name| (name, Align::Right));
    let mut table =
        Table::new(&[&[("queue", Align::Left)], &numbers[..], &[("filter", Align::Left)]].concat())
            .dropping(&["open", "done"]);
    for queue in queues {
        let [workers, waiting, open, done, dead] =
            [queue.worker_count, queue.waiting, queue.open, queue.done, queue.dead].map(Cell::plain);
        table.row(vec![
            Cell::plain(&queue.name),
            workers,
            waiting,
            open,
            Cell::plain(oldest(queue)),
            done,
            dead,
            Cell::plain(&queue.filter),
        ]);
    }
    table.to_string()
}

fn oldest(queue: &WorkQueue) -> String {
    queue.oldest_milliseconds.map_or("-".to_owned(), words::span)
}

fn details(queue: &WorkQueue) -> String {
    let span = |seconds: u32| words::span(u64::from(seconds) * 1000);
    let attempts = queue.attempts.map_or("unlimited".to_owned(), |count| count.to_string());
    let at_qos2 = if queue.one_in_doubt { "; 1 at QoS 2 with a clean session" } else { "" };
    let text = facts(&[
        ("queue", queue.name.clone()),
        ("filter", queue.filter.clone()),
        ("key", queue.key.clone()),
        ("window", format!("{} at a worker{at_qos2}", words::count(queue.window.into(), "job"))),
        ("attempts", format!("{attempts}; the first retry comes after {}", span(queue.pause_seconds))),
        ("timeout", queue.timeout_seconds.map_or("never".to_owned(), span)),
        (
            "dead letters",
            queue.dead_letters.clone().unwrap_or("none: the queue keeps failed jobs".to_owned()),
        ),
        (
            "waiting",
            format!(
                "{}; {} at workers, {} paused",
                words::count(queue.waiting, "job"),
                queue.open,
                queue.paused
            ),
        ),
        ("oldest", oldest(queue)),
        ("stalled", queue.stalled.clone().unwrap_or("no".to_owned())),
        ("done", queue.done.to_string()),
        ("failed", words::count(queue.failed_attempts, "attempt")),
        ("dead", queue.dead.to_string()),
        ("kept", words::count(queue.kept, "failed job")),
        ("in doubt", words::count(queue.in_doubt, "job")),
        ("dropped", format!("{} at a limit, {} expired", queue.dropped, queue.expired)),
        ("workers", queue.worker_count.to_string()),
    ]);
    let mut workers =
        Table::new(&[("worker", Align::Left), ("open jobs", Align::Right), ("timed out", Align::Right)]);
    queue.workers.iter().for_each(|worker| {
        workers.row(vec![
            Cell::plain(&worker.client_id),
            Cell::plain(worker.open),
            Cell::plain(worker.timed_out),
        ])
    });
    let text = if workers.is_empty() { text } else { format!("{text}\n{workers}") };
    queue.warnings.iter().fold(text, |text, warning| format!("{}\nwarning: {warning}", text.trim_end()))
}
