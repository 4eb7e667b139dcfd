//! Links: sessions that a node serves itself, to carry their messages to a database, to Kafka or to another broker.
//!
//! A link's session has the client id `$link/NAME` and never expires. It differs from a client's in this:
//!
//! - Operators create and end it ([`ChangeLink`](crate::ChangeLink)), and a node's *runner* owns it ([`TakeLink`](crate::TakeLink)).
//! - Every message waits for an acknowledgement, also one that was published at QoS 0.
//! - Each message has a time and a *position*: its number among the session's first sends, from 1. Both stay when it is sent again.
//! - The ACL does not apply.
//!
//! The core does not read a link's definition.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;

use quartet_packet::{PacketId, Utf8String};

use super::Session;
use super::dead_letters::dead_letter_queue_name;
use crate::stored::digest::{DigestHasher, DigestKind, length};
use crate::{
    ConnectionId, Inspector, LogIndex, MessageHandle, Receiver, Receivers, SessionSlot, Timestamp,
    Undelivered,
};

/// Most links of a cluster. Each has a connection to its target, metrics, and a window of messages in memory.
pub const MAXIMUM_LINKS: usize = 128;

/// Most partitions of Kafka that one link reads. Each checkpoint writes all their offsets.
pub const MAXIMUM_PARTITIONS: usize = 4096;

/// No further message is sent to a runner that has this many bytes unacknowledged: it holds them in memory.
pub const LINK_WINDOW_BYTES: u64 = 16 << 20;
/// The window of a runner that has found no good message in its usual one. It is above all usual ones, and has room for
/// two messages of any size.
pub const SEARCH_WINDOW: u16 = 10_000;
/// The bytes of that window: a run of a hundred messages that are just too large for Kafka.
pub(crate) const SEARCH_WINDOW_BYTES: u64 = 128 << 20;

pub(crate) const CLIENT_ID_PREFIX: &str = "$link/";

/// The part of a session that makes it a link.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Link {
    /// The target and its options, for runners. It has no secrets.
    pub definition: Arc<str>,
    /// Whether no node may run the link. Its messages wait.
    pub paused: bool,
    /// The entry that added the link. A link that is added again under the same name counts its positions anew.
    pub added_at: LogIndex,
    /// The entry of the last change by an operator.
    pub changed_at: LogIndex,
    /// What each runner has to know of the ones before it.
    pub marks: Arc<LinkMarks>,
}

/// The progress of a link beside its session. It is empty before cluster version 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LinkMarks {
    /// An operator has skipped the messages up to this position.
    pub skipped: u64,
    /// Positions in flight whose messages are kept as refused. The link's window bounds them.
    pub dead_letters: BTreeSet<u64>,
    /// The next offset of each partition that the link reads.
    pub offsets: BTreeMap<Partition, u64>,
}

/// A partition of Kafka.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition {
    /// The name of the partition's topic.
    pub topic: Utf8String,
    /// The partition's number in its topic.
    pub number: u32,
}

impl LinkMarks {
    /// Whether no mark is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn mix(&self, hasher: DigestHasher) -> DigestHasher {
        let hasher = hasher.word(self.skipped).word(length(self.dead_letters.len()));
        let hasher = self.dead_letters.iter().copied().fold(hasher, DigestHasher::word);
        self.offsets.iter().fold(hasher, |hasher, (partition, next)| {
            hasher.bytes(partition.topic.as_bytes()).word(partition.number.into()).word(*next)
        })
    }
}

impl Link {
    /// The link's hash in the digest. Sessions are hashed often, so `changed_at` stands for the text of the definition.
    pub(crate) fn element(&self) -> u64 {
        let hasher =
            DigestHasher::new(DigestKind::Link).word(length(self.definition.len())).flag(self.paused);
        let hasher = hasher.word(self.added_at.0).word(self.changed_at.0);
        // Left out while empty, so that older releases get the same digest.
        if self.marks.is_empty() { hasher } else { self.marks.mix(hasher) }.finish()
    }
}

/// A message for the runner of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LinkDelivery {
    /// The message.
    pub handle: MessageHandle,
    /// The identifier that acknowledges the message.
    pub packet_id: PacketId,
    /// The message's position in the link's stream.
    pub position: u64,
    /// When the message was published, or when the link got it as a retained message.
    pub time: Timestamp,
    /// Whether a runner had it before.
    pub dup: bool,
    /// Seconds that remain of the Message Expiry Interval.
    pub message_expiry: Option<u32>,
}

/// A link, for runners and operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkView {
    /// The link's name.
    pub name: Utf8String,
    /// The link's definition and changes.
    pub link: Link,
    /// The link's session.
    pub slot: SessionSlot,
    /// The link's runner, if the runner's boot is alive.
    pub runner: Option<ConnectionId>,
    /// The entry in which a runner last took it, or that added it.
    pub taken_at: LogIndex,
    /// The last position that a message has.
    pub last_position: u64,
    /// The lowest position that is not acknowledged, or the next one.
    pub first_open: u64,
    /// Messages that have a position and are not acknowledged.
    pub inflight: u64,
    /// Messages in the queue, which have no position yet.
    pub queued: u64,
    /// Bytes of both.
    pub waiting_bytes: u64,
    /// Messages that were not queued because of the session's limits.
    pub overflowed: u64,
    /// Messages that expired in the link's queue.
    pub expired: u64,
    /// The number of dead letters that are kept.
    pub dead_letters: u64,
    /// An identifier that no message in flight has.
    pub free_packet_id: PacketId,
}

impl LinkView {
    /// The number of acknowledged messages.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.last_position - self.inflight
    }
}

/// The client id of a link's session.
#[must_use]
pub fn link_client_id(name: &str) -> Option<Utf8String> {
    Utf8String::try_from(format!("{CLIENT_ID_PREFIX}{name}")).ok()
}

/// The inverse of [`link_client_id`].
#[must_use]
pub fn link_name(client_id: &str) -> Option<&str> {
    client_id.strip_prefix(CLIENT_ID_PREFIX)
}

impl Receivers {
    /// The number of links.
    #[must_use]
    pub fn link_count(&self) -> usize {
        self.link_names().count()
    }

    fn link_names(&self) -> impl Iterator<Item = &str> {
        self.linked()
            .filter(|(_, session)| session.kind().has_runner())
            .map(|(_, session)| session.name().as_str())
    }

    /// The receivers that operators have added, ordered by name.
    pub(crate) fn linked(&self) -> impl Iterator<Item = (SessionSlot, &Session)> {
        self.links.values().filter_map(|slot| Some((*slot, self.sessions.get(*slot)?)))
    }

    /// The receiver that is stored under this client id.
    #[must_use]
    pub fn receiver(&self, client_id: &str) -> Option<Receiver> {
        self.sessions.get(self.sessions.find(client_id.as_bytes())?).map(Session::receiver)
    }
}

impl Inspector<'_> {
    /// All links, ordered by name.
    pub fn links(self) -> impl Iterator<Item = LinkView> {
        self.receivers.link_names().filter_map(move |name| self.link(name))
    }

    /// The link with this name.
    #[must_use]
    pub fn link(self, name: &str) -> Option<LinkView> {
        let (name, slot) = self.receivers.links.get_key_value(name.as_bytes())?;
        let session = self.receivers.sessions.get(*slot)?;
        let outbound = &session.outbound;
        let first = outbound.inflight().values().map(|message| message.sequence).min();
        let refused = self.receivers.links.get(dead_letter_queue_name(name.as_str()).as_bytes());
        Some(LinkView {
            name: name.clone(),
            link: session.link.as_deref()?.clone(),
            slot: *slot,
            runner: self.cluster.live(session),
            taken_at: session.last_connect,
            last_position: outbound.next_sequence(),
            first_open: first.unwrap_or(outbound.next_sequence()) + 1,
            inflight: length(outbound.inflight().len()),
            queued: outbound.queue().len(),
            waiting_bytes: outbound.queue().bytes() + outbound.held().bytes,
            overflowed: session.overflowed,
            expired: session.undelivered.as_ref().map_or(0, |counts| counts.of(Undelivered::Expired)),
            dead_letters: refused
                .and_then(|slot| self.receivers.sessions.get(*slot))
                .map_or(0, Session::waiting),
            free_packet_id: outbound.free_packet_id(),
        })
    }

    /// The time of the oldest message that waits for a link. It looks at all messages in flight.
    #[must_use]
    pub fn oldest_of_link(self, link: &LinkView) -> Option<Timestamp> {
        let outbound = &self.receivers.sessions.get(link.slot)?.outbound;
        let inflight = outbound.inflight().values().filter_map(|message| message.step.delivery());
        let queued = outbound.queue().front().and_then(|item| item.delivery());
        let on_disk =
            outbound.queue().backlog().and_then(|backlog| backlog.runs().first()).map(|run| run.since);
        inflight.chain(queued).map(|delivery| delivery.link_time).min().or(on_disk)
    }
}
