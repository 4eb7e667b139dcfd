//! The metrics of backlogs (the on-disk parts of queues). Labels name links but never clients, because `/metrics` needs no token.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use quartet_admin::backlog::{Backlog, LongQueue, ReceiverKind};
use quartet_admin::name_of;
use quartet_replica::BacklogFiles;

use quartet_metrics::label::Always;

/// How many of the longest queues get their own metric series.
pub(crate) const RANKED: usize = 5;

pub(super) type OfQueue = [(&'static str, String); 3];

pub(super) fn register(registry: &mut Registry, backlog: &Backlog, files: &BacklogFiles) {
    let mut gauge =
        |name: &str, help: &str, value: u64| registry.register(name, help, ConstGauge::new(value));
    gauge("backlog_used_bytes", "Bytes of the budget that queues use, in the cluster", backlog.used_bytes);
    gauge(
        "backlog_messages",
        "Queued messages that are on disk only, in the cluster",
        backlog.messages_on_disk,
    );
    gauge("backlog_file_bytes", "Bytes of backlog files on this node", files.bytes);
    gauge("backlog_damaged_files", "Backlog files that are damaged and not repaired yet", files.damaged);
    let help = "Damaged backlog files that were fetched again from a peer";
    registry.register("backlog_mended_files", help, ConstCounter::new(files.repaired));
    let budget = ConstGauge::new(backlog.budget_bytes.map_or(f64::INFINITY, |budget| budget as f64));
    registry.register(
        "backlog_budget_bytes",
        "The budget of all queues, in the cluster; infinite without one",
        budget,
    );
    let help = "Time until the disk budget for queues is used up at the present rate; infinite if the queues do not grow";
    registry.register("backlog_seconds_left", help, ConstGauge::new(seconds(backlog.lasts_milliseconds)));
    let mut ranked = |name: &str, help: &str, value: fn(&LongQueue) -> f64| {
        let family = Family::<OfQueue, Gauge<f64, AtomicU64>>::default();
        for (rank, queue) in (1..=RANKED).zip(&backlog.queues) {
            let link = link_label(queue.kind(), &queue.name);
            let labels = [("rank", rank.to_string()), ("kind", name_of(queue.kind())), ("link", link)];
            family.get_or_create(&labels).set(value(queue));
        }
        registry.register(name, help, Always(family));
    };
    ranked(
        "backlog_queue_bytes",
        "Bytes in each of the five longest queues; the labels give the queue's rank, its kind, and the name if it is a link",
        |queue| queue.bytes as f64,
    );
    ranked("backlog_queue_messages", "Messages in the five longest queues", |queue| queue.messages as f64);
    ranked(
        "backlog_queue_seconds_left",
        "Time until each of the five longest queues is full at the current rate",
        |queue| seconds(queue.lasts_milliseconds),
    );
}

/// The name of a link, if it needs no escaping. Empty for any other queue.
pub(super) fn link_label(kind: ReceiverKind, name: &str) -> String {
    let is_plain = name.chars().all(|letter| !letter.is_control() && !matches!(letter, '"' | '\\'));
    if kind == ReceiverKind::Link && is_plain { name.to_owned() } else { String::new() }
}

fn seconds(milliseconds: Option<u64>) -> f64 {
    milliseconds.map_or(f64::INFINITY, |left| (left / 1000) as f64)
}
