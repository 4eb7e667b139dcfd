//! Describes who waits for whom. A periodic check finds the oldest waiting lines, so that a status or a scrape need not search for them.

mod log_lines;

use std::time::Duration;

use crate::scrape::waiting::WaitReport;
use parking_lot::Mutex;
use quartet_admin::waiting::{self, QueueOwner};
use quartet_broker::{
    Limit, LineSearch, Obstacle, Owner, Receiver, ReceiverKind, Timestamp, WaitingLine, WaitingPublisher,
};
use quartet_clients::context::ClientContext;
use quartet_clients::waits::WaitingClient;
use quartet_replica::{Replica, tick};
use quartet_units::words;
use tokio::time::Instant;

use crate::admin::scan;
use crate::backlog::{key, named};
use crate::handle::Handle;
use log_lines::WaitLog;

/// The interval of the check.
const LOOK: Duration = Duration::from_secs(1);

/// How many of the oldest lines are followed and shown.
const OLDEST: usize = 10;

/// Names are cut to this many characters in answers. A client id may have 65,535 bytes, and each status has dozens.
const LONGEST_NAME: usize = 200;

/// The result of the last check.
#[derive(Default)]
pub struct OldestLines(Mutex<Vec<FollowedLine>>);

/// A line, and how it has moved.
#[derive(Clone)]
pub(crate) struct FollowedLine {
    pub(crate) line: WaitingLine,
    /// When this node first saw the present first message at its front.
    pub(crate) still_since: Instant,
}

impl OldestLines {
    /// The oldest first.
    pub(crate) fn get(&self) -> Vec<FollowedLine> {
        self.0.lock().clone()
    }

    fn replace(&self, lines: Vec<WaitingLine>, now: Instant) {
        let mut known = self.0.lock();
        let followed = lines.into_iter().map(|line| {
            let has_same_first = |before: &&FollowedLine| {
                before.line.first.place == line.first.place
                    && before.line.first.publisher == line.first.publisher
            };
            let still_since = known.iter().find(has_same_first).map_or(now, |before| before.still_since);
            FollowedLine { line, still_since }
        });
        *known = followed.collect();
    }
}

/// Periodically finds the oldest lines, and logs the lasting waits of this node's clients, until the future is dropped.
pub(crate) async fn watch(handle: &Handle) {
    let mut log = WaitLog::default();
    loop {
        tick(LOOK).await;
        // The state of a node that does not serve may be old.
        let lines =
            if handle.context.serves() { find_oldest_lines(&handle.replica).await } else { Vec::new() };
        handle.backlog.lines.replace(lines, Instant::now());
        log.write_lines(&handle.context);
    }
}

async fn find_oldest_lines(replica: &Replica) -> Vec<WaitingLine> {
    let search = scan::run(replica, LineSearch::new(OLDEST), LineSearch::step).await;
    search.map(|search| replica.read(|broker| search.lines(broker))).unwrap_or_default()
}

/// The waits of this node's own clients, for its metrics.
pub(crate) fn report(context: &ClientContext) -> WaitReport<'_> {
    WaitReport {
        account: &context.held_messages,
        clients: context.waits.count(),
        longest_milliseconds: context.waits.oldest(1).first().map_or(0, |client| still_for(context, client)),
        given_up: context.waits.given_up().values().map(|ends| ends.count).sum(),
    }
}

/// The milliseconds for which none of a client's messages has got in.
pub(crate) fn still_for(context: &ClientContext, client: &WaitingClient) -> u64 {
    context.instant(Instant::now()).0.saturating_sub(client.since.0)
}

/// Describes a line for the admin API. `now` is the replicated time.
pub(crate) fn line(line: &WaitingLine, now: Timestamp) -> waiting::WaitingLine {
    let publishers = [&line.first.publisher].into_iter().chain(&line.next);
    waiting::WaitingLine {
        waits_for: obstacle(&line.first),
        publishers: line.publishers,
        first: publishers.map(|publisher| cut(&publisher.stored_client_id_or_filter())).collect(),
        waited_milliseconds: now.0.saturating_sub(line.first.since.0),
    }
}

/// Describes what a publisher waits for. Its text continues "waits for".
pub(crate) fn obstacle(wait: &WaitingPublisher) -> waiting::Obstacle {
    let owner = wait.receiver.clone().map(|receiver| key(&Owner::Receiver(receiver)));
    let (kind, store) = match wait.obstacle {
        Obstacle::Queue(..) => {
            ("queue", wait.receiver.as_ref().map_or_else(|| "a queue".to_owned(), queue_in_words))
        }
        Obstacle::Retained(_) => ("retained", "the store of retained messages".to_owned()),
        Obstacle::Delayed(_) => ("delayed", "the store of delayed messages".to_owned()),
        Obstacle::Disk => ("disk", "the disk of a node".to_owned()),
        Obstacle::Keys => ("idempotency-keys", "the table of idempotency keys".to_owned()),
    };
    let text = match wait.obstacle.limit() {
        Some(Limit::DiskReserve) => format!("room on {store}"),
        Some(Limit::BacklogBudget) => format!("room in {store}, at the disk budget"),
        Some(Limit::TenantStorage | Limit::TenantRetained) => {
            format!("room in {store}, at the tenant's quota")
        }
        Some(Limit::UserQueue | Limit::UserRetained) => format!("room in {store}, at the user's limit"),
        Some(_) | None => format!("room in {store}"),
    };
    waiting::Obstacle {
        kind: kind.to_owned(),
        queue: owner.map(|(kind, name)| QueueOwner { kind: kind.into(), name: cut(&name) }),
        limit: wait.obstacle.limit().map(|limit| limit.name().to_owned()),
        text,
    }
}

fn queue_in_words(receiver: &Receiver) -> String {
    let (kind, name) = key(&Owner::Receiver(receiver.clone()));
    let is_queue_itself = matches!(receiver.kind, ReceiverKind::Stream | ReceiverKind::WorkQueue);
    if is_queue_itself { named(kind, &name) } else { format!("the queue of {}", named(kind, &name)) }
}

/// What an operator can do about an obstacle.
pub(crate) fn remedy(obstacle: &waiting::Obstacle) -> &'static str {
    let limit = Limit::ALL.into_iter().find(|limit| obstacle.limit.as_deref() == Some(limit.name()));
    match limit {
        None => "raise the setting idempotency_key_memory",
        Some(Limit::DiskReserve) => "free or enlarge the disk (storage.disk_reserve)",
        Some(Limit::BacklogBudget) => {
            "let the longest queues be read, or raise the budget: see quartet backlog show"
        }
        Some(Limit::TenantStorage | Limit::TenantRetained) => {
            "let the tenant read or delete its messages, or raise its quota with quartet tenant change"
        }
        Some(Limit::Retained | Limit::UserRetained) => {
            "delete retained messages, or raise the limit: see quartet settings"
        }
        Some(_) if obstacle.queue.is_none() => {
            "cancel delayed messages, or raise the user's limit: see quartet backlog show"
        }
        Some(_) => "let the receiver catch up, raise its limit, or end it: see quartet backlog show",
    }
}

/// A line in one sentence, such as `2 publishers have waited up to 12 s for room in …: "a", "b"`.
pub fn line_in_words(line: &waiting::WaitingLine) -> String {
    let waited = words::span(line.waited_milliseconds / 1000 * 1000);
    let mut names = Vec::from_iter(line.first.iter().map(|client_id| quoted(client_id)));
    if let more @ 1.. = line.publishers.saturating_sub(names.len() as u64) {
        names.push(format!("and {more} more"));
    }
    let verb = if line.publishers == 1 { "has waited" } else { "have waited up to" };
    format!(
        "{} {verb} {waited} for {}: {}",
        words::count(line.publishers, "publisher"),
        line.waits_for.text,
        names.join(", ")
    )
}

/// One publisher's wait, such as `3 messages have waited 12 s for room in …`.
pub fn wait_in_words(wait: &waiting::PublisherWait) -> String {
    let messages = match wait.held {
        Some(held) if held.messages > 1 => {
            format!("{} messages ({}) have", held.messages, words::bytes(held.bytes))
        }
        Some(_) => "1 message has".to_owned(),
        None => "messages have".to_owned(),
    };
    let room = wait.waits_for.as_ref().map_or("room", |obstacle| &obstacle.text);
    format!("{messages} waited {} for {room}", words::span(wait.waited_milliseconds / 1000 * 1000))
}

/// A client id for a sentence. It is short, so that five of them fit the history of alarms.
pub(crate) fn quoted(client_id: &str) -> String {
    format!("{:?}", words::shortened(client_id, 60))
}

fn cut(name: &str) -> String {
    words::shortened(name, LONGEST_NAME).into()
}
