//! Regular tasks of the leader: it advances replicated time, ends the boots of silent nodes, and updates `$SYS`.
//!
//! Each entry costs every node a sync, which wears flash disks. So a leader *rests* while no client or operator has a command, and nobody
//! subscribes to `$SYS`. Routine commands then wait for the next entry that something else needs.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{AdvanceTime, ClusterCommand, NodeDown, Origin, PublishSystem, Timestamp};

use super::queues::Queues;
use crate::state_facts::StateFacts;
use crate::vitals::PeerVitals;
use crate::{Config, IDLE_TICK, Moment, Notice, Output, Report};

/// The interval of entries while the state has work left over. Each does a bounded step of it. An idle leader does not wait.
const WORK: Duration = Duration::from_millis(5);

/// Replicated time advances this often while deadlines pass. Sessions expire at most this late.
const ADVANCE: Duration = Duration::from_secs(1);

/// Replicated time advances at least this often unless the leader rests. Votes on digests need entries, and so does the log to give
/// back its memory.
pub const IDLE_ADVANCE: Duration = Duration::from_secs(4);

/// A leader rests after this time without activity. By then the nodes have voted on the state, and the log has given back its memory.
const RESTS_AFTER: Duration = Duration::from_secs(12);

/// A leader that rests still makes an entry this often. It finds a disk that has failed, and `$SYS` takes a minute's gap for a restart.
const RESTING_ADVANCE: Duration = Duration::from_secs(30);

/// A NodeDown, or the end of `$SYS`, is proposed again after this time if it is not applied.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The state of the tasks during one term.
#[derive(Debug)]
pub(crate) struct Duties {
    term: u64,
    since: Moment,
    /// When a node last sent more than routine.
    active: Moment,
    /// When replicated time was last advanced.
    moved: Moment,
    /// When left-over work gets its next entry.
    work_due: Moment,
    /// Boots whose end was proposed, with the time of the proposal.
    ended: BTreeMap<Origin, Moment>,
    /// When the last update of `$SYS` was proposed.
    published: Option<Moment>,
}

impl Duties {
    pub(super) fn new(now: Moment, term: u64) -> Self {
        Self {
            term,
            since: now,
            active: now,
            moved: now,
            work_due: now,
            ended: BTreeMap::new(),
            published: None,
        }
    }

    pub(super) fn due(&self, facts: &StateFacts, config: &Config) -> Option<Moment> {
        facts.has_work.then_some(self.work_due).into_iter().chain(self.system_due(facts, config)).min()
    }

    /// An update of `$SYS` is due at the start of a term too. If `$SYS` is turned off, an update removes the rest of it.
    fn system_due(&self, facts: &StateFacts, config: &Config) -> Option<Moment> {
        let interval =
            if config.system.is_zero() { facts.has_system.then_some(RETRY_INTERVAL)? } else { config.system };
        Some(self.published.map_or(Moment::START, |at| at + interval))
    }

    pub(crate) fn turn(&mut self, now: Moment, facts: &StateFacts, config: &Config, queues: &mut Queues) {
        if self.system_due(facts, config).is_some_and(|due| due <= now) {
            let interval = u32::try_from(config.system.as_millis()).unwrap_or(u32::MAX);
            queues.propose(&ClusterCommand::PublishSystem(PublishSystem {
                leader: config.node,
                term: self.term,
                interval,
            }));
            self.published = Some(now);
        }
        if facts.has_work && self.work_due <= now {
            self.work_due = now + WORK;
            self.advance(now, queues);
        }
    }

    /// No entry is under way any more.
    pub(super) fn all_applied(&mut self, now: Moment) {
        self.work_due = now;
    }

    pub(super) fn rests(&self, now: Moment, facts: &StateFacts) -> bool {
        facts.may_rest && now - self.active > RESTS_AFTER
    }

    pub(super) fn entry_made(&mut self, now: Moment, has_activity: bool) {
        self.moved = now;
        if has_activity {
            self.active = now;
        }
    }

    /// `time` is the stamp that an entry would get now.
    pub(super) fn advance_time(
        &mut self,
        now: Moment,
        time: Timestamp,
        facts: &StateFacts,
        queues: &mut Queues,
    ) {
        let interval = match facts.deadline {
            Some(deadline) if deadline <= time => ADVANCE,
            _ if self.rests(now, facts) => RESTING_ADVANCE,
            _ => IDLE_ADVANCE,
        };
        // A tick less, so that the interval is not over before the next check.
        if now - self.moved + IDLE_TICK > interval {
            self.advance(now, queues);
        }
    }

    /// Other entries advance time and do left-over work as well.
    fn advance(&mut self, now: Moment, queues: &mut Queues) {
        if queues.is_all_routine() {
            self.moved = now;
            queues.propose(&ClusterCommand::AdvanceTime(AdvanceTime));
        }
    }

    pub(super) fn end_silent_boots(
        &mut self,
        now: Moment,
        (report, peers, facts): (&Report, &PeerVitals, &StateFacts),
        config: &Config,
        queues: &mut Queues,
        outputs: &mut Vec<Output>,
    ) {
        self.ended.retain(|origin, _| facts.live_boots().any(|live| live == *origin));
        for origin in facts.live_boots().filter(|origin| origin.node != config.node) {
            let member = report.members.iter().find(|member| member.node == origin.node);
            let silent =
                member.and_then(|member| member.silent).unwrap_or(Duration::MAX).min(now - self.since);
            // A sick node answers, but the ends of its connections may never reach the log.
            let out_for = peers.of(origin.node).unwrap_or_default().out_for;
            if silent.max(out_for) < config.silence
                || self.ended.get(&origin).is_some_and(|at| now - *at < RETRY_INTERVAL)
            {
                continue;
            }
            queues.propose(&ClusterCommand::NodeDown(NodeDown { origin }));
            // Without a majority it is proposed repeatedly, but logged once.
            if self.ended.insert(origin, now).is_none() {
                outputs.push(Output::Notice(if silent < out_for {
                    Notice::DeclaredOut(origin, out_for)
                } else {
                    Notice::DeclaredDown(origin, silent)
                }));
            }
        }
    }
}
