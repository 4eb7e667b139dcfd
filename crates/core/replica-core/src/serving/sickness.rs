//! A node judges itself by the result, and leaves service if it fails its clients while the others do not (invariant 31).
//!
//! ```text
//!            far slower than its leader, for whatever reason ──► Slow or CutOff ── well for some time ─────────┐
//!   well ─┬─►                                                                                                  ├─► well
//!         └─ short of disk or memory, and a majority is fit ──► Short ── it has room, or a majority needs it ──┘
//! ```
//! When all nodes are slow, so is the leader, and all stay. Times are in *beats*: fifths of [`leaderless`](crate::Config::leaderless),
//! one second by default. So a sick node closes its clients as soon as one without a leader.

use core::time::Duration;

use crate::{Moment, Vitals};

/// A delay of so many beats is too long, if it lasts for one more. A process that was only paused catches up in that one.
pub(crate) const LATE: u32 = 4;

/// To count as slow, a node's delay must also be this many times the leader's. A proposal may wait for the entries under way, and then for
/// its own.
pub(crate) const FAR_SLOWER: u32 = 4;

/// The beats for which a node has to be well before it returns. They double with each relapse, up to the second number.
const QUARANTINE: [u32; 2] = [5, 80];

/// After so many beats in service, a sickness is no relapse.
const FORGIVEN: u32 = 300;

/// The beats for which a node is short and spared before it leaves. Equal disks fill at about the same time, and then all nodes stay.
const SHORT: u32 = 2;

/// The beats for which a leader's word holds that this node is spared. The next leader knows by then.
const SPARED: u32 = 4;

/// Why a node has left service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sickness {
    /// The node applies the log far later than its leader.
    Slow,
    /// The node's proposals do not reach the log.
    CutOff,
    /// The node hears no leader, and other nodes do.
    Uncalled,
    /// The node is below its reserve of disk.
    ShortOfDisk,
    /// The node is far above its memory mark.
    ShortOfMemory,
}

impl Sickness {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Slow => "far slower than the leader: check its disk, processor and network",
            Self::CutOff => {
                "its calls do not reach the leader: check the firewall and the network from this node to the others"
            }
            Self::Uncalled => {
                "no leader is heard, but other nodes hear one: check the firewall and the network from them to this node"
            }
            Self::ShortOfDisk => "short of disk, and the others go on without it: free or enlarge its disk",
            Self::ShortOfMemory => {
                "short of memory, and the others go on without it: give it more, or raise limits.memory_mark"
            }
        }
    }
}

/// Since when a condition has held at each check.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Since(Option<Moment>);

impl Since {
    /// How long the condition has held; `None` if it does not.
    pub(crate) fn follow(&mut self, holds: bool, now: Moment) -> Option<Duration> {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.map(|since| now - since)
    }
}

/// Whether this node's delays make it sick.
#[derive(Debug, Default)]
pub(super) struct DelayRule {
    sickness: Option<Sickness>,
    /// Since when the delays speak against the present verdict.
    doubt: Since,
    /// In beats.
    quarantine: u32,
    returned: Moment,
}

impl DelayRule {
    /// Without the vitals of a `leader` to compare with, no node becomes sick.
    pub(super) fn check(
        &mut self,
        now: Moment,
        beat: Duration,
        (lag, stall): (Duration, Duration),
        leader: Option<Vitals>,
    ) -> Option<Sickness> {
        let (own, usual) = (lag.max(stall), leader.map(|leader| leader.lag.max(leader.stall)));
        if self.sickness.is_some() {
            let is_well = own < (beat * LATE).max(usual.unwrap_or_default() * FAR_SLOWER) / 2;
            if self.doubt.follow(is_well, now) >= Some(beat * self.quarantine) {
                *self = Self { quarantine: self.quarantine, returned: now, ..Self::default() };
            }
        } else if self
            .doubt
            .follow(usual.is_some_and(|usual| own >= (beat * LATE).max(usual * FAR_SLOWER)), now)
            >= Some(beat)
        {
            let before = if now - self.returned < beat * FORGIVEN { self.quarantine } else { 0 };
            self.quarantine = (2 * before).clamp(QUARANTINE[0], QUARANTINE[1]);
            (self.sickness, self.doubt) =
                (Some(if lag > stall / 2 { Sickness::Slow } else { Sickness::CutOff }), Since::default());
        }
        self.sickness
    }
}

/// Whether a lack of disk or memory makes this node leave.
#[derive(Debug, Default)]
pub(super) struct ShortageRule {
    is_needed: bool,
    has_left: bool,
    untold: Since,
    short: Since,
}

impl ShortageRule {
    /// `is_spared` is the word of the leader.
    pub(super) fn check(
        &mut self,
        now: Moment,
        beat: Duration,
        shortage: Option<Sickness>,
        is_spared: Option<bool>,
    ) -> Option<Sickness> {
        let is_forgotten = self.untold.follow(is_spared.is_none(), now) >= Some(beat * SPARED);
        self.is_needed = is_spared.map_or(self.is_needed || is_forgotten, |is_spared| !is_spared);
        let short_for = self.short.follow(shortage.is_some() && !self.is_needed, now);
        // A new leader does not know yet whether the other disks are full too, so its silence sends no node away.
        self.has_left = short_for >= Some(beat * SHORT) && (self.has_left || is_spared == Some(true));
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

    /// The seconds at which the verdict changes.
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
        changes(|second, now| rule.check(now, BEAT, (Duration::ZERO, BEAT * stall(second)), leader))
    }

    #[test]
    fn a_node_leaves_after_five_seconds_and_returns_later_each_time() {
        assert_eq!(
            with_stall(|second| if second % 30 < 10 { second % 30 } else { 0 }, Some(0)),
            [5, 15, 35, 50, 65, 90, 95]
        );
    }

    #[test]
    fn it_stays_beside_a_slow_leader_an_older_one_and_after_a_pause() {
        assert!(with_stall(|_| 10, Some(3)).is_empty());
        assert!(with_stall(|_| 10, None).is_empty());
        assert!(with_stall(|second| if second == 9 { 9 } else { 0 }, Some(0)).is_empty());
    }

    #[test]
    fn a_short_node_is_out_only_while_it_is_spared() {
        let mut rule = ShortageRule::default();
        let word = |second| match second {
            10..13 | 50.. => None,
            20..30 => Some(false),
            _ => Some(true),
        };
        assert_eq!(
            changes(|second, now| rule.check(now, BEAT, Some(Sickness::ShortOfDisk), word(second))),
            [2, 20, 32, 54]
        );
    }

    #[test]
    fn a_short_node_waits_for_the_word_of_a_new_leader() {
        let mut rule = ShortageRule::default();
        let word = |second| (second >= 3).then_some(false);
        assert!(
            changes(|second, now| rule.check(now, BEAT, Some(Sickness::ShortOfDisk), word(second)))
                .is_empty()
        );
    }
}
