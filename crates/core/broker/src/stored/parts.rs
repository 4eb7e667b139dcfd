//! The state as plain values, to be written and read.
//!
//! Derived data is left out, and rebuilt on loading: the subscription trie, routes, the consumers of groups, reference counts, indexes,
//! deadlines and totals. The digest is included to detect a damaged copy.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_acl::AccessList;
use quartet_packet::{PacketId, Topic, TopicFilter, Utf8String, Version};

use crate::receivers::broadcasts::Broadcasts;
use crate::receivers::link::Link;
use crate::receivers::queue::QueueItem;
use crate::receivers::queue::full::FullQueue;
use crate::receivers::queue::rules::QueueRules;
use crate::receivers::session::cursors::Cursor;
use crate::receivers::session::deduplication::{Deduplication, KnownMessage};
use crate::receivers::session::inbound::compat::repetitions::Repetitions;
use crate::receivers::session::inbound::outcomes::Outcomes;
use crate::receivers::session::inflight::InflightMessage;
use crate::receivers::session::outbound::freeing::{FreeingAnswers, UnfreedIds};
use crate::receivers::session::outbound::window::WindowLimits;
use crate::receivers::session::replays::Replay;
use crate::receivers::session::will::SessionWill;
use crate::receivers::stream::used_positions::UsedPositions;
use crate::receivers::subscriptions::crowds::MissedByCrowds;
use crate::stored::rows::Row;
use crate::stores::acl::AccessState;
use crate::stores::budget::BudgetState;
use crate::stores::cluster::command_stream::CommandStream;
use crate::stores::cluster::sites::SiteState;
use crate::stores::counts::EventCounters;
use crate::stores::publish_keys::{KeyCounts, UsedKey};
use crate::stores::registry::admission::Login;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::retained::RetainedMessage;
use crate::stores::system::SysState;
use crate::values::backlog::Backlog;
use crate::values::calendar::Calendar;
use crate::values::connection_id::{ConnectionId, NodeId, Origin};
use crate::values::delivery::Delivery;
use crate::values::message::MessageHandle;
use crate::values::message::id::Era;
use crate::values::message::key::PublishKey;
use crate::values::principal::Principal;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::settings::Settings;
use crate::values::subscription::Subscription;
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::undelivered::UndeliveredCounts;

/// The whole state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerParts {
    /// Settings, counters and other small fields.
    pub header: StateHeader,
    /// The ACL.
    pub access: AccessState,
    /// The limits that operators have set for individual queues.
    pub queue_rules: QueueRules,
    /// All shared subscriptions, ordered by group id.
    pub groups: Vec<GroupPart>,
    /// All retained messages, in the order of their topics' levels.
    pub retained: Vec<RetainedPart>,
    /// All sessions, ordered by slot.
    pub sessions: Vec<SessionPart>,
    /// Clients whose session has ended, with the index of their last CONNECT.
    pub ends: Vec<(Utf8String, LogIndex)>,
    /// Idempotency keys from before cluster version 6, ascending.
    pub publish_keys: Vec<(PublishKey, UsedKey)>,
    /// The rows of the registry.
    pub registry: Vec<RegistryRow>,
    /// The rows of streams, work queues, delayed messages, links' notes and idempotency keys.
    pub others: Vec<Row>,
}

/// A topic's retained message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedPart {
    /// The topic.
    pub topic: Topic,
    /// The message's handle and properties.
    pub retained: RetainedMessage,
}

/// The fields of the state that are small or change with every log entry. Every checkpoint writes them, as one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateHeader {
    /// The key of the hash functions, which is the same on all nodes.
    pub seed: u64,
    /// The cluster version in force.
    pub cluster_version: u16,
    /// Settings in force.
    pub settings: Settings,
    /// The last entry that is part of this state.
    pub index: LogIndex,
    /// Replicated time.
    pub time: Timestamp,
    /// The handle that the next message gets.
    pub next_message: MessageHandle,
    /// The id that the next group gets.
    pub next_group: GroupId,
    /// The number that the next retained message gets.
    pub next_retained: u64,
    /// The log index up to which ended sessions have been dropped from [`BrokerParts::ends`]. A CONNECT of an unknown client that a node
    /// read before this index is rejected, because a newer CONNECT may have been forgotten.
    pub horizon: LogIndex,
    /// Events counted so far.
    pub counters: EventCounters,
    /// The last applied proposal of every node that has ever run, ordered by node id.
    pub streams: Vec<(NodeId, CommandStream)>,
    /// The boots (runs of a node) that have ended while sessions still refer to their connections, each with its end time.
    pub ended_boots: Vec<(Origin, Timestamp)>,
    /// The state digests that nodes have reported: log index, node, digest.
    pub votes: Vec<(LogIndex, NodeId, u64)>,
    /// The node reports and published values of the `$SYS` topics.
    pub system: Box<SysState>,
    /// The next shared subscription whose waiting messages must be offered again after an ACL change. `None` if all are done.
    pub recheck_from: Option<GroupId>,
    /// Full queues for which publishers are refused, ascending.
    pub full_queues: Vec<(QueueName, FullQueue)>,
    /// The nodes' capacities and the usage of the disk budget.
    pub budget: BudgetState,
    /// The mapping between replicated time and wall-clock dates.
    pub calendar: Calendar,
    /// Messages with many offline subscribers, which background work still has to add to their queues.
    pub broadcasts: Broadcasts,
    /// The prefix of new message ids. `None` before cluster version 6.
    pub era: Option<Era>,
    /// The state for disaster recovery: this cluster's rank, and the lag of standby nodes.
    pub sites: Box<SiteState>,
    /// The positions that removed streams have used, so that a stream that is added again does not reuse them.
    pub used_positions: UsedPositions,
    /// The numbers of duplicates, conflicts and rejections among idempotency keys.
    pub key_counts: KeyCounts,
    /// For filters with many offline subscribers: the number of QoS 0 messages that they have missed, counted once per filter.
    pub missed_by_crowds: MissedByCrowds,
    /// The digest of the whole state, including retained messages and sessions.
    pub digest: u64,
}

/// One shared subscription. Its consumers are derived from the sessions' subscriptions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPart {
    /// The group's id.
    pub id: GroupId,
    /// `$share/{name}/{filter}`.
    pub filter: TopicFilter,
    /// The group has no consumers any more, and its messages are being dropped.
    pub abandoned: bool,
    /// Whether background work still has to offer the waiting messages to the consumers.
    pub unpumped: bool,
    /// The consumer chosen last.
    pub cursor: SessionSlot,
    /// The number of messages dropped because the group's queue was full.
    pub overflowed: u64,
    /// The numbers of messages that no consumer will get, by reason. `None` if there are none.
    pub undelivered: Option<Box<UndeliveredCounts>>,
    /// The position of the queue's first item, or of the next item if the queue is empty.
    pub head_position: u64,
    /// The queue's in-memory items with their positions. QoS and RETAIN are as published.
    pub queue: Vec<(u64, QueueItem)>,
    /// The part of the queue that is on disk.
    pub backlog: Option<Box<Backlog>>,
    /// Messages returned by sessions that ended. They come before the queue, in the order of their handles.
    pub returned: Vec<Delivery>,
}

/// One session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionPart {
    /// The session's index in the table of sessions.
    pub slot: SessionSlot,
    /// The client's id.
    pub client_id: Utf8String,
    /// The user that the session belongs to.
    pub principal: Principal,
    /// The protocol version of the last connection.
    pub version: Version,
    /// The session's connection, if any. Its node may already be down (see [`StateHeader::ended_boots`]).
    pub connection: Option<ConnectionId>,
    /// The entry that applied the last CONNECT of this client id.
    pub last_connect: LogIndex,
    /// Session Expiry Interval in force, in seconds; `u32::MAX`: never.
    pub session_expiry: u32,
    /// When the session expires. `None` while the client is connected, or if the session never expires.
    pub expires_at: Option<Timestamp>,
    /// Whether the session has ended, and background work is still cleaning it up.
    pub ending: bool,
    /// Whether background work still has to send queued messages, because a log entry's work budget ran out first.
    pub unpumped: bool,
    /// The number of messages dropped because the session's queue was full.
    pub overflowed: u64,
    /// The numbers of messages that the session will never get, by reason. `None` if there are none.
    pub undelivered: Option<Box<UndeliveredCounts>>,
    /// The Maximum Packet Size of the last connection, in bytes. `None` if it set no limit.
    pub maximum_packet_size: Option<u32>,
    /// How the session's last connection logged in.
    pub login: Login,
    /// The topics that the connection's token allows. If no list is loaded, the token allows all topics.
    pub grants: AccessList,
    /// Whether the token of the last connection restricted its topics.
    pub had_grants: bool,
    /// The baseline to subtract from [`StateHeader::missed_by_crowds`] for this session's filters. It covers the messages that the
    /// session did not miss, such as those from before it went offline.
    pub missed_before: u64,
    /// QoS 2 identifiers that the client has not released, ascending.
    pub unreleased: Vec<(PacketId, KnownMessage)>,
    /// The maximum number of unacknowledged messages to the current or last connection.
    pub window: u16,
    /// The current connection's adjustments to `window`, such as limits on bytes and on QoS 2 handshakes.
    pub window_limits: WindowLimits,
    /// The number of QoS 2 deliveries whose PUBREC came on one connection and which were completed on a later one.
    pub resumed_handshakes: u32,
    /// Which of the client's QoS 2 messages were accepted or rejected, by packet identifier.
    pub outcomes: Outcomes,
    /// The packet identifier to try next.
    pub next_packet_id: PacketId,
    /// The sequence number of the next in-flight message. Resends do not advance it.
    pub next_sequence: u64,
    /// The unfinished deliveries to the client, ordered by packet identifier.
    pub inflight: Vec<(PacketId, InflightMessage)>,
    /// The position of the queue's first item, or of the next item if the queue is empty.
    pub head_position: u64,
    /// The queue's in-memory items with their positions.
    pub queue: Vec<(u64, QueueItem)>,
    /// The part of the queue that is on disk.
    pub backlog: Option<Box<Backlog>>,
    /// The client's first PUBLISH that is held back because a receiver's queue is full, if any.
    pub deferred: Option<PacketId>,
    /// The session's positions in the streams that it reads live.
    pub cursors: Vec<Cursor>,
    /// The packet identifiers that the client may still hold from before a restore or a promotion. PUBRELs free them before they are
    /// reused.
    pub unfreed_ids: UnfreedIds,
    /// How the client has responded to the PUBRELs for `unfreed_ids`.
    pub freeing_answers: FreeingAnswers,
    /// The subscriptions that are still being sent retained messages or a stream's history, in order.
    pub replays: Vec<(TopicFilter, Replay)>,
    /// Whether the replay waits for the connection to confirm that it has written the last batch of QoS 0 messages.
    pub replay_writing: bool,
    /// The session's subscriptions, ordered by the bytes of their filters.
    pub subscriptions: Vec<(TopicFilter, Subscription)>,
    /// The session's will, if it has one.
    pub will: Option<SessionWill>,
    /// The state for detecting the client's duplicate QoS 2 messages in cluster version 3.
    pub repetitions: Option<Box<Repetitions>>,
    /// The state for detecting the client's duplicate QoS 2 messages since cluster version 4.
    pub deduplication: Option<Deduplication>,
    /// When the client disconnected. Recorded only if full queues block publishers, or if the session has messages to return to a shared
    /// subscription.
    pub left_at: Option<Timestamp>,
    /// Present if this is the session of a link.
    pub link: Option<Box<Link>>,
}
