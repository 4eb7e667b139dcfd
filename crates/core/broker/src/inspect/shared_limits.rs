//! Whether the limits that receivers share have dropped messages: the disk budget, the quotas of tenants, and the retained limits.
//!
//! The state counts how often each limit was reached, which includes refusals, and how many messages were dropped, at whatever limit. A
//! drop at a shared limit raises both. So the answer can be a yes too many, but is never a wrong no.

use crate::broker::Broker;
use crate::values::limit::Limit;

/// The counters that rise when a shared limit drops a message. The default is what a new cluster has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SharedLimitCounts {
    storage_reached: u64,
    overflowed: u64,
    evicted_from_streams: u64,
    retained_reached: u64,
    not_retained: u64,
}

impl SharedLimitCounts {
    /// Whether the budget or a quota may have dropped a message of a queue or a stream since `earlier`.
    #[must_use]
    pub fn has_storage_dropped_since(&self, earlier: &Self) -> bool {
        self.evicted_from_streams > earlier.evicted_from_streams
            || (self.storage_reached > earlier.storage_reached && self.overflowed > earlier.overflowed)
    }

    /// Whether a retained limit may have dropped a message since `earlier`.
    #[must_use]
    pub fn has_retained_dropped_since(&self, earlier: &Self) -> bool {
        self.retained_reached > earlier.retained_reached && self.not_retained > earlier.not_retained
    }
}

impl Broker {
    /// Reads those counters. This visits every stream.
    #[must_use]
    pub fn shared_limit_counts(&self) -> SharedLimitCounts {
        let counters = &self.counts.counters;
        let mut counts = SharedLimitCounts {
            overflowed: counters.overflowed,
            evicted_from_streams: self.receivers.collectors.streams().map(|(_, stream)| stream.evicted).sum(),
            not_retained: counters.retained_refused,
            ..SharedLimitCounts::default()
        };
        for (limit, reached) in counters.reached.iter() {
            if limit.is_shared_budget() {
                counts.storage_reached += reached;
            } else if matches!(limit, Limit::Retained | Limit::UserRetained | Limit::TenantRetained) {
                counts.retained_reached += reached;
            }
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_and_drops_at_the_limit_of_one_queue_are_no_drops_at_a_shared_limit() {
        let none = SharedLimitCounts::default();
        let refused = SharedLimitCounts { storage_reached: 3, retained_reached: 2, ..none };
        let own_limit = SharedLimitCounts { overflowed: 5, ..refused };
        assert!(!refused.has_storage_dropped_since(&none) && !refused.has_retained_dropped_since(&none));
        assert!(!own_limit.has_storage_dropped_since(&refused));
        assert!(own_limit.has_storage_dropped_since(&none), "the totals alone leave a doubt");
        assert!(SharedLimitCounts { evicted_from_streams: 1, ..none }.has_storage_dropped_since(&none));
        assert!(SharedLimitCounts { not_retained: 1, ..refused }.has_retained_dropped_since(&none));
    }
}
