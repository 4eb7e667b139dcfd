//! [`Broker`]: the whole replicated state, its entry points and its queries.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use quartet_packet::{Topic, Utf8String};

use crate::cluster::behaviour::{FIRST_BEHAVIOUR, mends};
use crate::cluster::stream::Streams;
use crate::cluster::votes::Votes;
use crate::collector::Collectors;
use crate::delayed::table::DelayedMessages;
use crate::faults::Faults;
use crate::inspect::system::SysState;
use crate::message::publish_keys::PublishKeys;
use crate::message::references::Messages;
use crate::message::retained::RetainedMessages;
use crate::routing::access::{AccessState, FILTER_STEPS, text_digest};
use crate::routing::routes::{Routes, SlotOwner};
use crate::routing::subscriptions::Subscriptions;
use crate::session::ended::EndedSessions;
use crate::session::queue::full::FullQueues;
use crate::session::slab::Sessions;
use crate::shared::table::Groups;
use crate::stored::digest::{DigestHasher, DigestKind, length};
use crate::weaknesses::Weaknesses;
use crate::{
    Admission, Boot, CloseReason, ClusterCommand, Command, CommandNumber, ConnectionCommand, ConnectionId,
    DigestVerdict, Effects, EventCounters, GroupId, LogIndex, MessageHandle, NodeId, Origin, QueueRules,
    Registry, RetainedMessage, Room, SessionSlot, Settings, Statistics, Timestamp, Weakness,
};

/// Every session, subscription and open handshake of the cluster.
///
/// Two brokers are equal if the same commands have the same effects on them from now on.
#[derive(Clone, Debug)]
pub struct Broker {
    pub(crate) seed: u64,
    pub(crate) behaviour: u16,
    pub(crate) settings: Settings,
    pub(crate) index: LogIndex,
    pub(crate) time: Timestamp,
    pub(crate) streams: Streams,
    /// Boots that have ended while sessions still name them as owner, and when they ended.
    pub(crate) ended_boots: BTreeMap<Origin, Timestamp>,
    pub(crate) sessions: Sessions,
    pub(crate) ends: EndedSessions,
    pub(crate) votes: Votes,
    pub(crate) counters: EventCounters,
    pub(crate) messages: Messages,
    /// Messages that wait for consumers of shared subscriptions.
    pub(crate) groups: Groups,
    pub(crate) retained: RetainedMessages,
    pub(crate) system: SysState,
    pub(crate) access: AccessState,
    /// Hash of the access list's text.
    pub(crate) access_text: u64,
    /// Whether the access list still has to be written to its row.
    pub(crate) access_changed: bool,
    /// The first group that has not been checked since the access list changed.
    pub(crate) recheck_from: Option<GroupId>,
    /// Full queues for which publishers are refused.
    pub(crate) full_queues: FullQueues,
    pub(crate) room: Room,
    pub(crate) queue_rules: QueueRules,
    /// Whether they still have to be written to their row.
    pub(crate) queue_rules_changed: bool,
    pub(crate) publish_keys: PublishKeys,
    pub(crate) registry: Registry,
    pub(crate) collectors: Collectors,
    pub(crate) delayed: DelayedMessages,
    /// The sessions of links by name; derived from the sessions.
    pub(crate) links: BTreeMap<Utf8String, SessionSlot>,
    /// Derived from the sessions' filters.
    pub(crate) subscriptions: Subscriptions,
    /// Work units left in this entry for work that no single command causes; reset by each entry.
    pub(crate) spare: u32,
    /// Steps that the filters of this entry may still cost.
    pub(crate) filter_steps: usize,
    /// Faults found here; the parts count their own.
    pub(crate) faults: Faults,
    /// Guards removed by a test.
    pub weaknesses: Weaknesses,
}

impl Broker {
    /// The state of a new cluster. `seed` keys the hashed look-ups: it is chosen when the cluster is formatted, the same on all nodes.
    #[must_use]
    pub fn new(seed: u64, settings: Settings) -> Self {
        Self {
            seed,
            behaviour: FIRST_BEHAVIOUR,
            spare: settings.work_per_entry,
            filter_steps: FILTER_STEPS,
            settings,
            index: LogIndex(0),
            time: Timestamp(0),
            streams: Streams::default(),
            ended_boots: BTreeMap::new(),
            sessions: Sessions::default(),
            ends: EndedSessions::default(),
            votes: Votes::default(),
            counters: EventCounters::default(),
            messages: Messages::new(MessageHandle(1)),
            groups: Groups::new(GroupId(1)),
            retained: RetainedMessages::default(),
            system: SysState::default(),
            access: AccessState::default(),
            access_text: text_digest(""),
            access_changed: false,
            recheck_from: None,
            full_queues: FullQueues::default(),
            room: Room::default(),
            queue_rules: QueueRules::default(),
            queue_rules_changed: false,
            publish_keys: PublishKeys::default(),
            registry: Registry::default(),
            collectors: Collectors::default(),
            delayed: DelayedMessages::default(),
            links: BTreeMap::new(),
            subscriptions: Subscriptions::new(seed),
            faults: Faults::default(),
            weaknesses: Weaknesses::default(),
        }
    }

    /// Begins the entry at `index`, which its leader stamped with `time`. Replicated time never goes back.
    pub fn begin_entry(&mut self, index: LogIndex, time: Timestamp) {
        self.index = self.index.max(index);
        self.time = self.time.max(time);
        self.spare = self.settings.work_per_entry;
        self.filter_steps = FILTER_STEPS;
    }

    /// Checks `number` against the cursor of `origin`. After [`Admission::Next`] the cursor has moved and the command must be applied
    /// (or reported as poisoned). After any other answer it must not be applied.
    pub fn admit(&mut self, origin: Origin, number: CommandNumber) -> Admission {
        let weaknesses = self.weaknesses;
        self.streams.admit(origin, number, weaknesses)
    }

    /// Applies one command and appends its effects, in order.
    pub fn apply(&mut self, command: impl Into<Command>, effects: &mut Effects) {
        let command = command.into();
        if let Some(connection) = command.connection() {
            self.judge_sender(connection, effects);
        }
        match command {
            Command::Connection(command) => match command {
                ConnectionCommand::Connect(connect) => connect.apply(self, effects),
                ConnectionCommand::Disconnect(disconnect) => disconnect.apply(self, effects),
                ConnectionCommand::Publish(publish) => publish.apply(self, effects),
                ConnectionCommand::Acknowledge(acknowledge) => acknowledge.apply(self, effects),
                ConnectionCommand::Subscribe(subscribe) => subscribe.apply(self, effects),
                ConnectionCommand::Unsubscribe(unsubscribe) => unsubscribe.apply(self, effects),
                ConnectionCommand::Relay(relay) => relay.apply(self, effects),
            },
            Command::Cluster(command) => match command {
                ClusterCommand::NodeUp(node_up) => node_up.apply(self, effects),
                ClusterCommand::NodeDown(node_down) => node_down.apply(self, effects),
                // The entry's time was taken when it began; left-over work is done when it ends.
                ClusterCommand::AdvanceTime(_) => {}
                ClusterCommand::Configure(configure) => configure.apply(self, effects),
                ClusterCommand::Upgrade(upgrade) => upgrade.apply(self),
                ClusterCommand::VoteDigest(vote_digest) => vote_digest.apply(self),
                ClusterCommand::ReportNode(report_node) => report_node.apply(self),
                ClusterCommand::ReportDisk(report_disk) => report_disk.apply(self),
                ClusterCommand::PublishSystem(publish_system) => publish_system.apply(self),
                ClusterCommand::LoadAccess(load_access) => load_access.apply(self),
                ClusterCommand::EndSession(end_session) => end_session.apply(self, effects),
                ClusterCommand::RemoveRetained(remove_retained) => remove_retained.apply(self, effects),
                ClusterCommand::ChangeLink(change_link) => change_link.apply(self, effects),
                ClusterCommand::TakeLink(take_link) => take_link.apply(self, effects),
                ClusterCommand::PublishOnce(publish_once) => publish_once.apply(self, effects),
                ClusterCommand::ReportRefusal(report_refusal) => report_refusal.apply(self, effects),
                ClusterCommand::Refill(refill) => refill.apply(self, effects),
                ClusterCommand::ReportRoom(report_room) => report_room.apply(self),
                ClusterCommand::SetQueueRule(set_queue_rule) => set_queue_rule.apply(self),
                ClusterCommand::ChangeRegistry(change_registry) => change_registry.apply(self, effects),
                ClusterCommand::History(history) => history.apply(self, effects),
                ClusterCommand::PublishDue(publish_due) => publish_due.apply(self, effects),
                ClusterCommand::CancelDelayed(cancel_delayed) => cancel_delayed.apply(self),
                ClusterCommand::RaiseBudget(raise_budget) => raise_budget.apply(self),
            },
        }
    }

    /// Replaces [`apply`](Self::apply) for a command that makes it panic: counts it and closes its connection.
    pub fn poisoned(&mut self, connection: Option<ConnectionId>, effects: &mut Effects) {
        self.counters.poisoned += 1;
        if let Some(connection) = connection {
            self.close(connection, CloseReason::Poisoned, effects);
        }
    }

    /// Internal inconsistencies found since [`take_faults`](Self::take_faults). They are not part of the state: equal states may differ
    /// in them.
    #[must_use]
    pub fn faults(&self) -> Faults {
        let parts = [&self.messages.faults, &self.sessions.faults, &self.groups.faults];
        let mut faults = self.faults.clone();
        for part in parts.into_iter().chain([&self.ends.faults, &self.retained.faults]) {
            faults.add(part);
        }
        faults
    }

    /// Returns the [`faults`](Self::faults) and resets them. The caller reports them to the operator.
    pub fn take_faults(&mut self) -> Faults {
        let parts = [&mut self.messages.faults, &mut self.sessions.faults, &mut self.groups.faults];
        let mut faults = self.faults.take();
        for part in parts.into_iter().chain([&mut self.ends.faults, &mut self.retained.faults]) {
            faults.add(&part.take());
        }
        faults
    }

    /// The last number applied of this boot; `None` if the boot is not alive.
    #[must_use]
    pub fn cursor(&self, origin: Origin) -> Option<CommandNumber> {
        let stream = self.streams.get(origin.node)?;
        (stream.alive && stream.boot == origin.boot).then_some(stream.cursor)
    }

    /// The highest known boot of a node, and whether it is alive.
    #[must_use]
    pub fn highest_boot(&self, node: NodeId) -> Option<(Boot, bool)> {
        let stream = self.streams.get(node)?;
        Some((stream.boot, stream.alive))
    }

    /// Whether a live node is short of disk, so that commands which make the state grow are refused.
    #[must_use]
    pub fn is_short_of_disk(&self) -> bool {
        self.streams.short_of_disk()
    }

    /// The live nodes that reported to be short of disk.
    pub fn short_of_disk(&self) -> impl Iterator<Item = NodeId> {
        let short = self.streams.iter().filter(|(_, stream)| stream.alive && stream.short_of_disk);
        short.map(|(node, _)| node)
    }

    /// The highest boot of every node, ascending by node, and whether it is alive.
    pub fn boots(&self) -> impl Iterator<Item = (Origin, bool)> {
        self.streams.iter().map(|(node, stream)| {
            let boot = stream.boot;
            (Origin { node, boot }, stream.alive)
        })
    }

    /// Whether left-over work waits, so that the leader should propose another entry.
    #[must_use]
    pub fn has_work(&self) -> bool {
        !self.ended_boots.is_empty()
            || self.sessions.indexes().ending() > 0
            || self.sessions.indexes().first_unpumped().is_some()
            || self.groups.first_unpumped().is_some()
            || self.groups.first_abandoned().is_some()
            || !self.system.due.is_empty()
            || self.recheck_from.is_some()
            || self.registry.head.sweep.is_some()
            || self.collectors.queues().any(|(_, queue)| queue.progress.is_behind)
            || length(self.ends.len()) > u64::from(self.settings.remembered_ends)
            || self.next_deadline().is_some_and(|at| at <= self.time)
    }

    /// When the next session, message, user or ban expires, or the next delayed message, will, job or return of shared messages is due.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Timestamp> {
        let sessions = [
            self.sessions.indexes().first_deadline(),
            self.sessions.indexes().first_will(),
            self.next_return(),
        ];
        let sessions = sessions.into_iter().flatten().map(|(at, _)| at);
        sessions
            .chain(self.retained.first_deadline())
            .chain(self.next_expiry())
            .chain(self.registry.next_deadline())
            .chain(self.collectors.next_deadline())
            .chain(self.next_job_expiry())
            // One that is due waits for the leader to read it, and for no entry.
            .chain(self.delayed.after(None).next().map(|first| first.due).filter(|due| *due > self.time))
            .min()
    }

    /// Replicated time.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        self.time
    }

    /// The last entry begun.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// The retained message of a topic, unless it has expired.
    #[must_use]
    pub fn retained(&self, topic: &Topic) -> Option<&RetainedMessage> {
        self.retained.get(topic).filter(|retained| !retained.expired(self.time))
    }

    /// Users, bans, tokens and the audit trail.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The settings in force.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The behaviour version in force.
    #[must_use]
    pub fn behaviour(&self) -> u16 {
        self.behaviour
    }

    /// See [`mends`].
    pub(crate) fn mends(&self, fault: Weakness) -> bool {
        mends(self.behaviour, self.weaknesses, fault)
    }

    /// The seed of the hashed look-ups.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// No message has more receivers than this.
    #[must_use]
    pub fn reach(&self) -> u64 {
        u64::try_from(self.subscriptions.reach()).unwrap_or(u64::MAX)
    }

    /// The number of subscriptions.
    #[must_use]
    pub fn subscription_count(&self) -> u64 {
        self.sessions.indexes().totals().subscriptions
    }

    /// The result of the votes for an index, given the nodes that may vote.
    #[must_use]
    pub fn digest_verdict(&self, index: LogIndex, voters: &[NodeId]) -> DigestVerdict {
        self.votes.verdict(index, voters)
    }

    /// The newest indexes with votes on digests, ascending.
    pub fn voted(&self) -> impl Iterator<Item = LogIndex> {
        self.votes.indexes()
    }

    /// A 64-bit digest of the state, compared between nodes after the same entry.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let (groups, access) = (self.groups.digest(), self.access.element(self.access_text));
        self.seal(self.sessions.digest(), self.ends.digest(), self.retained.digest(), groups, access)
            ^ self.publish_keys.digest()
            ^ self.registry.digest()
            ^ self.collectors.digest()
            ^ self.delayed.digest()
    }

    /// The same computed from scratch. If it differs from [`digest`](Self::digest), the incremental update has a bug.
    #[must_use]
    pub fn recompute_digest(&self) -> u64 {
        let sessions = self.sessions.iter().fold(0, |digest, (slot, session)| {
            digest ^ crate::session::slab::element(slot, session.recompute_digest())
        });
        let retained = self.retained.recompute_digest();
        let access = self.access.element(text_digest(self.access.list.text()));
        self.seal(sessions, self.ends.recompute_digest(), retained, self.groups.recompute_digest(), access)
            ^ self.publish_keys.recompute_digest()
            ^ self.registry.recompute_digest()
            ^ self.collectors.digest()
            ^ self.delayed.recompute_digest()
    }

    /// The stored messages that this state refers to, ascending, without those of backlogs.
    pub fn messages(&self) -> impl Iterator<Item = MessageHandle> {
        self.messages.iter().map(|(handle, _)| handle).filter(|handle| !handle.is_in_backlog())
    }

    /// Whether this state refers to a stored message.
    #[must_use]
    pub fn refers_to(&self, handle: MessageHandle) -> bool {
        self.messages.contains(handle)
    }

    /// The handle that the next message will get.
    #[must_use]
    pub fn next_message(&self) -> MessageHandle {
        self.messages.next()
    }

    /// A copy of the subscriptions and owners for concurrent readers, built at start and after a snapshot.
    #[must_use]
    pub fn routes(&self) -> Routes {
        let mut owners = Vec::new();
        for (slot, session) in self.sessions.iter() {
            owners.resize(slot.index(), SlotOwner::Nobody);
            owners.push(match self.live(session) {
                Some(id) => SlotOwner::Connection {
                    id,
                    holds_qos0: session.outbound.holds_qos0(),
                    maximum_packet_size: session.maximum_packet_size,
                },
                None => SlotOwner::Nobody,
            });
        }
        Routes::new(
            self.subscriptions.clone(),
            owners,
            self.links.values().copied().collect(),
            &self.settings,
        )
    }

    /// Numbers about the state.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let totals = self.sessions.indexes().totals();
        let (group_messages, group_bytes) = self.groups.waiting();
        Statistics {
            sessions: length(self.sessions.len()),
            connected: length(self.sessions.indexes().attached()),
            ending: length(self.sessions.indexes().ending()),
            queued_messages: totals.queued + group_messages + self.collectors.jobs(),
            queued_bytes: totals.queued_bytes + group_bytes,
            waiting: self.waiting(),
            inflight: totals.inflight,
            unreleased: totals.unreleased,
            subscriptions: totals.subscriptions,
            shared: totals.shared,
            wills: totals.wills,
            groups: length(self.groups.len()),
            group_messages,
            group_bytes,
            retained_messages: length(self.retained.len() - self.retained.system()),
            retained_bytes: self.retained.bytes(),
            replays: totals.replays,
            messages: length(self.messages.len()),
            remembered_ends: length(self.ends.len()),
            counters: self.counters,
        }
    }

    /// Combines the digests of the parts with all that is small or changes with each entry.
    fn seal(&self, sessions: u64, ends: u64, retained: u64, groups: u64, access: u64) -> u64 {
        let mut digest = DigestHasher::new(DigestKind::Header)
            .word(self.seed)
            .word(u64::from(self.behaviour))
            .word(self.index.0)
            .word(self.time.0)
            .word(self.messages.next().0)
            .word(self.ends.horizon().0)
            .word(sessions)
            .word(ends)
            .word(groups)
            .word(self.retained.next_number())
            .word(retained)
            .word(self.settings.element())
            .word(self.counters.element())
            .word(self.system.element())
            .word(access)
            .optional(self.recheck_from.map(|id| id.0))
            .finish();
        for (node, stream) in self.streams.iter() {
            digest ^= DigestHasher::new(DigestKind::Stream)
                .word(node.0)
                .word(stream.boot.0)
                .flag(stream.alive)
                .word(stream.cursor.0)
                .flag(stream.short_of_disk)
                .finish();
        }
        for (origin, at) in &self.ended_boots {
            digest ^= DigestHasher::new(DigestKind::EndedBoot)
                .word(origin.node.0)
                .word(origin.boot.0)
                .word(at.0)
                .finish();
        }
        // 0 while the policy is off, so that older releases get the same digest.
        digest ^= self.full_queues.digest() ^ self.room.digest() ^ self.queue_rules.digest();
        for (index, node, vote) in self.votes.iter() {
            digest ^= DigestHasher::new(DigestKind::Vote).word(index.0).word(node.0).word(vote).finish();
        }
        digest
    }
}

impl PartialEq for Broker {
    fn eq(&self, other: &Self) -> bool {
        self.seed == other.seed
            && self.behaviour == other.behaviour
            && self.settings == other.settings
            && self.index == other.index
            && self.time == other.time
            && self.streams == other.streams
            && self.ended_boots == other.ended_boots
            && self.ends == other.ends
            && self.votes == other.votes
            && self.counters == other.counters
            && self.messages.next() == other.messages.next()
            && self.retained == other.retained
            && self.system == other.system
            && self.access == other.access
            && self.recheck_from == other.recheck_from
            && self.full_queues == other.full_queues
            && self.room == other.room
            && self.queue_rules == other.queue_rules
            && self.publish_keys.iter().eq(other.publish_keys.iter())
            && self.registry == other.registry
            && self.collectors.iter().eq(other.collectors.iter())
            && self.delayed.iter().eq(other.delayed.iter())
            && self.weaknesses == other.weaknesses
            && self.groups.next() == other.groups.next()
            && self.groups.iter().eq(other.groups.iter())
            && self.sessions.iter().eq(other.sessions.iter())
    }
}

impl Eq for Broker {}

impl Hash for Broker {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest());
    }
}
