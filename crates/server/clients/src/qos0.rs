//! Routes QoS 0 messages without the Raft log: each is matched against this node's copy of the subscriptions, and sent once to each node
//! that has a subscriber.
//!
//! For a shared subscription the publisher's node takes turns among the connected consumers that may receive the message, and tells the
//! node of the chosen one.
//!
//! Delivery is not guaranteed: a full mailbox or a full queue to a peer drops the message and counts it.
//!
//! A message goes through the Raft log instead if it must be queued for an offline session (`settings.queue_qos0_messages`), or must follow
//! messages that are queued there. This keeps a publisher's messages in order across both paths. With that setting, one offline session
//! with the filter `#` sends all QoS 0 traffic of the cluster through the log. Messages for a session are lost between the death of its
//! connection and the moment this node applies the disconnect.

mod members;

use std::cell::RefCell;
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use quartet_broker::{
    ConnectionId, Message, MessageHandle, NodeId, Origin, Routes, ServerPacket, SessionSlot,
};
use quartet_packet::{QoS, sparkplug};
use quartet_replica::{ChosenConsumer, QoS0Message, QoS0Publisher, Replica, SentQoS0};
use tokio::sync::watch;

use crate::mailbox::{Mailbox, MailboxItem};
use crate::mailboxes::Mailboxes;
use members::MemberRights;
use quartet_edge::limits::memory::MemoryMark;
use quartet_metrics::{MessageDropped, Metrics};

/// Sends QoS 0 messages to the connections of this node, and to other nodes.
#[derive(Debug)]
pub struct Qos0Router {
    mailboxes: Arc<Mailboxes>,
    memory: Arc<MemoryMark>,
    metrics: Arc<Metrics>,
    /// The replica and its routing table, set once the replica has started. No client is connected before then.
    running: OnceLock<RunningReplica>,
}

struct RunningReplica {
    replica: Replica,
    routes: Arc<RwLock<Routes>>,
    origin: watch::Receiver<Option<Origin>>,
    members: MemberRights,
}

impl std::fmt::Debug for RunningReplica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunningReplica").finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Receivers {
    /// The local subscribers: each connection's serial number, with its subscription identifiers.
    here: Vec<(u64, Vec<u32>)>,
    /// Other nodes, with the chosen consumers of shared subscriptions there. There are few, so a list is faster than a map.
    nodes: Vec<(NodeId, Vec<ChosenConsumer>)>,
}

impl Receivers {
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

impl Qos0Router {
    /// A router that delivers nothing until [`start`](Self::start).
    pub fn new(mailboxes: Arc<Mailboxes>, memory: Arc<MemoryMark>, metrics: Arc<Metrics>) -> Self {
        mailboxes.set_memory_budget(&memory);
        Self { mailboxes, memory, metrics, running: OnceLock::new() }
    }

    /// Connects the router to the running replica.
    pub fn start(&self, replica: &Replica) {
        self.running.get_or_init(|| RunningReplica {
            replica: replica.clone(),
            routes: replica.routes(),
            origin: replica.origin(),
            members: MemberRights::new(replica.access()),
        });
    }

    /// Routes a QoS 0 message from the local connection that has `serial` and `mailbox`. Gives the message back if it must go through the
    /// Raft log instead.
    pub(crate) fn route_unless_log_needed(
        &self,
        session: SessionSlot,
        serial: u64,
        mailbox: &Mailbox,
        has_will: bool,
        sent: &mut SentQoS0,
        message: Message,
    ) -> Option<Message> {
        // Drop the message under severe memory pressure, unless it may be a Sparkplug birth: later data would then be decoded with outdated
        // metric names.
        if self.memory.is_far_above() && !sparkplug::may_be_birth(&message.topic) {
            self.metrics.dropped(MessageDropped::Memory);
            return None;
        }
        let RunningReplica { replica, routes, origin, members } = self.running.get()?;
        let own = (*origin.borrow())?;
        let routed_at = replica.applied();
        let mut has_learned = false;
        let receivers = loop {
            let routes = routes.read();
            // The connection may have lost its session without knowing it yet. In that case use the Raft log, which rejects messages from a
            // former owner.
            let is_owner =
                routes.owner(session).is_some_and(|owner| owner.serial == serial && owner.origin() == own);
            if !is_owner || routes.needs_log(&message.topic, Some(session)) {
                return Some(message);
            }
            let mut receivers = find_non_shared_subscribers(&routes, own, session, &message);
            let unknown = RefCell::new(Vec::new());
            let may_receive = |member| {
                members.may_receive(member, &message.topic).unwrap_or_else(|| {
                    unknown.borrow_mut().push(member);
                    false
                })
            };
            choose_shared_consumers(&routes, own, &message, may_receive, &mut receivers);
            if unknown.borrow().is_empty() || has_learned {
                break receivers;
            }
            // The rights of some consumers are not known here yet. Read them from the state, and choose once more.
            drop(routes);
            members.learn(unknown.take(), replica);
            has_learned = true;
        };
        // `after` is the log entry of the publisher's CONNECT (which may have published a will) or of a later command. Peers hold this
        // message back until they have applied that entry.
        let publisher = QoS0Publisher {
            serial,
            after: self.mailboxes.wait_for_last_entry_delivery(mailbox),
            has_will,
            routed_at,
        };
        for (node, chosen) in receivers.nodes {
            replica.send_qos0(node, &message, &chosen, publisher, sent);
        }
        self.deliver_locally(receivers.here, message);
        None
    }

    /// Delivers a message from another node to the connections of this one.
    pub(crate) fn deliver_from_peer(&self, received: QoS0Message) {
        let QoS0Message { message, chosen, routed_at } = received;
        if self.memory.is_far_above() {
            self.metrics.dropped(MessageDropped::Memory);
            return;
        }
        let Some(RunningReplica { replica, routes, origin, .. }) = self.running.get() else { return };
        let Some(own) = *origin.borrow() else { return };
        let mut here = Vec::new();
        let routes = routes.read();
        let was_elsewhere = replica.test_for_departures_after(routed_at);
        routes.route(&message.topic, None, |session, merged, connection| {
            if connection.origin() == own && !was_elsewhere(session) {
                here.push((connection.serial, merged.subscription_identifiers));
            }
        });
        drop(was_elsewhere);
        drop(routes);
        for consumer in chosen {
            if consumer.boot == own.boot {
                here.push((consumer.serial, consumer.identifier.iter().map(|id| id.get()).collect()));
            }
        }
        self.deliver_locally(here, message);
    }

    fn deliver_locally(&self, here: Vec<(u64, Vec<u32>)>, message: Message) {
        if here.is_empty() {
            return;
        }
        let message = Arc::new(message);
        let items = here.into_iter().map(|(serial, subscription_identifiers)| {
            let packet = ServerPacket::Publish {
                size: message.size(),
                label: quartet_broker::Label::None,
                handle: MessageHandle(0),
                packet_id: None,
                qos: QoS::AtMostOnce,
                dup: false,
                retain: false,
                message_expiry: message.message_expiry,
                subscription_identifiers,
                is_replayed: false,
            };
            (serial, MailboxItem::Packet { packet, message: Some(Arc::clone(&message)) })
        });
        self.mailboxes.send(items);
    }
}

/// Finds the subscribers of a message, apart from shared subscriptions: the local connections, and the other nodes that have any.
fn find_non_shared_subscribers(
    routes: &Routes,
    own: Origin,
    publisher: SessionSlot,
    message: &Message,
) -> Receivers {
    let mut receivers = Receivers::default();
    routes.route(&message.topic, Some(publisher), |_, merged, connection: ConnectionId| {
        if connection.node != own.node {
            receivers.get_or_insert_node(connection.node);
        } else if connection.boot == own.boot {
            receivers.here.push((connection.serial, merged.subscription_identifiers));
        }
    });
    receivers
}

/// Adds the chosen consumer of each shared subscription.
fn choose_shared_consumers(
    routes: &Routes,
    own: Origin,
    message: &Message,
    may_receive: impl Fn(ConnectionId) -> bool,
    receivers: &mut Receivers,
) {
    routes.share(message, may_receive, |connection, identifier| {
        if connection.node != own.node {
            let ConnectionId { node, boot, serial } = connection;
            receivers.get_or_insert_node(node).push(ChosenConsumer { boot, serial, identifier });
        } else if connection.boot == own.boot {
            let identifiers = identifier.iter().map(|id| id.get()).collect();
            receivers.here.push((connection.serial, identifiers));
        }
    });
}
