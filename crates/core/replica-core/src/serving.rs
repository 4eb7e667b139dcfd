//! Whether this node serves clients. It must be able to acknowledge messages.

mod keeping_up;
pub(crate) mod sickness;

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{LogIndex, Mutants, mutant};

use crate::serving::sickness::{DelayRule, ShortageRule, Sickness, Since};
use crate::{CloseAllReason, Config, IDLE_TICK, Moment, Output, Report, Vitals};
use keeping_up::{KeepingUp, LogPosition};

/// The interval of checks while this node does not serve, or may have to stop soon.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The most of an earlier wait that the vitals still show. After an outage of hours, nodes are compared again within seconds.
const LONGEST_MEMORY: Duration = Duration::from_secs(5);

/// A new leader has called each node that it can reach after so many beats.
const UNCALLED: u32 = 2;

/// After a switch-over a node serves on for so many beats, until balancers have noticed.
const HANDING_OVER: u32 = 5;

/// Whether this node serves clients, or why not. Unless it is [`Serving::Yes`], CONNECT is refused and the node is reported as not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serving {
    /// This node has heard from a leader, has applied the log, and its boot is live.
    Yes,
    /// The node is not part of a cluster yet.
    Forming,
    /// No leader was heard for the time [`leaderless`](Config::leaderless).
    NoLeader,
    /// The node would fail its clients, and other nodes do not.
    Sick(Sickness),
    /// There is a leader, but this node has too many entries to apply, or one has waited too long.
    Behind,
    /// The start of this boot is not applied yet.
    BootNotApplied,
    /// The node asks the other members whether another cluster has replaced this one.
    AskingMembers,
    /// This cluster has given way to another, which the node is about to join.
    Replaced,
    /// This node has formed the cluster, and the first settings are not in force yet.
    FirstRules,
    /// The configured ACL is not in force yet.
    AccessList,
    /// The node is well, and follows the log for a standby site.
    Standby,
    /// The node is shutting down or has failed.
    Stopping,
}

impl Serving {
    /// Whether clients are to be served.
    #[must_use]
    pub fn is_yes(self) -> bool {
        self == Self::Yes
    }

    /// Whether this node has lost its leader.
    #[must_use]
    pub fn is_leaderless(self) -> bool {
        matches!(self, Self::NoLeader | Self::Sick(Sickness::Uncalled))
    }

    /// The reason as text.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Yes => "serving",
            Self::Forming => "not yet part of a cluster",
            Self::NoLeader => "no leader is heard",
            Self::Sick(sickness) => sickness.reason(),
            Self::Behind => "behind in applying the log",
            Self::BootNotApplied => "the start of this node is not committed yet",
            Self::AskingMembers => "asking the other members whether this cluster has been replaced",
            Self::Replaced => "its cluster has given way to another, which it joins when it can",
            Self::FirstRules => "the first settings of this cluster are not committed yet",
            Self::AccessList => "the ACL that the configuration names is not in force yet",
            Self::Standby => "it is a standby: clients belong to the main site",
            Self::Stopping => "stopping",
        }
    }
}

/// What the member knows at a check, beside its driver's report.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnState {
    pub(crate) applied: LogIndex,
    pub(crate) is_live: bool,
    /// See [`Vitals::stall`].
    pub(crate) stall: Duration,
    /// The vitals of the leader, which may be this node.
    pub(crate) leader: Option<Vitals>,
}

/// Decides whether this node serves clients.
#[derive(Debug)]
pub(crate) struct ServingRule {
    serving: Serving,
    leaderless: Duration,
    /// When this node was last part of a cluster with a leader, whichever node led. A new leader has no answers of a majority yet, and a
    /// deposed one has not heard from the next yet. Neither may close its clients.
    led: Option<Moment>,
    keeping_up: KeepingUp,
    beat: Duration,
    /// The node has served since it last closed its clients.
    has_clients: bool,
    delays: DelayRule,
    shortage: ShortageRule,
    out: Since,
    others_led: Since,
    standby: Since,
    checked: Moment,
    mutants: Mutants,
    pub(crate) vitals: Vitals,
}

impl ServingRule {
    pub(crate) fn new(config: &Config) -> Self {
        let keeping_up = KeepingUp::new(config.silence);
        let (has_clients, delays, shortage, out, others_led, standby, checked, vitals) = Default::default();
        Self {
            serving: Serving::Forming,
            leaderless: config.leaderless,
            led: None,
            keeping_up,
            beat: config.beat(),
            mutants: config.mutants,
            has_clients,
            delays,
            shortage,
            out,
            others_led,
            standby,
            checked,
            vitals,
        }
    }

    pub(crate) fn is_sick(&self) -> bool {
        matches!(self.serving, Serving::Sick(_))
    }

    pub(crate) fn is_needed(&self) -> bool {
        self.shortage.is_needed()
    }

    pub(crate) fn unapplied(&self, now: Moment) -> Duration {
        self.keeping_up.unapplied(now)
    }

    /// Returns the interval until the next check.
    pub(crate) fn check(
        &mut self,
        now: Moment,
        report: &Report,
        OwnState { applied, is_live, stall, leader }: OwnState,
        outputs: &mut Vec<Output>,
    ) -> Duration {
        self.led = self.led.max(report.led.and_then(|ago| now.0.checked_sub(ago)).map(Moment));
        let silent = self.led.map_or(Duration::MAX, |led| now - led);
        let position = LogPosition { applied: applied.0, committed: report.committed.0, last: report.last.0 };
        let is_behind = self.keeping_up.is_behind(position, now);
        let lag = self.keeping_up.lag(now);
        // A node that catches up after its start is not sick.
        let usual = leader.filter(|_| {
            self.has_clients || matches!(self.serving, Serving::Sick(Sickness::Slow | Sickness::CutOff))
        });
        // While the leader answers its calls, the network is not why its proposals wait.
        let own_fault = if report.unanswered.is_zero() { lag.max(stall) } else { lag };
        let delay = self
            .delays
            .check(now, self.beat, (own_fault, stall), usual)
            .filter(|_| !mutant!(self.mutants, SlowNodeStays));
        let shortage = self
            .shortage
            .check(now, self.beat, report.shortage, leader.and_then(|leader| leader.is_spared))
            .filter(|_| !mutant!(self.mutants, ShortNodeStays));
        let is_uncalled = self.others_led.follow(report.are_others_led, now) >= Some(self.beat * UNCALLED);
        let stands_by = self
            .standby
            .follow(report.stands_by, now)
            .is_some_and(|time| !self.has_clients || time >= self.beat * HANDING_OVER);
        let serving = if report.awaited == Some(Serving::Replaced) {
            Serving::Replaced
        } else if silent >= self.leaderless {
            if is_uncalled { Serving::Sick(Sickness::Uncalled) } else { Serving::NoLeader }
        } else if let Some(sickness) = shortage.or(delay) {
            Serving::Sick(sickness)
        } else if is_behind {
            Serving::Behind
        } else if !is_live {
            Serving::BootNotApplied
        } else {
            report.awaited.unwrap_or(if stands_by { Serving::Standby } else { Serving::Yes })
        };
        let before = core::mem::replace(&mut self.serving, serving);
        if before != serving {
            outputs.push(Output::Serving(serving));
            if matches!(serving, Serving::NoLeader | Serving::Standby | Serving::Replaced)
                && before != Serving::Forming
            {
                outputs.push(Output::CloseAll(CloseAllReason::NoLeader));
            } else if self.is_sick() {
                outputs.push(Output::CloseAll(CloseAllReason::Sick));
            }
        }
        self.has_clients = serving.is_yes() || self.has_clients && serving == Serving::Behind;
        self.vitals = Vitals {
            // A long wait fades slowly, since a check may come just after an entry.
            lag: lag
                .max(self.vitals.lag.saturating_sub((now - core::mem::replace(&mut self.checked, now)) / 2))
                .min(lag + LONGEST_MEMORY),
            stall,
            is_fit: self.has_clients && report.shortage.is_none(),
            out_for: self.out.follow(self.is_sick() && is_live, now).unwrap_or_default(),
            wall: report.wall,
            ..Vitals::default()
        };
        let is_idle = (serving.is_yes() || serving == Serving::Standby)
            && stall < self.beat
            && report.committed <= applied
            && silent + IDLE_TICK < self.leaderless;
        if is_idle { IDLE_TICK } else { CHECK_INTERVAL }
    }
}
