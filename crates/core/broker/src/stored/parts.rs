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
use crate::receivers::waiters::WaiterSweep;
use crate::stored::rows::Row;
use crate::stores::acl::AccessState;
use crate::stores::budget::BudgetState;
use crate::stores::cluster::command_stream::CommandStream;
use crate::stores::cluster::sites::SiteState;
use crate::stores::counts::EventCounters;
use crate::stores::dead_letters::DeadLetterCounts;
use crate::stores::flapping::FlappingClients;
use crate::stores::publish_keys::{KeyCounts, UsedKey};
use crate::stores::registry::admission::Login;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::retained::RetainedMessage;
use crate::stores::system::SysState;
use crate::values::backlog::Backlog;
use crate::values::calendar::Calendar;
use crate::values::connection_id::{ConnectionId, NodeId, Origin};
use crate::values::delivery::Delivery;
use crate::values::habits::Habits;
use crate::values::message::MessageHandle;
use crate::values::message::id::Era;
use crate::values::message::key::PublishKey;
use crate::values::principal::Principal;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::settings::Settings;
use crate::values::subscription::Subscription;
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::undelivered::UndeliveredCounts;
use crate::values::visit::Visit;
use crate::values::waiting::Wait;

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
    /// The client ids of recently ended sessions, each with the log index of its last CONNECT. They serve to reject delayed CONNECTs.
    pub ends: Vec<(Utf8String, LogIndex)>,
    /// Idempotency keys from before cluster version 6, ascending.
    pub publish_keys: Vec<(PublishKey, UsedKey)>,
    /// The rows of users, tenants, bans, API tokens and the audit trail.
    pub registry: Vec<RegistryRow>,
    /// The rows of streams, work queues, delayed messages, idempotency keys, and the key-value data of bridges.
    pub others: Vec<Row>,
}

/// A topic's retained message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedPart {
    /// The topic.
    pub topic: Topic,
    /// The reference to the stored message, with its QoS, expiry and other metadata.
    pub retained: RetainedMessage,
}

/// The fields of the state that are small or change with every log entry. Every checkpoint writes them, as one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateHeader {
    /// The key of the hash functions, which is the same on all nodes.
    pub seed: u64,
    /// The feature level that all nodes have agreed on. It selects the rules by which log entries are applied.
    pub cluster_version: u16,
    /// Settings in force.
    pub settings: Settings,
    /// The index of the last Raft log entry that was applied to this state.
    pub index: LogIndex,
    /// The state machine's clock, which advances with the timestamps that the leader puts on log entries.
    pub time: Timestamp,
    /// The key under which the next message will be put into the message store.
    pub next_message: MessageHandle,
    /// The id that the next new shared subscription gets.
    pub next_group: GroupId,
    /// The sequence number for the next retained message. These numbers show whether a message was retained before a SUBSCRIBE.
    pub next_retained: u64,
    /// Ended sessions are remembered in [`BrokerParts::ends`] to detect delayed CONNECTs, but those up to this log index have been
    /// forgotten. So an unknown client's CONNECT that was received before this index is rejected: it may be stale.
    pub horizon: LogIndex,
    /// Cluster-wide statistics, such as the numbers of dropped messages and rejected CONNECTs.
    pub counters: EventCounters,
    /// The number of the last applied command of every node that has ever run, ordered by node id. It keeps a resent command from being
    /// applied twice.
    pub streams: Vec<(NodeId, CommandStream)>,
    /// The node incarnations that have stopped or were declared down, each with its end time. An entry stays until all of its connections
    /// are detached from their sessions.
    pub ended_boots: Vec<(Origin, Timestamp)>,
    /// The state hashes that nodes have reported in order to detect diverged replicas, as log index, node and hash.
    pub votes: Vec<(LogIndex, NodeId, u64)>,
    /// The statistics that the nodes have reported, and the `$SYS` values that were published from them.
    pub system: Box<SysState>,
    /// After an ACL change, each shared subscription retries its waiting messages, because other members may now receive them. This is the
    /// next subscription to retry, or `None` if all are done.
    pub recheck_from: Option<GroupId>,
    /// The full queues that make the broker reject new publishes instead of dropping messages, in ascending order.
    pub full_queues: Vec<(QueueName, FullQueue)>,
    /// How far background work has come in checking the publishers that wait for room.
    pub waiter_sweep: WaiterSweep,
    /// The clients whose wills have passed the limit of a queue.
    pub flapping: FlappingClients,
    /// What has become of the cluster's dead letters.
    pub dead_letter_counts: DeadLetterCounts,
    /// How much disk space queued messages may use and do use, with the capacity that each node has reported.
    pub budget: BudgetState,
    /// The clock corrections that convert the timestamps of log entries to wall-clock dates.
    pub calendar: Calendar,
    /// Messages with many offline subscribers, which background work still has to add to their queues.
    pub broadcasts: Broadcasts,
    /// A value that goes into every new message id, and changes with each restore so that ids do not repeat. `None` before cluster
    /// version 6.
    pub era: Option<Era>,
    /// The state for disaster recovery: whether this cluster prevails over other copies of itself, and how far standby nodes lag.
    pub sites: Box<SiteState>,
    /// The positions that removed streams have used, so that a stream that is added again does not reuse them.
    pub used_positions: UsedPositions,
    /// The numbers of duplicates, conflicts and rejections among idempotency keys.
    pub key_counts: KeyCounts,
    /// How many QoS 0 messages were dropped for offline subscribers, for each filter that has many of them. One counter per filter saves
    /// updating every offline session for each message.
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
    /// Whether waiting messages still have to be dispatched to the members. Later log entries do that in bounded steps.
    pub unpumped: bool,
    /// The member that was last chosen to receive a message. The search for the next member starts after it, so that members take turns.
    pub cursor: SessionSlot,
    /// The number of messages dropped because the group's queue was full.
    pub overflowed: u64,
    /// The numbers of messages that no consumer will get, by reason. `None` if there are none.
    pub undelivered: Option<Box<UndeliveredCounts>>,
    /// The sequence number of the oldest item in the queue, or of the next item to be added if the queue is empty.
    pub head_position: u64,
    /// The queue's in-memory items with their positions. QoS and RETAIN are as published.
    pub queue: Vec<(u64, QueueItem)>,
    /// The part of the queue that is on disk.
    pub backlog: Option<Box<Backlog>>,
    /// Unacknowledged messages that were taken back from members, for example because their session ended. They go to other members before
    /// the queued messages, in publishing order.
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
    /// The log index of this client id's last accepted CONNECT. It serves to reject an older CONNECT that arrives late.
    pub last_connect: LogIndex,
    /// Session Expiry Interval in force, in seconds; `u32::MAX`: never.
    pub session_expiry: u32,
    /// When the session expires. `None` while the client is connected, or if the session never expires.
    pub expires_at: Option<Timestamp>,
    /// Whether the session has ended, and background work is still cleaning it up.
    pub ending: bool,
    /// Whether sending the queued messages was interrupted, because one log entry may do only limited work. A later entry continues it.
    pub unpumped: bool,
    /// The number of messages dropped because the session's queue was full.
    pub overflowed: u64,
    /// The numbers of messages that the session will never get, by reason. `None` if there are none.
    pub undelivered: Option<Box<UndeliveredCounts>>,
    /// The Maximum Packet Size of the last connection, in bytes. `None` if it set no limit.
    pub maximum_packet_size: Option<u32>,
    /// The address, secret and tenant of the last connection, kept to check it again when users or bans change.
    pub login: Login,
    /// Since when the client is connected or offline, and why it left.
    pub visit: Visit,
    /// The topic rules from the client's JWT or login service, which apply in addition to the ACL. An unset list allows all topics.
    pub grants: AccessList,
    /// Whether the last connection's JWT or login service restricted its topics.
    pub had_grants: bool,
    /// What the session has learnt about its client.
    pub habits: Habits,
    /// QoS 0 messages that offline sessions miss are counted once per popular filter ([`StateHeader::missed_by_crowds`]). This is the part
    /// of those counts that this session did not miss, such as the messages from before it went offline.
    pub missed_before: u64,
    /// The client's QoS 2 publishes that still await PUBREL, ordered by packet identifier.
    pub unreleased: Vec<(PacketId, KnownMessage)>,
    /// The maximum number of unacknowledged messages to the current or last connection.
    pub window: u16,
    /// Further flow control for the current connection, such as limits on the bytes and the QoS 2 handshakes in flight.
    pub window_limits: WindowLimits,
    /// The number of QoS 2 deliveries whose PUBREC came on one connection and which were completed on a later one.
    pub resumed_handshakes: u32,
    /// Which of the client's QoS 2 messages were accepted or rejected, by packet identifier.
    pub outcomes: Outcomes,
    /// Where the search for a free packet identifier starts for the next message to the client.
    pub next_packet_id: PacketId,
    /// The sequence number for the next message that is sent to the client. It records the order for resends, which do not advance it.
    pub next_sequence: u64,
    /// The unfinished deliveries to the client, ordered by packet identifier.
    pub inflight: Vec<(PacketId, InflightMessage)>,
    /// The sequence number of the oldest item in the queue, or of the next item to be added if the queue is empty.
    pub head_position: u64,
    /// The queue's in-memory items with their positions.
    pub queue: Vec<(u64, QueueItem)>,
    /// The part of the queue that is on disk.
    pub backlog: Option<Box<Backlog>>,
    /// The packet identifier of the client's oldest PUBLISH that must be retried because a subscriber's queue is full, if any. The client's
    /// later messages wait for it, to keep their order.
    pub deferred: Option<PacketId>,
    /// What the connection's messages wait for, from cluster version 9 on.
    pub wait: Option<Box<Wait>>,
    /// How far the session has got in each stream that it follows. If its queue drops messages, it rereads the stream from there.
    pub cursors: Vec<Cursor>,
    /// After a restore or a failover to a standby site, the client may still hold these packet identifiers from QoS 2 deliveries of the old
    /// cluster. The broker clears each with a PUBREL before reusing it.
    pub unfreed_ids: UnfreedIds,
    /// After a restore, the broker sends PUBRELs to clear packet identifiers that the client may still hold. This tracks whether the client
    /// answers them, so that the broker can give up.
    pub freeing_answers: FreeingAnswers,
    /// The subscriptions that are still being sent retained messages or a stream's history, in order.
    pub replays: Vec<(TopicFilter, Replay)>,
    /// Whether sending retained messages or stream history is paused until the connection has written the last QoS 0 batch. QoS 0 has no
    /// acknowledgements, so this provides the back-pressure.
    pub replay_writing: bool,
    /// The session's subscriptions, ordered by the bytes of their filters.
    pub subscriptions: Vec<(TopicFilter, Subscription)>,
    /// The session's will, if it has one.
    pub will: Option<SessionWill>,
    /// The state for detecting the client's duplicate QoS 2 messages in cluster version 3.
    pub repetitions: Option<Box<Repetitions>>,
    /// The state for detecting the client's duplicate QoS 2 messages since cluster version 4.
    pub deduplication: Option<Deduplication>,
    /// When the client disconnected. Recorded only if a timeout needs it: when full queues block publishers, or when unacknowledged
    /// messages must later go to other members of a shared subscription.
    pub left_at: Option<Timestamp>,
    /// Bridges to other systems, streams and work queues are stored as internal sessions, and keep their extra data here. `None` for an
    /// MQTT client.
    pub link: Option<Box<Link>>,
}
