//! The commands of the cluster. They belong to no connection, have no number, and may be lost, late or repeated. Each names its subject so
//! exactly that a late or repeated one does no harm.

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
use crate::values::settings::Settings;
use crate::values::timestamp::{LogIndex, Timestamp};

/// Longest name and version of a node, in bytes: both are in the state and in topics.
const LONGEST_TEXT: usize = 64;

/// A node begins a boot. Its stream starts at number 1. Counts only above the node's highest known boot, and ends the connections of
/// earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeUp {
    /// The node and its boot.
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

/// A node's boot has ended: proposed by the leader after a long silence, or by the node when it stops. Counts only if that boot is the
/// highest known and alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeDown {
    /// The node and its boot.
    pub origin: Origin,
}

impl NodeDown {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.proposal_cursors.end(self.origin, broker.cluster.mutants) {
            broker.end_boot(self.origin, effects);
        }
    }
}

/// No change but the entry's time, so that time continues in a quiet cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AdvanceTime;

/// Replaces the replicated settings. The last command wins.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Configure {
    settings: Settings,
    numbered: bool,
}

impl Configure {
    /// The command for a cluster in which `cluster_version` is in force. Settings that it does not have get their old values.
    #[must_use]
    pub fn new(settings: Settings, cluster_version: u16) -> Self {
        Self {
            settings: settings.known_to(cluster_version),
            numbered: Capability::NumberedSettings.is_in(cluster_version),
        }
    }

    /// The new settings.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Whether the command is written as numbers and values, which releases before 0.4.0 cannot read.
    #[must_use]
    pub fn is_numbered(&self) -> bool {
        self.numbered
    }

    /// Lower limits apply to new content only; nothing existing is removed.
    pub(crate) fn apply(mut self, broker: &mut Broker, effects: &mut Effects) {
        // The stored state has no place for a setting before the cluster version that adds it. But 0.3.0 takes policies at any time.
        self.settings =
            self.settings.known_to(broker.cluster.cluster_version.max(Capability::Policies.since()));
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
        if !broker.cluster.has(Capability::Accounts) && Capability::Accounts.is_in(self.cluster_version) {
            broker.queues().open_accounts();
        }
        if !broker.cluster.has(Capability::BudgetBasis) && Capability::BudgetBasis.is_in(self.cluster_version)
        {
            broker.store.room.keep_basis();
        }
        broker.cluster.cluster_version = broker.cluster.cluster_version.max(self.cluster_version);
        if broker.cluster.era.is_none() {
            broker.cluster.begin_era(broker.cluster.time);
        }
        broker.reread_access();
    }
}

/// One node's digest of its state after an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VoteDigest {
    /// The node.
    pub node: NodeId,
    /// The index after which the digest was computed.
    pub index: LogIndex,
    /// The digest.
    pub digest: u64,
}

impl VoteDigest {
    pub(crate) fn apply(self, broker: &mut Broker) {
        broker.cluster.votes.record(self.node, self.index, self.digest);
    }
}

/// The counters and current values of a node.
///
/// Counters are sums since the node's process began. So the next report makes up for a lost one, and a repeated one counts once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReportNode {
    /// The node's live boot.
    pub origin: Origin,
    /// The first boot of the node's process, from which it counts. Not above the current one.
    pub since: Boot,
    /// The report's number within that process; the first is 1.
    pub number: u64,
    /// The node's name: one topic level of at most 64 bytes.
    pub name: Utf8String,
    /// The version of the node's software, at most 64 bytes.
    pub version: Utf8String,
    /// Sums since `since`.
    pub counts: NodeCounts,
    /// The node's current values.
    pub gauges: NodeGauges,
}

impl ReportNode {
    pub(crate) fn apply(self, broker: &mut Broker) {
        if broker.cluster.proposal_cursors.alive(self.origin)
            && self.since <= self.origin.boot
            && self.is_sound()
        {
            let new = broker.system.take(self);
            if new {
                broker.refresh_system();
            }
        }
    }

    /// Whether name and version are valid.
    fn is_sound(&self) -> bool {
        let short = |text: &Utf8String| text.as_bytes().len() <= LONGEST_TEXT;
        let level = Topic::try_from(self.name.clone()).is_ok_and(|topic| !topic.as_bytes().contains(&b'/'));
        level && short(&self.name) && short(&self.version)
    }
}

/// A node reports whether its disk has less free space than its reserve.
///
/// A node says so only if a majority needs it. Commands that make the state grow are then refused, since it stores all of it:
///
/// ```text
///   accepted                                                   refused with 0x97
///   acknowledgements, PUBREL, DISCONNECT, UNSUBSCRIBE,         PUBLISH at QoS 1 and 2 (5.0),
///   deleting a retained message, CONNECT to an existing        SUBSCRIBE to a new filter,
///   session, wills, all left-over work                         CONNECT to a new session
/// ```
///
/// The report counts only while its boot is alive, so a node that is gone does not hold up the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReportDisk {
    /// The node's live boot.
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
    /// Milliseconds until the leader's next update; 0: the tree is deleted.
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
        // The update may have waited for the entry of the first SUBSCRIBE, which must not see older values.
        if broker.cluster.has(Capability::QuietLog) && !broker.has_system_subscriber() {
            let mut budget = broker.cluster.settings.work_per_entry;
            broker.publish_system(&mut budget, effects);
        }
    }
}

/// Replaces the ACL.
///
/// It names the list that it replaces, so a late or repeated command changes nothing. Of two operators who change the same list at the same
/// time, the second one's change is refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LoadAccess {
    /// The new list; empty for none. The proposer has checked it; an invalid text changes nothing.
    pub text: Arc<str>,
    /// The entry that loaded the list which it replaces ([`AccessState::loaded_at`](crate::stores::acl::AccessState::loaded_at)).
    pub replaces: LogIndex,
    /// Whether the ACL comes from a file that a node watches.
    pub from_file: bool,
}

impl LoadAccess {
    pub(crate) fn apply(self, broker: &mut Broker) {
        if self.replaces != broker.acl.access.loaded_at {
            return;
        }
        // Releases before 0.4.0 refuse a group without a line of its own.
        let is_known = |list: &AccessList| {
            (broker.cluster.has(Capability::Registry) || list.undeclared_groups().is_empty())
                && (broker.cluster.has(Capability::Tenants) || !list.has_scopes())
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
/// It names the session by its last CONNECT. So a late or repeated command does not end a session that was resumed or created since.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndSession {
    /// The session's client.
    pub client_id: Utf8String,
    /// The entry that applied the session's last CONNECT ([`SessionView::last_connect`](crate::inspect::view::SessionView::last_connect)).
    pub last_connect: LogIndex,
}

impl EndSession {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { client_id, last_connect } = self;
        let Some(slot) = broker.receivers.sessions.find(client_id.as_bytes()) else { return };
        let seen =
            broker.receivers.sessions.get(slot).is_some_and(|session| {
                session.last_connect == last_connect && session.kind().is_of_clients()
            });
        if !seen || !broker.cluster.has(Capability::Removals) {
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
/// Each message is named by its number. So a late or repeated command does not remove what was published since. Topics are listed one by
/// one, since a filter could match a million messages within one entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RemoveRetained {
    /// Topics, each with [`RetainedMessage::number`](crate::stores::retained::RetainedMessage::number). The proposer keeps the list short, since one entry
    /// applies all of it. Topics of `$SYS` are skipped: their values are derived from the state.
    pub messages: Vec<(Topic, u64)>,
}

impl RemoveRetained {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.cluster.has(Capability::Removals) {
            return;
        }
        for (topic, number) in self.messages {
            if let Some(handle) = broker.store.retained.remove_numbered(&topic, number) {
                broker.cluster.end_value(ValueName::Retained(&topic));
                broker.store.messages.release(handle, effects);
            }
        }
    }
}

impl SetDate {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let cluster = &mut broker.cluster;
        // The messages of this millisecond keep their date: a reader may have it already.
        let next = Timestamp(cluster.time.0.saturating_add(1));
        if cluster.has(Capability::Calendar) && cluster.calendar.correct(self, next) {
            cluster.time = next;
        }
    }
}

/// A node reports that it has refused a client. It is proposed only once, so its event may be lost.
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
    /// The reason, as in events.
    pub reason: Utf8String,
}

impl ReportRefusal {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.has_events() {
            let message = broker.event("refused", &self.client_id, &self.user, |json| {
                json.text("address", self.address.as_str());
                json.text("action", self.action.as_str());
                json.text("reason", self.reason.as_str());
            });
            broker.publish_event(message, effects);
        }
    }
}
