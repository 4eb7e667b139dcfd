//! The topics of `$SYS` and their values. Names and formats are those of Mosquitto, which dashboards and exporters read.
//!
//! ```text
//!   $SYS/broker/…                the cluster as one broker
//!   $SYS/brokers                 the names of the nodes that are up
//!   $SYS/brokers/{node}/…        each of these nodes
//! ```

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;

use bytes::Bytes;
use quartet_packet::Topic;

use crate::broker::Broker;
use crate::stores::system::NodeReport;
use crate::stores::system::load::LOADS;
use crate::values::connection_id::{NodeId, Origin};

/// The topic names of the load averages under `$SYS/broker/load/`.
const LOAD_NAMES: [&str; LOADS] = [
    "messages/received",
    "messages/sent",
    "publish/dropped",
    "publish/received",
    "publish/sent",
    "bytes/received",
    "bytes/sent",
    "sockets",
    "connections",
];

/// The counters from which the load averages are computed, in the order of `LOAD_NAMES`.
pub(crate) fn load_counts(broker: &Broker) -> [u64; LOADS] {
    let totals = &broker.system.totals;
    [
        totals.packets_received,
        totals.packets_sent,
        dropped(broker),
        totals.publishes_received,
        totals.publishes_sent,
        totals.bytes_received,
        totals.bytes_sent,
        totals.sockets,
        totals.connects,
    ]
}

/// The number of messages dropped because of a limit, either by a node or from a replicated queue.
fn dropped(broker: &Broker) -> u64 {
    broker.system.totals.publishes_dropped.saturating_add(broker.counts.counters.overflowed)
}

/// All `$SYS` topics with their current values.
pub(crate) fn tree(broker: &Broker) -> BTreeMap<Topic, Bytes> {
    let mut tree = Tree::default();
    let nodes: Vec<(NodeId, &NodeReport)> = live_nodes(broker).collect();
    let leader = broker.system.leader;
    let version = nodes.iter().find(|(node, _)| *node == leader).or(nodes.first());
    if let Some((_, report)) = version {
        tree.put("broker/version", format_args!("quartet version {}", report.version));
    }
    let sum = |of: fn(&NodeReport) -> u64| {
        nodes.iter().fold(0, |sum: u64, (_, report)| sum.saturating_add(of(report)))
    };
    put_cluster(&mut tree, broker);
    tree.put("broker/heap/current", sum(|report| report.gauges.heap));
    tree.put("broker/heap/maximum", sum(|report| report.gauges.heap_maximum));
    let names: Vec<&str> = nodes.iter().map(|(_, report)| report.name.as_str()).collect();
    if !names.is_empty() {
        tree.put("brokers", names.join(","));
    }
    for (node, report) in nodes {
        put_node(&mut tree, report, node == leader);
    }
    tree.0
}

/// The nodes that are up and have sent a report since they came up.
fn live_nodes(broker: &Broker) -> impl Iterator<Item = (NodeId, &NodeReport)> {
    let nodes = broker.system.nodes.iter().map(|(node, report)| (*node, report));
    nodes.filter(|(node, report)| {
        broker.cluster.proposal_cursors.alive(Origin { node: *node, boot: report.boot })
    })
}

fn put_cluster(tree: &mut Tree, broker: &Broker) {
    let statistics = broker.statistics();
    let system = &broker.system;
    let totals = &system.totals;
    let online = broker.cluster.time.0.saturating_sub(system.online_since.0) / 1000;
    tree.put("broker/uptime", format_args!("{online} seconds"));
    let disconnected = statistics.sessions.saturating_sub(statistics.connected);
    tree.put("broker/clients/total", statistics.sessions);
    tree.put("broker/clients/maximum", system.clients_maximum);
    // Mosquitto has a current and a deprecated name for these counts. Both are published.
    for name in ["disconnected", "inactive"] {
        tree.put(&format!("broker/clients/{name}"), disconnected);
    }
    for name in ["connected", "active"] {
        tree.put(&format!("broker/clients/{name}"), statistics.connected);
    }
    tree.put("broker/clients/expired", broker.counts.counters.sessions_expired);
    for (name, loads) in LOAD_NAMES.iter().zip(&system.loads.per_minute) {
        for (minutes, load) in [1, 5, 15].into_iter().zip(loads) {
            let hundredths = load.saturating_add(5_000) / 10_000;
            let value = format!("{}.{:02}", hundredths / 100, hundredths % 100);
            tree.put(&format!("broker/load/{name}/{minutes}min"), value);
        }
    }
    for name in ["broker/messages/stored", "broker/store/messages/count"] {
        tree.put(name, system.stored(broker));
    }
    tree.put(
        "broker/store/messages/bytes",
        broker.store.messages.bytes().saturating_sub(broker.store.retained.system_bytes()),
    );
    tree.put("broker/subscriptions/count", statistics.subscriptions.saturating_sub(statistics.shared));
    tree.put("broker/shared_subscriptions/count", statistics.shared);
    tree.put("broker/retained messages/count", statistics.retained_messages);
    tree.put("broker/messages/received", totals.packets_received);
    tree.put("broker/messages/sent", totals.packets_sent);
    tree.put("broker/publish/messages/dropped", dropped(broker));
    tree.put("broker/publish/messages/received", totals.publishes_received);
    tree.put("broker/publish/messages/sent", totals.publishes_sent);
    tree.put("broker/publish/bytes/received", totals.payload_received);
    tree.put("broker/publish/bytes/sent", totals.payload_sent);
    tree.put("broker/bytes/received", totals.bytes_received);
    tree.put("broker/bytes/sent", totals.bytes_sent);
}

fn put_node(tree: &mut Tree, report: &NodeReport, leads: bool) {
    let (counts, gauges) = (&report.counts, &report.gauges);
    let mut put = |name: &str, value: &dyn Display| {
        tree.put(&format!("brokers/{}/{name}", report.name), value);
    };
    put("version", &format_args!("quartet version {}", report.version));
    put("uptime", &format_args!("{} seconds", gauges.uptime));
    put("role", &if leads { "leader" } else { "follower" });
    put("clients/connected", &gauges.clients);
    put("messages/received", &counts.packets_received);
    put("messages/sent", &counts.packets_sent);
    put("publish/messages/dropped", &counts.publishes_dropped);
    put("publish/messages/received", &counts.publishes_received);
    put("publish/messages/sent", &counts.publishes_sent);
    put("publish/bytes/received", &counts.payload_received);
    put("publish/bytes/sent", &counts.payload_sent);
    put("bytes/received", &counts.bytes_received);
    put("bytes/sent", &counts.bytes_sent);
    put("heap/current", &gauges.heap);
    put("heap/maximum", &gauges.heap_maximum);
}

/// The `$SYS` topics collected so far, with their payloads.
#[derive(Default)]
struct Tree(BTreeMap<Topic, Bytes>);

impl Tree {
    /// Adds a topic below `$SYS/`. The topic is always valid, because node names are validated when they are reported.
    fn put(&mut self, below: &str, value: impl Display) {
        let topic = Topic::from_bytes(Bytes::from(["$SYS/", below].concat()));
        let payload: String = value.to_string();
        if let Ok(topic) = topic {
            self.0.insert(topic, Bytes::from(payload));
        }
    }
}
