//! The state as plain values, to be written and read.
//!
//! Everything derived is left out and built again: the trie and the routes, the consumers of groups, reference counts, indexes, deadlines
//! and totals. The digest is included, to find a damaged copy.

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
use crate::receivers::session::outbound::window::Places;
use crate::receivers::session::replays::Replay;
use crate::receivers::session::will::SessionWill;
use crate::receivers::stream::used_positions::UsedPositions;
use crate::receivers::subscriptions::crowds::MissedByCrowds;
use crate::stored::rows::Row;
use crate::stores::acl::AccessState;
use crate::stores::budget::Room;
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
    /// All that is small.
    pub header: StateHeader,
    /// The ACL.
    pub access: AccessState,
    /// The limits that operators have set for single queues.
    pub queue_rules: QueueRules,
    /// All groups of shared subscriptions, in ascending ids.
    pub groups: Vec<GroupPart>,
    /// All retained messages, in the order of their topics' levels.
    pub retained: Vec<RetainedPart>,
    /// All sessions, in ascending slots.
    pub sessions: Vec<SessionPart>,
    /// Clients whose session has ended, with the index of their last CONNECT.
    pub ends: Vec<(Utf8String, LogIndex)>,
    /// Idempotency keys from before cluster version 6, ascending.
    pub publish_keys: Vec<(PublishKey, UsedKey)>,
    /// The rows of the registry.
    pub registry: Vec<RegistryRow>,
    /// The rows of collectors, delayed messages, links' notes and idempotency keys.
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

/// All that is small, or changes with each entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateHeader {
    /// Key of the hashed look-ups.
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
    /// A CONNECT of a client without a session, and not in [`BrokerParts::ends`], must have been read at or after this index.
    pub horizon: LogIndex,
    /// Events counted so far.
    pub counters: EventCounters,
    /// The stream of every node that ever had a boot, ascending.
    pub streams: Vec<(NodeId, CommandStream)>,
    /// Boots that have ended while sessions still name them as owner, and when they ended.
    pub ended_boots: Vec<(Origin, Timestamp)>,
    /// Votes on digests: index, node, digest.
    pub votes: Vec<(LogIndex, NodeId, u64)>,
    /// The source of `$SYS`.
    pub system: Box<SysState>,
    /// The first group that has not been checked since the ACL changed.
    pub recheck_from: Option<GroupId>,
    /// Full queues for which publishers are refused, ascending.
    pub full_queues: Vec<(QueueName, FullQueue)>,
    /// What the budget follows from.
    pub room: Room,
    /// The corrections of the date.
    pub calendar: Calendar,
    /// What absent clients still have to get.
    pub broadcasts: Broadcasts,
    /// The first part of the ids of new messages.
    pub era: Option<Era>,
    /// What is known of forks and standbys.
    pub sites: Box<SiteState>,
    /// The positions of removed streams.
    pub used_positions: UsedPositions,
    /// What idempotency keys have brought about.
    pub key_counts: KeyCounts,
    /// What the offline subscribers of popular filters have missed at QoS 0.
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
    /// A message waits and a consumer may be free.
    pub unpumped: bool,
    /// The consumer chosen last.
    pub cursor: SessionSlot,
    /// Messages that were not queued because of its limits.
    pub overflowed: u64,
    /// Messages that no consumer will ever get.
    pub undelivered: Option<Box<UndeliveredCounts>>,
    /// The place of the queue's first item, or of the next one if it is empty.
    pub passed: u64,
    /// The queue's items with their places; QoS and RETAIN as published.
    pub queue: Vec<(u64, QueueItem)>,
    /// The part of the queue that is on disk.
    pub backlog: Option<Box<Backlog>>,
    /// Messages returned by sessions that ended. They come before the queue, in the order of their handles.
    pub returned: Vec<Delivery>,
}

/// One session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionPart {
    /// The session's slot in the slab.
    pub slot: SessionSlot,
    /// The client's id.
    pub client_id: Utf8String,
    /// The user that the session belongs to.
    pub principal: Principal,
    /// The protocol version of the last connection.
    pub version: Version,
    /// The session's owner. The boot may have ended already (see [`StateHeader::ended_boots`]).
    pub connection: Option<ConnectionId>,
    /// The entry that applied the last CONNECT of this client id.
    pub last_connect: LogIndex,
    /// Session Expiry Interval in force, in seconds; `u32::MAX`: never.
    pub session_expiry: u32,
    /// When the session expires; `None` while attached, or if it never expires.
    pub expires_at: Option<Timestamp>,
    /// The session is deleted, and its content is being released.
    pub ending: bool,
    /// The work budget of an entry ran out before its window was filled.
    pub unpumped: bool,
    /// Messages that were not queued because of its limits.
    pub overflowed: u64,
    /// Messages that the session will never get.
    pub undelivered: Option<Box<UndeliveredCounts>>,
    /// The session's last connection takes no packet above this size in bytes.
    pub maximum_packet_size: Option<u32>,
    /// How the session's last connection logged in.
    pub login: Login,
    /// What the owner's token allows; no list if it allows all.
    pub grants: AccessList,
    /// Whether its last connection had any.
    pub had_grants: bool,
    /// How much of [`StateHeader::missed_by_crowds`] for its filters it has not missed.
    pub missed_before: u64,
    /// QoS 2 identifiers that the client has not released, ascending.
    pub unreleased: Vec<(PacketId, KnownMessage)>,
    /// Most unacknowledged messages towards the current or last connection.
    pub window: u16,
    /// What changes the window of its connection.
    pub places: Places,
    /// QoS 2 handshakes that have ended on a later connection than their PUBREC came on.
    pub resumed_handshakes: u32,
    /// Which of its client's QoS 2 messages were accepted.
    pub outcomes: Outcomes,
    /// The packet identifier to try next.
    pub next_packet_id: PacketId,
    /// The number of first sends so far.
    pub next_sequence: u64,
    /// Packet identifiers in use, ascending.
    pub inflight: Vec<(PacketId, InflightMessage)>,
    /// The place of the queue's first item, or of the next one if it is empty.
    pub passed: u64,
    /// The queue's items with their places.
    pub queue: Vec<(u64, QueueItem)>,
    /// The part of the queue that is on disk.
    pub backlog: Option<Box<Backlog>>,
    /// The first PUBLISH of the session's connection that waits for room in a queue.
    pub deferred: Option<PacketId>,
    /// The session's places among the live messages of streams.
    pub cursors: Vec<Cursor>,
    /// The identifiers that its client may hold from before a fork.
    pub unfreed_ids: UnfreedIds,
    /// How the client has met their PUBRELs.
    pub freeing_answers: FreeingAnswers,
    /// The session's replays, in order.
    pub replays: Vec<(TopicFilter, Replay)>,
    /// The session's connection has not confirmed yet that it has written the last batch at QoS 0.
    pub replay_writing: bool,
    /// The session's subscriptions, ordered by the bytes of their filters.
    pub subscriptions: Vec<(TopicFilter, Subscription)>,
    /// The session's will, if it has one.
    pub will: Option<SessionWill>,
    /// What cluster version 3 remembers of the session's client's QoS 2 messages.
    pub repetitions: Option<Box<Repetitions>>,
    /// What later cluster versions remember of the client's QoS 2 messages.
    pub deduplication: Option<Deduplication>,
    /// When the session's client left, if publishers wait for full queues, or it has messages to give back to a group.
    pub left_at: Option<Timestamp>,
    /// Present if this is the session of a link.
    pub link: Option<Box<Link>>,
}
