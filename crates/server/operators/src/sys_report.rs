//! Reports this node's counts for `$SYS`.
//!
//! The state machine builds the `$SYS` topics from the reports of all nodes (`quartet_broker::SysState`). A report has totals since the
//! start of this process, so a lost one does no harm. A node sends its first report as soon as it is up, because that report creates its
//! topics.

use std::time::{Duration, Instant};

use quartet_broker::{Boot, ClusterCommand, NodeCounts, NodeGauges, Origin, ReportNode};
use quartet_packet::Utf8String;
use quartet_replica::Replica;

use quartet_metrics::{Metrics, process_memory};

/// The task that reports this node's counters for `$SYS` through the Raft log.
pub struct SysReport {
    /// This node's Raft replica, through which the reports are proposed.
    pub replica: Replica,
    /// The node's counters.
    pub metrics: std::sync::Arc<Metrics>,
    /// The node's name.
    pub name: String,
    /// When the process started.
    pub started: Instant,
}

impl SysReport {
    /// Sends a report every `interval`, which must not be zero.
    pub async fn run(self, interval: Duration) {
        let mut live = self.replica.origin();
        let mut since = None;
        let mut number = 0;
        loop {
            let Some(origin) = *live.borrow_and_update() else {
                if live.changed().await.is_err() {
                    return;
                }
                continue;
            };
            number += 1;
            let since = *since.get_or_insert(origin.boot);
            self.replica.propose_cluster(&ClusterCommand::ReportNode(self.report(origin, since, number)));
            tokio::select! {
                () = tokio::time::sleep(interval) => {}
                changed = live.changed() => if changed.is_err() { return },
            }
        }
    }

    fn report(&self, origin: Origin, since: Boot, number: u64) -> ReportNode {
        let (heap, heap_maximum) = process_memory::resident();
        let text = |text: &str| Utf8String::try_from(text).unwrap_or_default();
        ReportNode {
            origin,
            since,
            number,
            name: text(&self.name),
            version: text(env!("CARGO_PKG_VERSION")),
            counts: self.counts(),
            gauges: NodeGauges {
                uptime: self.started.elapsed().as_secs(),
                clients: self.metrics.clients(),
                heap,
                heap_maximum,
            },
        }
    }

    fn counts(&self) -> NodeCounts {
        let traffic = self.metrics.traffic.sum();
        let lost_between_nodes = self.replica.qos0_dropped();
        NodeCounts {
            packets_received: traffic.packets_received,
            packets_sent: traffic.packets_sent,
            bytes_received: self.metrics.bytes_read.get(),
            bytes_sent: self.metrics.bytes_written.get(),
            publishes_received: traffic.publishes_received,
            publishes_sent: traffic.publishes_sent,
            payload_received: traffic.payload_received,
            payload_sent: traffic.payload_sent,
            publishes_dropped: self.metrics.fell_behind().saturating_add(lost_between_nodes),
            sockets: self.metrics.accepted.get(),
            connects: traffic.connects,
        }
    }
}
