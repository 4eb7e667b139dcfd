//! [`Receivers`]: where a QoS 0 message goes, by this node's copy of the subscriptions.

use quartet_broker::{ConnectionId, Message, NodeId, Origin, Routes, SessionSlot};
use quartet_replica::ChosenConsumer;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Receivers {
    /// The local subscribers: each connection's serial number, with its subscription identifiers.
    pub(super) here: Vec<(u64, Vec<u32>)>,
    /// Other nodes, with the chosen consumers of shared subscriptions there. There are few, so a list is faster than a map.
    pub(super) nodes: Vec<(NodeId, Vec<ChosenConsumer>)>,
    /// Whether a consumer of a shared subscription is among them. The next message to the same topic then has other receivers.
    pub(super) has_consumer: bool,
}

impl Receivers {
    pub(super) fn clear(&mut self) {
        self.here.clear();
        self.nodes.clear();
        self.has_consumer = false;
    }

    /// Adds the subscribers of a message, apart from shared subscriptions: the local connections, and the other nodes that have any.
    pub(super) fn add_subscribers(
        &mut self,
        routes: &Routes,
        own: Origin,
        publisher: SessionSlot,
        message: &Message,
    ) {
        routes.route(&message.topic, Some(publisher), |_, merged, connection| {
            if connection.node != own.node {
                self.get_or_insert_node(connection.node);
            } else if connection.boot == own.boot {
                self.here.push((connection.serial, merged.subscription_identifiers));
            }
        });
    }

    /// Adds the chosen consumer of each shared subscription.
    pub(super) fn choose_consumers(
        &mut self,
        routes: &Routes,
        own: Origin,
        message: &Message,
        may_receive: impl Fn(ConnectionId) -> bool,
    ) {
        routes.share(message, may_receive, |ConnectionId { node, boot, serial }, identifier| {
            let consumer = ChosenConsumer { boot, serial, identifier };
            self.has_consumer = true;
            if node == own.node {
                self.add_local_consumer(own, consumer);
            } else {
                self.get_or_insert_node(node).push(consumer);
            }
        });
    }

    pub(super) fn add_local_consumer(&mut self, own: Origin, consumer: ChosenConsumer) {
        if consumer.boot == own.boot {
            self.here.push((consumer.serial, consumer.identifier.iter().map(|id| id.get()).collect()));
        }
    }

    /// The chosen consumers on `node`. This adds the node to those that get the message.
    fn get_or_insert_node(&mut self, node: NodeId) -> &mut Vec<ChosenConsumer> {
        let index = match self.nodes.iter().position(|(found, _)| *found == node) {
            Some(index) => index,
            None => {
                self.nodes.push((node, Vec::new()));
                self.nodes.len() - 1
            }
        };
        &mut self.nodes[index].1
    }
}
