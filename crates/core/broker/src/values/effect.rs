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
use crate::values::limit::Limit;
use crate::values::mark::Label;
use crate::values::message::id::Era;
use crate::values::message::{Message, MessageHandle};
use crate::values::principal::Revocation;
use crate::values::publish::{KeyRefusal, Publish, PublishOutcome, Relayed, SavedOutcome};
use crate::values::receiver::{Receiver, SessionSlot};
use crate::values::subscription::Subscription;
use crate::values::timestamp::LogIndex;
use crate::values::undelivered::Undelivered;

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
    /// Every node copies a stored message to the store for backlogs (the on-disk parts of queues).
    Copy {
        /// The handle of the existing message.
        from: MessageHandle,
        /// The handle of the new copy.
        to: MessageHandle,
    },
    /// Every node appends an item to a backlog (the on-disk part of a queue). The item's message is already stored.
    Spill {
        /// The backlog to append to.
        backlog: BacklogId,
        /// The item's position in the backlog, which is higher than all earlier positions.
        position: u64,
        /// The queue item to store.
        delivery: Delivery,
    },
    /// Every node updates its routing table, the copy of the subscriptions that serves QoS 0 matching and inspection.
    Route(RouteChange),
    /// The cluster has ended a boot (one run of a node). The node closes all connections of that boot and begins a new boot.
    BootEnded(Origin),
    /// An operator's `EndSession` command has ended a session. The proposing node waits for this effect, because the state no longer shows
    /// the outcome once the client has started a new session.
    EndedByOperator {
        /// The client id of the ended session.
        client_id: Utf8String,
        /// The entry that applied the session's last CONNECT.
        last_connect: LogIndex,
    },
    /// Every node logs that a due delayed message was dropped, because its publisher is no longer allowed to publish it.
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
        /// The session's slot, which the connection must include in its later commands.
        session: SessionSlot,
        /// Session Present ([MQTT-3.2.2-2], [MQTT-3.2.2-3]).
        session_present: bool,
        /// The Session Expiry Interval in force, in seconds; may be less than the client asked for.
        session_expiry: u32,
        /// The QoS 2 identifiers that the client has not released yet, ascending: they count towards our Receive Maximum.
        unreleased: Vec<PacketId>,
        /// How many PUBRELs follow at once, for messages that the client received on earlier connections.
        releases: u32,
        /// Whether the connection must measure and report how many open QoS 2 handshakes its client can handle (the setting
        /// `window_follows_reader`).
        follows_reader: bool,
        /// The cluster's current era, from which message ids are built. `None` if the cluster version has no message ids.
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
        /// The message's position if it comes from a stream, or its attempt number if it is a job.
        label: Label,
        /// The size of topic, properties and payload, in bytes. The node reserves this much memory before it loads the message.
        size: u32,
    },
    /// Answer to a QoS 1 PUBLISH. For an MQTT 3.x client, [`QuotaExceeded`](ReasonCode::QuotaExceeded) means that the message was accepted
    /// although a queue is full: the client gets a plain PUBACK, and the node stops reading its socket for a while.
    PubAck(PacketId, ReasonCode),
    /// Answer to a QoS 2 PUBLISH. The reason code has the same meaning as in `PubAck`.
    PubRec(PacketId, ReasonCode),
    /// Answer to the client's PUBREC, sent once the PUBREC is committed.
    PubRel(PacketId, ReasonCode),
    /// An unsolicited PUBREL. It frees a packet identifier that the client may still hold from before a restore or a promotion.
    FreeId(PacketId),
    /// Answer to the client's PUBREL.
    PubComp(PacketId, ReasonCode),
    /// Answer to SUBSCRIBE: one reason code per filter, in order.
    SubAck(PacketId, Vec<ReasonCode>),
    /// Answer to UNSUBSCRIBE: one reason code per filter, in order.
    UnsubAck(PacketId, Vec<ReasonCode>),
    /// Internal: a QoS 0 PUBLISH that went through the log has been routed, so later QoS 0 messages may bypass the log again.
    Routed,
    /// Internal: marks the end of a batch of retained or queued QoS 0 messages. After writing the batch, the connection requests the next
    /// batch with [`AckKind::Replayed`](crate::values::ack::AckKind::Replayed).
    Replaying,
    /// Internal: a PUBLISH from an MQTT 3.x client cannot be accepted yet. The connection sends no answer, and proposes it again later.
    Deferred {
        /// The command to propose again.
        publish: Box<Publish>,
        /// True if this message itself hit a full queue. False if it only waits for an earlier deferred message.
        is_first: bool,
    },
    /// Internal: reports a problem with a message's idempotency key, to explain the PUBACK or PUBREC that follows.
    KeyNote(KeyRefusal),
    /// Internal: a message for a link's runner, the task that forwards messages to the external system.
    Linked(LinkDelivery),
    /// Internal: the answer to a [`PublishOnce`](crate::PublishOnce).
    Published(PublishOutcome),
    /// Internal: the answer to a [`PublishBatch`](crate::PublishBatch), with the command's `round` and the outcomes of its messages.
    BatchPublished(u32, Vec<PublishOutcome>),
    /// Internal: the outcome of each message that [`PublishSaved`](crate::PublishSaved) has recovered from a lost site.
    SavedPublished(Vec<SavedOutcome>),
    /// Internal: the answer to a [`Relay`](crate::Relay).
    Relayed(Relayed),
}

impl ServerPacket {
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
    /// The window of this worker is full of jobs that have timed out: 0x83.
    JobsUnanswered,
    /// A command of this connection made `apply` panic and was skipped: 0x83.
    Poisoned,
    /// The client broke a rule that only the replicated state can check, such as a PUBACK for a QoS 2 message: 0x82.
    ProtocolError,
}

/// A change to each node's routing table, the copy of the subscriptions that is used outside `apply`.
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
    /// A connection has become the owner of a session.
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
    /// The connected client's token does not allow some of the session's shared subscriptions. This applies until `Detached`.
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
    /// A session's queue has no QoS 0 messages left, so new QoS 0 messages may bypass the log. Apply this change only after handing the
    /// entry's packets to their connections, so that no new message overtakes those packets.
    Drained {
        /// The session whose queue was drained.
        session: SessionSlot,
    },
    /// A link was added or removed. QoS 0 messages for a link go through the log.
    Link {
        /// The link's session.
        session: SessionSlot,
        /// Whether the link exists now.
        exists: bool,
    },
    /// The new value of the setting `queue_qos0_messages`: whether QoS 0 messages are queued for offline sessions.
    QueuesQos0(bool),
    /// The setting `sparkplug_aware` has changed.
    SparkplugAware(bool),
    /// Whether a session gets one copy of a message for each matching subscription identifier.
    CopyForEachIdentifier(bool),
    /// Whether messages may have control characters in the strings of their properties.
    ControlCharactersInProperties(bool),
}

impl Calendar {
    /// Converts the timestamp of an outgoing stream or link message from replicated time to the wall-clock date.
    pub fn date_message(&self, packet: &mut ServerPacket) {
        if let ServerPacket::Publish { label: Label::Position(_, time), .. }
        | ServerPacket::Linked(LinkDelivery { time, .. }) = packet
        {
            *time = self.date_of(*time);
        }
    }
}
