//! [`Receivers`]: the tables of everything that has filters and a queue, and lookups across those tables.
//!
//! Behaviour that differs between clients, links, streams and other receivers is an exhaustive `match` on
//! [`ReceiverKind`](crate::values::receiver::ReceiverKind), so a new kind does not compile until it is handled everywhere. The kind is not
//! stored on disk: [`Receiver::from_suffixed_name`] derives it from the name when a receiver is added or loaded.

pub(crate) mod collector_filters;
mod side_queues;
mod waits;
mod workers;

use alloc::collections::{BTreeMap, BTreeSet};

use quartet_packet::{PacketId, Utf8String};

use crate::receivers::broadcasts::Broadcasts;
use crate::receivers::collectors::{Collector, CollectorKind, Collectors};
use crate::receivers::groups::table::Groups;
use crate::receivers::link::notes::LinkNotes;
use crate::receivers::queue::Queue;
use crate::receivers::queue::full::FullQueues;
use crate::receivers::queue::rules::{QueueRule, QueueRules};
use crate::receivers::session::Session;
use crate::receivers::sessions::Sessions;
use crate::receivers::sessions::ended::EndedSessions;
use crate::receivers::stream::MessageStream;
use crate::receivers::stream::purged::PurgedPositions;
use crate::receivers::subscriptions::Subscriptions;
use crate::receivers::waiters::Waiters;
use crate::receivers::work_queue::WorkQueue;
use crate::stores::cluster::ClusterState;
use crate::stores::flapping::FlappingClients;
use crate::stores::samples::Samples;
use crate::values::backlog::Backlog;
use crate::values::backlog::BacklogId;
use crate::values::collections::prefetch::prefetch;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QueueName, Receiver, RuleHolder, SessionSlot};
use core::ops::Range;

/// The number of sessions from which prefetching pays off. Fewer sessions stay in the CPU cache anyway.
const MANY_SESSIONS: usize = 512;

/// All sessions, shared subscriptions, links, streams and work queues, with their filters, queues and limits.
#[derive(Clone, Debug)]
pub struct Receivers {
    pub(crate) sessions: Sessions,
    /// Messages that wait for consumers of shared subscriptions.
    pub(crate) groups: Groups,
    pub(crate) collectors: Collectors,
    pub(crate) ends: EndedSessions,
    pub(crate) broadcasts: Broadcasts,
    /// The full queues that cause publishers to be rejected.
    pub(crate) full_queues: FullQueues,
    pub(crate) waiters: Waiters,
    pub(crate) flapping: FlappingClients,
    pub(crate) queue_rules: QueueRules,
    /// Whether `queue_rules` has changed since the last checkpoint.
    pub(crate) queue_rules_changed: bool,
    /// The session slot of each link, stream and work queue, by name. Derived from the sessions.
    pub(crate) links: BTreeMap<Utf8String, SessionSlot>,
    /// Those names in `links` that are links to other systems. They are few, and may stand among thousands of work queues.
    pub(crate) links_with_runner: BTreeSet<Utf8String>,
    pub(crate) notes: LinkNotes,
    /// The index that finds the subscribers of a topic. Derived from the sessions' filters.
    pub(crate) subscriptions: Subscriptions,
}

impl Receivers {
    pub(crate) fn queue(&self, name: QueueName) -> Option<&Queue> {
        match name {
            QueueName::Session(slot) => self.sessions.get(slot).map(|session| session.outbound.queue()),
            QueueName::Group(id) => self.groups.get(id).map(|group| group.queue()),
        }
    }

    /// A receiver's messages on disk: the contents of a stream, or the on-disk part of a queue. `None` if the queue has no such part.
    pub(crate) fn backlog(&self, name: QueueName) -> Option<&Backlog> {
        if let QueueName::Session(slot) = name
            && let Some(stream) = self.collectors.stream(slot)
        {
            return Some(&stream.items);
        }
        self.queue(name)?.backlog()
    }

    /// Applies `change` to a receiver's backlog (its messages on disk). Returns `None` if the receiver has no backlog.
    pub(crate) fn change_backlog<R>(
        &mut self,
        name: QueueName,
        change: impl FnOnce(&mut Backlog) -> R,
    ) -> Option<R> {
        match name {
            QueueName::Session(slot) if self.collectors.stream(slot).is_some() => {
                Some(change(&mut self.collectors.stream_mut(slot)?.items))
            }
            QueueName::Session(_) | QueueName::Group(_) => {
                self.change_queue(name, |queue| queue.change_backlog(change))?
            }
        }
    }

    /// Applies `change` to a receiver's queue, or returns `None` if there is no such receiver. `change` may remove in-memory items only
    /// from the front. To remove any other, use `Queues::drop_queued`, which also has the item deleted from the stored state.
    pub(crate) fn change_queue<R>(
        &mut self,
        name: QueueName,
        change: impl FnOnce(&mut Queue) -> R,
    ) -> Option<R> {
        match name {
            QueueName::Session(slot) => {
                self.sessions.change(slot, |session| change(session.outbound.queue_mut()))
            }
            QueueName::Group(id) => self.groups.change(id, |group| change(group.queue_mut())),
        }
    }

    /// The number of sessions that have not ended.
    #[must_use]
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// The queue limits that operators have set for individual sessions and users.
    #[must_use]
    pub fn queue_rules(&self) -> &QueueRules {
        &self.queue_rules
    }

    /// Sets the queue limits of one session or user. Passing the default rule removes them.
    pub(crate) fn set_queue_rules(
        &mut self,
        cluster: &ClusterState,
        changes: impl IntoIterator<Item = (RuleHolder, QueueRule)>,
    ) {
        self.queue_rules = self.queue_rules.with(cluster.index, changes);
        self.queue_rules_changed = true;
    }

    /// The number of links (bridges to other systems). Streams and work queues are not counted.
    #[must_use]
    pub fn link_count(&self) -> usize {
        self.links_with_runner.len()
    }

    /// Enters the session of a link, stream or work queue under its stored name.
    pub(crate) fn add_link_name(&mut self, name: Utf8String, slot: SessionSlot) {
        if Receiver::from_suffixed_name(name.as_str()).kind.has_runner() {
            self.links_with_runner.insert(name.clone());
        }
        self.links.insert(name, slot);
    }

    /// Takes a stored name out again, and returns its session.
    pub(crate) fn remove_link_name(&mut self, name: &str) -> Option<SessionSlot> {
        self.links_with_runner.remove(name.as_bytes());
        self.links.remove(name.as_bytes())
    }

    /// The names of the links, in ascending order.
    pub fn link_names(&self) -> impl Iterator<Item = &str> {
        self.links_with_runner.iter().map(Utf8String::as_str)
    }

    /// The internal sessions of the receivers that operators have added, such as links, streams and work queues, ordered by name.
    pub(crate) fn linked(&self) -> impl Iterator<Item = (SessionSlot, &Session)> {
        self.links.values().filter_map(|slot| Some((*slot, self.sessions.get(*slot)?)))
    }

    /// The kind and name of the receiver whose session has this client id. `None` if there is no such session.
    #[must_use]
    pub fn receiver(&self, client_id: &str) -> Option<Receiver> {
        self.sessions.get(self.sessions.find(client_id.as_bytes())?).map(Session::receiver)
    }

    /// The key-value pairs in which links (bridges to other systems) keep what they must remember across a restart or failover.
    #[must_use]
    pub fn notes(&self) -> &LinkNotes {
        &self.notes
    }

    /// Records, for QoS 2 duplicate detection, that the client has used `packet_id` in a packet other than a QoS 2 PUBLISH.
    pub(crate) fn note_non_qos2_packet_id(
        &mut self,
        slot: SessionSlot,
        packet_id: PacketId,
        dup: bool,
        cluster: &ClusterState,
    ) {
        let Some(session) = self.sessions.get(slot) else { return };
        if session.inbound.repetitions.is_some() || session.inbound.deduplication.is_some() {
            let connected = session.last_connect;
            self.sessions.change_inbound(slot, |inbound| {
                if !cluster.replays(OldRule::BeforeStandardFirst) {
                    inbound.note_misuse_if_id_held(packet_id);
                }
                inbound.note_non_qos2_packet_id(packet_id, dup, connected);
            });
        }
    }

    /// Whether there are enough sessions for [`prefetch`](Self::prefetch) to save more time than it costs.
    #[must_use]
    pub fn has_many_sessions(&self) -> bool {
        self.sessions.len() >= MANY_SESSIONS
    }

    /// Prefetches these sessions and their oldest in-flight messages into the CPU cache, before their commands are applied.
    pub fn prefetch(&self, slots: &[SessionSlot]) {
        let sessions = || slots.iter().filter_map(|slot| self.sessions.get(*slot));
        sessions().for_each(|session| prefetch(session));
        sessions().for_each(|session| prefetch(session.outbound.inflight()));
        sessions().for_each(|session| session.outbound.inflight().prefetch_first());
    }

    /// Prefetches into the CPU cache the part of a session's in-flight window that the next delivery will write.
    pub(crate) fn prefetch_window(&self, slot: SessionSlot) {
        self.sessions.get(slot).inspect(|session| session.outbound.inflight().prefetch_next());
    }

    pub(crate) fn prefetch_session(&self, slot: SessionSlot) {
        self.sessions.get(slot).inspect(|session| prefetch(*session));
    }

    /// The names of all streams or of all work queues, in ascending order.
    pub fn collector_names(&self, kind: CollectorKind) -> impl Iterator<Item = &str> {
        let suffix = kind.receiver_kind().suffix();
        self.links.keys().filter_map(move |name| name.as_str().strip_suffix(suffix))
    }

    /// All streams, in no particular order.
    pub fn streams(&self) -> impl Iterator<Item = &MessageStream> {
        self.collectors.streams().map(|(_, stream)| stream)
    }

    /// All work queues, in no particular order.
    pub fn work_queues(&self) -> impl Iterator<Item = &WorkQueue> {
        self.collectors.queues().map(|(_, queue)| queue)
    }

    /// The stream or work queue with this name, if it exists.
    #[must_use]
    pub fn collector(&self, kind: CollectorKind, name: &str) -> Option<&Collector> {
        self.collectors.get(self.collector_slot(kind, name)?)
    }

    /// The stream with this name.
    #[must_use]
    pub fn stream(&self, name: &str) -> Option<&MessageStream> {
        self.collectors.stream(self.collector_slot(CollectorKind::Stream, name)?)
    }

    /// The purged messages of a stream, at least those at these positions.
    #[must_use]
    pub fn purged_positions(&self, stream: BacklogId, positions: Range<u64>) -> PurgedPositions {
        let slot = self.collectors.slot_of_stream(stream);
        slot.map(|slot| PurgedPositions::stored(&self.notes, slot, positions)).unwrap_or_default()
    }

    /// How many messages a stream has, without the purged ones.
    #[must_use]
    pub fn messages_in(&self, stream: &MessageStream) -> u64 {
        let purged = self.purged_positions(stream.items.id, stream.positions());
        stream.items.message_count().saturating_sub(purged.count_from(stream.positions().start))
    }

    /// The work queue with this name.
    #[must_use]
    pub fn work_queue(&self, name: &str) -> Option<&WorkQueue> {
        self.collectors.queue(self.collector_slot(CollectorKind::Queue, name)?)
    }

    pub(crate) fn collector_slot(&self, kind: CollectorKind, name: &str) -> Option<SessionSlot> {
        self.links.get(kind.internal_link_name(name).as_bytes()).copied()
    }

    /// Whether a shared subscription has an offline member, whose session keeps the subscription alive.
    pub(crate) fn has_absent_consumer(&self, id: GroupId) -> bool {
        let consumers = self.groups.get(id).and_then(|group| self.sessions.consumers().of(&group.filter));
        consumers.is_some_and(|consumers| consumers.away().next().is_some())
    }

    /// Whether a shared subscription has a member that is connected to a live node.
    pub(crate) fn has_attached_consumer(&self, cluster: &ClusterState, id: GroupId) -> bool {
        let consumers = self.groups.get(id).and_then(|group| self.sessions.consumers().of(&group.filter));
        consumers
            .is_some_and(|consumers| consumers.are_attached(|origin| cluster.proposal_cursors.alive(origin)))
    }

    /// Whether a session is connected and has QoS 0 messages in its queue. New ones must then go through the log too, to keep their order.
    pub(crate) fn has_qos0_for_connection(&self, slot: SessionSlot) -> bool {
        self.sessions
            .get(slot)
            .is_some_and(|session| session.connection.is_some() && session.outbound.has_queued_qos0())
    }
}

impl Samples {
    /// Rebuilds, from all on-disk queues, the reference counts that show when disk space shared between queues becomes free. Only a sample
    /// of the messages has such a count.
    pub(crate) fn of(receivers: &Receivers) -> Self {
        let sessions = receivers.sessions.iter().map(|(slot, _)| QueueName::Session(slot));
        let names = sessions.chain(receivers.groups.iter().map(|(id, _)| QueueName::Group(id)));
        let runs = names.filter_map(|name| receivers.backlog(name)).flat_map(Backlog::runs);
        let mut samples = Self::default();
        runs.filter_map(|run| run.sample).for_each(|sample| samples.hold(sample));
        samples
    }
}
