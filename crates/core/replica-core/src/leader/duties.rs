//! Regular tasks of the leader: it advances replicated time, ends the boots of silent nodes, and updates `$SYS`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{AdvanceTime, ClusterCommand, NodeDown, Origin, PublishSystem};

use super::queues::Queues;
use crate::state_facts::StateFacts;
use crate::vitals::PeerVitals;
use crate::{Config, IDLE_TICK, Moment, Notice, Output, Report};

/// The interval of entries while the state has work left over. Each does a bounded step of it. An idle leader does not wait.
const WORK: Duration = Duration::from_millis(5);

/// Replicated time advances at least this often while something has a deadline. Sessions expire at most this late.
const ADVANCE: Duration = Duration::from_secs(1);

/// Replicated time advances at least this often while nothing has a deadline. Votes on digests need entries, and so does the log to give
/// back its memory.
const IDLE_ADVANCE: Duration = Duration::from_secs(4);

/// A NodeDown, or the end of `$SYS`, is proposed again after this time if it is not applied.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The state of the tasks during one term.
#[derive(Debug)]
pub(crate) struct Duties {
    term: u64,
    since: Moment,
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
        Self { term, since: now, moved: now, work_due: now, ended: BTreeMap::new(), published: None }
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
            (self.published, self.moved) = (Some(now), now);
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

    pub(super) fn advance_time(&mut self, now: Moment, facts: &StateFacts, queues: &mut Queues) {
        // Half a tick less, so that a check that is a little early counts.
        if now - self.moved + IDLE_TICK / 2 >= if facts.has_deadline { ADVANCE } else { IDLE_ADVANCE } {
            self.advance(now, queues);
        }
    }

    /// Other entries advance time and do left-over work as well.
    fn advance(&mut self, now: Moment, queues: &mut Queues) {
        if queues.is_empty() {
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
            let silent = silent.max(peers.of(origin.node).unwrap_or_default().out_for);
            if silent < config.silence || self.ended.get(&origin).is_some_and(|at| now - *at < RETRY_INTERVAL)
            {
                continue;
            }
            queues.propose(&ClusterCommand::NodeDown(NodeDown { origin }));
            // Without a majority it is proposed repeatedly, but logged once.
            if self.ended.insert(origin, now).is_none() {
                outputs.push(Output::Notice(Notice::DeclaredDown(origin, silent)));
            }
        }
    }
}
