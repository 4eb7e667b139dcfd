//! Counters of a replica since its start.

mod found_faults;

use std::sync::atomic::{AtomicU64, Ordering};

use quartet_host::durations::DurationHistogram;

use found_faults::FoundFaults;

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A snapshot of the counters. They are read one by one, so sums may be off by operations in progress.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct CounterValues { $($(#[$doc])* pub $name: u64,)* }

        /// The replica's live counters. Relaxed ordering is enough: no decision depends on them.
        #[derive(Debug, Default)]
        pub(crate) struct Counters {
            $(pub(crate) $name: Counter,)*
            pub(crate) faults: FoundFaults,
            /// The time to apply an entry.
            pub(crate) apply_times: DurationHistogram,
            /// The time from proposing a command to applying it here.
            pub(crate) commit_times: DurationHistogram,
        }

        impl Counters {
            pub(crate) fn read(&self) -> CounterValues {
                CounterValues { $($name: self.$name.get(),)* }
            }
        }
    };
}

/// One counter.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    /// Raises the counter to `to` if it is lower. For counters that track a maximum.
    pub(crate) fn raise(&self, to: u64) {
        self.0.fetch_max(to, Ordering::Relaxed);
    }

    pub(crate) fn one(&self) {
        self.add(1);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

counters! {
    /// Commands that got a number and were put in the window.
    proposed,
    /// Commands dropped without a number because the boot of their connection is over.
    proposed_for_dead_boot,
    /// How often a connection had to wait for a permit.
    room_waits,
    /// Commands that took turns with those of other connections, because of their receivers.
    turn_waits,
    /// Bytes proposed beyond the permit (a topic behind an alias, the end of a connection).
    room_overdrawn,
    /// How often this node sent its commands again: after a gap, a stall, or a change of leader.
    resends,
    /// Resends because this node applied an entry with a gap.
    resends_after_gap,
    /// Resends because no command was applied for too long.
    resends_after_stall,
    /// Entries that this node proposed as leader.
    entries_proposed,
    /// Commands in the entries that this node proposed as leader.
    commands_batched,
    /// Entries refused or lost. Their commands are sent again under the same numbers.
    entries_refused,
    /// How often a sender waited because the leader's queue for its node was full.
    batcher_full,
    /// Entries applied.
    entries_applied,
    /// The longest time to apply one entry, in microseconds: a maximum, not a sum.
    apply_longest_microseconds,
    /// Commands applied.
    commands_applied,
    /// Numbered commands skipped because they were applied before.
    repeated,
    /// Segments dropped because a command before them is missing.
    gaps,
    /// Segments of boots that are over or unknown.
    not_alive,
    /// Commands that cannot be decoded. Every node skips them.
    malformed,
    /// Commands that made `apply` panic and are skipped.
    poisoned,
    /// PUBLISH deliveries whose message is not in the store: a bug.
    messages_missing,
    /// Checkpoints written.
    checkpoints_written,
    /// Rows that checkpoints have written and deleted.
    checkpoint_rows,
    /// Bytes of checkpoints.
    checkpoint_bytes,
    /// Microseconds that checkpoints took, from the first step until they were on disk.
    checkpoint_microseconds,
    /// Microseconds for which `apply` waited for checkpoints.
    checkpoint_pause_microseconds,
    /// The longest of these pauses, in microseconds: a maximum, not a sum.
    checkpoint_longest_pause_microseconds,
    /// Messages removed from memory because they are on disk and the memory is limited.
    messages_evicted,
    /// PUBLISH deliveries whose message had to be read from disk.
    messages_on_disk,
    /// Messages that were released before they were read from disk.
    messages_gone,
    /// How often `apply` waited because backlogs grew faster than checkpoints wrote them.
    backlog_waits,
    /// Files of backlogs that were found damaged or missing.
    backlog_files_damaged,
    /// Backlog files that were repaired from a peer.
    backlog_files_repaired,
    /// Transfers of snapshots from this node that went on after a break.
    snapshots_resumed,
    /// Snapshots received and installed.
    snapshots_installed,
    /// Bytes of received snapshots, including those that were not installed.
    snapshot_bytes_received,
    /// Snapshots sent to peers.
    snapshots_sent,
    /// Bytes of sent snapshots, including those that were not installed.
    snapshot_bytes_sent,
    /// Complete backups.
    backups_made,
    /// Time of the last complete backup, in seconds since 1970: a maximum, not a sum.
    last_backup,
    /// Calls refused because of the caller: another cluster, a stale boot, another protocol, an old release.
    peers_refused,
    /// Entries after which a majority of the voters had the same state.
    digests_agreed,
    /// Entries after which some node's state differed, or no majority agreed.
    digests_differing,
    /// States fetched from a peer because this node's state differed.
    states_rebuilt,
    /// QoS 0 messages sent to peers.
    qos0_sent,
    /// QoS 0 messages dropped because the queue of a peer was full or the peer was unreachable.
    qos0_dropped,
    /// QoS 0 messages received from peers.
    qos0_received,
    /// Jumps of the wall clock that were capped when a new leader set the replicated time.
    clock_jumps,
    /// Elections that this node started because the leader's process was gone.
    leaders_found_gone,
    /// Boots of this node that were declared over while it ran.
    boots_ended,
    /// Boots of silent nodes that this node, as leader, proposed to end.
    nodes_declared_down,
}
