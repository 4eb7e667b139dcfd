//! Publishes the topics of `$SYS`, a bounded number in each log entry.

mod tree;

use alloc::collections::BTreeMap;

use bytes::Bytes;
use quartet_packet::{PublishProperties, QoS, Topic};

use crate::broker::Broker;
use crate::commands::cluster::ReportNode;
use crate::gate::inbound::{Content, Publisher};
use crate::stores::system::load::LoadAverages;
use crate::stores::system::{NodeCounts, NodeReport, SysState};
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::faults::FaultKind;
use crate::values::message::Message;
use crate::values::timestamp::Timestamp;

/// After this many milliseconds without a `$SYS` update, and at least three update intervals, the cluster counts as restarted and its
/// uptime is reset. This is longer than any change of leader takes.
const RESTART_GAP_MILLISECONDS: u64 = 60_000;

impl Broker {
    /// Whether any `$SYS` value is published or waits to be published.
    #[must_use]
    pub fn has_system(&self) -> bool {
        !(self.system.published.is_empty() && self.system.due.is_empty())
    }

    /// Whether any session or link has a filter under `$SYS`.
    #[must_use]
    pub fn has_system_subscriber(&self) -> bool {
        self.receivers.subscriptions.has_first_level(b"$SYS")
    }

    /// Recomputes the `$SYS` values, and schedules the changed ones for publishing. Does nothing if `$SYS` is turned off.
    pub(crate) fn refresh_system(&mut self) {
        if self.system.interval == 0 {
            return;
        }
        self.check_sums();
        let now = self.cluster.time;
        let restart_gap = RESTART_GAP_MILLISECONDS.max(u64::from(self.system.interval).saturating_mul(3));
        if self.system.loads.at.is_none_or(|at| now.0.saturating_sub(at.0) > restart_gap) {
            self.system.online_since = now;
        }
        let counts = tree::load_counts(self);
        self.system.loads.advance(now, counts);
        let tree = tree::tree(self);
        self.system.schedule_changes(tree);
    }

    /// Checks that no part exceeds its total, such as more connected clients than sessions, because `$SYS` publishes their differences. A
    /// violation is counted as an internal fault.
    fn check_sums(&mut self) {
        let (statistics, retained) = (self.statistics(), &self.store.retained);
        let are_parts =
            statistics.connected <= statistics.sessions && statistics.shared <= statistics.subscriptions;
        self.counts.faults.require(are_parts, FaultKind::Index);
        let are_stored = self.store.messages.len() >= retained.system()
            && self.store.messages.bytes() >= retained.system_bytes();
        self.counts.faults.require(are_stored, FaultKind::Message);
    }

    /// Schedules the deletion of all `$SYS` topics.
    pub(crate) fn clear_system(&mut self) {
        self.system.loads = LoadAverages::default();
        self.system.schedule_changes(BTreeMap::new());
    }

    /// Background work: publishes the scheduled `$SYS` values, within the budget.
    pub(crate) fn publish_system(&mut self, budget: &mut u32, effects: &mut Effects) {
        while *budget > 0
            && let Some((topic, payload)) = self.system.due.pop_first()
        {
            if payload.is_empty() {
                self.system.published.remove(&topic);
            } else {
                self.system.published.insert(topic.clone(), payload.clone());
            }
            let work =
                self.publish(Publisher::System, Content::New(value(topic, payload)), effects).unwrap_or(0);
            *budget = budget.saturating_sub(work.saturating_add(1));
        }
    }

    /// The cluster's rates of received and of sent messages, each averaged over 1, 5 and 15 minutes. The unit is a millionth of a message
    /// per minute. `None` if `$SYS` was not updated in the last 15 minutes.
    #[must_use]
    pub fn message_loads(&self) -> Option<[[u64; 3]; 2]> {
        let loads = &self.system.loads;
        let [_, _, _, received, sent, ..] = loads.per_minute;
        loads
            .at
            .filter(|at| self.cluster.time.0.saturating_sub(at.0) <= 15 * 60_000)
            .map(|_| [received, sent])
    }

    /// When the load averages were last updated, and the numbers of messages received and sent by then. `None` before the first update.
    #[must_use]
    pub fn message_totals(&self) -> Option<(Timestamp, [u64; 2])> {
        let [_, _, _, received, sent, ..] = self.system.loads.counts;
        Some((self.system.loads.at?, [received, sent]))
    }
}

/// Builds the retained message for a `$SYS` value. Its QoS is 2, so that each subscriber gets it at the QoS of its subscription.
fn value(topic: Topic, payload: Bytes) -> Message {
    Message {
        topic,
        qos: QoS::ExactlyOnce,
        retain: true,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload,
        published_by: None,
        id: None,
    }
}

impl SysState {
    /// Stores a node's report, unless a newer one is known. Returns whether it is the first report since the node came up, in which case
    /// the node's topics must be added to `$SYS`.
    pub(crate) fn store_report(&mut self, report: ReportNode) -> bool {
        let ReportNode { origin, since, number, name, version, counts, gauges } = report;
        let newest = self.nodes.entry(origin.node).or_default();
        if (since, number) <= (newest.since, newest.number) {
            return false;
        }
        let new = newest.boot != origin.boot;
        let before = if newest.since == since { newest.counts } else { NodeCounts::default() };
        self.totals = self.totals.plus(&before, &counts);
        // Copy the strings, because a slice would keep the whole log entry in memory.
        let (name, version) = (name.detach(), version.detach());
        *newest = NodeReport { boot: origin.boot, since, number, name, version, counts, gauges };
        new
    }

    /// The number of stored messages, without those of `$SYS`.
    fn stored(&self, broker: &Broker) -> u64 {
        length(broker.store.messages.len()).saturating_sub(length(broker.store.retained.system()))
    }
}
