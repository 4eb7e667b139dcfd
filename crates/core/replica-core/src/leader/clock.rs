//! The leader's clock, which gives each entry its time stamp.
//!
//! ```text
//!   start of a term        base = the last time stamp received + monotonic time since then
//!     after all nodes      base = time of the state + the downtime, which is capped
//!     were down
//!   time stamp             base + monotonic time since then; never less than the last one
//! ```
//!
//! A running cluster does not use wall clocks for time stamps: an entry is stamped at least twice a minute, and a new leader continues from
//! the last stamp. Wall clocks only measure the downtime after all nodes were down (`date.rs`). At most [`MAX_JUMP`] of downtime is
//! counted, so wrong clocks make sessions and messages expire at most that much too early. After a longer downtime they expire late.

use core::time::Duration;

use quartet_broker::Timestamp;

use crate::Moment;

/// The time stamp of a leader's entry, and when this process received it. If this node becomes the leader, it continues the clock from
/// there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeardStamp {
    pub(crate) stamp: Timestamp,
    pub(crate) at: Moment,
}

/// After the whole cluster was down, at most this much of the downtime counts towards session and message expiry. It covers an overnight
/// shutdown, and limits the harm of a wrong clock.
const MAX_JUMP: Duration = Duration::from_secs(24 * 3600);

/// How long after startup NTP may take to set the wall clock. Until then, a machine without a hardware clock continues from the time of its
/// shutdown.
const NTP_SYNC_TIME: Duration = Duration::from_secs(180);

/// A restart of the whole cluster at which the wall clocks showed almost no downtime. NTP may not have set them yet, so a forward jump soon
/// afterwards still counts as downtime.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnsyncedStart {
    /// The date of the last entry before the downtime.
    stopped: Timestamp,
    until: Moment,
}

impl UnsyncedStart {
    pub(crate) fn of(stopped: Timestamp, started: Timestamp, now: Moment) -> Option<Self> {
        (started < later(stopped, NTP_SYNC_TIME)).then_some(Self { stopped, until: now + NTP_SYNC_TIME })
    }

    /// NTP may set the wall clocks only after a restart, making them jump from `date` to `agreed`. Returns the milliseconds of downtime
    /// that this reveals. `None` if the jump is small, or comes too long after the restart.
    pub(crate) fn missed(self, date: Timestamp, agreed: Timestamp, now: Moment) -> Option<u64> {
        agreed
            .0
            .checked_sub(date.max(self.stopped).0)
            .filter(|jump| now < self.until && *jump > millis(NTP_SYNC_TIME))
    }
}

/// Gives time stamps to entries during one term.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicatedClock {
    base: Timestamp,
    since: Moment,
    last: Timestamp,
}

impl ReplicatedClock {
    /// Starts the clock with which a new leader stamps entries. It never starts before `state`, the time of the last applied entry.
    /// Normally it continues from `heard`, the last stamp that this process received. Without one it jumps forward to `wall`, by at most
    /// [`MAX_JUMP`] unless the cluster is new. Also returns the part of the jump that was cut off, if any.
    pub(crate) fn begin(
        state: Timestamp,
        heard: Option<HeardStamp>,
        now: Moment,
        wall: Timestamp,
    ) -> (Self, Option<Duration>) {
        if let Some(HeardStamp { stamp, at }) = heard {
            let since = millis(now - at);
            let base = state.max(Timestamp(stamp.0.saturating_add(since)));
            return (Self { base, since: now, last: base }, None);
        }
        let jump = Duration::from_millis(wall.0.saturating_sub(state.0));
        let fresh = state == Timestamp::default();
        let allowed = if fresh { jump } else { jump.min(MAX_JUMP) };
        let base = Timestamp(state.0.saturating_add(millis(allowed)));
        let cut = jump - allowed;
        (Self { base, since: now, last: base }, (!cut.is_zero()).then_some(cut))
    }

    /// The time stamp of an entry that is proposed now.
    pub(crate) fn stamp(&mut self, now: Moment) -> Timestamp {
        let elapsed = millis(now - self.since);
        self.last = self.last.max(Timestamp(self.base.0.saturating_add(elapsed)));
        self.last
    }
}

pub(crate) fn later(time: Timestamp, by: Duration) -> Timestamp {
    Timestamp(time.0.saturating_add(millis(by)))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wall_clock_jump_soon_after_a_restart_counts_as_downtime() {
        let (date, at) =
            (|minutes: u64| Timestamp(minutes * 60_000), |minutes| Moment(Duration::from_mins(minutes)));
        assert!(UnsyncedStart::of(date(100), date(700), at(0)).is_none(), "these clocks have run on");
        let start = UnsyncedStart::of(date(100), date(70), at(0)).expect("an hourly saved clock");
        assert_eq!(start.missed(date(71), date(700), at(1)), Some(date(600).0));
        assert_eq!(
            [start.missed(date(71), date(101), at(1)), start.missed(date(74), date(700), at(4))],
            [None, None]
        );
    }

    const YEAR: u64 = 365 * 24 * 3_600_000;

    #[test]
    fn replicated_time_follows_the_monotonic_clock_and_never_goes_back() {
        let now = Moment::START;
        let (mut clock, cut) = ReplicatedClock::begin(Timestamp(5_000), None, now, Timestamp(1_000));
        assert_eq!(cut, None);
        assert_eq!(clock.stamp(now), Timestamp(5_000));
        assert_eq!(clock.stamp(now + Duration::from_millis(70)), Timestamp(5_070));
        assert_eq!(clock.stamp(now), Timestamp(5_070));
    }

    #[test]
    fn new_leader_of_a_running_cluster_ignores_its_wall_clock() {
        let at = Moment::START;
        let now = at + Duration::from_millis(70);
        let heard = Some(HeardStamp { stamp: Timestamp(YEAR), at });
        for wall in [0, YEAR - 3_600_000, YEAR + 3_600_000, 2 * YEAR] {
            let begun = ReplicatedClock::begin(Timestamp(YEAR), heard, now, Timestamp(wall));
            let (mut clock, cut) = begun;
            assert_eq!((clock.stamp(now), cut), (Timestamp(YEAR + 70), None), "{wall}");
        }
        let (mut clock, _) = ReplicatedClock::begin(Timestamp(2 * YEAR), heard, now, Timestamp(0));
        assert_eq!(clock.stamp(now), Timestamp(2 * YEAR), "never back");
    }

    #[test]
    fn clock_jump_is_capped_at_one_day_unless_the_cluster_is_new() {
        let now = Moment::START;
        let (mut clock, cut) = ReplicatedClock::begin(Timestamp(YEAR), None, now, Timestamp(2 * YEAR));
        assert_eq!(clock.stamp(now), Timestamp(YEAR + 24 * 3_600_000));
        assert_eq!(cut, Some(Duration::from_millis(YEAR) - MAX_JUMP));
        let (mut clock, cut) = ReplicatedClock::begin(Timestamp(0), None, now, Timestamp(50 * YEAR));
        assert_eq!((clock.stamp(now), cut), (Timestamp(50 * YEAR), None));
    }
}
