//! Decides whether this node serves clients. A node serves only while it can get their messages committed and acknowledged.

mod apply_lag;
pub(crate) mod sickness;

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::LogIndex;

use crate::serving::sickness::{DelayRule, ShortageRule, Sickness, Since};
use crate::{CloseAllReason, Config, IDLE_TICK, Moment, Output, Report, Vitals};
use apply_lag::{ApplyLag, LogPosition};

/// The interval of health checks while this node is not serving clients, or may soon have to stop serving.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The delay in applying entries that a node reports to its peers decays slowly after a peak. It exceeds the current delay by at most this
/// much, so even after an outage of hours it is accurate again within seconds.
const MAX_LAG_CARRY_OVER: Duration = Duration::from_secs(5);

/// If other nodes have had a leader for this many beats (seconds, by default) and this node has not, the leader cannot reach this node.
const UNREACHABLE_BEATS: u32 = 2;

/// A check that is so many beats late shows that the process has stood still, and so could hear no leader. It then gets as long again,
/// which is enough for the leader to open a new connection.
const PAUSE_BEATS: u32 = 2;

/// When its site becomes the standby (backup) site, a node keeps serving clients for this many beats (seconds, by default), so that load
/// balancers can notice the switch.
const SWITCH_OVER_BEATS: u32 = 5;

/// Whether this node serves clients, or why not. Unless it is [`Serving::Yes`], CONNECT is refused and the node is reported as not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serving {
    /// The node serves clients: it has a leader, has caught up with the log, and its `NodeUp` is applied.
    Yes,
    /// The node is not part of a cluster yet.
    Forming,
    /// No leader was heard for the time [`leaderless`](Config::leaderless).
    NoLeader,
    /// The node has left service because it is unhealthy, while other nodes are healthy.
    Sick(Sickness),
    /// There is a leader, but this node has too many entries to apply, or one has waited too long.
    Behind,
    /// There is a leader, but none of the commands that wait here has been applied for the time [`silence`](Config::silence).
    Stalled,
    /// The `NodeUp` command that announces this node's start to the cluster is not applied yet.
    BootNotApplied,
    /// The cluster version is older than that of the last release, because a leader of that release has not raised it yet.
    BelowFloor,
    /// The node has just started, and asks the other members whether a site failover or a recovery has replaced its cluster.
    AskingMembers,
    /// A site failover or a recovery has replaced this cluster with a new one, which the node is about to join.
    Replaced,
    /// This node has formed a new cluster, whose initial settings are not committed yet.
    InitialSettings,
    /// The configured ACL is not in force yet.
    AccessList,
    /// The node is healthy, but belongs to a standby site and only replicates the log.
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
        matches!(self, Self::NoLeader | Self::Sick(Sickness::Unreachable))
    }

    /// Describes the status for operators.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Yes => "serving",
            Self::Forming => "not yet part of a cluster",
            Self::NoLeader => "no leader is heard",
            Self::Sick(sickness) => sickness.reason(),
            Self::Behind => "behind in applying the log",
            Self::Stalled => "the requests of its clients are not committed",
            Self::BootNotApplied => "the start of this node is not committed yet",
            Self::BelowFloor => {
                "the last upgrade of this cluster is not finished: run quartet cluster upgrade"
            }
            Self::AskingMembers => "asking the other members whether this cluster has been replaced",
            Self::Replaced => "its cluster has given way to another, which it joins when it can",
            Self::InitialSettings => "the first settings of this cluster are not committed yet",
            Self::AccessList => "the ACL that the configuration names is not in force yet",
            Self::Standby => "it is a standby: clients belong to the main site",
            Self::Stopping => "stopping",
        }
    }
}

/// What the member itself knows about this node's health. The health check combines it with the [`Report`] from the I/O layer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalState {
    pub(crate) applied: LogIndex,
    pub(crate) is_live: bool,
    pub(crate) is_below_floor: bool,
    /// How long this node's proposals have made no progress. See [`Vitals::stall`].
    pub(crate) stall: Duration,
    /// Whether that has lasted too long, under this leader and earlier ones.
    pub(crate) is_stalled: bool,
    /// How long the bytes of the next entry have been arriving. That part of the lag does not make the node sick.
    pub(crate) downloading_for: Duration,
    /// The health data of the leader, which may be this node. `None` if there is no recent data.
    pub(crate) leader: Option<Vitals>,
}

/// Decides whether this node serves clients.
#[derive(Debug)]
pub(crate) struct ServingRule {
    serving: Serving,
    leaderless: Duration,
    /// When this node last had contact with a leader or, as the leader, with a majority. The time is kept across terms, so that neither a
    /// newly elected nor a just deposed leader closes its connections.
    led: Option<Moment>,
    apply_lag: ApplyLag,
    beat: Duration,
    /// Whether the node may have connected clients: it is serving, or was serving and has only fallen behind.
    has_clients: bool,
    delays: DelayRule,
    shortage: ShortageRule,
    out: Since,
    others_led: Since,
    standby: Since,
    checked: Moment,
    /// After this process has stood still, it has until then to hear its leader again.
    listens_until: Moment,
    pub(crate) vitals: Vitals,
}

impl ServingRule {
    pub(crate) fn new(config: &Config) -> Self {
        let apply_lag = ApplyLag::new(config.silence);
        let (has_clients, delays, shortage, out, others_led, standby, checked, vitals) = Default::default();
        Self {
            serving: Serving::Forming,
            leaderless: config.leaderless,
            led: None,
            apply_lag,
            beat: config.beat(),
            has_clients,
            delays,
            shortage,
            out,
            others_led,
            standby,
            checked,
            listens_until: Moment::START,
            vitals,
        }
    }

    pub(crate) fn is_sick(&self) -> bool {
        self.sickness().is_some()
    }

    pub(crate) fn sickness(&self) -> Option<Sickness> {
        if let Serving::Sick(sickness) = self.serving { Some(sickness) } else { None }
    }

    pub(crate) fn is_needed(&self) -> bool {
        self.shortage.is_needed()
    }

    pub(crate) fn unapplied(&self, now: Moment) -> Duration {
        self.apply_lag.unapplied(now)
    }

    /// Decides whether the node serves clients, reports any change, and updates the node's health data. Returns the interval until the next
    /// check.
    pub(crate) fn check(
        &mut self,
        now: Moment,
        report: &Report,
        LocalState { applied, is_live, is_below_floor, stall, is_stalled, downloading_for, leader }: LocalState,
        outputs: &mut Vec<Output>,
    ) -> Duration {
        let had_leader = self.led.is_some_and(|led| self.checked - led < self.leaderless);
        if had_leader && now - self.checked >= IDLE_TICK + self.beat * PAUSE_BEATS {
            self.listens_until = now + self.beat * PAUSE_BEATS;
        }
        self.led =
            self.led.max(report.since_leader_contact.and_then(|ago| now.0.checked_sub(ago)).map(Moment));
        let silent = self.led.map_or(Duration::MAX, |led| now - led);
        let is_leaderless = silent >= self.leaderless && now >= self.listens_until;
        let position = LogPosition { applied: applied.0, committed: report.committed.0, last: report.last.0 };
        let is_behind = self.apply_lag.update_and_check(position, now);
        let lag = self.apply_lag.lag(now);
        // A node counts as unhealthy if it is far slower than the leader. Compare them only once the node has served clients, because
        // catching up after a start is normal.
        let baseline = leader.filter(|_| {
            self.has_clients || matches!(self.serving, Serving::Sick(Sickness::Slow | Sickness::CutOff))
        });
        // If the leader answers this node's calls, the network works. Stalled proposals then count as slowness of this node.
        let own_lag = lag.saturating_sub(downloading_for);
        let local_delay = if report.unanswered.is_zero() { own_lag.max(stall) } else { own_lag };
        let delay = self.delays.check(now, self.beat, local_delay, stall, baseline);
        let shortage = self.shortage.check(
            now,
            self.beat,
            report.shortage,
            leader.and_then(|leader| leader.is_dispensable),
        );
        let is_unreachable =
            self.others_led.update(report.others_have_leader, now) >= Some(self.beat * UNREACHABLE_BEATS);
        let stands_by = self
            .standby
            .update(report.is_standby, now)
            .is_some_and(|time| !self.has_clients || time >= self.beat * SWITCH_OVER_BEATS);
        let serving = if report.awaited == Some(Serving::Replaced) {
            Serving::Replaced
        } else if is_leaderless {
            if is_unreachable { Serving::Sick(Sickness::Unreachable) } else { Serving::NoLeader }
        } else if let Some(sickness) = shortage.or(delay) {
            Serving::Sick(sickness)
        } else if is_behind {
            Serving::Behind
        } else if is_stalled {
            Serving::Stalled
        } else if !is_live {
            Serving::BootNotApplied
        } else if is_below_floor {
            Serving::BelowFloor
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
        self.has_clients =
            serving.is_yes() || self.has_clients && matches!(serving, Serving::Behind | Serving::Stalled);
        self.vitals = Vitals {
            // Let a high lag decay slowly, because a check just after an entry was applied would see no lag even on a slow node.
            lag: lag
                .max(self.vitals.lag.saturating_sub((now - core::mem::replace(&mut self.checked, now)) / 2))
                .min(lag + MAX_LAG_CARRY_OVER),
            stall,
            syncing_for: Some(report.syncing_for),
            is_healthy: self.has_clients && report.shortage.is_none(),
            out_for: self.out.update(self.is_sick() && is_live, now).unwrap_or_default(),
            lacks_majority: self.led.is_some() && is_leaderless,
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
