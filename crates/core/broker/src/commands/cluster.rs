//! The commands for nodes, settings and the ACL, and those with which operators remove sessions and retained messages.
//!
//! These commands belong to no connection, have no sequence number, and may be lost, late or repeated. Each identifies its target so
//! exactly that a late or repeated command does no harm. A *boot* is one run of a node's process, and has a number that only rises.

use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_acl::AccessList;
use quartet_packet::{Topic, Utf8String};

use crate::broker::Broker;
use crate::gate::events::SessionEnd;
use crate::stores::cluster::command_stream::NodeUpOutcome;
use crate::stores::cluster::value_dates::ValueName;
use crate::stores::system::{NodeCounts, NodeGauges};
use crate::values::calendar::SetDate;
use crate::values::capability::Capability;
use crate::values::connection_id::{Boot, NodeId, Origin};
use crate::values::digest::text_digest;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect, RouteChange};
use crate::values::old_rule::OldRule;
use crate::values::settings::Settings;
use crate::values::timestamp::{LogIndex, Timestamp};

/// The maximum length of a node's name and of its version, in bytes. Both are stored in the state and published under `$SYS`.
const MAX_TEXT_BYTES: usize = 64;

/// A node announces a new boot (a run of its process), whose commands are numbered from 1. This ends the connections of the node's earlier
/// boots. The command is ignored unless the boot number is higher than all known ones of that node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeUp {
    /// The node, and the number of the run of its process that begins.
    pub origin: Origin,
}

impl NodeUp {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        match broker.cluster.proposal_cursors.begin(self.origin, broker.cluster.mutants) {
            NodeUpOutcome::Stale | NodeUpOutcome::Alive { ended: None } => {}
            NodeUpOutcome::Alive { ended: Some(ended) } => broker.end_boot(ended, effects),
        }
    }
}

/// A node's boot (a run of its process) has ended. The leader proposes this after a long silence, or the node itself when it stops. The
/// command is ignored unless that boot is the node's latest and is still alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeDown {
    /// The node, and the number of the run of its process that has ended.
    pub origin: Origin,
}

impl NodeDown {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.proposal_cursors.end(self.origin, broker.cluster.mutants) {
            broker.end_boot(self.origin, effects);
        }
    }
}

/// Does nothing itself. The timestamp of its log entry advances replicated time in an idle cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AdvanceTime;

/// Replaces the replicated settings. The last command wins.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Configure {
    settings: Settings,
    numbered: bool,
}

impl Configure {
    /// Creates the command for a cluster at `cluster_version`. Settings that this version lacks are reset to their defaults.
    #[must_use]
    pub fn new(settings: Settings, cluster_version: u16) -> Self {
        Self {
            settings: settings.known_to(cluster_version),
            numbered: !OldRule::BeforeNumberedSettings.holds_at(cluster_version),
        }
    }

    /// The new settings.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Whether each setting is encoded as a pair of its number and its value. Releases before 0.4.0 cannot read that format.
    #[must_use]
    pub fn is_numbered(&self) -> bool {
        self.numbered
    }

    /// Puts the new settings into force. Lowering a limit removes nothing that is already stored.
    pub(crate) fn apply(mut self, broker: &mut Broker, effects: &mut Effects) {
        // Reset the settings that the current cluster version lacks, because its storage format cannot hold them. Those of
        // cluster version 3 are always kept, because release 0.3.0 accepts them at any cluster version.
        self.settings =
            self.settings.known_to(broker.cluster.cluster_version.max(OldRule::BeforePolicies.ended_at()));
        if broker.cluster.has(Capability::KeepsByDefault) {
            self.settings = self.settings.without_retired();
        }
        let queues = self.settings.queue_qos0_messages;
        if queues != broker.cluster.settings.queue_qos0_messages {
            effects.push(Effect::Route(RouteChange::QueuesQos0(queues)));
        }
        let copies = self.settings.copy_for_each_identifier;
        if copies != broker.cluster.settings.copy_for_each_identifier {
            effects.push(Effect::Route(RouteChange::CopyForEachIdentifier(copies)));
        }
        let characters = self.settings.control_characters_in_properties;
        if characters != broker.cluster.settings.control_characters_in_properties {
            effects.push(Effect::Route(RouteChange::ControlCharactersInProperties(characters)));
        }
        if self.settings.sparkplug_aware != broker.cluster.settings.sparkplug_aware {
            effects.push(Effect::Route(RouteChange::SparkplugAware(self.settings.sparkplug_aware)));
        }
        broker.cluster.settings = self.settings;
        broker.follow_open_tenants();
        if !broker.cluster.awaits_full_queues() {
            broker.receivers.full_queues.clear();
        }
    }
}

/// Raises the cluster version. A lower or equal one changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Upgrade {
    /// The new version.
    pub cluster_version: u16,
}

impl Upgrade {
    pub(crate) fn apply(self, broker: &mut Broker) {
        if broker.cluster.replays(OldRule::BeforeAccounts)
            && !OldRule::BeforeAccounts.holds_at(self.cluster_version)
        {
            broker.queues().open_accounts();
        }
        if broker.cluster.replays(OldRule::BeforeBudgetBasis)
            && !OldRule::BeforeBudgetBasis.holds_at(self.cluster_version)
        {
            broker.store.budget.keep_basis();
        }
        if let Some(migration) = broker.migration_to(self.cluster_version) {
            migration.apply(broker);
        }
        let has_had_visits = broker.cluster.has(Capability::DeviceControl);
        broker.cluster.cluster_version = broker.cluster.cluster_version.max(self.cluster_version);
        if !has_had_visits {
            broker.begin_visits(broker.cluster.date());
        }
        if broker.cluster.era.is_none() {
            broker.cluster.begin_era(broker.cluster.time);
        }
        broker.reread_access();
        broker.guard_tenants_after_upgrade();
    }
}

/// A node reports the digest of its state at a log index, so that a node that differs from the majority can be detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VoteDigest {
    /// The reporting node.
    pub node: NodeId,
    /// The index after which the digest was computed.
    pub index: LogIndex,
    /// The hash of the node's replicated state.
    pub digest: u64,
}

impl VoteDigest {
    pub(crate) fn apply(self, broker: &mut Broker) {
        broker.cluster.votes.record(self.node, self.index, self.digest);
    }
}

/// A node reports its counters and gauges for `$SYS`.
///
/// Counters are totals since the node's process started. So the next report makes up for a lost one, and a repeated report is counted once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReportNode {
    /// The reporting node, and the number under which it last announced itself with `NodeUp`.
    pub origin: Origin,
    /// Identifies the process whose totals are in `counts`, so that a restart can be detected. It is the boot number with which that
    /// process started, and at most `origin.boot`.
    pub since: Boot,
    /// The report's sequence number since the process started, from 1.
    pub number: u64,
    /// The node's name: one topic level of at most 64 bytes.
    pub name: Utf8String,
    /// The version of the node's software, at most 64 bytes.
    pub version: Utf8String,
    /// The totals since the process started.
    pub counts: NodeCounts,
    /// The node's gauges at the time of the report, such as its connected clients and heap size.
    pub gauges: NodeGauges,
}

impl ReportNode {
    pub(crate) fn apply(self, broker: &mut Broker) {
        if broker.cluster.proposal_cursors.alive(self.origin)
            && self.since <= self.origin.boot
            && self.is_valid()
        {
            let new = broker.system.store_report(self);
            if new {
                broker.refresh_system();
            }
        }
    }

    /// Whether name and version are valid.
    fn is_valid(&self) -> bool {
        let short = |text: &Utf8String| text.as_bytes().len() <= MAX_TEXT_BYTES;
        let level = Topic::try_from(self.name.clone()).is_ok_and(|topic| !topic.as_bytes().contains(&b'/'));
        level && short(&self.name) && short(&self.version)
    }
}

/// A node reports whether its disk has less free space than its reserve.
///
/// A node reports a shortage only if it is needed for a majority. Commands that make the state grow are then rejected, because every node
/// stores the whole state:
///
/// ```text
///   accepted                                                   refused with 0x97
///   acknowledgements, PUBREL, DISCONNECT, UNSUBSCRIBE,         PUBLISH at QoS 1 and 2 (5.0),
///   deleting a retained message, CONNECT to an existing        SUBSCRIBE to a new filter,
///   session, wills, all background work                        CONNECT to a new session
/// ```
///
/// The report applies only until the node stops or restarts, so a node that is gone does not block the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReportDisk {
    /// The reporting node and its current boot (the run of its process).
    pub origin: Origin,
    /// Whether the node has less free space than its reserve.
    pub short: bool,
}

impl ReportDisk {
    pub(crate) fn apply(self, broker: &mut Broker) {
        broker.cluster.proposal_cursors.report_disk(self.origin, self.short);
    }
}

/// Updates `$SYS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PublishSystem {
    /// The leader that proposes the command.
    pub leader: NodeId,
    /// The leader's Raft term: commands of an earlier leader are ignored.
    pub term: u64,
    /// Milliseconds until the leader's next update. 0 deletes all `$SYS` topics.
    pub interval: u32,
}

impl PublishSystem {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if self.term < broker.system.term {
            return;
        }
        broker.system.term = self.term;
        broker.system.leader = self.leader;
        broker.system.interval = self.interval;
        match self.interval {
            0 => broker.clear_system(),
            _ => broker.refresh_system(),
        }
        // While nobody subscribes to `$SYS`, the leader saves log entries by delaying this update, possibly until the entry with the first
        // SUBSCRIBE. Publish the values now rather than in the background, so that this SUBSCRIBE does not get stale ones.
        if !broker.cluster.replays(OldRule::BeforeQuietLog) && !broker.has_system_subscriber() {
            let mut budget = broker.cluster.settings.work_per_entry;
            broker.publish_system(&mut budget, effects);
        }
    }
}

/// Replaces the ACL.
///
/// The command names the ACL that it replaces, so a late or repeated command changes nothing. If two operators change the same ACL at the
/// same time, the second change is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LoadAccess {
    /// The text of the new ACL, or empty for no ACL. The proposer has validated it. An invalid text changes nothing.
    pub text: Arc<str>,
    /// The log index at which the ACL to replace was loaded ([`AccessState::loaded_at`](crate::stores::acl::AccessState::loaded_at)).
    pub replaces: LogIndex,
    /// Whether the ACL comes from a file that a node watches.
    pub from_file: bool,
}

impl LoadAccess {
    pub(crate) fn apply(self, broker: &mut Broker) {
        if self.replaces != broker.acl.access.loaded_at {
            return;
        }
        // Reject an ACL that older nodes would reject: undeclared groups need release 0.4.0, and tenant scopes need cluster version 6.
        let is_known = |list: &AccessList| {
            (!broker.cluster.replays(OldRule::BeforeRegistry) || list.undeclared_groups().is_empty())
                && (!broker.cluster.replays(OldRule::BeforeTenants) || !list.has_scopes())
        };
        let Some(list) = AccessList::restore(&self.text).ok().filter(is_known) else {
            broker.counts.counters.refused += 1;
            return;
        };
        let file = if self.from_file { Some(text_digest(&self.text)) } else { broker.acl.access.file };
        broker.replace_access(list, file);
    }
}

/// An operator ends a session. Its connection is closed with 0x98, its will is published, and its content is removed, as at every end of a
/// session (MQTT 5.0, 4.1; [MQTT-3.1.3-9]).
///
/// The command identifies the session by its last CONNECT. So a late or repeated command does not end a session that was resumed or created
/// since.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndSession {
    /// The client id of the session to end.
    pub client_id: Utf8String,
    /// The entry that applied the session's last CONNECT ([`SessionView::last_connect`](crate::inspect::view::SessionView::last_connect)).
    pub last_connect: LogIndex,
}

impl EndSession {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { client_id, last_connect } = self;
        let Some(slot) = broker.receivers.sessions.find(client_id.as_bytes()) else { return };
        let seen = broker.receivers.sessions.get(slot).is_some_and(|session| {
            session.last_connect == last_connect && session.kind().is_created_by_clients()
        });
        if !seen || broker.cluster.replays(OldRule::BeforeRemovals) {
            return;
        }
        broker.take_from_owner(slot, CloseReason::AdministrativeAction, effects);
        broker.end_session(slot, SessionEnd::Operator, effects);
        broker.queues().release_session(slot, effects);
        effects.push(Effect::EndedByOperator { client_id, last_connect });
    }
}

/// An operator removes retained messages. Subscribers are not notified, as after an expiry.
///
/// Each message is identified by the unique number that it got when it was retained, so a late or repeated command does not remove a newer
/// message on the same topic. Topics are listed one by one, since a filter could match a million messages within one entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RemoveRetained {
    /// The topics, each with the [`RetainedMessage::number`](crate::stores::retained::RetainedMessage::number) of its message. The proposer
    /// keeps the list short, because one entry applies all of it. `$SYS` topics are skipped, because their values are derived from the
    /// state.
    pub messages: Vec<(Topic, u64)>,
}

impl RemoveRetained {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.replays(OldRule::BeforeRemovals) {
            return;
        }
        for (topic, number) in self.messages {
            if let Some(handle) = broker.store.retained.remove_numbered(&topic, number) {
                broker.cluster.record_value_removal(ValueName::Retained(&topic));
                broker.outdate_letters(ValueName::Retained(&topic), None);
                broker.store.messages.release(handle, effects);
            }
        }
    }
}

impl SetDate {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let cluster = &mut broker.cluster;
        // Apply the clock correction from the next millisecond on. Messages published in the current millisecond must keep their date,
        // because a reader may already have seen it.
        let next = Timestamp(cluster.time.0.saturating_add(1));
        if !cluster.replays(OldRule::BeforeCalendar) && cluster.calendar.correct(self, next) {
            cluster.time = next;
        }
    }
}

/// A node reports that it has rejected a client's request, which publishes a `refused` event. The command is proposed only once, so the
/// event may be lost.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReportRefusal {
    /// The client's id.
    pub client_id: Utf8String,
    /// The user name in the client's CONNECT.
    pub user: Utf8String,
    /// The client's network address.
    pub address: Utf8String,
    /// What the client asked for: `connect`, `subscribe` or `publish`.
    pub action: Utf8String,
    /// The `reason` field of the event.
    pub reason: Utf8String,
}

impl ReportRefusal {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.has_events() {
            let is_admitted = self.action.as_str() != "connect";
            let message = broker.event("refused", &self.client_id, &self.user, is_admitted, |json| {
                json.text("address", self.address.as_str());
                json.text("action", self.action.as_str());
                json.text("reason", self.reason.as_str());
            });
            broker.publish_event(message, effects);
        }
    }
}
