//! The state of the model check: the log entries that not all nodes have applied, the nodes, the clients, and the remaining fault budget.

use std::sync::Arc;

use quartet_broker::Mutant;
use quartet_broker::{
    Acknowledge, Boot, ClusterCommand, CommandNumber, Connect, ConnectionCommand, ConnectionId, Disconnect,
    Effect, Effects, FilterRequest, LogIndex, NodeId, NodeUp, Origin, Principal, QueueItem, SessionSlot,
    Settings, Subscribe, Timestamp,
};
use quartet_packet::{PacketId, QoS, SubscriptionOptions, TopicFilter, Utf8String, Version};

use crate::log::fresh_broker;
use crate::model::HandshakeModel;
use crate::model::applied::FixedBroker;
use crate::model::client::{ModelPublisher, ModelSubscriber};
use crate::model::node::{ConnectionStage, ModelConnection, ModelNode};

/// Limits on the messages and faults along any one path of the model check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Bounds {
    /// The number of messages that the publisher sends, at most 15.
    pub messages: u8,
    /// The maximum number of messages that the publisher has in flight. It uses the packet identifiers `1..=window`.
    pub window: u8,
    /// The QoS of the messages. The subscriber is granted QoS 2.
    pub qos: QoS,
    /// How often the publisher may drop its connection.
    pub publisher_cuts: u8,
    /// How often the subscriber may drop its connection.
    pub subscriber_cuts: u8,
    /// The maximum number of node restarts.
    pub restarts: u8,
    /// How often a running node may be declared down.
    pub downs: u8,
    /// The maximum number of snapshots that nodes install.
    pub snapshots: u8,
    /// Whether the publisher may send packets after CONNECT without waiting for CONNACK.
    pub eager: bool,
    /// How often the publisher disconnects and reconnects at once.
    pub returns: u8,
    /// How often a planted bug may let a repeated or out-of-order command into the log. Without this bound, the search would not end.
    pub repeats: u8,
}

/// How many faults of each kind may still happen on this path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FaultsLeft {
    pub(crate) publisher_cuts: u8,
    pub(crate) subscriber_cuts: u8,
    pub(crate) restarts: u8,
    pub(crate) downs: u8,
    pub(crate) snapshots: u8,
    pub(crate) repeats: u8,
    pub(crate) returns: u8,
}

/// The single command in a log entry of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::large_enum_variant, reason = "a state has few entries")]
pub(crate) enum EntryCommand {
    Numbered { origin: Origin, number: u64, command: Arc<ConnectionCommand> },
    Plain(ClusterCommand),
}

/// An entry that some node has not applied, with the state and the effects after it. Both are the same on every node.
#[derive(Clone, Debug)]
pub(crate) struct ModelEntry {
    pub(crate) item: EntryCommand,
    pub(crate) after: Arc<FixedBroker>,
    pub(crate) effects: Arc<[Effect]>,
}

impl PartialEq for ModelEntry {
    fn eq(&self, other: &Self) -> bool {
        self.item == other.item
    }
}

impl Eq for ModelEntry {}

impl core::hash::Hash for ModelEntry {
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        self.item.hash(state);
    }
}

/// A command that a node has proposed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ProposedCommand {
    pub(crate) origin: Origin,
    pub(crate) number: u64,
    pub(crate) command: Arc<ConnectionCommand>,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    /// The broker state after the last log entry that all nodes have applied.
    pub(crate) base: Arc<FixedBroker>,
    /// The log entries after `base`, which at least one node has yet to apply.
    pub(crate) entries: Vec<ModelEntry>,
    pub(crate) nodes: [ModelNode; 2],
    /// All proposals that may still change something.
    pub(crate) proposed: Vec<ProposedCommand>,
    /// The number of the message stored under each message handle: handle n is at index n - 1.
    pub(crate) stored: Vec<u8>,
    pub(crate) publisher: ModelPublisher,
    pub(crate) subscriber: ModelSubscriber,
    pub(crate) left: FaultsLeft,
    /// The core's invariants held after every entry.
    pub(crate) sound: bool,
    /// Whether the publisher's DISCONNECT reached the log only after its next CONNECT, which is a violation.
    pub(crate) overtaken: bool,
    /// Whether the publisher has ever vanished without the node seeing a close. The CONNECT of that connection may take over the session at
    /// any later time, even from a connection that has sent DISCONNECT.
    pub(crate) lost_without_close: bool,
}

pub(crate) const PUBLISHER: &str = "publisher";
pub(crate) const SUBSCRIBER: &str = "subscriber";

/// The slot of the subscriber's session. It is 0, because that session is created first.
const SUBSCRIBERS_SLOT: SessionSlot = SessionSlot(0);

impl ModelState {
    /// The initial state: both nodes are up, the subscriber is subscribed and connected to the second node, and the publisher has never
    /// connected.
    pub(crate) fn first(bounds: Bounds, planted: Option<Mutant>) -> Self {
        let settings = Settings { maximum_inflight: 2, ..Settings::of_new_clusters() };
        let mut base = fresh_broker(&settings);
        // With a planted bug, make the broker treat all payloads as equal. Otherwise it would recognise a new message by its content, which
        // would mask the bug.
        if let Some(planted) = planted {
            base.set_mutants(base.mutants().with(planted).with(Mutant::AlikeContents));
        }
        let origin = |node| Origin { node: NodeId(node), boot: Boot(1) };
        let home = ConnectionId { node: NodeId(2), boot: Boot(1), serial: 1 };
        let mut effects = Effects::all();
        for node in [1, 2] {
            base.begin_entry(LogIndex(base.index().0 + 1), Timestamp(0));
            base.apply(ClusterCommand::NodeUp(NodeUp { origin: origin(node) }), &mut effects);
            base.end_entry(&mut effects);
        }
        let subscription = Subscribe {
            connection: home,
            session: SUBSCRIBERS_SLOT,
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![FilterRequest::Admit(
                TopicFilter::from_utf8(text("t")).expect("t is a filter"),
                SubscriptionOptions::new(QoS::ExactlyOnce),
            )],
        };
        let commands = [
            ConnectionCommand::Connect(connect(home, base.index(), SUBSCRIBER)),
            ConnectionCommand::Subscribe(subscription),
        ];
        for (number, command) in (1..).zip(commands) {
            base.begin_entry(LogIndex(base.index().0 + 1), Timestamp(0));
            base.admit(home.origin(), CommandNumber(number));
            base.apply(command, &mut effects);
            base.end_entry(&mut effects);
        }
        let mut nodes = [ModelNode::new(1, 0), ModelNode::new(2, 2)];
        nodes[1].serials = 1;
        nodes[1].connections.push(ModelConnection {
            stage: ConnectionStage::Open(SUBSCRIBERS_SLOT),
            ..ModelConnection::new(1, false, LogIndex(0))
        });
        Self {
            base: FixedBroker::new(base),
            entries: Vec::new(),
            nodes,
            proposed: Vec::new(),
            stored: Vec::new(),
            publisher: ModelPublisher::default(),
            subscriber: ModelSubscriber::connected_to(1, 1),
            left: FaultsLeft {
                publisher_cuts: bounds.publisher_cuts,
                subscriber_cuts: bounds.subscriber_cuts,
                restarts: bounds.restarts,
                downs: bounds.downs,
                snapshots: bounds.snapshots,
                repeats: bounds.repeats,
                returns: bounds.returns,
            },
            sound: true,
            overtaken: false,
            lost_without_close: false,
        }
    }

    /// The state after the last entry.
    pub(crate) fn tip(&self) -> &Arc<FixedBroker> {
        self.entries.last().map_or(&self.base, |entry| &entry.after)
    }

    /// The state that a node has applied.
    pub(crate) fn broker_of(&self, node: usize) -> &Arc<FixedBroker> {
        match self.nodes[node].applied.checked_sub(1) {
            Some(last) => &self.entries[last].after,
            None => &self.base,
        }
    }

    /// Whether a QoS 2 message reached the subscriber's application twice.
    pub(crate) fn is_doubled(&self, model: &HandshakeModel) -> bool {
        let delivered = &self.subscriber.delivered;
        model.bounds.qos == QoS::ExactlyOnce
            && (1..delivered.len()).any(|at| delivered[..at].contains(&delivered[at]))
    }

    /// Whether first deliveries come in the order of publishing.
    pub(crate) fn is_ordered(&self) -> bool {
        let mut newest = 0;
        for (at, message) in self.subscriber.delivered.iter().enumerate() {
            let new = !self.subscriber.delivered[..at].contains(message);
            if new && *message < newest {
                return false;
            }
            newest = newest.max(*message);
        }
        true
    }

    /// Whether an acknowledged message is lost: it is not delivered, the subscriber's session does not hold it, and no proposal can still
    /// bring it.
    pub(crate) fn is_lost(&self, model: &HandshakeModel) -> bool {
        let missing = |message: &u8| {
            self.publisher.has_acknowledged(*message) && !self.subscriber.delivered.contains(message)
        };
        let missing: Vec<u8> = (1..=model.bounds.messages).filter(missing).collect();
        if missing.is_empty() {
            return false;
        }
        let frozen = self.tip().freeze();
        let Some(session) = frozen.sessions().find(|session| session.client_id == SUBSCRIBER) else {
            return true;
        };
        let inflight = session.inflight.iter().filter_map(|(_, message)| message.step.delivery());
        let queued = session.queue.iter().map(|(_, item)| match item {
            QueueItem::Message(delivery) => delivery,
        });
        let owed: Vec<u8> =
            inflight.chain(queued).filter_map(|delivery| self.message(delivery.handle)).collect();
        missing.iter().any(|message| !owed.contains(message) && !self.may_still_come(*message))
    }

    fn may_still_come(&self, message: u8) -> bool {
        let owner = self.tip().inspect().session(PUBLISHER).and_then(|session| session.connection);
        self.proposed.iter().any(|proposed| match &*proposed.command {
            ConnectionCommand::Publish(publish) => {
                publish.message.payload.first() == Some(&message)
                    && Some(publish.connection) == owner
                    && self.tip().cursor(proposed.origin).is_some_and(|cursor| cursor.0 < proposed.number)
            }
            _ => false,
        })
    }

    /// Whether all messages are published and delivered.
    pub(crate) fn is_finished(&self, model: &HandshakeModel) -> bool {
        let all = model.bounds.messages;
        self.publisher.is_done(&model.bounds)
            && (1..=all).all(|message| self.subscriber.delivered.contains(&message))
    }

    /// Whether the model is deadlocked: messages are outstanding, but no action other than a fault can make progress.
    pub(crate) fn is_stuck(&self, model: &HandshakeModel) -> bool {
        if self.is_finished(model) {
            return false;
        }
        let mut steps = Vec::new();
        self.steps(model, &mut steps);
        steps.into_iter().all(|step| self.after(model, step).is_none())
    }

    /// Returns the number of the message that is stored under `handle`.
    pub(crate) fn message(&self, handle: quartet_broker::MessageHandle) -> Option<u8> {
        let at = usize::try_from(handle.0).ok()?.checked_sub(1)?;
        self.stored.get(at).copied()
    }
}

/// Builds the CONNECT command for a persistent session that never expires.
pub(crate) fn connect(connection: ConnectionId, read_at: LogIndex, client: &str) -> Connect {
    Connect {
        connection,
        read_at,
        client_id: text(client),
        principal: Principal(Utf8String::default()),
        version: Version::V5,
        clean_start: false,
        session_expiry: u32::MAX,
        receive_maximum: 2,
        will: None,
        address: None,
        maximum_packet_size: None,
        login: Default::default(),
        grants: Default::default(),
        certificate: None,
    }
}

/// Builds the Disconnect command for a connection that was lost without a DISCONNECT packet.
pub(crate) fn disconnect(connection: ConnectionId, session: SessionSlot) -> ConnectionCommand {
    ConnectionCommand::Disconnect(Disconnect {
        connection,
        session,
        session_expiry: None,
        will_due: false,
        reason: None,
        by_client: false,
    })
}

/// Builds the command for a client's DISCONNECT packet. It sets `session_expiry`, by which the model distinguishes it from a lost
/// connection.
pub(crate) fn normal_disconnect(connection: ConnectionId, session: SessionSlot) -> ConnectionCommand {
    ConnectionCommand::Disconnect(Disconnect {
        connection,
        session,
        session_expiry: Some(u32::MAX),
        will_due: false,
        reason: None,
        by_client: false,
    })
}

/// Builds the command that carries a connection's acknowledgements.
pub(crate) fn acknowledge(
    connection: ConnectionId,
    session: SessionSlot,
    acks: Vec<quartet_broker::Ack>,
) -> ConnectionCommand {
    ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None })
}

pub(crate) fn text(text: &str) -> Utf8String {
    Utf8String::try_from(text).expect("the model's names are strings of MQTT")
}
