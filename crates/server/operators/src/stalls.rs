//! The job ids that operators see, and the texts that explain why a work queue makes no progress.

use quartet_broker::{JobKey, JobList, JobView, Message, Stage, Stall, WorkView};
use quartet_replica::Replica;

use quartet_units::words;

/// Texts chosen by clients, such as ids and topics, are cut to this many bytes when shown to operators.
const SHOWN_BYTES: usize = 256;

/// A job's id as operators see it: `job-N`, `failed-N` or `doubt-N`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum JobId {
    /// An unfinished job that is first among those of its key, identified by the number of its message.
    Current(u64),
    /// A job in the list of failed or of in-doubt jobs, identified by its position in that list.
    Listed(JobList, u64),
    /// A job that is not sorted by its key yet, identified by its position among those.
    Waiting(u64),
}

impl JobId {
    pub(super) fn of(view: &JobView) -> Self {
        Self::Current(view.job.handle.number())
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        match text.split_once('-')? {
            ("job", number) => number.parse().ok().map(Self::Current),
            ("failed", place) => Some(Self::Listed(JobList::Failed, place.parse().ok()?)),
            ("doubt", place) => Some(Self::Listed(JobList::InDoubt, place.parse().ok()?)),
            ("waiting", place) => place.parse().ok().map(Self::Waiting),
            _ => None,
        }
    }
}

impl std::fmt::Display for JobId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Current(number) => write!(f, "job-{number}"),
            Self::Listed(JobList::Failed, place) => write!(f, "failed-{place}"),
            Self::Listed(JobList::InDoubt, place) => write!(f, "doubt-{place}"),
            Self::Waiting(place) => write!(f, "waiting-{place}"),
        }
    }
}

pub(super) fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(SHOWN_BYTES)].to_owned()
}

/// Returns the text of a job's ordering key. It is derived from the message, because the state stores only the key's hash.
pub(super) fn key_of(key: JobKey, message: &Message) -> Option<String> {
    let publisher = message.published_by.as_ref().map_or(&[][..], |by| by.client_id.as_bytes());
    str::from_utf8(key.text(&message.topic, publisher)?).ok().filter(|text| !text.is_empty()).map(cut)
}

/// Returns why a work queue is stalled and what to do, or `None` if it is not stalled. May read a message from disk, so the state must not
/// be locked.
pub(super) fn in_words(replica: &Replica, name: &str, queue: &WorkView) -> Option<(String, String)> {
    let Stall::Job(job, count) = queue.stall.as_ref()? else {
        let cause = format!(
            "it has {}, and no worker that may take them is connected",
            words::count(queue.waiting, "waiting job")
        );
        return Some((
            cause,
            format!(
                "start a worker for $queue/{name}, or check its ACL and its token with quartet why CLIENT"
            ),
        ));
    };
    let (id, key) = (
        JobId::of(job),
        replica.message(job.job.handle).and_then(|message| key_of(queue.rules.key, &message)),
    );
    let holder = job.holder.as_ref().map(|(worker, is_connected)| (cut(worker.as_str()), *is_connected));
    let waits_for_room = job
        .holder
        .as_ref()
        .is_some_and(|(worker, _)| replica.read(|broker| broker.wait_of_client(worker.as_str()).is_some()));
    let purge = format!("quartet queue purge {name} {id} deletes the job");
    let (state, remedy) = match (job.stage, holder) {
        (Stage::Open(_), Some((worker, false))) => (
            format!("is held by the offline worker {worker:?}"),
            format!(
                "bring that worker back, or give the job to another with quartet queue retry {name} {id}; \
                 a worker that has restarted may leave it in doubt"
            ),
        ),
        (Stage::Open(_), Some((worker, true))) if waits_for_room => (
            format!("is held by the worker {worker:?}, whose own message waits for room"),
            "quartet why CLIENT names the full queue or store that the worker waits for".to_owned(),
        ),
        (Stage::Open(open), Some((worker, true))) if open.is_resumed => (
            format!("is held by the worker {worker:?}, which has reconnected and may have forgotten it"),
            format!("quartet queue retry {name} {id} hands it out again; {purge}"),
        ),
        (Stage::Open(_), Some((worker, true))) => {
            (format!("is held by the worker {worker:?}"), "see the log of that worker".to_owned())
        }
        (Stage::Withheld(_), _) => {
            ("is denied to the workers".to_owned(), format!("allow a worker its topic; {purge}"))
        }
        (_, holder) => {
            let last =
                holder.map(|(worker, _)| format!(", last at the worker {worker:?}")).unwrap_or_default();
            (
                format!("has failed {}{last}", words::count(job.attempts.into(), "time")),
                format!("see the logs of the workers; {purge}"),
            )
        }
    };
    let key = key.map(|key| format!(" of the key {key:?}")).unwrap_or_default();
    let more = if *count > 1 { format!(" ({count} jobs are stalled)") } else { String::new() };
    Some((format!("{id}{key} {state}{more}"), remedy))
}
