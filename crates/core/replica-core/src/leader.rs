//! The leader's side of proposing: all commands that queued while the previous entries were in flight become one entry.
//!
//! ```text
//!   stream of node 1 ─► queue ┐
//!   stream of node 2 ─► queue ┼─ round-robin by segment ───► entry ─► Raft     at most `entries_in_flight` unapplied
//!   stream of node 3 ─► queue ┘
//!   cluster commands ─────────── first
//! ```
//!
//! An idle leader proposes at once, and a busy leader batches commands (`schedule`). An entry has at least one command, and is limited in
//! commands, in bytes and in the work of applying it (`entry_budget`). The nodes' queues are served round-robin.
//!
//! An entry that Raft rejects, or that a new leader overwrites, is lost without an error. Each node keeps its commands until they are
//! applied, and sends them again.

pub(crate) mod clock;
pub(crate) mod date;
pub(crate) mod duties;
mod entry_budget;
pub(crate) mod overdue;
pub(crate) mod queues;
pub(crate) mod schedule;
pub(crate) mod upgrade;
pub(crate) mod voters;

use alloc::vec::Vec;

use quartet_broker::{ClusterCommand, FLOOR_CLUSTER_VERSION, SetDate, Timestamp, Upgrade, mutant};
use quartet_codec::batch::{BatchWriter, SEGMENT_HEAD};

use crate::leader::date::Clocks;
use crate::leader::voters::Voters;
use crate::serving::sickness::MAX_DELAY_BEATS;
use crate::state_facts::StateFacts;
use crate::vitals::PeerVitals;
use crate::{Config, Moment, Notice, Output, Report};
use clock::{ReplicatedClock, UnsyncedStart};
use duties::Duties;
use entry_budget::EntryBudget;
use overdue::LogGrowth;
use queues::Queues;
use schedule::{Schedule, Spacing};
use upgrade::UpgradeWait;

/// The state that a node keeps while it is the leader, for one term.
#[derive(Debug)]
pub(crate) struct Leader {
    pub(crate) term: u64,
    pub(crate) queues: Queues,
    pub(crate) duties: Duties,
    pub(crate) upgrade: UpgradeWait,
    pub(crate) voters: Voters,
    pub(crate) growth: LogGrowth,
    /// The clock that stamps new entries. After a restart of the whole cluster it is `None`, and no entry is proposed, until the voters'
    /// wall clocks show how long the cluster was down.
    clock: Option<ReplicatedClock>,
    unsynced_start: Option<UnsyncedStart>,
    schedule: Schedule,
    /// The time until which the waiting commands are delayed for batching. `None` if they are not delayed.
    held_until: Option<Moment>,
    in_flight: usize,
}

impl Leader {
    pub(crate) fn new(now: Moment, term: u64, clock: Option<ReplicatedClock>) -> Self {
        Self {
            term,
            queues: Queues::default(),
            duties: Duties::new(now, term),
            upgrade: UpgradeWait::default(),
            voters: Voters::default(),
            growth: LogGrowth::default(),
            clock,
            unsynced_start: None,
            schedule: Schedule::default(),
            held_until: None,
            in_flight: 0,
        }
    }

    /// When the leader has work to do even if nothing else happens: an entry that was held back for batching, or one of its duties.
    pub(crate) fn next_deadline(&self, facts: &StateFacts, config: &Config) -> Option<Moment> {
        self.held_until.into_iter().chain(self.duties.next_deadline(facts, config)).min()
    }

    /// The leader's periodic work: it follows the voters' clocks, advances the cluster's time, declares silent nodes down, and begins an
    /// upgrade.
    pub(crate) fn run_periodic_checks(
        &mut self,
        now: Moment,
        report: &Report,
        peers: &PeerVitals,
        facts: &StateFacts,
        config: &Config,
        outputs: &mut Vec<Output>,
    ) {
        let mut wall_clocks = Vec::new();
        for voter in report.members.iter().filter(|member| member.is_voter) {
            let is_own = voter.node == config.node || mutant!(config.mutants, LocalClockTrusted);
            wall_clocks.push(if is_own { Some(report.wall) } else { peers.wall_of(voter.node, now) });
        }
        let clocks = Clocks::of(wall_clocks);
        self.sync_with_wall_clocks(now, &clocks, facts, report.last <= facts.applied, outputs);
        self.growth.note_last_index(now, report.last, config.beat() * MAX_DELAY_BEATS);
        let time = self.clock.as_mut().map_or(facts.time, |clock| clock.stamp(now));
        self.duties.advance_time_if_due(now, time, facts, &mut self.queues);
        outputs.extend(self.duties.declare_silent_nodes_down(
            now,
            report,
            peers,
            facts,
            config,
            &mut self.queues,
        ));
        outputs.extend(self.upgrade.check(now, &report.members, facts, config.upgrade_after));
    }

    /// Uses the voters' wall clocks to measure how long the whole cluster was down, so that entries can be time-stamped again, and to
    /// correct the cluster's date. The downtime is measured only if `has_applied_all`, because an unapplied entry may have a later date
    /// than `facts`.
    fn sync_with_wall_clocks(
        &mut self,
        now: Moment,
        clocks: &Clocks,
        facts: &StateFacts,
        has_applied_all: bool,
        outputs: &mut Vec<Output>,
    ) {
        let mut skipped_to = None;
        if self.clock.is_none()
            && has_applied_all
            && let Some(date) = self.date_after_downtime(clocks, facts)
        {
            self.unsynced_start = UnsyncedStart::of(facts.date, date, now);
            let downtime = date.0.saturating_sub(facts.date.0);
            let resumes_at = Timestamp(facts.time.0.saturating_add(downtime));
            let (clock, cut) = ReplicatedClock::begin(facts.time, None, now, resumes_at);
            self.clock = Some(clock);
            if let Some(cut) = cut {
                outputs.push(Output::Notice(Notice::ClockJumped(cut)));
                skipped_to = Some(date);
            }
        }
        let Some(clock) = &mut self.clock else { return };
        let at = clock.stamp(now);
        let date = Timestamp(facts.date.0 + at.0.saturating_sub(facts.time.0));
        let correction = clocks.correction(date);
        if let Some(start) = self.unsynced_start
            && let Some(agreed) = correction
            && let Some(missed) = start.missed(date, agreed, now)
        {
            // The wall clocks were set late, so the downtime was longer than it seemed. Add the missed time, but one day at most. The next
            // check corrects the date by the remainder.
            self.clock =
                Some(ReplicatedClock::begin(at, None, now, Timestamp(at.0.saturating_add(missed))).0);
            self.unsynced_start = None;
        } else if let Some(date) = skipped_to.or(correction) {
            self.queues.propose(&ClusterCommand::SetDate(SetDate { at, date }));
        }
    }

    /// The date at which the cluster goes on after it was down: the one that the voters' clocks agree on, or else their earliest, once all
    /// voters have answered.
    fn date_after_downtime(&self, clocks: &Clocks, facts: &StateFacts) -> Option<Timestamp> {
        match clocks.agreed() {
            None if self.voters.has_waited_for_voter_reports() => Some(clocks.earliest_from(facts.date)),
            agreed => agreed,
        }
    }

    /// Notes that one of this leader's entries was applied or refused, so that the next one may follow.
    pub(crate) fn note_entry_applied_or_refused(&mut self, now: Moment) {
        self.in_flight = self.in_flight.saturating_sub(1);
        if self.in_flight == 0 {
            self.schedule.note_all_applied(now);
            self.queues.begin_round();
            self.duties.note_all_applied(now);
        }
    }

    /// The next entry, with as many waiting commands as fit; `None` if none is due.
    pub(crate) fn make_next_entry(
        &mut self,
        now: Moment,
        config: &Config,
        facts: &StateFacts,
        spacing: Spacing,
    ) -> Option<Output> {
        self.held_until = None;
        if self.in_flight >= config.entries_in_flight || self.clock.is_none() {
            return None;
        }
        if self.queues.is_all_periodic() && self.duties.is_long_idle(now, facts) {
            return None;
        }
        let waiting = self.queues.waiting()?;
        self.held_until = self.schedule.delay_or_start_entry(now, waiting, spacing);
        if self.held_until.is_some() {
            return None;
        }
        let capacity =
            (self.queues.bytes() + SEGMENT_HEAD * self.queues.segments()).min(config.batch_bytes) + 128;
        let mut batch = BatchWriter::new(self.clock.as_mut()?.stamp(now), capacity);
        let mut entry = EntryBudget::new(config.batch_commands, config.batch_bytes, facts.reach);
        // So nothing that this leader proposes is applied by the rules that only old logs need.
        if facts.is_below_floor() {
            batch.add_cluster_command(&ClusterCommand::Upgrade(Upgrade {
                cluster_version: FLOOR_CLUSTER_VERSION,
            }));
        }
        while let Some(command) = self.queues.pop_cluster(&mut entry) {
            batch.add_encoded_cluster_command(&command);
        }
        while let Some(segment) = self.queues.pop(&mut entry) {
            batch.add_numbered(&segment);
        }
        self.in_flight += 1;
        self.duties.note_entry_made(now, self.queues.take_activity());
        Some(Output::Append { term: self.term, commands: batch.command_count(), batch: batch.finish() })
    }
}
