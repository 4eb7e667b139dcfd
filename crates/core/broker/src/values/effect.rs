//! Effects: what a node must do outside the state after a command was applied.
//!
//! Each node performs the effects for its own connections; all nodes update the message store and the published routes. Effects are
//! performed in order: `Store` comes before the first `Send` of a message, `Release` after its last.

pub(crate) mod effects;

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS, ReasonCode, TopicFilter, Utf8String};

use crate::values::backlog::BacklogId;
use crate::values::calendar::Calendar;
use crate::values::connection_id::{ConnectionId, Origin};
use crate::values::delivery::{Delivery, LinkDelivery};
use crate::values::limit::Limit;
use crate::values::mark::Label;
use crate::values::message::id::Era;
use crate::values::message::{Message, MessageHandle};
use crate::values::principal::Withdrawal;
use crate::values::publish::{KeyRefusal, Publish, PublishOutcome, Relayed, SavedOutcome};
use crate::values::receiver::{Receiver, SessionSlot};
use crate::values::subscription::Subscription;
use crate::values::timestamp::LogIndex;
use crate::values::undelivered::Undelivered;

/// One thing to do outside.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Write this packet to this connection, if it is one of ours.
    Send {
        /// The receiver.
        to: ConnectionId,
        /// What to write.
        packet: ServerPacket,
    },
    /// Close this connection, if it is one of ours. It owns no session any more.
    Close {
        /// The connection.
        connection: ConnectionId,
        /// The reason, which the front end turns into a CONNACK, a DISCONNECT or a plain close.
        reason: CloseReason,
    },
    /// Every node: keep this message under this handle.
    Store {
        /// The message's handle.
        handle: MessageHandle,
        /// The message's content.
        message: Message,
    },
    /// Every node: nothing in the state refers to this message any more.
    Release {
        /// The message's handle.
        handle: MessageHandle,
    },
    /// Every node: keep a copy of a stored message under a handle of backlogs.
    Copy {
        /// The message.
        from: MessageHandle,
        /// The copy.
        to: MessageHandle,
    },
    /// Every node: keep this item of a backlog. Its message was stored before.
    Spill {
        /// The backlog.
        backlog: BacklogId,
        /// The item's place in the backlog, above all earlier ones.
        place: u64,
        /// The item.
        delivery: Delivery,
    },
    /// Every node: the published copy of the subscriptions changes (for QoS 0 matching and inspection).
    Route(RouteChange),
    /// This boot has ended. Its node closes all sockets of that boot and continues with the next one.
    BootEnded(Origin),
    /// [`EndSession`](crate::commands::cluster::EndSession) has ended this session: the node that proposed it waits for this effect. The state cannot tell,
    /// once the client has a new session.
    EndedByOperator {
        /// The session's client.
        client_id: Utf8String,
        /// The entry that applied the session's last CONNECT.
        last_connect: LogIndex,
    },
    /// Every node: say in the log that a delayed message was due, and that its publisher may no longer publish it.
    DelayedDenied {
        /// The client that has published it.
        client_id: Utf8String,
        /// The topic that it was for.
        topic: quartet_packet::Topic,
    },
    /// Every node: say in the log that a receiver will never get some messages.
    Undelivered {
        /// The receiver.
        receiver: Receiver,
        /// Why.
        reason: Undelivered,
        /// How many.
        count: u64,
    },
}

pub(crate) fn send(to: ConnectionId, packet: ServerPacket) -> Effect {
    Effect::Send { to, packet }
}

/// A packet towards a client, before it is given its version's bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ServerPacket {
    /// Answer to a CONNECT that was accepted.
    ConnAck {
        /// The session's slot, which this connection's commands must name.
        session: SessionSlot,
        /// Session Present ([MQTT-3.2.2-2], [MQTT-3.2.2-3]).
        session_present: bool,
        /// The Session Expiry Interval in force, in seconds; may be less than the client asked for.
        session_expiry: u32,
        /// The QoS 2 identifiers that the client has not released yet, ascending: they count towards our Receive Maximum.
        unreleased: Vec<PacketId>,
        /// How many PUBRELs follow at once, for messages that the client received on earlier connections.
        releases: u32,
        /// Whether the connection has to say how many QoS 2 handshakes its client may have open.
        follows_reader: bool,
        /// The present era, if messages have ids.
        era: Option<Era>,
    },
    /// A message. Bytes are in the store under `handle`.
    Publish {
        /// The message.
        handle: MessageHandle,
        /// `None` at QoS 0.
        packet_id: Option<PacketId>,
        /// Delivery QoS: min(published, granted).
        qos: QoS,
        /// True when this identifier may have been sent before ([MQTT-3.3.1-1]).
        dup: bool,
        /// RETAIN towards this subscriber.
        retain: bool,
        /// Seconds that remain of the Message Expiry Interval ([MQTT-3.3.2-6]).
        message_expiry: Option<u32>,
        /// Identifiers of the subscriptions that this copy is for ([MQTT-3.3.4-3]).
        subscription_identifiers: Vec<u32>,
        /// The message's position in a stream, or its attempt as a job.
        label: Label,
        /// Topic, properties and payload, in bytes. The node reserves that much before it reads them.
        size: u32,
    },
    /// Answer to a QoS 1 PUBLISH. Before 5.0 [`QuotaExceeded`](ReasonCode::QuotaExceeded) means that the message was accepted though a
    /// queue is full: the client gets a plain success, and its socket is not read for a while.
    PubAck(PacketId, ReasonCode),
    /// Answer to a QoS 2 PUBLISH, likewise.
    PubRec(PacketId, ReasonCode),
    /// Follows the client's PUBREC, once that is committed.
    PubRel(PacketId, ReasonCode),
    /// A PUBREL that answers nothing. It frees an identifier that the client may hold from before a fork.
    FreeId(PacketId),
    /// Answer to the client's PUBREL.
    PubComp(PacketId, ReasonCode),
    /// Answer to SUBSCRIBE: one code a filter, in order.
    SubAck(PacketId, Vec<ReasonCode>),
    /// Answer to UNSUBSCRIBE: one code a filter, in order.
    UnsubAck(PacketId, Vec<ReasonCode>),
    /// No packet. A QoS 0 PUBLISH that took the log is routed now: later ones may bypass the log again.
    Routed,
    /// No packet. Ends a batch of QoS 0 messages of a replay or a queue. When the connection has written it, it sends
    /// [`AckKind::Replayed`](crate::values::ack::AckKind::Replayed), and the next batch follows.
    Replaying,
    /// No packet. A PUBLISH of a client before 5.0 that is not accepted now. Its connection proposes it again, and does not answer.
    Deferred {
        /// The command.
        publish: Box<Publish>,
        /// Whether the message met the full queue itself. Otherwise it is behind one that did.
        is_first: bool,
    },
    /// No packet. Explains the PUBACK or PUBREC that follows it.
    KeyNote(KeyRefusal),
    /// No packet. A message for the runner of a link.
    Linked(LinkDelivery),
    /// No packet. The answer to a [`PublishOnce`](crate::commands::publish_once::PublishOnce).
    Published(PublishOutcome),
    /// No packet. The answer to a [`PublishBatch`](crate::commands::publish_batch::PublishBatch), with its round.
    BatchPublished(u32, Vec<PublishOutcome>),
    /// The answer to a [`PublishSaved`](crate::commands::publish_saved::PublishSaved).
    SavedPublished(Vec<SavedOutcome>),
    /// No packet. The answer to a [`Relay`](crate::commands::relay::Relay).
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

/// Why the core closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CloseReason {
    /// Another connection uses this client id now: 0x8E.
    SessionTakenOver,
    /// An operator has ended its session: 0x98.
    AdministrativeAction,
    /// A later CONNECT of this client id was applied after this one was read: closed without a code; a living client tries again.
    Superseded,
    /// The session belongs to another principal: 0x87.
    NotAuthorized,
    /// The ACL does not allow the will's topic: 0x87.
    WillNotAuthorized,
    /// The registry does not admit the client, or no longer.
    Withdrawn(Withdrawal),
    /// A replicated limit has been reached: 0x97.
    QuotaExceeded(Limit),
    /// The window of this worker is full of jobs that have timed out: 0x83.
    JobsUnanswered,
    /// A command of this connection made `apply` panic and was skipped: 0x83.
    Poisoned,
    /// The client broke a rule that only the replicated state can check, such as a PUBACK for a QoS 2 message: 0x82.
    ProtocolError,
}

/// One change to the published copy of the subscriptions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RouteChange {
    /// A session subscribed, or replaced its options for this filter.
    Subscribed {
        /// The session.
        session: SessionSlot,
        /// The filter.
        filter: TopicFilter,
        /// The subscription's options and identifier.
        subscription: Subscription,
    },
    /// A session's filter is gone.
    Unsubscribed {
        /// The session.
        session: SessionSlot,
        /// The filter.
        filter: TopicFilter,
    },
    /// This connection owns the session now.
    Attached {
        /// The session.
        session: SessionSlot,
        /// The session's owner.
        connection: ConnectionId,
        /// Whether QoS 0 messages wait in the session's queue, so that later ones must go through the log, behind them.
        holds_qos0: bool,
        /// The largest packet that the owner takes, if it has a limit.
        maximum_packet_size: Option<u32>,
    },
    /// The token of the session's owner does not allow these shared subscriptions. It holds until the session is detached.
    NotGranted {
        /// The session.
        session: SessionSlot,
        /// The filters.
        shares: Box<[TopicFilter]>,
    },
    /// The session has no owner now.
    Detached {
        /// The session.
        session: SessionSlot,
    },
    /// The session's queue has no QoS 0 messages left. Apply it after the entry's packets were given to their connections, so that
    /// nothing overtakes the last of them.
    Drained {
        /// The session.
        session: SessionSlot,
    },
    /// A link begins or ends. QoS 0 messages for it go through the log.
    Link {
        /// The link's session.
        session: SessionSlot,
        /// Whether the link exists now.
        exists: bool,
    },
    /// Whether QoS 0 messages are queued for sessions without an owner.
    QueuesQos0(bool),
    /// The setting `sparkplug_aware` has changed.
    SparkplugAware(bool),
    /// Whether a session gets one copy of a message for each matching subscription identifier.
    CopyForEachIdentifier(bool),
    /// Whether messages may have control characters in the strings of their properties.
    ControlCharactersInProperties(bool),
}

impl Calendar {
    /// Replaces the replicated time of a message by its date, for its receiver.
    pub fn date_message(&self, packet: &mut ServerPacket) {
        if let ServerPacket::Publish { label: Label::Position(_, time), .. }
        | ServerPacket::Linked(LinkDelivery { time, .. }) = packet
        {
            *time = self.date_of(*time);
        }
    }
}
