//! Shows and changes work queues.

use quartet_admin::Perform;
use quartet_admin::plan::Prepare;
use quartet_admin::work_queues::{
    AddWorkQueue, ChangeWorkQueue, GetWorkQueue, ListWorkQueues, RemoveWorkQueue, WorkQueue, WorkQueues,
    WorkValues, Worker,
};
use quartet_broker::{
    Broker, CollectorKind, CollectorRules, JobKey, QueueWarning, Timestamp, WorkRules, WorkView,
};
use quartet_packet::{Topic, matches};
use quartet_replica::Replica;
use tonic::Status;

use super::collectors::{LONGEST_TOPIC, collected_filter, not_found, seconds};
use super::plan::Prepared;
use super::scan::in_turn;
use super::service::{Service, topic_name};
use crate::stalls;
use quartet_units::words;

const KIND: CollectorKind = CollectorKind::Queue;

/// The default number of attempts per job in a queue with a dead-letter topic. Without that topic a job is retried for ever, so that jobs
/// with the same key stay in order.
const USUAL_ATTEMPTS: u32 = 5;

/// The default number of jobs in flight to one worker. It equals Mosquitto's in-flight window.
const USUAL_WINDOW: u16 = 20;

/// The default pause before a job is retried, in seconds.
const USUAL_PAUSE: u32 = 1;
const USUAL_TIMEOUT: u32 = 300;

impl Perform<ListWorkQueues> for Service {
    async fn perform(&self, _: ListWorkQueues) -> Result<WorkQueues, Status> {
        let replica = self.replica().clone();
        in_turn(move || WorkQueues { queues: shown(&replica, replica.collector_names(KIND)) }).await
    }
}

impl Perform<GetWorkQueue> for Service {
    async fn perform(&self, GetWorkQueue { name }: GetWorkQueue) -> Result<WorkQueue, Status> {
        let replica = self.replica().clone();
        in_turn(move || shown(&replica, vec![name.clone()]).pop().ok_or_else(|| not_found(KIND, &name)))
            .await?
    }
}

impl Prepare<AddWorkQueue> for Service {
    async fn prepare(&self, AddWorkQueue { name, body }: AddWorkQueue) -> Prepared<'_, WorkQueue> {
        // A stored queue may have the usual window without `one_in_doubt`. Take its value, so that a repeated request yields the same rules.
        let one_in_doubt = self
            .replica()
            .read(|broker| broker.receivers().work_queue(&name).is_none_or(|queue| queue.rules.one_in_doubt));
        Ok(self
            .add_collector(&name, of_new(&body, one_in_doubt)?)?
            .then(|()| self.perform(GetWorkQueue { name })))
    }
}

impl Prepare<ChangeWorkQueue> for Service {
    async fn prepare(&self, ChangeWorkQueue { name, body }: ChangeWorkQueue) -> Prepared<'_, WorkQueue> {
        let plan = |broker: &Broker| {
            let queue = broker.receivers().work_queue(&name).ok_or_else(|| not_found(KIND, &name))?;
            changed(queue.rules.clone(), &body).map(Some)
        };
        Ok(self.change_collector(KIND, &name, plan)?.then(|()| self.perform(GetWorkQueue { name })))
    }
}

impl Prepare<RemoveWorkQueue> for Service {
    async fn prepare(&self, RemoveWorkQueue { name }: RemoveWorkQueue) -> Prepared<'_, WorkQueue> {
        let last_seen = self.perform(GetWorkQueue { name: name.clone() }).await?;
        Ok(self.change_collector(KIND, &name, |_| Ok(None))?.map(|()| last_seen))
    }
}

/// Builds a new work queue's rules from `body`, with defaults for omitted values.
pub(super) fn of_new(body: &WorkValues, one_in_doubt: bool) -> Result<CollectorRules, Status> {
    let filter = body
        .filter
        .as_deref()
        .ok_or_else(|| Status::invalid_argument("a queue needs a filter; name its topics with --filter"))?;
    let usual = WorkRules {
        one_in_doubt,
        filter: collected_filter(filter)?,
        key: JobKey::None,
        window: USUAL_WINDOW,
        attempts: if body.dead_letters.as_ref().is_some_and(|topic| !topic.is_empty()) {
            USUAL_ATTEMPTS
        } else {
            u32::MAX
        },
        pause: USUAL_PAUSE,
        timeout: USUAL_TIMEOUT,
        dead_letters: None,
    };
    changed(usual, body)
}

/// Returns `rules` with the fields that `values` specifies replaced. The others are unchanged.
fn changed(mut rules: WorkRules, values: &WorkValues) -> Result<CollectorRules, Status> {
    let WorkValues { filter, key, window, attempts, pause, timeout, dead_letters } = values;
    let wrong = |what, text: &str, expected| {
        Status::invalid_argument(format!("{what}: {text:?} is not possible; write {expected}"))
    };
    if let Some(text) = filter {
        rules.filter = collected_filter(text)?;
    }
    if let Some(text) = key {
        rules.key = JobKey::parse(text)
            .ok_or_else(|| wrong("key", text, "none, all, publisher, topic, or a level from topic.1 on"))?;
    }
    if window.as_deref() == Some("default") {
        rules.window = USUAL_WINDOW;
        rules.one_in_doubt = true;
    } else if let Some(text) = window {
        rules.one_in_doubt = false;
        rules.window = text
            .parse()
            .ok()
            .filter(|count| *count > 0)
            .ok_or_else(|| wrong("window", text, "a whole number from 1 to 65535"))?;
    }
    if let Some(text) = attempts {
        let count =
            text.parse().ok().filter(|count| *count > 0).or((text == "unlimited").then_some(u32::MAX));
        rules.attempts =
            count.ok_or_else(|| wrong("attempts", text, "a whole number from 1 on, or unlimited"))?;
    }
    if let Some(text) = pause {
        rules.pause = seconds("pause", text, 0, None)?;
    }
    if let Some(text) = timeout {
        rules.timeout = seconds("timeout", text, 1, Some("never"))?;
    }
    if let Some(text) = dead_letters {
        rules.dead_letters = (!text.is_empty()).then(|| topic_name(text)).transpose()?;
    }
    let is_unusable = |topic: &&Topic| {
        topic.is_reserved() || topic.disallowed().is_some() || topic.as_bytes().len() > LONGEST_TOPIC
    };
    if let Some(topic) = rules.dead_letters.as_ref().filter(is_unusable) {
        return Err(wrong("dead letters", topic.as_str(), "a short topic to which a client could publish"));
    }
    if let Some(topic) = rules.dead_letters.as_ref().filter(|topic| matches(&rules.filter, topic)) {
        return Err(wrong(
            "dead letters",
            topic.as_str(),
            "a topic outside the queue's filter, or they would be its jobs again",
        ));
    }
    Ok(CollectorRules::Queue(rules))
}

/// Describes those of these work queues that exist.
fn shown(replica: &Replica, names: Vec<String>) -> Vec<WorkQueue> {
    let found = replica.read_each(replica.work_views(names), |broker, (name, view)| {
        Some((view, broker.receivers().queue_warnings(&name), name))
    });
    let now = replica.time();
    found.iter().map(|(view, warnings, name)| described(replica, name, view, warnings, now)).collect()
}

fn described(
    replica: &Replica,
    name: &str,
    view: &WorkView,
    warnings: &[QueueWarning],
    now: Timestamp,
) -> WorkQueue {
    let rules = &view.rules;
    let limited = |number: u32| Some(number).filter(|number| *number < u32::MAX);
    WorkQueue {
        name: name.to_owned(),
        filter: rules.filter.as_str().to_owned(),
        former_filters: view.former_filters.iter().map(|filter| filter.as_str().to_owned()).collect(),
        key: rules.key.to_string(),
        window: rules.window,
        one_in_doubt: rules.one_in_doubt,
        attempts: limited(rules.attempts),
        pause_seconds: rules.pause,
        timeout_seconds: limited(rules.timeout),
        dead_letters: rules.dead_letters.as_ref().map(|topic| topic.as_str().to_owned()),
        waiting: view.waiting,
        open: view.open,
        paused: view.paused,
        oldest_milliseconds: view.oldest.map(|at| now.0.saturating_sub(at.0)),
        done: view.progress.done,
        failed_attempts: view.progress.failed,
        dead: view.dead,
        kept: view.kept,
        in_doubt: view.in_doubt,
        dropped: view.dropped,
        expired: view.expired,
        worker_count: view.worker_count,
        warnings: warnings.iter().map(|warning| in_words(warning, name, rules)).collect(),
        stalled: stalls::in_words(replica, name, view).map(|(cause, remedy)| format!("{cause}; {remedy}")),
        workers: view
            .workers
            .iter()
            .map(|(id, open, timed_out)| Worker {
                client_id: id.as_str().to_owned(),
                open: *open,
                timed_out: *timed_out,
            })
            .collect(),
    }
}

pub(super) fn in_words(warning: &QueueWarning, name: &str, rules: &WorkRules) -> String {
    let filter = rules.filter.as_str();
    match warning {
        QueueWarning::OtherFilter(share) => format!(
            "{:?} gets copies beside the queue, so jobs are done twice; subscribe to $share/{name}/{filter}",
            share.as_str()
        ),
        QueueWarning::MembersAtQos0(count) => format!(
            "no job goes to {} of $share/{name}/{filter} at QoS 0; subscribe at QoS 1 or 2",
            words::count(*count, "member")
        ),
        QueueWarning::Circle(other) => format!(
            "its dead letters come back through the queue {other}; a job that fails here again stays failed"
        ),
        QueueWarning::NoLastAttempt => {
            "a job is tried for ever, and does not become a dead letter; set --attempts".to_owned()
        }
        QueueWarning::OneKey if matches!(rules.key, JobKey::Level(level) if usize::from(level) > rules.filter.levels().count()) => format!(
            "no topic of {filter} has the level {}, so all jobs have one key and run one at a time; name another level",
            rules.key
        ),
        QueueWarning::OneKey => format!(
            "{} is the same in all topics of {filter}, so one job runs at a time; name another level",
            rules.key
        ),
        QueueWarning::EarlierJobsFirst => {
            "new jobs wait until all jobs from before the present key have ended; quartet queue jobs lists those".to_owned()
        }
    }
}
