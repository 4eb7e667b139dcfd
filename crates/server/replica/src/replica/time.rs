//! Replicated time between two entries. The state has the time of the last one, which is up to half a minute old in an idle cluster.

use std::time::Duration;

use quartet_broker::{AdvanceTime, Broker, ClusterCommand, LogIndex, Timestamp};
use quartet_replica_core::{IDLE_ADVANCE, IDLE_TICK};

use super::Replica;
use crate::tick;

/// How long an operator waits for a new entry. A cluster that cannot commit still has to answer.
const FRESHENING: Duration = Duration::from_millis(300);

impl Replica {
    /// Replicated time by now.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        self.by_now(Broker::time)
    }

    /// The cluster's date by now.
    #[must_use]
    pub fn date(&self) -> Timestamp {
        self.by_now(Broker::date)
    }

    /// Wakes a leader that rests, so that an operator sees current ages, rates and values of `$SYS`.
    pub async fn freshen(&self) {
        let serves = self.parts.view.serving.borrow().is_yes();
        if (serves || self.stands_by()) && self.since_last_entry().1 > IDLE_ADVANCE + IDLE_TICK {
            let next = LogIndex(self.applied().0 + 1);
            self.propose_cluster(&ClusterCommand::AdvanceTime(AdvanceTime));
            tokio::time::timeout(FRESHENING, self.wait_until_applied(next)).await.ok();
        }
    }

    fn by_now(&self, clock: fn(&Broker) -> Timestamp) -> Timestamp {
        let (stamp, since) = self.since_last_entry();
        let now = stamp.0.saturating_add(since.as_millis().try_into().unwrap_or(0));
        // Another entry may have been applied meanwhile.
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
