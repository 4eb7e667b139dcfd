//! [`Sink`]: how a replica delivers effects to the server, for this node's connections and in log order.

use std::num::NonZeroU32;

use futures::future::BoxFuture;
use quartet_broker::{Boot, LogIndex, Message};
use quartet_replica_core::CloseAllReason;
use quartet_replica_core::apply::ConnectionEffect;

/// Consecutive QoS 0 messages from another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QoS0Messages {
    /// They may point into a much larger buffer, so copy those that are kept.
    pub messages: Vec<Message>,
    /// The connections that the publisher's node has chosen here, one for each shared subscription. If each node chose by itself, each
    /// would deliver a message to one of its own clients.
    pub chosen: Vec<ChosenConsumer>,
    /// The last entry that the publisher's node had applied, for [`crate::Replica::test_for_departures_after`].
    pub routed_at: LogIndex,
}

/// The chosen consumer of a shared subscription: a connection of the receiving node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChosenConsumer {
    /// The boot (incarnation) of the node in which the connection was opened. A connection of another boot gets nothing.
    pub boot: Boot,
    /// The serial number of the connection.
    pub serial: u64,
    /// The Subscription Identifier of the shared subscription.
    pub identifier: Option<NonZeroU32>,
}

/// Receives effects. Raft's thread calls it in log order, and the peers' threads call it with QoS 0 messages. So every method must return
/// at once and never wait.
pub trait Sink: Send + Sync + 'static {
    /// Performs the effects of the entry at `index`. Called only if there are any. Effects on connections that have ended are skipped.
    fn perform(&self, index: LogIndex, deliveries: Vec<ConnectionEffect>);
    /// Closes every connection that was opened before this call. Their proposed commands may still be applied.
    fn close_all(&self, why: CloseAllReason);
    /// The client of this connection has connected to another node: reads everything that it has sent here. Resolves when all of it is
    /// proposed, or the connection has ended.
    fn finish_connection(&self, connection: u64) -> BoxFuture<'static, ()> {
        let _no_clients = connection;
        Box::pin(std::future::ready(()))
    }
    /// Whether the client keeps sending on this connection although it has connected to another node.
    fn keeps_sending(&self, connection: u64) -> bool {
        let _no_clients = connection;
        false
    }

    /// Delivers QoS 0 messages from a peer. Match them with [`Replica::routes`](crate::Replica::routes) and send them to connections of
    /// this node only. For shared subscriptions, send them to the consumers that the peer has chosen.
    fn qos0(&self, messages: Vec<QoS0Messages>);
}

/// A sink that discards all effects, for tests without clients.
#[cfg(test)]
pub(crate) struct NoClients;

#[cfg(test)]
impl Sink for NoClients {
    fn perform(&self, _: LogIndex, _: Vec<ConnectionEffect>) {}
    fn close_all(&self, _: CloseAllReason) {}
    fn qos0(&self, _: Vec<QoS0Messages>) {}
}
