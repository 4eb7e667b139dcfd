//! Reports on the backlog (the queued messages): its use of the disk budget, the longest queues, and when they will be full at the growth
//! rates that this node has observed.

mod forecast;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_admin::backlog::{Backlog, BudgetDisk, LongQueue, QueueLimits, ReceiverKind};
use quartet_broker::{
    Broker, FullQueueSearch, Holding, ITEM_BYTES, LEFT_FOR_OTHERS, Owner, QueueName, Receiver, WhenQueueFull,
    dead_letter_queue_name,
};
use quartet_replica::{MemberStatus, Replica, tick};

use crate::waiting::{self, OldestLines};
use forecast::{Trend, lasts};

/// How many of the longest queues are tracked and shown.
pub(crate) const LONGEST: usize = 10;

/// The interval at which the queue sizes are sampled.
const LOOK: Duration = Duration::from_secs(1);

/// The steps that the search for full queues takes in each interval. They examine 20,000 queues.
const SEARCH_STEPS: usize = 40;

/// Names are cut to this many characters in messages to operators. A client id may have 65,535 bytes.
const LONGEST_NAME: usize = 100;

/// Recent samples of the disk budget's usage, and of the sizes of the longest queues.
pub struct BacklogHistory {
    began: Instant,
    trends: Mutex<Trends>,
    /// The queues that an operator's last search has found. They are sampled too, so that the next report has their growth.
    searched: Mutex<Vec<QueueName>>,
    /// The queues that are at their limits or nearest to them, however short they are. They are sampled too.
    fullest: Mutex<Vec<QueueName>>,
    /// The publishers that wait for room.
    pub(crate) lines: OldestLines,
}

#[derive(Default)]
struct Trends {
    used: Trend,
    queues: BTreeMap<(ReceiverKind, String), QueueTrends>,
}

#[derive(Default)]
struct QueueTrends {
    messages: Trend,
    bytes: Trend,
}

impl Default for BacklogHistory {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            trends: Mutex::default(),
            searched: Mutex::default(),
            fullest: Mutex::default(),
            lines: OldestLines::default(),
        }
    }
}

impl BacklogHistory {
    /// Periodically samples the queue sizes, until the future is dropped.
    pub async fn watch(self: Arc<Self>, replica: Replica) {
        let mut search = FullQueueSearch::new(LONGEST);
        loop {
            tick(LOOK).await;
            // Discard the history while the node is not serving. A node that replays the log sees hours of growth in seconds, which would
            // distort the rates.
            if !replica.serving().borrow().is_yes() {
                *self.trends.lock() = Trends::default();
                continue;
            }
            self.continue_search(&replica, &mut search).await;
            let searched = [self.searched.lock().clone(), self.fullest.lock().clone()].concat();
            let (all, longest) = replica
                .inspect(move |broker| (broker.ledger().budget_usage(), holdings(broker, &searched)))
                .await;
            let (at, mut trends) = (self.began.elapsed(), self.trends.lock());
            trends.used.add(at, all.used);
            let mut before = std::mem::take(&mut trends.queues);
            for queue in longest {
                let key = key(&queue.owner);
                let mut of_queue = before.remove(&key).unwrap_or_default();
                of_queue.messages.add(at, queue.messages);
                of_queue.bytes.add(at, queue.bytes);
                trends.queues.insert(key, of_queue);
            }
        }
    }

    /// Takes some steps of the search for full queues, and begins it anew when it is complete.
    async fn continue_search(&self, replica: &Replica, search: &mut FullQueueSearch) {
        for _ in 0..SEARCH_STEPS {
            replica.read(|broker| search.step(broker));
            if let Some(found) = search.found() {
                *self.fullest.lock() = found;
                *search = FullQueueSearch::new(LONGEST);
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// The outlook of the longest queues and of the fullest, as far as their rule is `keep`.
    pub(crate) fn queues_that_keep(&self, replica: &Replica) -> Vec<LongQueue> {
        let fullest = self.fullest.lock().clone();
        let (_, mut queues) = self.measure(replica, &[], &fullest);
        queues.retain(|queue| queue.messages > 0 && queue.limits.when_full == WhenQueueFull::Keep.name());
        queues
    }

    /// The kinds and names of the queues that are at a limit of their own, or of their user.
    pub(crate) fn full_queues(&self, replica: &Replica) -> Vec<(ReceiverKind, String)> {
        let fullest = self.fullest.lock().clone();
        replica.read(|broker| {
            let full = fullest.into_iter().filter(|name| broker.is_queue_at_its_limit(*name));
            full.filter_map(|name| Some(key(&broker.ledger().holding(name)?.owner))).collect()
        })
    }

    /// Reports the current size and forecast of all queued messages, and lists up to `most` of the longest queues. It needs no search, and
    /// so lacks short queues that are being read.
    pub(crate) fn report(&self, replica: &Replica, members: &[MemberStatus], most: usize) -> Backlog {
        let (backlog, queues) = self.measure(replica, members, &[]);
        listing(backlog, queues, most)
    }

    /// Like `report`, with the queues that a search has found, the full ones, and all links. A link counts what its target has not acknowledged too,
    /// as in `quartet link show`: the messages of a failing link may all be in flight.
    pub(crate) fn full_report(
        &self,
        replica: &Replica,
        members: &[MemberStatus],
        mut searched: Vec<QueueName>,
    ) -> Backlog {
        let links = Vec::from_iter(replica.links().into_iter().filter(|link| link.inflight > 0));
        searched.extend(links.iter().map(|link| QueueName::Session(link.slot)));
        let fullest = self.fullest.lock().clone();
        let (backlog, mut queues) = self.measure(replica, members, &[&searched[..], &fullest].concat());
        *self.searched.lock() = searched;
        for queue in queues.iter_mut().filter(|queue| queue.kind() == ReceiverKind::Link) {
            if let Some(link) = links.iter().find(|link| link.name.as_str() == queue.name) {
                (queue.messages, queue.bytes) = (link.queued + link.inflight, link.waiting_bytes);
            }
        }
        queues.retain(|queue| queue.messages > 0);
        queues.sort_by_key(|queue| Reverse(queue.bytes));
        let full = self.full_queues(replica);
        let shorter = queues.split_off(queues.len().min(LONGEST));
        queues.extend(shorter.into_iter().filter(|queue| full.contains(&(queue.kind(), queue.name.clone()))));
        listing(backlog, queues, usize::MAX)
    }

    /// The totals, and the outlook of each of the [`holdings`].
    fn measure(
        &self,
        replica: &Replica,
        members: &[MemberStatus],
        searched: &[QueueName],
    ) -> (Backlog, Vec<LongQueue>) {
        let (all, longest, messages, budget_disk) = replica.read(|broker| {
            let all = broker.ledger().budget_usage();
            let disk = all.basis.map(|basis| BudgetDisk {
                node: super::admin::node_name(members, basis.node.0),
                room_bytes: basis.disk,
                percent: broker.settings().backlog_disk_percent.into(),
            });
            (all, holdings(broker, searched), Broker::statistics(broker).queued_messages, disk)
        });
        let now = replica.time();
        let waiting_lines =
            self.lines.get().iter().map(|followed| waiting::line(&followed.line, now)).collect();
        let waiting_publishers = replica.read(Broker::waiting_publisher_count);
        let trends = self.trends.lock();
        let budget = Budget {
            room: all.budget.map(|budget| budget.saturating_sub(all.used)),
            rate: trends.used.rate(),
        };
        let outlooks = longest.iter().map(|queue| {
            let of_queue = trends.queues.get(&key(&queue.owner));
            outlook(queue, of_queue.map_or((0.0, 0.0), |of| (of.messages.rate(), of.bytes.rate())), budget)
        });
        let (queues, ends): (Vec<_>, Vec<_>) = outlooks.unzip();
        let end = ends.into_iter().chain([budget.lasts(0, 0.0).filter(|_| all.used > 0)]).flatten().min();
        let backlog = Backlog {
            used_bytes: all.used,
            budget_bytes: all.budget,
            budget_disk,
            messages,
            messages_on_disk: all.messages_on_disk,
            bytes_per_second: budget.rate.round() as i64,
            lasts_milliseconds: end.map(milliseconds),
            queues: Vec::new(),
            others: Vec::new(),
            waiting_publishers,
            waiting_lines,
        };
        (backlog, queues)
    }
}

/// The longest queues of the index by size, followed by the others among `searched`.
fn holdings(broker: &Broker, searched: &[QueueName]) -> Vec<Holding> {
    let mut all = broker.ledger().largest(LONGEST);
    for holding in searched.iter().filter_map(|name| broker.ledger().holding(*name)) {
        if all.iter().all(|known| known.owner != holding.owner) {
            all.push(holding);
        }
    }
    all
}

/// Puts the first `most` of `queues` into the report.
fn listing(backlog: Backlog, queues: Vec<LongQueue>, most: usize) -> Backlog {
    let (others, queues) = queues
        .into_iter()
        .take(most)
        .partition(|one| matches!(one.kind(), ReceiverKind::Stream | ReceiverKind::Delayed));
    Backlog { queues, others, ..backlog }
}

/// The free bytes of the disk budget (`None` without a budget), and the bytes per second at which it fills.
#[derive(Clone, Copy)]
struct Budget {
    room: Option<u64>,
    rate: f64,
}

impl Budget {
    /// The time until the budget stops a queue that has `size` bytes and grows by `growth` bytes per second.
    fn lasts(self, size: u64, growth: f64) -> Option<Duration> {
        lasts(self.room?.saturating_sub(size / LEFT_FOR_OTHERS), self.rate + growth / LEFT_FOR_OTHERS as f64)
    }
}

/// Makes the forecast for a queue that grows by `messages` and `bytes` per second. Returns its description, and the time until the disk
/// budget stops it.
fn outlook(queue: &Holding, (messages, bytes): (f64, f64), budget: Budget) -> (LongQueue, Option<Duration>) {
    // A queue is full when its next message does not fit, a little before the limit.
    let next = queue.bytes / queue.messages.max(1) + ITEM_BYTES;
    let for_next = Budget { room: budget.room.map(|room| room.saturating_sub(next)), ..budget };
    let (kind, name) = key(&queue.owner);
    let by_budget = if queue.leaves_room_for_others {
        for_next.lasts(queue.weight(), bytes + messages * ITEM_BYTES as f64)
    } else {
        for_next.lasts(0, 0.0)
    };
    let ends = [
        lasts(queue.limits.messages.saturating_sub(queue.messages), messages),
        lasts(queue.limits.bytes.saturating_sub(queue.bytes + next - ITEM_BYTES), bytes),
        by_budget.filter(|left| left.is_zero() || bytes > 0.0),
    ];
    let shown = LongQueue {
        kind: kind.into(),
        name,
        messages: queue.messages,
        bytes: queue.bytes,
        messages_on_disk: queue.on_disk,
        limits: limits(queue.limits),
        bytes_per_second: bytes.round() as i64,
        lasts_milliseconds: ends.into_iter().flatten().min().map(milliseconds),
    };
    (shown, by_budget)
}

pub(crate) fn key(owner: &Owner) -> (ReceiverKind, String) {
    use quartet_broker::ReceiverKind::{
        Client, DeadLetters, Link, SharedGroup, SideQueue, Stream, WorkQueue,
    };
    let Receiver { kind, name } = match owner {
        Owner::Receiver(receiver) => receiver,
        Owner::Delayed(user) => return (ReceiverKind::Delayed, user.to_string()),
    };
    let shown = match kind {
        Client => ReceiverKind::Session,
        SharedGroup => ReceiverKind::SharedSubscription,
        Link => ReceiverKind::Link,
        Stream => ReceiverKind::Stream,
        WorkQueue => ReceiverKind::WorkQueue,
        DeadLetters => return (ReceiverKind::Link, dead_letter_queue_name(name.as_str())),
        SideQueue => return (ReceiverKind::Link, format!("{name}/waiting")),
    };
    (shown, name.as_str().to_owned())
}

fn milliseconds(left: Duration) -> u64 {
    left.as_secs() * 1000
}

/// Converts a queue's limits for the admin API, with `None` in place of the maximum values that mean unlimited.
pub(crate) fn limits(limits: quartet_broker::QueueLimits) -> QueueLimits {
    QueueLimits {
        messages: Some(limits.messages).filter(|most| *most < u64::MAX),
        bytes: Some(limits.bytes).filter(|most| *most < u64::MAX),
        age_seconds: Some(limits.age).filter(|most| *most < u32::MAX),
        when_full: limits.when_full.name().to_owned(),
    }
}

/// Describes a queue's owner for use in a sentence, such as `the link "db"`. The name is quoted, and cut if it is long.
pub fn receiver(queue: &LongQueue) -> String {
    named(queue.kind(), &queue.name)
}

/// Like [`receiver`], for the owner of stored messages.
pub(crate) fn owner_in_words(owner: &Owner) -> String {
    let (kind, name) = key(owner);
    named(kind, &name)
}

pub(crate) fn named(kind: ReceiverKind, name: &str) -> String {
    let kind = match kind {
        ReceiverKind::Session => "session",
        ReceiverKind::Link => "link",
        ReceiverKind::Delayed if name.is_empty() => {
            return "the store of delayed messages without a user".to_owned();
        }
        ReceiverKind::Delayed => "store of delayed messages of the user",
        ReceiverKind::Stream => "stream",
        ReceiverKind::WorkQueue => "work queue",
        ReceiverKind::SharedSubscription => "shared subscription",
    };
    let cut: String = name.chars().take(LONGEST_NAME).collect();
    format!("the {kind} {cut:?}{}", if cut.len() < name.len() { "…" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds until a queue of 1,000 messages of 92 bytes is full, and until the budget stops it. It grows by 10 messages a second.
    fn seconds(messages: u64, bytes: u64, room: Option<u64>) -> [Option<u64>; 2] {
        let queue = Holding {
            owner: Owner::Receiver(Receiver::from_suffixed_name("db")),
            messages: 1000,
            bytes: 92_000,
            on_disk: 0,
            leaves_room_for_others: true,
            limits: quartet_broker::QueueLimits {
                messages,
                bytes,
                age: u32::MAX,
                when_full: WhenQueueFull::Keep,
            },
        };
        let (shown, by_budget) = outlook(&queue, (10.0, 920.0), Budget { room, rate: 1000.0 });
        assert_eq!(receiver(&shown), "the link \"db\"");
        [shown.lasts_milliseconds.map(|left| left / 1000), by_budget.map(|left| left.as_secs())]
    }

    #[test]
    fn queue_is_forecast_to_be_full_at_whichever_limit_it_reaches_first() {
        const NONE: u64 = u64::MAX;
        assert_eq!(seconds(NONE, NONE, None), [None, None]);
        assert_eq!(seconds(1500, NONE, None), [Some(50), None]);
        assert_eq!(seconds(1000, NONE, None), [Some(0), None]);
        assert_eq!(seconds(NONE, 92_050, None), [Some(0), None], "the next message does not fit");
        // Of a budget of 900,000 bytes one queue may use 800,000, which this queue reaches in 700 s.
        assert_eq!(seconds(NONE, NONE, Some(800_100)), [Some(700), Some(700)]);
        assert_eq!(seconds(1500, NONE, Some(800_100)), [Some(50), Some(700)]);
        assert_eq!(seconds(NONE, NONE, Some(12_500)), [Some(0), Some(0)]);
    }
}
