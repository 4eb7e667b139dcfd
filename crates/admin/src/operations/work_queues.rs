//! Work queues: each message goes to one worker.

use super::prelude::*;

operations! {
    ListWorkQueues => WorkQueues: route(GET, "/queues", Reader);
    GetWorkQueue => WorkQueue: route(GET, "/queues/{name}", Reader).refuses(404);
    AddWorkQueue => WorkQueue: route(PUT, "/queues/{name}", Writer).refuses(409)
        .audited(|it| Some(("queue add", format!("{} {}", it.name, serde_json::json!(it.body)))));
    ChangeWorkQueue => WorkQueue: route(PATCH, "/queues/{name}", Writer).refuses(404).refuses(409)
        .audited(|it| Some(("queue change", format!("{} {}", it.name, serde_json::json!(it.body)))));
    RemoveWorkQueue => WorkQueue: route(DELETE, "/queues/{name}", Writer).refuses(404).refuses(409)
        .audited(|it| Some(("queue remove", it.name.clone())));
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
    /// Jobs that a limit has dropped
    pub dropped: u64,
    /// Jobs that expired before a worker did them
    pub expired: u64,
    /// Connected workers
    pub worker_count: u64,
    /// The first 100 of them
    pub workers: Vec<Worker>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Worker {
    pub client_id: String,
    /// Its jobs
    pub open: u64,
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
    /// It takes the messages that match this
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Jobs with one key keep their order: `none` (the default), `all`, `publisher`, `topic`, or a level as in `topic.2`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Most jobs at one worker, by default 20; and then only one for a worker at QoS 2 without a persistent session
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// A number, or `unlimited`. By default 5 with dead letters, and otherwise unlimited
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub attempts: Option<String>,
    /// The span before the second attempt, by default `1s`. It doubles with each attempt, six times at most
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<String>,
    /// The span in which a worker at QoS 1 has to answer, by default `5min`, or `never`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// The topic of jobs whose last attempt has failed. Empty: the queue keeps them
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<String>,
}

/// Add a work queue, which collects all matching messages from now on. Repeating the request changes nothing
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddWorkQueue {
    pub name: String,
    pub body: WorkValues,
}

/// Change a work queue. Its jobs stay, each with the key that it has
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeWorkQueue {
    pub name: String,
    pub body: WorkValues,
}

/// Remove a work queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveWorkQueue {
    pub name: String,
    /// Also if it has jobs
    #[serde(default)]
    pub force: bool,
}
