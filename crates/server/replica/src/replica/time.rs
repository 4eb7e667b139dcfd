//! Estimates the replicated time between log entries. The state only has the last entry's time, which is up to half a minute old in an idle
//! cluster.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quartet_broker::{AdvanceTime, Broker, ClusterCommand, LogIndex, Timestamp};
use quartet_replica_core::{IDLE_ADVANCE, IDLE_TICK};

use super::Replica;
use crate::tick;

/// How long an operator's request waits for a new entry that updates the time. It is limited because a cluster that cannot commit must
/// still answer.
const FRESHENING: Duration = Duration::from_millis(300);

impl Replica {
    /// The current replicated time: that of the last entry, plus the time elapsed since.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        self.by_now(Broker::time)
    }

    /// The cluster's current date: that of the last entry, plus the time elapsed since.
    #[must_use]
    pub fn date(&self) -> Timestamp {
        self.by_now(Broker::date)
    }

    /// Asks for an entry if the state may be out of date, so that an operator sees current values. An idle leader has not advanced the time
    /// for ages, rates and `$SYS`. And the last acknowledgement of an open delivery may be waiting for the next entry.
    pub async fn freshen(&self) {
        let serves = self.parts.view.serving.borrow().is_yes();
        let is_stale = || {
            self.since_last_entry().1 > IDLE_ADVANCE + IDLE_TICK
                || serves && self.parts.view.numbers.has_open_deliveries.load(Ordering::Relaxed)
        };
        if (serves || self.stands_by()) && is_stale() {
            let next = LogIndex(self.applied().0 + 1);
            self.formation.formed().inspect(|formed| formed.member.empty_inlet());
            self.propose_cluster(&ClusterCommand::AdvanceTime(AdvanceTime));
            tokio::time::timeout(FRESHENING, self.wait_until_applied(next)).await.ok();
        }
    }

    fn by_now(&self, clock: fn(&Broker) -> Timestamp) -> Timestamp {
        let (stamp, since) = self.since_last_entry();
        let now = stamp.0.saturating_add(since.as_millis().try_into().unwrap_or(0));
        // Add only the time since the state's own timestamp, because another entry may have been applied meanwhile.
        self.read(|broker| Timestamp(clock(broker).0.saturating_add(now.saturating_sub(broker.time().0))))
    }

    fn since_last_entry(&self) -> (Timestamp, Duration) {
        let heard = self
            .formation
            .formed()
            .and_then(|formed| formed.member.read(|member| member.last_stamp(tick::now())));
        heard.unwrap_or_default()
    }
}
