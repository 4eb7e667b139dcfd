//! `$SYS`: values about the cluster, as retained messages that `apply` publishes from its own state.
//!
//! ```text
//!   each node, at intervals        ReportNode: its counters since its process began ─► totals, and the node's topics
//!   the leader, at intervals       PublishSystem ─► compute all values ─► changed values become due
//!   a node stops or first reports  the same, immediately
//!   the end of each entry          a bounded number of due values is retained and published (commands/system.rs)
//! ```
//!
//! The Raft log carries the nodes' statistics, not the `$SYS` messages. Those are derived from the state, so they are the same on every
//! node, survive a change of leader, and follow all rules of subscriptions. Only changed values are published: about twenty per interval in
//! an idle cluster of three.
//!
//! Each node reports cumulative counters, and the cluster's totals grow by the increase since that process last reported. So the totals
//! neither fall when a node restarts nor count anything twice. Traffic after the last report of a process is not counted.
//!
//! `$SYS` values are not queued for an offline session, because a forgotten dashboard would fill its queue with old values. A resumed
//! session gets the current values, as after a SUBSCRIBE. They count towards no limit of retained messages. The client's node decides who
//! may read them.

pub(crate) mod load;

use alloc::collections::BTreeMap;

use bytes::Bytes;
use quartet_packet::{Topic, Utf8String};

use crate::stores::system::load::LoadAverages;
use crate::values::connection_id::{Boot, NodeId};
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::timestamp::Timestamp;

/// The traffic counters of a node's process. "Packets" are MQTT packets of all types, "bytes" are counted at the socket, and "payloads"
/// are those of PUBLISH packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeCounts {
    /// Packets received from clients.
    pub packets_received: u64,
    /// Packets sent to clients.
    pub packets_sent: u64,
    /// Bytes received from clients.
    pub bytes_received: u64,
    /// Bytes sent to clients.
    pub bytes_sent: u64,
    /// PUBLISH packets received.
    pub publishes_received: u64,
    /// PUBLISH packets sent.
    pub publishes_sent: u64,
    /// Bytes of the payloads received.
    pub payload_received: u64,
    /// Bytes of the payloads sent.
    pub payload_sent: u64,
    /// PUBLISH packets that were dropped because a receiver was too slow.
    pub publishes_dropped: u64,
    /// Sockets accepted.
    pub sockets: u64,
    /// CONNECT packets received.
    pub connects: u64,
}

impl NodeCounts {
    /// The counters in the order of the fields.
    #[must_use]
    pub fn values(&self) -> [u64; 11] {
        let Self {
            packets_received,
            packets_sent,
            bytes_received,
            bytes_sent,
            publishes_received,
            publishes_sent,
            payload_received,
            payload_sent,
            publishes_dropped,
            sockets,
            connects,
        } = *self;
        [
            packets_received,
            packets_sent,
            bytes_received,
            bytes_sent,
            publishes_received,
            publishes_sent,
            payload_received,
            payload_sent,
            publishes_dropped,
            sockets,
            connects,
        ]
    }

    /// The inverse of [`values`](Self::values).
    #[must_use]
    pub fn from_values(values: [u64; 11]) -> Self {
        let [
            packets_received,
            packets_sent,
            bytes_received,
            bytes_sent,
            publishes_received,
            publishes_sent,
            payload_received,
            payload_sent,
            publishes_dropped,
            sockets,
            connects,
        ] = values;
        Self {
            packets_received,
            packets_sent,
            bytes_received,
            bytes_sent,
            publishes_received,
            publishes_sent,
            payload_received,
            payload_sent,
            publishes_dropped,
            sockets,
            connects,
        }
    }

    /// Returns these cluster totals plus the traffic between two reports of one node's process. Counters that went backwards add nothing.
    pub(crate) fn plus(&self, before: &Self, after: &Self) -> Self {
        let mut sums = self.values();
        for ((sum, before), after) in sums.iter_mut().zip(before.values()).zip(after.values()) {
            *sum = sum.saturating_add(after.saturating_sub(before));
        }
        Self::from_values(sums)
    }
}

/// Current values of a node at the time of its report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeGauges {
    /// Seconds since the node's process began.
    pub uptime: u64,
    /// Clients connected to the node.
    pub clients: u64,
    /// Memory that the node holds, in bytes.
    pub heap: u64,
    /// The node's peak memory use, in bytes.
    pub heap_maximum: u64,
}

/// The newest statistics that a node has reported for the `$SYS` topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The node's incarnation number when it sent the report.
    pub boot: Boot,
    /// Identifies the node's process by its first incarnation number, to show when the counters restart. A process gets a new number
    /// without restarting if the cluster declares it down.
    pub since: Boot,
    /// The report's sequence number within the process.
    pub number: u64,
    /// The node's name.
    pub name: Utf8String,
    /// The version of the node's software.
    pub version: Utf8String,
    /// The traffic counters since the process started.
    pub counts: NodeCounts,
    /// The node's gauges at the time of the report.
    pub gauges: NodeGauges,
}

/// The state that is kept only for the `$SYS` topics. It grows by one report per node id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SysState {
    /// The highest Raft term in which a leader has updated the `$SYS` topics.
    pub term: u64,
    /// The Raft leader that last updated the `$SYS` topics.
    pub leader: NodeId,
    /// The interval between updates of `$SYS`, in milliseconds; 0 if `$SYS` is turned off.
    pub interval: u32,
    /// Since when the cluster has been up.
    pub online_since: Timestamp,
    /// The peak number of connected clients.
    pub clients_maximum: u64,
    /// The traffic counters, summed over all nodes that ever existed.
    pub totals: NodeCounts,
    /// The newest report of each node.
    pub nodes: BTreeMap<NodeId, NodeReport>,
    /// The moving averages of the traffic, in events per minute.
    pub loads: LoadAverages,
    /// The last published payload of each `$SYS` topic.
    pub published: BTreeMap<Topic, Bytes>,
    /// The changed `$SYS` values that still have to be published. An empty payload deletes its topic.
    pub due: BTreeMap<Topic, Bytes>,
}

impl SysState {
    /// The `$SYS` state's contribution to the hash by which replicas compare their states.
    pub(crate) fn digest_part(&self) -> u64 {
        let Self {
            term,
            leader,
            interval,
            online_since,
            clients_maximum,
            totals,
            nodes,
            loads,
            published,
            due,
        } = self;
        let mut mixer = DigestHasher::new(DigestKind::System)
            .word(*term)
            .word(leader.0)
            .word(u64::from(*interval))
            .word(online_since.0)
            .word(*clients_maximum);
        mixer = totals.values().into_iter().fold(mixer, DigestHasher::word);
        mixer = loads.add_to_digest(mixer.word(length(nodes.len())));
        for (node, NodeReport { boot, since, number, name, version, counts, gauges }) in nodes {
            let NodeGauges { uptime, clients, heap, heap_maximum } = *gauges;
            let words = [node.0, boot.0, since.0, *number, uptime, clients, heap, heap_maximum];
            mixer = words.into_iter().chain(counts.values()).fold(mixer, DigestHasher::word);
            mixer = mixer.bytes(name.as_bytes()).bytes(version.as_bytes());
        }
        for values in [published, due] {
            mixer = mixer.word(length(values.len()));
            for (topic, payload) in values {
                mixer = mixer.bytes(topic.as_bytes()).bytes(payload);
            }
        }
        mixer.finish()
    }

    /// Takes the current values of all `$SYS` topics, and schedules the changed ones for publishing. Topics missing from `tree` will be
    /// deleted.
    pub(crate) fn schedule_changes(&mut self, tree: BTreeMap<Topic, Bytes>) {
        self.due = self
            .published
            .keys()
            .filter(|topic| !tree.contains_key(*topic))
            .map(|topic| (topic.clone(), Bytes::new()))
            .collect();
        let changed = tree.into_iter().filter(|(topic, payload)| self.published.get(topic) != Some(payload));
        self.due.extend(changed);
    }
}
