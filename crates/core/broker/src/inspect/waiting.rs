//! Who waits for whom.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound::{self, Excluded, Unbounded};

use quartet_packet::Topic;

use crate::broker::Broker;
use crate::receivers::waiters::{Line, Place};
use crate::values::digest::length;
use crate::values::receiver::{QueueName, Receiver, SessionSlot};
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::waiting::Obstacle;

/// So many publishers of a line are named.
const NAMED_PUBLISHERS: usize = 5;

/// The lines that one step of a search examines. That takes well under a millisecond.
const LINES_PER_STEP: usize = 1000;

/// So many of a client's shared subscriptions, and of its work queues, are checked for publishers that wait.
const MAX_COMMON_QUEUES: usize = 100;

/// A publisher whose first waiting message has no room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingPublisher {
    /// The client, or the link.
    pub publisher: Receiver,
    /// The topic of the message.
    pub topic: Topic,
    /// What has no room.
    pub obstacle: Obstacle,
    /// The owner of the queue, if the obstacle is one.
    pub receiver: Option<Receiver>,
    /// The log entry in which the message first found no room.
    pub place: LogIndex,
    /// The replicated time of that entry.
    pub since: Timestamp,
}

/// The publishers that wait for the same room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingLine {
    /// The one that has waited longest.
    pub first: WaitingPublisher,
    /// A few of those behind it, in their order.
    pub next: Vec<Receiver>,
    /// How many there are in all.
    pub publishers: u64,
}

/// Finds the lines whose first publishers have waited longest. It takes short steps, between which the state may change.
#[derive(Debug)]
pub struct LineSearch {
    limit: usize,
    from: Bound<Line>,
    oldest: BTreeSet<(Place, Line)>,
}

impl LineSearch {
    /// Starts a search for at most `limit` lines.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self { limit, from: Unbounded, oldest: BTreeSet::new() }
    }

    /// Examines a bounded number of lines. Returns false when the search is complete.
    pub fn step(&mut self, broker: &Broker) -> bool {
        let mut lines = broker.receivers.waiters.lines().range((self.from, Unbounded));
        for (line, places) in lines.by_ref().take(LINES_PER_STEP) {
            self.oldest.extend(places.first().map(|first| (*first, *line)));
            if self.oldest.len() > self.limit {
                self.oldest.pop_last();
            }
            self.from = Excluded(*line);
        }
        lines.next().is_some()
    }

    /// Describes the lines that were found and still exist, the oldest first.
    #[must_use]
    pub fn lines(&self, broker: &Broker) -> Vec<WaitingLine> {
        self.oldest.iter().filter_map(|(_, line)| broker.waiting_line(*line)).collect()
    }
}

impl Broker {
    /// The number of publishers that wait for room.
    #[must_use]
    pub fn waiting_publisher_count(&self) -> u64 {
        length(self.receivers.waiters.in_line().len())
    }

    /// Every line of waiting publishers. There may be as many as publishers, so a node uses [`LineSearch`].
    pub fn waiting_lines(&self) -> impl Iterator<Item = WaitingLine> {
        self.receivers.waiters.lines().keys().filter_map(|line| self.waiting_line(*line))
    }

    /// What the client with this id waits for, if it does.
    #[must_use]
    pub fn wait_of_client(&self, client_id: &str) -> Option<WaitingPublisher> {
        self.waiting_publisher(self.receivers.sessions.find(client_id.as_bytes())?)
    }

    /// The lines at the queues that a client reads: its own, those of its shared subscriptions, and the work queues whose jobs it has.
    pub fn lines_behind_client(&self, client_id: &str) -> impl Iterator<Item = WaitingLine> {
        let receivers = &self.receivers;
        let mut queues = Vec::new();
        if let Some(slot) = receivers.sessions.find(client_id.as_bytes())
            && let Some(session) = receivers.sessions.get(slot)
        {
            queues.push(QueueName::Session(slot));
            for (filter, _) in session.filters.shared().take(MAX_COMMON_QUEUES) {
                queues.extend(receivers.groups.find(filter).map(QueueName::Group));
            }
            for (work_queue, _) in receivers.collectors.queues_that_gave_jobs_to(slot).take(MAX_COMMON_QUEUES)
            {
                queues.push(QueueName::Session(work_queue));
            }
        }
        queues.into_iter().filter_map(|queue| self.waiting_line(Line::Queue(queue)))
    }

    fn waiting_line(&self, line: Line) -> Option<WaitingLine> {
        let places = self.receivers.waiters.lines().get(&line)?;
        let mut slots = places.iter().take(NAMED_PUBLISHERS).map(|(_, slot)| *slot);
        let first = self.waiting_publisher(slots.next()?)?;
        let next = slots.filter_map(|slot| Some(self.receivers.sessions.get(slot)?.receiver())).collect();
        Some(WaitingLine { first, next, publishers: length(places.len()) })
    }

    fn waiting_publisher(&self, slot: SessionSlot) -> Option<WaitingPublisher> {
        let session = self.receivers.sessions.get(slot)?;
        let wait = self.receivers.wait_of(slot)?;
        let receiver = match wait.obstacle {
            Obstacle::Queue(QueueName::Session(slot), _) => {
                self.receivers.sessions.get(slot).map(|owner| owner.receiver())
            }
            Obstacle::Queue(QueueName::Group(id), _) => {
                self.receivers.groups.get(id).map(|group| group.receiver())
            }
            Obstacle::Retained(_) | Obstacle::Delayed(_) | Obstacle::Disk | Obstacle::Keys => None,
        };
        Some(WaitingPublisher {
            publisher: session.receiver(),
            topic: wait.message.topic.clone(),
            obstacle: wait.obstacle,
            receiver,
            place: wait.place,
            since: wait.since,
        })
    }
}
