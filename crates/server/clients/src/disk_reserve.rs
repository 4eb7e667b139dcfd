//! Keeps a reserve of free disk space. A node below its reserve stops serving clients. If the other nodes do not form a healthy majority,
//! it keeps serving and reports its shortage through the Raft log instead. The cluster then refuses everything that makes its state grow
//! (see `quartet_broker::ReportDisk`).
//!
//! ```text
//!                       reserve                 reserve + 1/4
//!   ── short, reported ───┼── unchanged state ─────┼── normal ─────►  free space on the file system of `node.data_dir`
//! ```
//! The reserve leaves space for the Raft log and checkpoints. A node that has stopped serving clients still applies the log, which may free
//! disk space, until half of its reserve is used. If the disk fills up nevertheless, the node stops.

mod budget_rise;
mod room;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quartet_broker::{ClusterCommand, NodeCapacity, ReportDisk};
use quartet_replica::{Replica, Shortage, TestSwitch};

use budget_rise::BudgetRise;
use quartet_edge::limits::check_interval::CheckInterval;
use quartet_edge::limits::memory::MemoryMark;
use quartet_metrics::Metrics;
use room::RoomReports;

/// A `ReportDisk` command that has not been applied after this time is proposed again.
const AGAIN: Duration = Duration::from_secs(2);

/// A disk shortage ends only when free space exceeds the reserve by `1 / PART` of it. Without this hysteresis, the state could flip with
/// each message.
const PART: u64 = 4;

/// The free space assumed when the operating system does not report it, in bytes: more than any other node has.
const UNKNOWN_ROOM: u64 = 1 << 52;

/// Tracks this node's free disk space, and whether the cluster is short of disk space.
#[derive(Debug)]
pub struct DiskReserve {
    directory: PathBuf,
    /// The disk space to keep free, in bytes; 0 disables the check.
    reserve: u64,
    /// For tests: a file with the free space in bytes, from [`TestSwitch::DiskRoom`].
    instead: Option<PathBuf>,
    /// Whether the cluster is short of disk space, as of the entries applied here.
    cluster_short: AtomicBool,
    /// The bytes available to on-disk queues. See [`room_for_backlogs`](Self::room_for_backlogs).
    for_backlogs: AtomicU64,
    metrics: Arc<Metrics>,
}

impl DiskReserve {
    /// Keeps `reserve` bytes free on the file system of `directory`.
    pub fn new(directory: PathBuf, reserve: u64, metrics: Arc<Metrics>) -> Self {
        let instead = TestSwitch::DiskRoom.value().map(PathBuf::from);
        metrics.disk_reserve.set(reserve);
        Self {
            directory,
            reserve,
            instead,
            cluster_short: AtomicBool::new(false),
            for_backlogs: AtomicU64::new(UNKNOWN_ROOM),
            metrics,
        }
    }

    /// Whether the cluster is short of disk space, and so refuses everything that makes its state grow.
    pub fn cluster_is_short(&self) -> bool {
        self.cluster_short.load(Ordering::Relaxed)
    }

    /// The bytes of this disk that are available to backlogs (the on-disk parts of queues): free space plus their current size, minus the
    /// reserve.
    pub fn room_for_backlogs(&self) -> u64 {
        self.for_backlogs.load(Ordering::Relaxed)
    }

    /// Monitors free disk space and the cluster's shortage state, and reports this node's capacity through the Raft log. Runs until
    /// dropped.
    pub async fn watch(self: Arc<Self>, replica: Replica, memory: Arc<MemoryMark>) {
        let (mut interval, mut reports) = (CheckInterval::default(), RoomReports::default());
        let (mut short, mut origin) = (self.look(self.room(), false), replica.origin());
        let mut rise = BudgetRise::default();
        let mut reported: Option<Instant> = None;
        loop {
            tokio::select! {
                () = interval.after(self.metrics.disk_room.get()) => {}
                // Report as soon as this node can: a new cluster has no disk budget until its nodes have reported.
                Ok(()) = origin.changed() => {}
            }
            let room = self.room();
            short = self.look(room, short);
            let shortage = Shortage {
                of_disk: short,
                of_reserve: room.is_some_and(|room| room < self.reserve / 2),
                of_memory: memory.is_far_above(),
            };
            let Shortage { of_disk: short, of_memory, .. } =
                if replica.set_shortage(shortage) { shortage } else { Shortage::default() };
            let Some(origin) = *origin.borrow_and_update() else { continue };
            let look = move |broker: &quartet_broker::Broker| {
                (broker.is_short_of_disk(), broker.short_of_disk().any(|node| node == origin.node))
            };
            let (cluster, said) = replica.inspect(look).await;
            if self.cluster_short.swap(cluster, Ordering::Relaxed) != cluster {
                tell(cluster);
            }
            if said == short {
                reported = None;
            } else if reported.is_none_or(|at| at.elapsed() >= AGAIN) {
                replica.propose_cluster(&ClusterCommand::ReportDisk(ReportDisk { origin, short }));
                reported = Some(Instant::now());
            }
            let disk = room
                .unwrap_or(UNKNOWN_ROOM)
                .saturating_add(replica.backlog_files().bytes)
                .saturating_sub(self.reserve);
            self.for_backlogs.store(disk, Ordering::Relaxed);
            // A standby reports unlimited space, so that its disk never limits the main site. The standby's status shows if its disk is too
            // small.
            let disk = if replica.stands_by() { UNKNOWN_ROOM } else { disk };
            reports
                .look(
                    &replica,
                    origin,
                    &memory,
                    NodeCapacity { disk, short_of_memory: of_memory, memory: memory.mark().unwrap_or(0) },
                )
                .await;
            rise.look(&replica);
        }
    }

    /// Whether this node is short of disk space. `was` is the previous answer.
    fn look(&self, room: Option<u64>, was: bool) -> bool {
        let Some(room) = room else { return false };
        self.metrics.disk_room.set(room);
        let short = is_short(room, self.reserve, was);
        if short != was {
            let (room, reserve) = (room >> 20, self.reserve >> 20);
            match short {
                true => tracing::warn!(
                    "disk: {room} MiB left, below the reserve of {reserve} MiB (storage.disk_reserve); make room where \
                     {} is",
                    self.directory.display()
                ),
                false => tracing::info!("disk: {room} MiB left, above the reserve again"),
            }
        }
        short
    }

    /// The free space for this process in bytes; `None` if the system does not report it.
    fn room(&self) -> Option<u64> {
        if let Some(file) = &self.instead {
            return std::fs::read_to_string(file).ok()?.trim().parse().ok();
        }
        quartet_edge::system::free_bytes(&self.directory).ok()
    }
}

fn is_short(room: u64, reserve: u64, was: bool) -> bool {
    room < if was { reserve.saturating_add(reserve / PART) } else { reserve }
}

fn tell(short: bool) {
    match short {
        true => tracing::warn!(
            "the cluster is short of disk: messages at QoS 1 and 2, new sessions and new subscriptions are refused"
        ),
        false => tracing::info!("the cluster has room on its disks again"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_shortage_ends_only_at_a_quarter_above_the_reserve() {
        let mut short = false;
        let told = [100, 99, 110, 124, 125, 101, 0].map(|room| {
            short = is_short(room, 100, short);
            short
        });
        assert_eq!(told, [false, true, true, true, false, false, true]);
    }

    #[test]
    fn free_disk_space_is_read_from_the_operating_system() {
        let disk = DiskReserve::new(std::env::temp_dir(), 1, Arc::default());
        assert!(disk.room().expect("a Linux system") > 0);
    }
}
