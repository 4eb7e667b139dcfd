//! Effects: what a node must do outside the state after a command was applied.
//!
//! Each node performs the effects for its local connections. All nodes update their message store and their routing table, a copy of the
//! subscriptions that is used outside `apply`. Effects are performed in order: a message's `Store` comes before its first `Send`, and its
//! `Release` after its last `Send`.

pub(crate) mod effects;

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS, ReasonCode, Topic, TopicFilter, Utf8String};

use crate::values::backlog::BacklogId;
use crate::values::calendar::Calendar;
use crate::values::connection_id::{ConnectionId, Origin};
use crate::values::delivery::{Delivery, LinkDelivery};
use crate::values::habits::Habits;
use crate::values::limit::Limit;
use crate::values::mark::Label;
use crate::values::message::id::Era;
use crate::values::message::{Message, MessageHandle};
use crate::values::principal::Revocation;
use crate::values::publish::{KeyRefusal, Publish, PublishOutcome, Relayed, RetryOutcome, SavedOutcome};
use crate::values::receiver::{Receiver, SessionSlot};
use crate::values::subscription::Subscription;
use crate::values::timestamp::LogIndex;
use crate::values::undelivered::Undelivered;
use crate::values::waiting::Credit;

/// An action that a node must perform outside the replicated state after applying a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Write a packet to a connection. Only the node that holds the connection does so.
    Send {
        /// The connection to write to.
        to: ConnectionId,
        /// The packet to write.
        packet: ServerPacket,
    },
    /// Close a connection that no longer owns a session. Only the node that holds the connection does so.
    Close {
        /// The connection to close.
        connection: ConnectionId,
        /// The reason, which the node turns into a CONNACK, a DISCONNECT or a plain close.
        reason: CloseReason,
    },
    /// Every node adds the message to its message store under `handle`.
    Store {
        /// The message's handle.
        handle: MessageHandle,
        /// The message's content.
        message: Message,
    },
    /// Every node may free the message, because the state no longer refers to it.
    Release {
        /// The message's handle.
        handle: MessageHandle,
    },
    /// Every node copies a message to the separate store for on-disk queues, so that such a queue can refer to it.
    Copy {
        /// The handle of the existing message.
        from: MessageHandle,
        /// The handle of the new copy.
        to: MessageHandle,
    },
    /// Every node appends an item to a backlog (the on-disk part of a queue). The item's message is already stored.
    Spill {
        /// The on-disk queue to append to.
        backlog: BacklogId,
        /// The item's position in the on-disk queue, which is higher than all earlier positions.
        position: u64,
        /// The queue item to store.
        delivery: Delivery,
    },
    /// Every node updates its routing table, the copy of the subscriptions that serves QoS 0 matching and inspection.
    Route(RouteChange),
    /// The cluster has declared this incarnation of a node down. If the node is still running, it closes that incarnation's client
    /// connections and rejoins with a new incarnation number.
    BootEnded(Origin),
    /// Confirms that an operator's `EndSession` command has ended a session. The proposing node cannot read that from the state, because
    /// the client may already have started a new session.
    EndedByOperator {
        /// The client id of the ended session.
        client_id: Utf8String,
        /// The log index of the session's last CONNECT, which distinguishes it from other sessions with the same client id.
        last_connect: LogIndex,
    },
    /// Every node logs that a due delayed message was not published, because its publisher is no longer allowed to publish it.
    DelayedDenied {
        /// The client that published the delayed message.
        client_id: Utf8String,
        /// The topic to which the message would have been published.
        topic: Topic,
    },
    /// Every node logs that messages for a receiver were dropped.
    Undelivered {
        /// The receiver that lost the messages.
        receiver: Receiver,
        /// Why the messages were not delivered.
        reason: Undelivered,
        /// The number of dropped messages.
        count: u64,
    },
}

pub(crate) fn send(to: ConnectionId, packet: ServerPacket) -> Effect {
    Effect::Send { to, packet }
}

/// A packet for a client, not yet encoded for the client's MQTT version. Variants marked "Internal" are not MQTT packets: they only inform
/// the task that serves the connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ServerPacket {
    /// Answer to a CONNECT that was accepted.
    ConnAck {
        /// The session's index in the session table, which the connection must include in its later commands.
        session: SessionSlot,
        /// Session Present ([MQTT-3.2.2-2], [MQTT-3.2.2-3]).
        session_present: bool,
        /// The Session Expiry Interval in force, in seconds; may be less than the client asked for.
        session_expiry: u32,
        /// The identifiers of the client's QoS 2 publishes that still await PUBREL, ascending. They count towards our Receive Maximum.
        unreleased: Vec<PacketId>,
        /// How many PUBRELs are resent right after this CONNACK, for QoS 2 messages that the client received on earlier connections.
        releases: u32,
        /// Whether the number of QoS 2 messages in flight adapts to the client's speed, as it always does from cluster version 9 on.
        /// The connection must then measure and report how many the client can handle.
        follows_reader: bool,
        /// What the session has learnt about its client.
        habits: Habits,
        /// The cluster's current prefix for message ids, which changes with each restore. `None` if messages get no ids.
        era: Option<Era>,
    },
    /// A PUBLISH. The node reads the topic, properties and payload from its message store.
    Publish {
        /// The handle of the message in the message store.
        handle: MessageHandle,
        /// The packet identifier. `None` at QoS 0.
        packet_id: Option<PacketId>,
        /// Delivery QoS: min(published, granted).
        qos: QoS,
        /// True when this identifier may have been sent before ([MQTT-3.3.1-1]).
        dup: bool,
        /// The RETAIN flag to send to this subscriber.
        retain: bool,
        /// Seconds that remain of the Message Expiry Interval ([MQTT-3.3.2-6]).
        message_expiry: Option<u32>,
        /// Identifiers of the subscriptions that this copy is for ([MQTT-3.3.4-3]).
        subscription_identifiers: Vec<u32>,
        /// The message's position if it comes from a stream, or its attempt number if it comes from a work queue.
        label: Label,
        /// The size of topic, properties and payload, in bytes. The node reserves this much memory before it loads the message.
        size: u32,
        /// Whether this is a QoS 0 message that is not live: it comes from the queue or from a replay.
        is_replayed: bool,
    },
    /// Answer to a QoS 1 PUBLISH. Before cluster version 9, [`QuotaExceeded`](ReasonCode::QuotaExceeded) for an MQTT 3.x client means that
    /// the message was accepted although a queue with the rule `refuse` is full.
    PubAck(PacketId, ReasonCode),
    /// Answer to a QoS 2 PUBLISH, with the reason codes of `PubAck`.
    PubRec(PacketId, ReasonCode),
    /// Answer to the client's PUBREC, sent once the PUBREC is committed.
    PubRel(PacketId, ReasonCode),
    /// An unsolicited PUBREL, sent after a restore or a failover to a standby site. The client may still hold this packet identifier from
    /// the old cluster, and would drop a new QoS 2 message with it as a duplicate.
    FreeId(PacketId),
    /// Answer to the client's PUBREL.
    PubComp(PacketId, ReasonCode),
    /// Answer to SUBSCRIBE: one reason code per filter, in order.
    SubAck(PacketId, Vec<ReasonCode>),
    /// Answer to UNSUBSCRIBE: one reason code per filter, in order.
    UnsubAck(PacketId, Vec<ReasonCode>),
    /// Internal: tells the publisher's connection that its QoS 0 PUBLISH has passed through the Raft log. Its later QoS 0 messages may
    /// bypass the log again, because they can no longer overtake that one.
    Routed,
    /// Internal: marks the end of a batch of retained or queued QoS 0 messages. After writing the batch, the connection requests the next
    /// batch with [`AckKind::Replayed`](crate::values::ack::AckKind::Replayed).
    Replaying,
    /// Internal: whether a new subscription has still to get retained messages. Live QoS 0 messages wait in the client's node meanwhile.
    /// Either value may be repeated.
    AwaitsRetained(bool),
    /// Internal: the send window is [closed](crate::values::ack::AckKind::CloseWindow), and the last delivery of the kind that it holds back
    /// is complete.
    WindowEmpty,
    /// Internal: there is no room for this PUBLISH, or for an earlier one. The connection sends no answer, and keeps the command until it
    /// gets [`Room`](Self::Room).
    Held(Box<Publish>),
    /// Internal: it is the connection's turn to propose waiting messages.
    Room(Credit),
    /// Internal: like [`Held`](Self::Held), before cluster version 9 and for MQTT 3.x alone. No `Room` follows, so the connection has to try.
    Deferred {
        /// The command to propose again.
        publish: Box<Publish>,
        /// True if this message itself hit a full queue. False if it only waits so that it does not overtake the client's earlier message.
        is_first: bool,
    },
    /// Internal: reports a problem with a message's idempotency key, to explain the PUBACK or PUBREC that follows.
    KeyNote(KeyRefusal),
    /// Internal: a message for the task that runs a link (a bridge), which forwards it to the external system.
    Linked(LinkDelivery),
    /// Internal: tells the requester the result of a publish request with an idempotency key ([`PublishOnce`](crate::PublishOnce)), such as
    /// one over HTTP.
    Published(PublishOutcome),
    /// Internal: tells the requester the result of each handled message of a [`PublishBatch`](crate::PublishBatch). The number echoes the
    /// command's, so that a late answer to an earlier batch can be ignored.
    BatchPublished(u32, Vec<PublishOutcome>),
    /// Internal: tells the requester the result of republishing each message that was recovered from a lost site
    /// ([`PublishSaved`](crate::PublishSaved)).
    SavedPublished(Vec<SavedOutcome>),
    /// Internal: tells the requester what has become of each dead letter that [`RetryLetters`](crate::RetryLetters) has handled.
    Retried(Vec<RetryOutcome>),
    /// Internal: tells a bridge how much of its request to publish or dead-letter messages ([`Relay`](crate::Relay)) was applied.
    Relayed(Relayed),
}

impl ServerPacket {
    /// Whether the packet tells its client that subscriptions lead to this connection from now on.
    #[must_use]
    pub fn opens_route(&self) -> bool {
        matches!(self, Self::SubAck(..) | Self::ConnAck { session_present: true, .. })
    }

    /// The message that the packet carries, if any.
    #[must_use]
    pub fn handle(&self) -> Option<MessageHandle> {
        if let Self::Publish { handle, .. } | Self::Linked(LinkDelivery { handle, .. }) = self {
            Some(*handle)
        } else {
            None
        }
    }
}

/// Why the broker closes a connection. The hexadecimal numbers are MQTT 5.0 reason codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CloseReason {
    /// Another connection uses this client id now: 0x8E.
    SessionTakenOver,
    /// An operator has ended the client's session: 0x98.
    AdministrativeAction,
    /// A newer CONNECT with the same client id overtook this connection's CONNECT. The connection is closed without a reason code, and a
    /// client that is still alive will retry.
    Superseded,
    /// The session belongs to another user: 0x87.
    NotAuthorized,
    /// The ACL does not allow the will's topic: 0x87.
    WillNotAuthorized,
    /// The client's access is denied or revoked, for example by a ban or because its user was disabled.
    Revoked(Revocation),
    /// A cluster-wide limit has been reached: 0x97.
    QuotaExceeded(Limit),
    /// The client takes jobs from a work queue, has reached its limit of unacknowledged jobs, and has let them all time out: 0x83.
    JobsUnanswered,
    /// An MQTT 3.x client has published a message that is too large for this limit even if nothing else is stored.
    NeverFits(Limit),
    /// The client's session ends with its connection, and its queue has kept publishers waiting at this limit: 0x97.
    BlocksPublishers(Limit),
    /// The client keeps losing its connection, and its wills go to a queue that is above this limit. It may connect after a pause.
    WillsPileUp(Limit),
    /// A command of this connection made `apply` panic and was skipped: 0x83.
    Poisoned,
    /// The client broke a rule that only the replicated state can check, such as a PUBACK for a QoS 2 message: 0x82.
    ProtocolError,
}

/// A change to each node's routing table: a copy of the subscriptions with which QoS 0 messages are routed without the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RouteChange {
    /// A session subscribed, or replaced its options for this filter.
    Subscribed {
        /// The session that subscribed.
        session: SessionSlot,
        /// The subscription's topic filter.
        filter: TopicFilter,
        /// The subscription's options and identifier.
        subscription: Subscription,
    },
    /// A subscription was removed.
    Unsubscribed {
        /// The session that had the subscription.
        session: SessionSlot,
        /// The topic filter of the removed subscription.
        filter: TopicFilter,
    },
    /// A client has connected to this session, so messages for it now go to that connection.
    Attached {
        /// The session that is now online.
        session: SessionSlot,
        /// The connection that now owns the session.
        connection: ConnectionId,
        /// Whether the session's queue holds QoS 0 messages. If so, new QoS 0 messages must go through the log to keep their order.
        holds_qos0: bool,
        /// The client's Maximum Packet Size in bytes. `None` if it has no limit.
        maximum_packet_size: Option<u32>,
    },
    /// The client's token denies some of the session's shared subscriptions, so routing must not choose it as their member until it
    /// disconnects.
    NotGranted {
        /// The client's session.
        session: SessionSlot,
        /// The filters of the denied shared subscriptions.
        shares: Box<[TopicFilter]>,
    },
    /// A session has lost its connection.
    Detached {
        /// The session that is now offline.
        session: SessionSlot,
    },
    /// A session's queue has no QoS 0 messages left, so new ones may bypass the Raft log without overtaking any. Apply this change only
    /// after handing this log entry's packets to their connections, or a new message could still overtake those.
    Drained {
        /// The session whose queue was drained.
        session: SessionSlot,
    },
    /// A link (a bridge to another system) was added or removed. QoS 0 messages that match its filters must go through the Raft log.
    Link {
        /// The internal session that holds the bridge's subscriptions.
        session: SessionSlot,
        /// True if the bridge was added, false if it was removed.
        exists: bool,
    },
    /// The new value of the setting `queue_qos0_messages`: whether QoS 0 messages are queued for offline sessions.
    QueuesQos0(bool),
    /// The new value of the setting `sparkplug_aware`: whether the broker retains copies of Sparkplug birth messages.
    SparkplugAware(bool),
    /// The new value of the setting `copy_for_each_identifier`: whether overlapping subscriptions get one PUBLISH per Subscription
    /// Identifier.
    CopyForEachIdentifier(bool),
    /// The new value of the setting `control_characters_in_properties`: whether the strings in a message's properties may contain them.
    ControlCharactersInProperties(bool),
}

impl Calendar {
    /// Converts the time of an outgoing stream or bridge message from the log's monotonic clock to the wall-clock date that its receiver
    /// expects.
    pub fn date_message(&self, packet: &mut ServerPacket) {
        if let ServerPacket::Publish { label: Label::Position(_, time), .. }
        | ServerPacket::Linked(LinkDelivery { time, .. }) = packet
        {
            *time = self.date_of(*time);
        }
    }
}
