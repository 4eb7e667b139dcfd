//! Admin operations on work queues, which deliver each message to one worker.

use super::prelude::*;
use crate::grammar;

operations! {
    ListWorkQueues => WorkQueues: route(GET, "/queues", Reads);
    GetWorkQueue => WorkQueue: route(GET, "/queues/{name}", Reads).refuses(404);
    ListJobs => Jobs: route(GET, "/queues/{name}/jobs", Reads).refuses(404);
    RetryJobs => ChangedJobs: route(POST, "/queues/{name}/retry", Harmless).refuses(404).refuses(409)
        .audited(|it| Some(("queue retry", format!("{} {}", it.name, serde_json::json!(it.body)))));

    @planned
    AddWorkQueue => WorkQueue: route(PUT, "/queues/{name}", Harmless).takes_back::<WorkQueue>().refuses(409)
        .audited(|it: &Self| Some(("queue add", format!("{} {}", it.name, serde_json::json!(it.body)))));
    ChangeWorkQueue => WorkQueue: route(PATCH, "/queues/{name}", Harmless).takes_back::<WorkQueue>().refuses(404).refuses(409)
        .audited(|it: &Self| Some(("queue change", format!("{} {}", it.name, serde_json::json!(it.body)))));
    RemoveWorkQueue => WorkQueue: route(DELETE, "/queues/{name}", Costly).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("queue remove", it.name.clone())));
    PurgeJobs => ChangedJobs: route(POST, "/queues/{name}/purge", Costly).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("queue purge", format!("{} {}", it.name, serde_json::json!(it.body)))));
}

/// All work queues
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListWorkQueues {}

/// The work queues, by name
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WorkQueues {
    pub queues: Vec<WorkQueue>,
}

/// A work queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WorkQueue {
    pub name: String,
    pub filter: String,
    /// The filters that it had before. Members of `$share/NAME/FILTER` with one of them are still its workers
    #[serde(default)]
    pub former_filters: Vec<String>,
    pub key: String,
    /// Most jobs at one worker
    pub window: u16,
    /// A worker at QoS 2 without a persistent session has only one
    #[serde(default)]
    pub one_in_doubt: bool,
    /// null: unlimited
    pub attempts: Option<u32>,
    pub pause_seconds: u32,
    /// null: never
    pub timeout_seconds: Option<u32>,
    pub dead_letters: Option<String>,
    /// Jobs that are not finished, open and paused ones included
    pub waiting: u64,
    /// Jobs at a worker
    pub open: u64,
    /// Jobs that wait for their next attempt. Each holds up its key
    pub paused: u64,
    /// The age of the oldest job
    pub oldest_milliseconds: Option<u64>,
    pub done: u64,
    pub failed_attempts: u64,
    /// Jobs whose last attempt has failed
    pub dead: u64,
    /// Failed jobs that the queue keeps, since nobody took their dead letters
    #[serde(default)]
    pub kept: u64,
    /// Jobs at QoS 2 that count as done, though their worker has reconnected in their handshake and may have forgotten them. Listed for a day
    #[serde(default)]
    pub in_doubt: u64,
    /// Jobs that a limit has dropped
    pub dropped: u64,
    /// Jobs that expired before a worker did them
    pub expired: u64,
    /// Connected workers
    pub worker_count: u64,
    /// The first 100 of them
    pub workers: Vec<Worker>,
    /// Why the queue makes no progress, with the key and its holder; null: it is not stalled
    #[serde(default)]
    pub stalled: Option<String>,
    /// Rules and subscriptions that cannot do what was surely meant
    #[serde(default)]
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Worker {
    pub client_id: String,
    /// The number of jobs that the worker holds
    pub open: u64,
    /// Jobs that the worker has not acknowledged in time. They keep their places in its window
    #[serde(default)]
    pub timed_out: u64,
}

/// One work queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetWorkQueue {
    pub name: String,
}

/// What is left out has its default in a new queue, and stays as it is in a change
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct WorkValues {
    /// The queue takes the messages that match this topic filter
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::FILTER), length(min = 1))]
    pub filter: Option<String>,
    /// Jobs with one key keep their order: `none` (the default), `all`, `publisher`, `topic`, or a level as in `topic.2`
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::JOB_KEY))]
    pub key: Option<String>,
    /// Most jobs at one worker, by `default` 20; and then only one for a worker at QoS 2 without a persistent session
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::NUMBER_OR_DEFAULT), length(min = 1))]
    pub window: Option<String>,
    /// A number, or `unlimited`. By default 5 with dead letters, and otherwise unlimited
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::COUNT))]
    pub attempts: Option<String>,
    /// The span before the second attempt, by default `1s`. It doubles with each attempt, six times at most
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::SPAN))]
    pub pause: Option<String>,
    /// The span in which a worker at QoS 1 has to answer, by default `5min`, or `never`
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::SPAN_OR_NEVER))]
    pub timeout: Option<String>,
    /// The topic of jobs whose last attempt has failed. Empty: the queue keeps them
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::TOPIC_OR_NONE))]
    pub dead_letters: Option<String>,
}

/// Add a work queue, which collects all matching messages from now on. Repeating the request changes nothing
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddWorkQueue {
    #[schemars(pattern(grammar::COLLECTOR))]
    pub name: String,
    pub body: WorkValues,
}

/// Change a work queue. Its jobs stay in the queue, and keep their current ordering keys
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeWorkQueue {
    pub name: String,
    pub body: WorkValues,
}

/// Remove a work queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveWorkQueue {
    pub name: String,
}

/// The jobs of a work queue: the current job of each key, the failed jobs that it keeps, and then the jobs that it has not begun
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListJobs {
    pub name: String,
    /// Only failed jobs
    #[serde(default)]
    pub failed: bool,
    /// Only the jobs in doubt, which are not listed otherwise
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_doubt: bool,
    /// `next` of the page before
    #[serde(default)]
    #[schemars(pattern(grammar::JOB))]
    pub from: String,
    /// Most jobs of the page
    #[serde(default)]
    pub limit: u32,
}

/// A page of jobs
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Jobs {
    pub jobs: Vec<Job>,
    /// null on the last page
    pub next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Job {
    /// `job-N`; `failed-N` once it is kept as failed, and `doubt-N` once it is in doubt. `waiting-N` before the queue has begun it
    pub id: String,
    /// waiting, ready, open, paused, denied (it waits for a worker that may get it), failed, or in-doubt
    pub state: String,
    /// Why the job has failed: refused, timeout, not-sent, expired, or worker-lost. At QoS 2 a lost worker may have done it
    pub reason: Option<String>,
    pub failed_attempts: u32,
    pub topic: String,
    pub key: Option<String>,
    /// The worker that has it, or that let it time out
    pub worker: Option<String>,
    pub worker_connected: bool,
    /// The number of jobs with the same key that wait behind this one
    pub behind: u64,
    pub age_milliseconds: u64,
    pub payload_bytes: u64,
    /// The first 256 bytes of its payload; null if that is no text
    pub payload: Option<String>,
}

/// Give exactly one of these
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct JobChoice {
    /// The ids of the jobs, at most 100
    #[schemars(inner(pattern(grammar::JOB), length(min = 1)))]
    pub ids: Vec<String>,
    /// All failed jobs
    pub failed: bool,
    /// All jobs in doubt
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_doubt: bool,
    /// Only to purge: all jobs but those at connected workers
    pub all: bool,
}

/// Retry jobs. A job that has failed or is in doubt goes to the end of the queue. A job that waits for its next attempt, or whose worker is
/// offline, is handed out at once
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RetryJobs {
    pub name: String,
    pub body: JobChoice,
}

/// Delete jobs
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PurgeJobs {
    pub name: String,
    pub body: JobChoice,
}

/// How many jobs a request has retried or deleted
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangedJobs {
    pub jobs: u64,
    /// Chosen jobs that this request did not get to
    pub left: u64,
}
