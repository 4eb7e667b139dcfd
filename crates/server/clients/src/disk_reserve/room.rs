//! Reports this node's capacity through the Raft log: the disk space available to backlogs (the on-disk parts of queues), their last
//! measured size, and whether the node is far above its memory mark. It reports only when the replicated state differs, so an idle cluster
//! writes nothing.

use std::time::{Duration, Instant};

use quartet_broker::{Broker, ClusterCommand, NodeCapacity, Origin, ReportRoom};
use quartet_replica::Replica;

use quartet_edge::limits::memory::MemoryMark;

/// The minimum time between two capacity reports. A lost report is repeated after this time.
const APART: Duration = Duration::from_millis(500);

/// A change in available disk space is reported only if it exceeds `1 / PART` of the last reported value.
const PART: u64 = 100;

/// A change in disk space is reported only if it also exceeds this many bytes. On a nearly full disk, writing each report would otherwise
/// cause the next one.
const SMALLEST_CHANGE: u64 = 1 << 20;

/// The time at which this node last reported its disk and memory capacity.
#[derive(Default)]
pub(super) struct RoomReports(Option<Instant>);

impl RoomReports {
    /// Proposes a report if this node's capacity differs from the replicated state. Also tells `memory` whether any node is short of
    /// memory.
    pub(super) async fn look(
        &mut self,
        replica: &Replica,
        origin: Origin,
        mark: &MemoryMark,
        NodeCapacity { disk, short_of_memory, memory }: NodeCapacity,
    ) {
        let measure = replica.backlog_files().measure;
        let look = move |broker: &Broker| {
            let measured = measure.filter(|measure| broker.ledger().is_corrected_by(*measure));
            let is_news = measured.is_some()
                || differs(
                    broker.ledger().capacity_of(origin.node),
                    NodeCapacity { disk, short_of_memory, memory },
                );
            let report = ReportRoom { origin, disk, short_of_memory, memory, measured };
            (broker.ledger().is_short_of_memory(), is_news.then_some(report))
        };
        let (cluster_is_short, news) = replica.inspect(look).await;
        mark.set_cluster_short(cluster_is_short);
        if let Some(report) = news.filter(|_| self.0.is_none_or(|at| at.elapsed() >= APART)) {
            replica.propose_cluster(&ClusterCommand::ReportRoom(report));
            self.0 = Some(Instant::now());
        }
    }
}

fn differs(reported: Option<NodeCapacity>, now: NodeCapacity) -> bool {
    reported.is_none_or(|reported| {
        reported.short_of_memory != now.short_of_memory
            || reported.memory != now.memory
            || reported.disk.abs_diff(now.disk) > (reported.disk / PART).max(SMALLEST_CHANGE)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_significant_capacity_change_is_reported() {
        let room = |mebibytes: u64| NodeCapacity { disk: mebibytes << 20, short_of_memory: false, memory: 0 };
        let news = |before, now| differs(Some(room(before)), room(now));
        assert!(differs(None, room(0)));
        assert_eq!([news(1000, 990), news(1000, 989), news(1000, 1011)], [false, true, true]);
        assert_eq!([news(0, 1), news(0, 2)], [false, true]);
        assert!(differs(Some(room(5)), NodeCapacity { short_of_memory: true, ..room(5) }));
    }
}
