//! When the budget, a quota or a retained limit has last dropped a message.
//!
//! The state has only totals, and older cluster versions cannot store more. So each node notes when it sees them rise, in case it comes to
//! lead. What was dropped before its start counts as dropped then: in doubt, the upgrade waits.

use std::time::Duration;

use quartet_broker::SharedLimitCounts;
use quartet_replica_core::Moment;

/// A day covers a load that comes once a night.
const QUIET: Duration = Duration::from_hours(24);

/// The time between two looks, each of which visits all streams.
const LOOK: Duration = Duration::from_secs(1);

/// When this node has last seen the shared limits drop a message.
#[derive(Debug, Default)]
pub(crate) struct RecentDrops {
    /// `None` before the first look.
    counts: Option<SharedLimitCounts>,
    next_look: Moment,
    of_storage: Option<LastDrop>,
    of_retained: Option<LastDrop>,
}

#[derive(Clone, Copy, Debug)]
struct LastDrop {
    noticed_at: Moment,
    /// Whether the first look has found it, so that its time is unknown.
    is_from_before_start: bool,
}

impl RecentDrops {
    fn note(&mut self, has_dropped: [bool; 2], now: Moment) {
        let last = LastDrop { noticed_at: now, is_from_before_start: self.counts.is_none() };
        for (known, has_dropped) in [&mut self.of_storage, &mut self.of_retained].into_iter().zip(has_dropped)
        {
            if has_dropped {
                *known = Some(last);
            }
        }
    }

    pub(crate) fn is_look_due(&self, now: Moment) -> bool {
        self.next_look <= now
    }

    pub(crate) fn compare(&mut self, counts: SharedLimitCounts, now: Moment) {
        let earlier = self.counts.unwrap_or_default();
        self.note(
            [counts.has_storage_dropped_since(&earlier), counts.has_retained_dropped_since(&earlier)],
            now,
        );
        self.counts = Some(counts);
        self.next_look = now + LOOK;
    }

    pub(crate) fn reason(&self, now: Moment) -> Option<String> {
        let mut reasons = Vec::new();
        for (what, last) in [
            ("the disk budget or a tenant's quota", self.of_storage),
            ("a limit of retained messages", self.of_retained),
        ] {
            let Some(last) = last.filter(|last| now < last.noticed_at + QUIET) else { continue };
            let when = if last.is_from_before_start {
                "before the leader started, perhaps within the last day"
            } else {
                "within the last day"
            };
            reasons.push(format!("{what} has dropped messages {when}"));
        }
        (!reasons.is_empty()).then(|| reasons.join(", and "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hour(hours: u64) -> Moment {
        Moment(Duration::from_hours(hours))
    }

    #[test]
    fn cluster_that_never_dropped_does_not_wait() {
        let mut drops = RecentDrops::default();
        drops.compare(SharedLimitCounts::default(), hour(0));
        assert_eq!(drops.reason(hour(0)), None);
    }

    #[test]
    fn drop_of_unknown_age_counts_from_the_start_and_each_later_one_begins_the_day_again() {
        let mut drops = RecentDrops::default();
        drops.note([true, false], hour(1));
        drops.counts = Some(SharedLimitCounts::default());
        assert!(drops.reason(hour(24)).is_some_and(|why| why.contains("budget") && why.contains("perhaps")));
        assert_eq!(drops.reason(hour(25)), None);

        drops.note([false, true], hour(30));
        drops.note([false, false], hour(40));
        let why = "a limit of retained messages has dropped messages within the last day";
        assert_eq!(drops.reason(hour(53)).as_deref(), Some(why));
        assert_eq!(drops.reason(hour(54)), None);
    }
}
