//! In a run with limits, brings the cluster to a standstill in which publishers wait, and lets `checkers::waiting` judge it.
//!
//! ```text
//!   faults stop ─► some subscribers go deaf ─► quiet ─► judged ─► a few events that may make room ─► … ─► all hear again
//!                                                ▲                                  │
//!                                                └──────────────────────────────────┘
//! ```
//! A busy cluster hides a lost call, because its next command makes up for that.

use quartet_broker::{Command, ConnectionCommand, Effect, LineTurn, NEWEST_CLUSTER_VERSION, ServerPacket};
use quartet_connection::HeldReport;

use crate::checkers::waiting;
use crate::cluster::Cluster;
use crate::finding::Finding;

/// How often a run comes to a standstill.
const STANDSTILLS: usize = 4;

/// The rounds after which a cluster is given up that does not become quiet. Its clients may be refused, and connect again and again.
const MAX_ROUNDS: usize = 200;

/// Milliseconds without a packet that make a cluster quiet. By then each stalled client has been reported.
const QUIET: u64 = 3000;

/// The milliseconds for which a quiet cluster is watched. It is longer than any timer that might repeat for a waiting message.
const WATCH: u64 = 2500;

/// A cluster has to pass one of so many further watches. Each report of a stall begins a new check of all waiters.
const MAX_WATCHES: usize = 5;

/// The milliseconds of a round after one with packets. Several such rounds fit between two checks of all waiters.
const BUSY_ROUND: u64 = 20;

/// The milliseconds of a round otherwise.
const IDLE_ROUND: u64 = 150;

/// What has happened around the waiting line, in one run or summed over several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitTally {
    /// Messages that came back from the log for lack of room.
    pub held: u64,
    /// Calls to a waiting publisher.
    pub calls: u64,
    /// Commands with which a connection tried again, or asked for room.
    pub tries: u64,
    /// Reports that a waiting client acknowledges nothing.
    pub stalls: u64,
    /// Entries that were committed while a connection had stopped reading, because its node's account was full.
    pub at_bound: u64,
    /// Upgrades that were committed while a message waited.
    pub upgrades: u64,
    /// Quiet clusters that were judged while a publisher waited.
    pub standstills: u64,
}

impl WaitTally {
    /// Adds each counter of `other` to this tally.
    pub fn add(&mut self, other: &Self) {
        let Self { held, calls, tries, stalls, at_bound, upgrades, standstills } = other;
        self.held += held;
        self.calls += calls;
        self.tries += tries;
        self.stalls += stalls;
        self.at_bound += at_bound;
        self.upgrades += upgrades;
        self.standstills += standstills;
    }
}

impl Cluster {
    /// Call this when the faults have stopped.
    pub(crate) fn pass_standstills(&mut self) -> Result<(), Finding> {
        let mut left = Vec::new();
        for client in &mut self.clients {
            client.withheld.allowance = self.random.chance(60).then_some(0);
            let is_publishing = !client.plan.publishes.is_empty() && self.random.chance(70);
            left.push(if is_publishing { self.random.between(4, 16) } else { 0 });
        }
        for _ in 0..STANDSTILLS {
            if !self.run_until_quiet(&mut left)? || !self.judge_standstill(&mut left)? {
                break;
            }
            for _ in 0..self.random.between(1, 4) {
                self.disturb(&mut left)?;
                if self.random.chance(50) {
                    self.timed_round(BUSY_ROUND, &mut left)?;
                }
            }
        }
        for client in &mut self.clients {
            client.withheld.allowance = None;
        }
        Ok(())
    }

    fn timed_round(&mut self, milliseconds: u64, left: &mut [usize]) -> Result<(), Finding> {
        self.step += 1;
        self.now += milliseconds;
        self.round(left)
    }

    /// Returns whether the cluster has become quiet.
    fn run_until_quiet(&mut self, left: &mut [usize]) -> Result<bool, Finding> {
        let mut moved_at = self.now;
        for _ in 0..MAX_ROUNDS {
            let traffic = self.traffic;
            self.timed_round(if moved_at == self.now { BUSY_ROUND } else { IDLE_ROUND }, left)?;
            if self.traffic != traffic {
                moved_at = self.now;
            } else if !self.is_settled() {
                moved_at = self.now - 1;
            } else if self.now >= moved_at + QUIET {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_settled(&self) -> bool {
        self.log.tip().cluster_version() == NEWEST_CLUSTER_VERSION
            && self.members_run()
            && self.withdrawals.are_over()
            && self.nodes.iter().all(|node| node.process.as_ref().is_none_or(|process| process.serving()))
    }

    /// Returns whether anybody waits. A timer may just have made room or reported a stall, and a check of all waiters may not have ended. So
    /// only what is seen twice in a row is a finding.
    fn judge_standstill(&mut self, left: &mut [usize]) -> Result<bool, Finding> {
        if waiting::waiting_messages(self).is_empty() && self.log.tip().waiting_publisher_count() == 0 {
            return Ok(false);
        }
        self.waits.standstills += 1;
        let Some(mut last) = self.watch(left)? else { return Ok(true) };
        for _ in 0..MAX_WATCHES {
            let Some(next) = self.watch(left)? else { return Ok(true) };
            if next.property == last.property {
                break;
            }
            last = next;
        }
        Err(last)
    }

    /// Returns what is wrong with the cluster, if it stays quiet.
    fn watch(&mut self, left: &mut [usize]) -> Result<Option<Finding>, Finding> {
        let (traffic, tries, time) = (self.traffic, self.waits.tries, self.log.tip().time());
        let mut has_rested = false;
        for _ in 0..WATCH.div_ceil(IDLE_ROUND) {
            self.timed_round(IDLE_ROUND, left)?;
            if self.traffic != traffic || !self.is_settled() {
                return Ok(None);
            }
            let tip = self.log.tip();
            has_rested |= tip.next_deadline().is_none_or(|at| at.0 > tip.time().0 + IDLE_ROUND);
        }
        // The log's time stands still while it is ahead of the leader's clock. Then no check of the waiters comes due.
        if !has_rested && self.log.tip().time() == time {
            return Ok(None);
        }
        let cost = waiting::check_cost(self.waits.tries - tries, has_rested);
        Ok(cost.and_then(|()| waiting::check_room(self)).err())
    }

    /// One event that may make room, or adds a waiter.
    fn disturb(&mut self, left: &mut [usize]) -> Result<(), Finding> {
        let index = self.random.below(self.clients.len());
        let client = &mut self.clients[index];
        match self.random.below(10) {
            0..3 => client.withheld.allowance = client.withheld.allowance.map(|allowance| allowance + 1),
            3..5 => _ = client.change_subscription(&mut self.random, self.step, &mut self.history),
            5 | 6 => left[index] += usize::from(!client.plan.publishes.is_empty()),
            7 => self.operator_limits()?,
            8 if self.options.weights.disk_changes > 0 => self.disk_changes()?,
            8 => self.operator_removes()?,
            _ => self.link_round(false, 0)?,
        }
        Ok(())
    }

    /// Counts what the last entry, which had these `effects`, has done for waiting messages.
    pub(crate) fn count_waits(&mut self, effects: &[Effect], is_upgrade: bool) {
        for effect in effects {
            let Effect::Send { packet, .. } = effect else { continue };
            self.waits.held += u64::from(matches!(packet, ServerPacket::Held(_)));
            self.waits.calls += u64::from(matches!(packet, ServerPacket::Room(_)));
        }
        for command in self.log.last_commands() {
            if let Command::Connection(ConnectionCommand::AwaitRoom(ask)) = command {
                self.waits.tries += 1;
                self.waits.stalls += u64::from(ask.is_stalled);
            } else if let Command::Connection(ConnectionCommand::Publish(publish)) = command {
                self.waits.tries += u64::from(publish.marks.turn != LineTurn::None);
            }
        }
        let reports = Vec::from_iter(self.waiting_reports());
        self.waits.at_bound += u64::from(reports.iter().any(|report| report.is_at_bound));
        self.waits.upgrades += u64::from(is_upgrade && !reports.is_empty());
    }

    /// What each connection with waiting messages says of them.
    pub(crate) fn waiting_reports(&self) -> impl Iterator<Item = HeldReport> {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let connections = processes.flat_map(|process| process.connections.values());
        connections.filter_map(|connection| connection.waiting_report())
    }
}
