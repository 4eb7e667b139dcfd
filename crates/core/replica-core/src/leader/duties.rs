//! The leader's periodic tasks: it advances replicated time, declares unresponsive nodes down, and updates `$SYS`.
//!
//! Each entry costs every node an fsync, which wears flash disks. So a leader *rests* (writes few entries) while no client or operator
//! sends commands and nobody subscribes to `$SYS`. Periodic commands then wait for the next entry that is needed anyway.
//!
//! A resting leader makes an entry every 30 s, and at each deadline. So the time in the state may be that old, and code outside `apply`
//! asks `Replica::time` or `Replica::date`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{AdvanceTime, ClusterCommand, NodeDown, Origin, PublishSystem, Timestamp};

use super::queues::Queues;
use crate::state_facts::StateFacts;
use crate::vitals::PeerVitals;
use crate::{Config, IDLE_TICK, Moment, Notice, Output, Report, Urgency};

/// Large tasks of the state machine are spread over many log entries. While such work remains, the leader proposes an entry at this
/// interval, or at once when all its entries are applied.
const WORK_INTERVAL: Duration = Duration::from_millis(5);

/// Time in the state advances only with log entries. While a deadline such as a session expiry is overdue, the leader proposes an entry at
/// this interval. So sessions expire at most this late.
const DEADLINE_ADVANCE: Duration = Duration::from_secs(1);

/// The leader proposes an entry at least this often, unless the cluster has been idle for a while. Only new entries make the nodes compare
/// their state hashes, and make the log free its cache.
pub const IDLE_ADVANCE: Duration = Duration::from_secs(4);

/// After this time without client or operator commands, the leader proposes entries only rarely, to save fsyncs. By then the nodes have
/// compared their state hashes, and the log has freed its cache.
const RESTS_AFTER: Duration = Duration::from_secs(12);

/// Even a resting (long idle) leader proposes an entry this often. The write detects a failed disk, and `$SYS` would mistake a gap of a
/// minute for a restart.
const RESTING_ADVANCE: Duration = Duration::from_secs(30);

/// A NodeDown, or the command that clears `$SYS`, is proposed again after this time if it has not been applied.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The timers of the leader's periodic tasks, for one term.
#[derive(Debug)]
pub(crate) struct Duties {
    term: u64,
    since: Moment,
    /// When a node last sent a command that an idle cluster would not produce. After a long quiet time, the leader writes fewer entries.
    active_at: Moment,
    /// When the leader last proposed a log entry, or queued a command to force one. Time in the state advances only with entries.
    advanced_at: Moment,
    /// When to propose the next entry, so that the state machine can continue work that it spreads over several entries.
    work_due: Moment,
    /// The nodes for which this leader has proposed NodeDown, and when, so that it does not repeat the proposal too soon.
    ended: BTreeMap<Origin, Moment>,
    /// When the last update of `$SYS` was proposed.
    published: Option<Moment>,
}

impl Duties {
    pub(super) fn new(now: Moment, term: u64) -> Self {
        Self {
            term,
            since: now,
            active_at: now,
            advanced_at: now,
            work_due: now,
            ended: BTreeMap::new(),
            published: None,
        }
    }

    pub(super) fn next_deadline(&self, facts: &StateFacts, config: &Config) -> Option<Moment> {
        match self.next_sys_topics_update_at(facts, config) {
            Some(system_due) if facts.has_work => Some(system_due.min(self.work_due)),
            None if facts.has_work => Some(self.work_due),
            system_due => system_due,
        }
    }

    /// When the next `$SYS` update is due. The first update of a term is due at once. If `$SYS` is turned off, updates are due only until
    /// they have cleared its remaining values.
    fn next_sys_topics_update_at(&self, facts: &StateFacts, config: &Config) -> Option<Moment> {
        if config.system.is_zero() && !facts.has_system {
            return None;
        }
        let interval = if config.system.is_zero() { RETRY_INTERVAL } else { config.system };
        Some(self.published.map_or(Moment::START, |at| at + interval))
    }

    /// Proposes an update of `$SYS`, and an entry for background work, if they are due.
    pub(crate) fn propose_due_commands(
        &mut self,
        now: Moment,
        facts: &StateFacts,
        config: &Config,
        queues: &mut Queues,
    ) {
        if self.next_sys_topics_update_at(facts, config).is_some_and(|due| due <= now) {
            let interval = u32::try_from(config.system.as_millis()).unwrap_or(u32::MAX);
            queues.propose(&ClusterCommand::PublishSystem(PublishSystem {
                leader: config.node,
                term: self.term,
                interval,
            }));
            self.published = Some(now);
        }
        if facts.has_work && self.work_due <= now {
            self.work_due = now + WORK_INTERVAL;
            self.force_entry(now, queues);
        }
    }

    /// Called when all proposed entries are applied. If the state machine has work left, the entry that continues it may be proposed at
    /// once.
    pub(super) fn note_all_applied(&mut self, now: Moment) {
        self.work_due = now;
    }

    pub(super) fn is_long_idle(&self, now: Moment, facts: &StateFacts) -> bool {
        facts.may_rest && now - self.active_at > RESTS_AFTER
    }

    pub(super) fn note_entry_made(&mut self, now: Moment, has_activity: bool) {
        self.advanced_at = now;
        if has_activity {
            self.active_at = now;
        }
    }

    /// Proposes `AdvanceTime` if there has been no entry for too long. `time` is the current replicated time.
    pub(super) fn advance_time_if_due(
        &mut self,
        now: Moment,
        time: Timestamp,
        facts: &StateFacts,
        queues: &mut Queues,
    ) {
        let interval = match facts.deadline {
            Some(deadline) if deadline <= time => DEADLINE_ADVANCE,
            _ if self.is_long_idle(now, facts) => RESTING_ADVANCE,
            _ => IDLE_ADVANCE,
        };
        // This check may run only once per `IDLE_TICK`. Propose now if the interval would be exceeded by the next check.
        if now - self.advanced_at + IDLE_TICK > interval {
            self.force_entry(now, queues);
        }
    }

    /// Proposes `AdvanceTime` to force an entry, unless urgent commands will cause one anyway. Every entry advances time and does
    /// background work.
    fn force_entry(&mut self, now: Moment, queues: &mut Queues) {
        if queues.urgency() != Urgency::Urgent {
            self.advanced_at = now;
            queues.propose(&ClusterCommand::AdvanceTime(AdvanceTime));
        }
    }

    /// Proposes NodeDown for each node that has been silent or out of service for too long. Returns the notices to log.
    pub(super) fn declare_silent_nodes_down(
        &mut self,
        now: Moment,
        report: &Report,
        peers: &PeerVitals,
        facts: &StateFacts,
        config: &Config,
        queues: &mut Queues,
    ) -> Vec<Output> {
        let mut notices = Vec::new();
        self.ended.retain(|origin, _| facts.live_boots().any(|live| live == *origin));
        for origin in facts.live_boots().filter(|origin| origin.node != config.node) {
            let member = report.members.iter().find(|member| member.node == origin.node);
            let silent =
                member.and_then(|member| member.silent).unwrap_or(Duration::MAX).min(now - self.since);
            // Also declare a node down that has stopped serving clients because it is unhealthy. It still answers heartbeats, but its
            // clients' disconnects may never reach the log.
            let out_for = peers.of(origin.node).unwrap_or_default().out_for;
            if silent.max(out_for) < config.silence
                || self.ended.get(&origin).is_some_and(|at| now - *at < RETRY_INTERVAL)
            {
                continue;
            }
            queues.propose(&ClusterCommand::NodeDown(NodeDown { origin }));
            // Without a majority, NodeDown is proposed repeatedly. Log it only the first time.
            if self.ended.insert(origin, now).is_none() {
                notices.push(Output::Notice(if silent < out_for {
                    Notice::DeclaredOut(origin, out_for)
                } else {
                    Notice::DeclaredDown(origin, silent)
                }));
            }
        }
        notices
    }
}
