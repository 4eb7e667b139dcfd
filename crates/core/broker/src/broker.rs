//! [`Broker`]: the whole replicated state, and its basic queries. `commands/apply.rs` has the methods that apply log entries.

mod digest;
mod key_capacity;
mod views;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use quartet_packet::Topic;

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::broadcasts::Broadcasts;
use crate::receivers::collectors::Collectors;
use crate::receivers::groups::table::Groups;
use crate::receivers::link::notes::LinkNotes;
use crate::receivers::queue::full::FullQueues;
use crate::receivers::queue::rules::QueueRules;
use crate::receivers::routes::{Routes, SlotOwner};
use crate::receivers::sessions::Sessions;
use crate::receivers::sessions::ended::EndedSessions;
use crate::receivers::subscriptions::Subscriptions;
use crate::receivers::waiters::Waiters;
use crate::stores::acl::{AccessState, Acl, FILTER_STEPS};
use crate::stores::at_quotas::AtQuotas;
use crate::stores::budget::BudgetState;
use crate::stores::cluster::ClusterState;
use crate::stores::cluster::command_stream::ProposalCursors;
use crate::stores::cluster::votes::{DigestVerdict, Votes};
use crate::stores::counts::{Counts, EventCounters};
use crate::stores::dead_letters::DeadLetters;
use crate::stores::delayed::DelayedMessages;
use crate::stores::flapping::FlappingClients;
use crate::stores::publish_keys::PublishKeys;
use crate::stores::references::Messages;
use crate::stores::registry::Registry;
use crate::stores::retained::{RetainedMessage, RetainedMessages};
use crate::stores::samples::Samples;
use crate::stores::store::Store;
use crate::stores::system::SysState;
use crate::values::calendar::Calendar;
use crate::values::cluster_version::{FIRST_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION};
use crate::values::connection_id::{Boot, CommandNumber, NodeId, Origin};
use crate::values::digest::text_digest;
use crate::values::faults::Faults;
use crate::values::message::MessageHandle;
use crate::values::message::id::Era;
use crate::values::mutants::Mutants;
use crate::values::receiver::GroupId;
use crate::values::settings::Settings;
use crate::values::tenant::TenantId;
use crate::values::tenant::id_mask::IdMask;
use crate::values::timestamp::{LogIndex, Timestamp};

/// Every session, subscription and open handshake of the cluster.
///
/// Two brokers are equal if the same commands have the same effects on them from now on.
#[derive(Clone, Debug)]
pub struct Broker {
    pub(crate) cluster: ClusterState,
    pub(crate) receivers: Receivers,
    pub(crate) store: Store,
    pub(crate) acl: Acl,
    pub(crate) registry: Registry,
    pub(crate) system: SysState,
    pub(crate) counts: Counts,
}

impl Broker {
    /// Creates an empty state at the newest cluster version, as a new cluster has it when it begins to serve.
    #[must_use]
    pub fn of_new_cluster(seed: u64, settings: Settings) -> Self {
        let mut broker = Self::new(seed, settings.without_retired());
        broker.cluster.cluster_version = NEWEST_CLUSTER_VERSION;
        broker.cluster.begin_era(broker.cluster.time);
        broker
    }

    /// Creates the state before the first log entry, which has the rules of the first release. `seed` is the key of the hash functions. It
    /// is chosen when the cluster is formatted, and is the same on all nodes.
    #[must_use]
    pub fn new(seed: u64, settings: Settings) -> Self {
        Self {
            counts: Counts {
                at_quotas: AtQuotas::default(),
                counters: EventCounters::default(),
                faults: Faults::default(),
                work_left: settings.work_per_entry,
                filter_steps: FILTER_STEPS,
                copies: 0,
                checked_copies: 0,
            },
            cluster: ClusterState {
                seed,
                cluster_version: FIRST_CLUSTER_VERSION,
                settings,
                index: LogIndex(0),
                time: Timestamp(0),
                calendar: Calendar::default(),
                era: None,
                sites: Default::default(),
                proposal_cursors: ProposalCursors::default(),
                ended_boots: BTreeMap::new(),
                votes: Votes::default(),
                mutants: Mutants::default(),
            },
            receivers: Receivers {
                sessions: Sessions::default(),
                groups: Groups::new(GroupId(1)),
                collectors: Collectors::default(),
                ends: EndedSessions::default(),
                broadcasts: Broadcasts::default(),
                full_queues: FullQueues::default(),
                waiters: Waiters::default(),
                flapping: FlappingClients::default(),
                queue_rules: QueueRules::default(),
                queue_rules_changed: false,
                links: BTreeMap::new(),
                links_with_runner: BTreeSet::new(),
                notes: LinkNotes::default(),
                subscriptions: Subscriptions::new(seed),
            },
            store: Store {
                messages: Messages::new(MessageHandle(1)),
                retained: RetainedMessages::default(),
                delayed: DelayedMessages::default(),
                dead_letters: DeadLetters::default(),
                budget: BudgetState::default(),
                samples: Samples::default(),
                publish_keys: PublishKeys::default(),
                tenant_quotas: BTreeMap::new(),
            },
            acl: Acl {
                access: AccessState::default(),
                text_hash: text_digest(""),
                access_changed: false,
                recheck_from: None,
            },
            registry: Registry::default(),
            system: SysState::default(),
        }
    }

    /// Counts of the internal inconsistencies (signs of a bug) found since the last [`take_faults`](Self::take_faults). They are not part
    /// of the replicated state, so equal states may differ in them.
    #[must_use]
    pub fn faults(&self) -> Faults {
        let parts =
            [&self.store.messages.faults, &self.receivers.sessions.faults, &self.receivers.groups.faults];
        let mut faults = self.counts.faults.clone();
        for part in parts.into_iter().chain([&self.receivers.ends.faults, &self.store.retained.faults]) {
            faults.add(part);
        }
        faults
    }

    /// Returns the [`faults`](Self::faults) and resets them. The caller reports them to the operator.
    pub fn take_faults(&mut self) -> Faults {
        let parts = [
            &mut self.store.messages.faults,
            &mut self.receivers.sessions.faults,
            &mut self.receivers.groups.faults,
        ];
        let mut faults = self.counts.faults.take();
        for part in
            parts.into_iter().chain([&mut self.receivers.ends.faults, &mut self.store.retained.faults])
        {
            faults.add(&part.take());
        }
        faults
    }

    /// The sequence number of the last command applied from `origin`, which is one run of a node's process. Nodes number their commands so
    /// that a resent command is applied only once. `None` if that run is unknown or has ended.
    #[must_use]
    pub fn cursor(&self, origin: Origin) -> Option<CommandNumber> {
        let stream = self.cluster.proposal_cursors.get(origin.node)?;
        (stream.alive && stream.boot == origin.boot).then_some(stream.cursor)
    }

    /// The highest known boot number of a node, which identifies the latest run of its process, and whether that run is still alive. `None`
    /// for an unknown node.
    #[must_use]
    pub fn highest_boot(&self, node: NodeId) -> Option<(Boot, bool)> {
        let stream = self.cluster.proposal_cursors.get(node)?;
        Some((stream.boot, stream.alive))
    }

    /// Whether a live node is short of disk, so that commands which make the state grow are refused.
    #[must_use]
    pub fn is_short_of_disk(&self) -> bool {
        self.cluster.proposal_cursors.short_of_disk()
    }

    /// The live nodes that have reported being short of disk space.
    pub fn short_of_disk(&self) -> impl Iterator<Item = NodeId> {
        let short =
            self.cluster.proposal_cursors.iter().filter(|(_, stream)| stream.alive && stream.short_of_disk);
        short.map(|(node, _)| node)
    }

    /// For each node, ordered by id: the latest run of its process, and whether that run is still alive.
    pub fn boots(&self) -> impl Iterator<Item = (Origin, bool)> {
        self.cluster.proposal_cursors.iter().map(|(node, stream)| {
            let boot = stream.boot;
            (Origin { node, boot }, stream.alive)
        })
    }

    /// The replicated time of the last log entry. It is the same on all nodes, and never goes back.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        self.cluster.time
    }

    /// The date on which a majority of the nodes' clocks agrees, as of the last entry.
    #[must_use]
    pub fn date(&self) -> Timestamp {
        self.cluster.date()
    }

    /// The mapping between replicated time and wall-clock dates.
    #[must_use]
    pub fn calendar(&self) -> &Calendar {
        &self.cluster.calendar
    }

    /// The index of the log entry that is being applied, or was applied last.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        self.cluster.index
    }

    /// The retained message of a topic, unless it has expired.
    #[must_use]
    pub fn retained(&self, topic: &Topic) -> Option<&RetainedMessage> {
        self.store.retained.get(topic).filter(|retained| !retained.expired(self.cluster.time))
    }

    /// Users, bans, tokens and the audit trail.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Everything that can receive messages: sessions, shared subscriptions, links (bridges to other systems), streams and work queues.
    #[must_use]
    pub fn receivers(&self) -> &Receivers {
        &self.receivers
    }

    /// The bugs that a test has planted.
    #[must_use]
    pub fn mutants(&self) -> Mutants {
        self.cluster.mutants
    }

    /// Plants bugs, so that a test can check that they are detected.
    pub fn set_mutants(&mut self, mutants: Mutants) {
        self.cluster.mutants = mutants;
    }

    /// The settings in force.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.cluster.settings
    }

    /// The cluster version in force. It decides which features apply, so that nodes of different releases apply the log in the same way.
    #[must_use]
    pub fn cluster_version(&self) -> u16 {
        self.cluster.cluster_version
    }

    /// The key of the hash functions, which is the same on all nodes.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.cluster.seed
    }

    /// An upper bound on the number of receivers of any one message.
    #[must_use]
    pub fn max_receivers(&self) -> u64 {
        u64::try_from(self.receivers.subscriptions.max_receivers()).unwrap_or(u64::MAX)
    }

    /// The number of subscriptions.
    #[must_use]
    pub fn subscription_count(&self) -> u64 {
        self.receivers.sessions.indexes().totals().subscriptions
    }

    /// Whether any connected client or link has a message whose acknowledgement is not applied yet.
    #[must_use]
    pub fn has_open_deliveries(&self) -> bool {
        self.receivers.sessions.indexes().totals().connected_inflight > 0
    }

    /// Compares the state digests that nodes have reported for a log index. Only `voters` count towards the majority.
    #[must_use]
    pub fn digest_verdict(&self, index: LogIndex, voters: &[NodeId]) -> DigestVerdict {
        self.cluster.votes.verdict(index, voters)
    }

    /// The recent log indexes for which nodes have reported state digests, ascending.
    pub fn voted(&self) -> impl Iterator<Item = LogIndex> {
        self.cluster.votes.indexes()
    }

    /// The stored messages that this state refers to, ascending. Messages of backlogs (the on-disk parts of queues) are left out.
    pub fn messages(&self) -> impl Iterator<Item = MessageHandle> {
        self.store.messages.iter().map(|(handle, _)| handle).filter(|handle| !handle.is_in_backlog())
    }

    /// Whether this state refers to a stored message.
    #[must_use]
    pub fn refers_to(&self, handle: MessageHandle) -> bool {
        self.store.messages.contains(handle)
    }

    /// The handle that the next message will get.
    #[must_use]
    pub fn next_message(&self) -> MessageHandle {
        self.store.messages.next()
    }

    /// Copies the subscriptions and each session's connection, so that other threads can route messages. Called at start and after a
    /// snapshot is installed.
    #[must_use]
    pub fn routes(&self) -> Routes {
        let mut owners = Vec::new();
        for (slot, session) in self.receivers.sessions.iter() {
            owners.resize(slot.index(), None);
            let (holds_qos0, maximum_packet_size) =
                (session.outbound.has_queued_qos0(), session.maximum_packet_size());
            owners.push(
                self.cluster
                    .live(session)
                    .map(|id| Box::new(SlotOwner { id, holds_qos0, maximum_packet_size })),
            );
        }
        let mut routes = Routes::new(
            self.receivers.subscriptions.clone(),
            owners,
            self.receivers.links.values().copied().collect(),
            &self.cluster.settings,
        );
        for (slot, session) in self.receivers.sessions.iter().filter(|(_, session)| session.grants.is_some())
        {
            routes.set_not_granted(slot, session.shares_not_granted());
        }
        routes
    }

    /// Which tenants have reached a quota.
    #[must_use]
    pub fn at_quotas(&self) -> &AtQuotas {
        &self.counts.at_quotas
    }

    /// The events counted since the cluster was formed.
    #[must_use]
    pub fn counters(&self) -> &EventCounters {
        &self.counts.counters
    }

    /// The prefix for the ids of new messages. It is the same as `era()`, unless a test has planted a bug here.
    #[must_use]
    pub fn naming_era(&self) -> Option<Era> {
        self.cluster.era.filter(|_| !mutant!(self.cluster.mutants, IdFollowsHandle))
    }

    /// The current era: the prefix of message ids, which changes with each restore, recovery or promotion. `None` before cluster version
    /// 6.
    #[must_use]
    pub fn era(&self) -> Option<Era> {
        self.cluster.era
    }

    /// The secret key that scrambles message ids before a tenant's clients see them.
    #[must_use]
    pub fn id_mask(&self, tenant: TenantId) -> IdMask {
        IdMask(self.cluster.seed, tenant)
    }
}

impl PartialEq for Broker {
    fn eq(&self, other: &Self) -> bool {
        // The ignored fields are derived from the others, or are not replicated.
        let Self { cluster, receivers, store, acl, registry, system, counts } = self;
        let Receivers {
            sessions,
            groups,
            collectors,
            ends,
            broadcasts,
            full_queues,
            waiters,
            flapping,
            queue_rules,
            queue_rules_changed: _,
            links: _,
            links_with_runner: _,
            notes,
            subscriptions,
        } = receivers;
        let Store {
            messages,
            retained,
            delayed,
            dead_letters,
            budget,
            samples: _,
            publish_keys,
            tenant_quotas: _,
        } = store;
        let Acl { access, text_hash: _, access_changed: _, recheck_from } = acl;
        let Counts {
            counters,
            faults: _,
            work_left: _,
            filter_steps: _,
            copies: _,
            checked_copies: _,
            at_quotas: _,
        } = counts;
        *cluster == other.cluster
            && *ends == other.receivers.ends
            && *broadcasts == other.receivers.broadcasts
            && *counters == other.counts.counters
            && messages.next() == other.store.messages.next()
            && *retained == other.store.retained
            && *system == other.system
            && *access == other.acl.access
            && *recheck_from == other.acl.recheck_from
            && *full_queues == other.receivers.full_queues
            && waiters.sweep == other.receivers.waiters.sweep
            && *flapping == other.receivers.flapping
            && *budget == other.store.budget
            && *queue_rules == other.receivers.queue_rules
            && notes.all() == other.receivers.notes.all()
            && *publish_keys == other.store.publish_keys
            && subscriptions.crowds.missed == other.receivers.subscriptions.crowds.missed
            && *registry == other.registry
            && collectors.iter().eq(other.receivers.collectors.iter())
            && collectors.used_positions == other.receivers.collectors.used_positions
            && delayed.iter().eq(other.store.delayed.iter())
            && *dead_letters == other.store.dead_letters
            && groups.next() == other.receivers.groups.next()
            && groups.iter().eq(other.receivers.groups.iter())
            && sessions.iter().eq(other.receivers.sessions.iter())
    }
}

impl Eq for Broker {}

impl Hash for Broker {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest());
    }
}
