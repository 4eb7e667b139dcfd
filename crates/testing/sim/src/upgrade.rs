//! Runs that begin at the cluster version of the last release, and upgrade amid their faults.
//!
//! ```text
//!   members report the last release ── a busy moment ──► they report this one ──► the leader's `Member` waits, and asks for an attempt
//!   ──► all members are asked once more ──► `Upgrade` is proposed until it is applied
//! ```
//!
//! The attempt is a copy of `replica/members/upgrade.rs`. All nodes run today's code: only `tests/upgrade` runs the last release itself.

use std::time::Duration;

use quartet_broker::{Broker, ClusterCommand, NEWEST_CLUSTER_VERSION, NodeId, Settings, Upgrade};
use quartet_replica_core::Input;

use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::log::node_id;
use crate::options::RunOptions;
use crate::run::DEFAULT_STEPS;
use crate::seed::Random;

pub(crate) const LAST_RELEASE: u16 = NEWEST_CLUSTER_VERSION - 1;

/// Percent of runs that upgrade, among those without a planted bug.
const UPGRADES: u8 = 25;

/// The most steps for which faults are held back, since the upgrade may not come.
const LULL: u64 = 1000;

/// The milliseconds after which a leader proposes the upgrade again.
const PROPOSED_AGAIN: u64 = 500;

/// The milliseconds after which an attempt has failed.
const COMMIT: u64 = 10_000;

/// How far a run has come on its way to the upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rollout {
    OldRelease,
    /// The members support the newest cluster version.
    NewRelease,
    /// All members have just answered an attempt. A crash or a pause often follows, since random faults would rarely hit that short time.
    Answered,
    /// The upgrade has just been committed. With the ideal log, a node often learns of it by a snapshot.
    Committed,
    /// The run has its usual faults from now on. One that begins at the newest cluster version is always here.
    Over,
}

/// A leader's attempt to raise the cluster version. Both times are virtual milliseconds.
pub(crate) struct UpgradeAttempt {
    proposes_at: u64,
    fails_at: u64,
}

/// What has happened around upgrades, in one run or summed over several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UpgradeTally {
    /// Upgrades that were committed.
    pub raised: u64,
    /// Those that were committed before the faults stopped, while a handshake was open.
    pub amid_handshakes: u64,
    /// Those among `amid_handshakes` that openraft carried.
    pub over_raft: u64,
    /// Attempts whose leader did not see them succeed.
    pub unfinished_attempts: u64,
    /// Starts from a checkpoint of the old version, after the upgrade was committed.
    pub old_checkpoints: u64,
    /// Snapshots of the new version that a node of the old version installed.
    pub skipped_by_snapshot: u64,
}

impl UpgradeTally {
    /// Adds each counter of `other` to this tally.
    pub fn add(&mut self, other: &Self) {
        self.raised += other.raised;
        self.amid_handshakes += other.amid_handshakes;
        self.over_raft += other.over_raft;
        self.unfinished_attempts += other.unfinished_attempts;
        self.old_checkpoints += other.old_checkpoints;
        self.skipped_by_snapshot += other.skipped_by_snapshot;
    }
}

impl RunOptions {
    /// Lets some runs upgrade. It has its own random generator, so that it changes nothing in the other runs.
    pub(crate) fn draw_upgrade(&mut self, seed: u64) {
        let mut own = Random::new(seed ^ u64::from(UPGRADES).rotate_right(8));
        if own.chance(usize::from(UPGRADES)) {
            self.upgrades_from = Some(own.below(DEFAULT_STEPS as usize / 2) as u64);
            self.member.upgrade_after = Duration::from_millis(*own.pick(&[0, 0, 200]).unwrap_or(&0));
            let defaults = Settings::defaults_at(LAST_RELEASE);
            self.settings.wait_for_room = defaults.wait_for_room;
            if !self.has_limits {
                self.settings.when_queue_full = defaults.when_queue_full;
            }
            self.settings = self.settings.clone().known_to(LAST_RELEASE);
        }
    }
}

impl Cluster {
    /// The newest cluster version that the members say they support.
    pub(crate) fn supported_version(&self) -> u16 {
        if self.rollout == Rollout::OldRelease && !self.is_healing {
            LAST_RELEASE
        } else {
            NEWEST_CLUSTER_VERSION
        }
    }

    /// Whether the faults that take a member away are left out now. An upgrade needs all members, and most runs over Raft never have them.
    pub(crate) fn is_lull(&self) -> bool {
        matches!(self.rollout, Rollout::OldRelease | Rollout::NewRelease)
            && self.options.upgrades_from.is_some_and(|from| (from..from + LULL).contains(&self.step))
    }

    /// Takes the steps towards an upgrade, and brings the faults that are aimed at it.
    pub(crate) fn upgrade_moves(&mut self) -> Result<(), Finding> {
        if self.is_lull() && self.step.is_multiple_of(16) {
            self.maintain_members()?;
        }
        if self.rollout == Rollout::OldRelease && self.is_new_release_due() {
            self.rollout = Rollout::NewRelease;
            self.trace.note(self.step, &"new release");
        }
        if self.rollout == Rollout::Answered {
            self.rollout = Rollout::Over;
            match self.random.below(3) {
                0 => self.crash(),
                1 => self.pause(true),
                _ => {}
            }
        }
        if self.rollout == Rollout::Committed {
            self.rollout = Rollout::Over;
            if self.random.chance(50) {
                let (from, to) = (self.random.below(self.nodes.len()), self.random.below(self.nodes.len()));
                self.node_applies(from, usize::MAX)?;
                self.send_snapshot(from, to)?;
            }
        }
        Ok(())
    }

    /// The members wait for a busy moment at which all answer, because the leader pauses for long after a failed attempt.
    fn is_new_release_due(&self) -> bool {
        let can_upgrade = |at| self.leader_known_to(at).1 == Some(node_id(at)) && self.all_answer(at);
        // With limits, they wait a while longer for a message that has no room.
        let awaits_waiter = self.options.has_limits && self.waiting_reports().next().is_none();
        let delay = if awaits_waiter { LULL / 2 } else { 0 };
        self.options.upgrades_from.is_some_and(|from| self.step >= from + delay)
            && (0..self.nodes.len()).any(can_upgrade)
            && has_open_handshakes(self.log.tip())
    }

    fn all_answer(&self, asking: usize) -> bool {
        self.nodes.iter().enumerate().all(|(at, node)| {
            !self.is_member(node.id) || node.process.is_some() && !node.paused && !self.is_cut(asking, at)
        })
    }

    /// Whether the leader's `Member` is told of Raft's members alone, as in a real node. A server outside the cluster would hold an upgrade
    /// up for ever. Other runs report every server, so that the right clocks always outvote the wrong one.
    pub(crate) fn reports_only_members(&self) -> bool {
        self.raft.is_some() && self.options.upgrades_from.is_some()
    }

    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.raft.as_ref().is_none_or(|raft| raft.is_member(node))
    }

    /// Begins the attempt that the `Member` of node `at` has asked for. It fails at once if a member does not answer.
    pub(crate) fn begin_upgrade(&mut self, at: usize) {
        let all_answer = self.all_answer(at);
        let Some(process) = &mut self.nodes[at].process else { return };
        self.trace.note(self.step, &("tries to upgrade", at, all_answer));
        self.upgrades.unfinished_attempts += 1;
        if all_answer {
            process.upgrading = Some(UpgradeAttempt { proposes_at: self.now, fails_at: self.now + COMMIT });
            self.rollout = Rollout::Answered;
        } else {
            process.inbox.push(Input::UpgradeTried { is_done: false });
        }
    }

    /// Goes on with the attempt of node `at`, if it has one. Like a real one, the attempt outlasts the node's lead.
    pub(crate) fn continue_upgrade(&mut self, at: usize) -> Result<(), Finding> {
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let Some(attempt) = &mut process.upgrading else { return Ok(()) };
        let is_done = process.broker.cluster_version() == NEWEST_CLUSTER_VERSION;
        if is_done || self.now >= attempt.fails_at {
            process.upgrading = None;
            self.upgrades.unfinished_attempts -= u64::from(is_done);
            return self.tell(at, Input::UpgradeTried { is_done });
        }
        if self.now < attempt.proposes_at {
            return Ok(());
        }
        attempt.proposes_at = self.now + PROPOSED_AGAIN;
        let upgrade = ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION });
        self.tell(at, Input::Cluster(&upgrade))
    }

    /// Checks and counts the upgrade that the last entry has made.
    pub(crate) fn note_upgrade(&mut self) -> Result<(), Finding> {
        if self.supported_version() < self.log.tip().cluster_version() {
            let detail = format!("entry {} has raised the cluster version", self.log.last().0);
            return Err(Finding::new("an upgrade waits until all members support it", detail));
        }
        self.rollout = Rollout::Committed;
        self.upgrades.raised += 1;
        if !self.is_healing && has_open_handshakes(self.log.tip()) {
            self.upgrades.amid_handshakes += 1;
            self.upgrades.over_raft += u64::from(self.raft.is_some());
        }
        Ok(())
    }

    /// Whether node `at` runs, and has yet to apply an upgrade that is committed.
    pub(crate) fn is_before_upgrade(&self, at: usize) -> bool {
        let process = self.nodes[at].process.as_ref();
        process.is_some_and(|process| process.broker.cluster_version() < self.log.tip().cluster_version())
    }
}

fn has_open_handshakes(broker: &Broker) -> bool {
    let statistics = broker.statistics();
    statistics.inflight > 0 || statistics.unreleased > 0
}
