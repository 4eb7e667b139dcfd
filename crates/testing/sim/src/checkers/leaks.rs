//! Checks for leaks at the end of a run, when all traffic has finished: no message is still queued, in flight, unreleased or stored, every
//! session has its client, and every owning connection has a socket.

use crate::cluster::Cluster;
use crate::finding::Finding;

const PROPERTY: &str = "nothing is left after the drain";

/// Checks the counters of the final state, the messages that each node stores, and that an open connection owns each session.
pub(crate) fn check(cluster: &mut Cluster) -> Result<(), Finding> {
    let statistics = cluster.log.tip().statistics();
    let clients = cluster.clients.len() as u64;
    let with_will = cluster.clients.iter().filter(|client| !client.plan.will_delays.is_empty());
    let wills = with_will.count() as u64;
    let stored = wills + statistics.retained_messages;
    let left = [
        ("queued messages", statistics.queued_messages, 0),
        ("queued bytes", statistics.queued_bytes, 0),
        ("in flight", statistics.inflight, 0),
        ("unreleased", statistics.unreleased, 0),
        // Every client is connected, so only its will and the retained messages are kept.
        ("wills", statistics.wills, wills),
        ("stored messages", statistics.messages, stored),
        ("ending sessions", statistics.ending, 0),
        (
            "sessions",
            statistics.sessions,
            clients + u64::from(cluster.options.has_collectors) * crate::collectors::SESSIONS,
        ),
        ("connected sessions", statistics.connected, clients),
    ];
    if let Some((what, is, should)) = left.into_iter().find(|(_, is, should)| is != should) {
        return Err(Finding::new(PROPERTY, format!("{is} {what}, should be {should}")));
    }
    for node in &cluster.nodes {
        // A node may hold fewer messages in memory, because some are only on disk. Those are counted when each checkpoint is checked.
        let in_memory = node.process.as_ref().map_or(0, |process| process.messages.count());
        if in_memory > stored {
            return Err(Finding::new(
                PROPERTY,
                format!("node {} still stores {in_memory} messages, should be {stored}", node.id.0),
            ));
        }
    }
    for (index, node) in cluster.nodes.iter().enumerate() {
        let Some(process) = &node.process else { continue };
        let held = (process.held_account.messages(), process.held_account.bytes());
        if held != (0, 0) {
            return Err(Finding::new(PROPERTY, format!("node {index} counts {held:?} as waiting")));
        }
        let (kept, open) = (process.connections.len(), cluster.sockets.open_at(node.id));
        if kept != open {
            return Err(Finding::new(
                PROPERTY,
                format!("node {index} has {kept} connections for {open} sockets"),
            ));
        }
    }
    let living = cluster.living();
    for client in 0..cluster.clients.len() {
        let session = cluster.log.tip().inspect().session(&crate::wire::client_id(client));
        let owner = session.and_then(|session| session.connection).map(|connection| connection.node);
        if !owner.is_some_and(|node| living.contains(&(client, node))) {
            let detail = format!("client {client}'s session belongs to {owner:?}, sockets are {living:?}");
            return Err(Finding::new("a session's owner is its living connection", detail));
        }
    }
    Ok(())
}
