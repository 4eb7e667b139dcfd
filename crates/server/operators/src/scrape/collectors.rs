//! The metrics of streams, work queues and delayed messages. They come from the replicated state, so every node reports them.

use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quartet_broker::{CollectorKind, DeadLetterCounts, MessageStream, Stall, Timestamp, WorkView};
use quartet_replica::Replica;

use super::series::{IN_CLUSTER, Series};

/// A snapshot of the streams, work queues and delayed messages in the replicated state.
pub(crate) struct CollectorReport {
    streams: Vec<(String, StreamFigures)>,
    queues: Vec<(String, WorkView)>,
    delayed: usize,
    /// How many the cluster has, and what has become of all.
    dead_letters: (u64, DeadLetterCounts),
    time: Timestamp,
}

struct StreamFigures {
    messages: u64,
    bytes: u64,
    oldest: Option<Timestamp>,
    appended: u64,
    evicted: u64,
}

impl StreamFigures {
    fn of(broker: &quartet_broker::Broker, stream: &MessageStream) -> Self {
        Self {
            messages: broker.receivers().messages_in(stream),
            bytes: stream.bytes(),
            oldest: stream.first_time(),
            appended: stream.count(1..stream.positions().end),
            evicted: stream.evicted,
        }
    }
}

impl CollectorReport {
    /// Reads the numbers from the replicated state, in short steps. Ages are computed relative to `time`.
    pub(crate) fn of(replica: &Replica, time: Timestamp) -> Self {
        Self {
            streams: replica.read_each(replica.collector_names(CollectorKind::Stream), |broker, name| {
                broker.receivers().stream(&name).map(|stream| (name, StreamFigures::of(broker, stream)))
            }),
            queues: replica.work_views(replica.collector_names(CollectorKind::Queue)),
            delayed: replica.read(|broker| broker.delayed().len()),
            dead_letters: replica
                .read(|broker| (broker.dead_letters().count(), broker.dead_letters().counts())),
            time,
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let age = |since: Option<Timestamp>| since.map_or(0, |at| self.time.0.saturating_sub(at.0) / 1000);
        let mut streams = Series { registry, label: "stream", all: &self.streams, scope: IN_CLUSTER };
        streams.gauge("messages", "Messages that a stream keeps", |stream| stream.messages);
        streams.gauge("bytes", "Bytes that a stream keeps", |stream| stream.bytes);
        streams.gauge("oldest_seconds", "Age of a stream's oldest message", |stream| age(stream.oldest));
        streams.counter("appended", "Messages appended to a stream", |stream| stream.appended);
        streams.counter(
            "given_way",
            "Messages that a stream deleted early to stay within the backlog budget",
            |stream| stream.evicted,
        );
        let mut queues = Series { registry, label: "work_queue", all: &self.queues, scope: IN_CLUSTER };
        queues.gauge("waiting_jobs", "Jobs of a work queue that are not finished", |queue| queue.waiting);
        queues.gauge("open_jobs", "Jobs of a work queue that workers hold", |queue| queue.open);
        queues.gauge("oldest_seconds", "Age of a work queue's oldest job", |queue| age(queue.oldest));
        queues.gauge("failed_jobs", "Failed jobs that a work queue keeps", |queue| queue.kept);
        queues.gauge(
            "jobs_in_doubt",
            "Jobs in doubt, which count as done although their worker may have lost them in a restart",
            |queue| queue.in_doubt,
        );
        queues.gauge("stalled_jobs", "Jobs of a work queue that make no progress", |queue| {
            match queue.stall {
                Some(Stall::Job(_, count)) => count,
                Some(Stall::NoWorker) => queue.waiting,
                None => 0,
            }
        });
        queues.gauge("workers", "Connected workers of a work queue", |queue| queue.worker_count);
        queues.counter("done", "Jobs that workers have finished", |queue| queue.progress.done);
        queues.counter("failed_attempts", "Attempts at jobs that have failed", |queue| queue.progress.failed);
        queues.counter("dead", "Jobs whose last attempt has failed", |queue| queue.dead);
        registry.register(
            "delayed_messages",
            "Delayed messages that wait, in the cluster",
            ConstGauge::new(self.delayed as u64),
        );
        let (kept, DeadLetterCounts { made, evicted }) = self.dead_letters;
        registry.register(
            "dead_letters",
            "Dead letters that the cluster keeps, without those of links",
            ConstGauge::new(kept),
        );
        registry.register(
            "dead_letters_made",
            "Messages that have become dead letters of the cluster",
            ConstCounter::new(made),
        );
        registry.register(
            "dead_letters_evicted",
            "Dead letters of the cluster that were dropped for lack of room",
            ConstCounter::new(evicted),
        );
    }
}
