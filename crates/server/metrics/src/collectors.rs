//! The metrics of streams, work queues and delayed messages. They come from the replicated state, so every node reports them.

use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quartet_broker::{Broker, CollectorKind, MessageStream, Stall, Timestamp, WorkView};

use super::series::{IN_CLUSTER, Series};

/// A snapshot of the streams, work queues and delayed messages in the replicated state.
pub struct CollectorReport {
    streams: Vec<(String, MessageStream)>,
    queues: Vec<(String, WorkView)>,
    delayed: usize,
    time: Timestamp,
}

impl CollectorReport {
    /// Reads the numbers from the replicated state. Ages are computed relative to `time`.
    pub fn of(broker: &Broker, time: Timestamp) -> Self {
        let named = |kind| broker.receivers().collector_names(kind);
        Self {
            streams: named(CollectorKind::Stream)
                .filter_map(|name| Some((name.to_owned(), broker.receivers().stream(name)?.clone())))
                .collect(),
            queues: named(CollectorKind::Queue)
                .filter_map(|name| Some((name.to_owned(), broker.inspect().work_view(name)?)))
                .collect(),
            delayed: broker.delayed().len(),
            time,
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let age = |since: Option<Timestamp>| since.map_or(0, |at| self.time.0.saturating_sub(at.0) / 1000);
        let mut streams = Series { registry, label: "stream", all: &self.streams, scope: IN_CLUSTER };
        streams.gauge("messages", "Messages that a stream keeps", |stream| stream.items.messages());
        streams.gauge("bytes", "Bytes that a stream keeps", MessageStream::bytes);
        streams.gauge(
            "oldest_seconds",
            "Age of a stream's oldest message",
            |stream| age(stream.first_time()),
        );
        streams.counter("appended", "Messages appended to a stream", |stream| {
            stream.count(1..stream.positions().end)
        });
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
            "Jobs that count as done, though their worker may have forgotten them",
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
    }
}
