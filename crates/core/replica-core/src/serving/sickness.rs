//! A node checks its own health. It is *sick*, and leaves service, if it serves its clients badly while other nodes do not (invariant 31).
//!
//! ```text
//!   sickness                      the node leaves service when                  it returns when
//!   Slow, CutOff                  its delays are far above the leader's         it has been healthy for a quarantine time
//!   ShortOfDisk, ShortOfMemory    a healthy majority remains without it         the shortage ends, or the majority needs it
//! ```
//!
//! When all nodes are slow, the leader is slow too, and all nodes stay in service. Times are in *beats*: fifths of
//! [`leaderless`](crate::Config::leaderless), one second by default. So a sick node closes its connections after the same time as a node
//! without a leader.

use core::time::Duration;

use crate::{Moment, Vitals};

/// A node is too slow to serve clients if its delay in applying or proposing reaches this many beats (seconds, by default), and stays there
/// for one more. The extra beat lets a process that was only paused catch up.
pub(crate) const MAX_DELAY_BEATS: u32 = 4;

/// To count as slow, a node's delay must also be this many times the leader's. The margin is wide because even a healthy node's proposal
/// may wait for the entries in flight, and then for its own entry.
pub(crate) const SLOW_FACTOR: u32 = 4;

/// The minimum and maximum beats (seconds, by default) for which a sick node must be healthy before it serves again. The time doubles with
/// each relapse.
const QUARANTINE_BEATS: [u32; 2] = [5, 80];

/// A node that keeps turning slow must wait longer each time before it serves clients again. That wait returns to its minimum after the
/// node has served for this many beats (seconds, by default).
const QUARANTINE_RESET_BEATS: u32 = 300;

/// A node that is short of disk or memory waits this many beats (seconds, by default) before it leaves service. Equal disks fill up at
/// about the same time, and in that case all nodes should stay.
const SHORTAGE_BEATS: u32 = 2;

/// A node that is short of disk or memory refuses clients only while the leader reports a healthy majority without it. That report stays
/// valid for this many beats (seconds, by default), long enough for a new leader to send its own.
const REPORT_EXPIRY_BEATS: u32 = 4;

/// Why a node considers itself unhealthy, and has stopped serving clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sickness {
    /// The node applies the log far later than its leader.
    Slow,
    /// The node's proposals do not reach the log.
    CutOff,
    /// This node hears from no leader, although other nodes do.
    Unreachable,
    /// The node's free disk space is below its reserve.
    ShortOfDisk,
    /// The node uses far more memory than `limits.memory_mark`.
    ShortOfMemory,
}

impl Sickness {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Slow => "far slower than the leader: check its disk, processor and network",
            Self::CutOff => {
                "its calls do not reach the leader: check the firewall and the network from this node to the others"
            }
            Self::Unreachable => {
                "no leader is heard, but other nodes hear one: check the firewall and the network from them to this node"
            }
            Self::ShortOfDisk => "short of disk, and the others go on without it: free or enlarge its disk",
            Self::ShortOfMemory => {
                "short of memory, and the others go on without it: give it more, or raise limits.memory_mark"
            }
        }
    }
}

/// Measures how long a condition has been true without interruption.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Since(Option<Moment>);

impl Since {
    /// Records whether the condition `holds` now. Returns how long it has been true, or `None` if it is false.
    pub(crate) fn update(&mut self, holds: bool, now: Moment) -> Option<Duration> {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.map(|since| now - since)
    }
}

/// Decides whether this node must leave service because it is far slower than the leader, and when it may return.
#[derive(Debug, Default)]
pub(super) struct DelayRule {
    sickness: Option<Sickness>,
    /// How long a serving node has looked too slow, or a node that stopped serving has looked healthy. Its status changes only when that
    /// lasts, to avoid flapping.
    contradicted: Since,
    /// How long the node must be healthy before it serves again, in beats (seconds, by default).
    quarantine: u32,
    returned: Moment,
}

impl DelayRule {
    /// Compares this node's delays with the leader's, and returns the reason to be out of service, if any. A node never becomes sick while
    /// the health data of the `leader` is unknown.
    pub(super) fn check(
        &mut self,
        now: Moment,
        beat: Duration,
        lag: Duration,
        stall: Duration,
        leader: Option<Vitals>,
    ) -> Option<Sickness> {
        let (local, baseline) = (lag.max(stall), leader.map(|leader| leader.lag.max(leader.stall)));
        if self.sickness.is_some() {
            let is_healthy =
                local < (beat * MAX_DELAY_BEATS).max(baseline.unwrap_or_default() * SLOW_FACTOR) / 2;
            // A bad leader can have made most nodes sick. They must not all sit out their quarantines.
            let is_needed = leader.is_some_and(|leader| leader.is_dispensable == Some(false));
            let quarantine = if is_needed { QUARANTINE_BEATS[0] } else { self.quarantine };
            if self.contradicted.update(is_healthy, now) >= Some(beat * quarantine) {
                *self = Self { quarantine: self.quarantine, returned: now, ..Self::default() };
            }
        } else if self.contradicted.update(
            baseline.is_some_and(|baseline| local >= (beat * MAX_DELAY_BEATS).max(baseline * SLOW_FACTOR)),
            now,
        ) >= Some(beat)
        {
            let before =
                if now - self.returned < beat * QUARANTINE_RESET_BEATS { self.quarantine } else { 0 };
            self.quarantine = (2 * before).clamp(QUARANTINE_BEATS[0], QUARANTINE_BEATS[1]);
            (self.sickness, self.contradicted) =
                (Some(if lag > stall / 2 { Sickness::Slow } else { Sickness::CutOff }), Since::default());
        }
        self.sickness
    }
}

/// Decides whether this node must leave service because it is short of disk or memory.
#[derive(Debug, Default)]
pub(super) struct ShortageRule {
    is_needed: bool,
    has_left: bool,
    unreported: Since,
    short: Since,
}

impl ShortageRule {
    /// Returns the `shortage` if the node must be out of service for it. `is_spared` is the leader's report on whether a healthy majority
    /// remains without this node, or `None` if there is no report.
    pub(super) fn check(
        &mut self,
        now: Moment,
        beat: Duration,
        shortage: Option<Sickness>,
        is_spared: Option<bool>,
    ) -> Option<Sickness> {
        let is_expired = self.unreported.update(is_spared.is_none(), now) >= Some(beat * REPORT_EXPIRY_BEATS);
        self.is_needed = is_spared.map_or(self.is_needed || is_expired, |is_spared| !is_spared);
        let short_for = self.short.update(shortage.is_some() && !self.is_needed, now);
        // Stop serving clients only once the leader confirms that a healthy majority remains. A new leader does not know yet whether the
        // other disks are full too.
        self.has_left =
            short_for >= Some(beat * SHORTAGE_BEATS) && (self.has_left || is_spared == Some(true));
        shortage.filter(|_| self.has_left)
    }

    pub(super) fn is_needed(&self) -> bool {
        self.is_needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEAT: Duration = Duration::from_secs(1);

    /// Calls `check` once per second for 100 seconds, and returns the seconds at which its result changes.
    fn changes(mut check: impl FnMut(u32, Moment) -> Option<Sickness>) -> Vec<u32> {
        let mut last = None;
        (0..100)
            .filter(|second| {
                let verdict = check(*second, Moment(BEAT * *second));
                core::mem::replace(&mut last, verdict) != verdict
            })
            .collect()
    }

    fn with_stall(stall: impl Fn(u32) -> u32, leader: Option<u32>) -> Vec<u32> {
        let mut rule = DelayRule::default();
        let leader = leader.map(|lag| Vitals { lag: BEAT * lag, ..Vitals::default() });
        changes(|second, now| rule.check(now, BEAT, Duration::ZERO, BEAT * stall(second), leader))
    }

    #[test]
    fn stalled_node_leaves_service_after_five_seconds_and_stays_out_longer_each_time() {
        assert_eq!(
            with_stall(|second| if second % 30 < 10 { second % 30 } else { 0 }, Some(0)),
            [5, 15, 35, 50, 65, 90, 95]
        );
    }

    #[test]
    fn node_that_the_majority_needs_has_only_the_shortest_quarantine() {
        let (mut rule, leader) =
            (DelayRule::default(), Some(Vitals { is_dispensable: Some(false), ..Vitals::default() }));
        let stall = |second| if second % 30 < 10 { BEAT * (second % 30) } else { Duration::ZERO };
        assert_eq!(
            changes(|second, now| rule.check(now, BEAT, Duration::ZERO, stall(second), leader)),
            [5, 15, 35, 45, 65, 75, 95]
        );
    }

    #[test]
    fn stalled_node_keeps_serving_if_the_stall_is_brief_or_the_leader_is_slow_or_unknown() {
        assert!(with_stall(|_| 10, Some(3)).is_empty());
        assert!(with_stall(|_| 10, None).is_empty());
        assert!(with_stall(|second| if second == 9 { 9 } else { 0 }, Some(0)).is_empty());
    }

    #[test]
    fn node_short_of_disk_leaves_service_only_while_the_majority_does_not_need_it() {
        let mut rule = ShortageRule::default();
        let is_spared = |second| match second {
            10..13 | 50.. => None,
            20..30 => Some(false),
            _ => Some(true),
        };
        assert_eq!(
            changes(|second, now| rule.check(now, BEAT, Some(Sickness::ShortOfDisk), is_spared(second))),
            [2, 20, 32, 54]
        );
    }

    #[test]
    fn node_short_of_disk_keeps_serving_without_the_leaders_permission_to_leave() {
        let mut rule = ShortageRule::default();
        let is_spared = |second| (second >= 3).then_some(false);
        assert!(
            changes(|second, now| rule.check(now, BEAT, Some(Sickness::ShortOfDisk), is_spared(second)))
                .is_empty()
        );
    }
}
