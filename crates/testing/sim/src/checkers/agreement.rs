//! Checks that all replicas have the same digest, state and routing table at the last log index. Each digest is also recomputed from the
//! full state.

use quartet_broker::{ConnectionId, MessageCopy, Routes, SessionSlot};

use crate::cluster::Cluster;
use crate::finding::Finding;

const PROPERTY: &str = "all replicas are equal at the same index";

/// Compares every running node with the tip, the reference state that has applied the whole log.
pub(crate) fn check(cluster: &Cluster) -> Result<(), Finding> {
    let tip = cluster.log.tip();
    if tip.digest() != tip.recompute_digest() {
        return Err(Finding::new(PROPERTY, "the tip's digest differs from a walk over its state".to_owned()));
    }
    for node in &cluster.nodes {
        let Some(process) = &node.process else { continue };
        let broker = &process.broker;
        let differs = |what: &str| Finding::new(PROPERTY, format!("node {}: {what}", node.id.0));
        if broker.index() != tip.index() || broker.digest() != tip.digest() {
            return Err(differs("its digest is not the tip's"));
        }
        if broker.digest() != broker.recompute_digest() {
            return Err(differs("its digest differs from a walk over its state"));
        }
        if broker != tip {
            return Err(differs("its state is not the tip's, though the digests agree"));
        }
        for topic in 0..cluster.options.topics {
            if due(&process.routes, topic) != due(&tip.routes(), topic) {
                return Err(differs("its published subscriptions differ from the state"));
            }
        }
    }
    Ok(())
}

/// The sessions that get a message of this topic at QoS 0.
fn due(routes: &Routes, topic: u8) -> Vec<(SessionSlot, MessageCopy, ConnectionId)> {
    let mut due = Vec::new();
    routes.route(&crate::wire::topic(topic), None, |session, merged, connection| {
        due.push((session, merged, connection));
    });
    due
}
