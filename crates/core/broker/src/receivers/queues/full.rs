//! Tracks which queues are full and reject publishers, and for how long.
//!
//! Only the rule `refuse` needs that. It exists only before cluster version 9, so the tracking stays only to apply old logs.

use crate::receivers::queue::full::FullQueue;
use crate::receivers::queues::Queues;
use crate::stores::cluster::ClusterState;
use crate::values::faults::FaultKind;
use crate::values::limit::Limit;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::Timestamp;

/// How long a full queue blocks publishers while its client makes no progress. A failed node is detected within ten seconds, and its
/// clients need some more time to reconnect.
const MAX_WAIT_SECONDS: u32 = 60;

/// The maximum number of full queues that block publishers, because each checkpoint writes the whole list. Messages for further full queues
/// are dropped.
const MAX_AWAITED: usize = 1024;

/// Whether a queue has a connected consumer.
enum Presence {
    /// A client is connected.
    Connected,
    /// No client has been connected since this time.
    Left(Timestamp),
    /// No client is connected, and the time of the disconnect is unknown. This applies to shared subscriptions, and to clients that left
    /// before full queues were set to block publishers.
    Away,
}

impl ClusterState {
    /// Whether the cluster is configured to reject publishers temporarily when a queue is full.
    pub(crate) fn awaits_full_queues(&self) -> bool {
        self.settings.when_queue_full == WhenQueueFull::Refuse
    }
}

impl Queues<'_> {
    /// Records that a queue is full. Returns true if publishers must wait for it, and false if its new messages are dropped.
    pub(crate) fn blocks_publishers(&mut self, name: QueueName) -> bool {
        let found = self.presence(name);
        let (presence, taken) =
            self.counts.faults.expect(found, FaultKind::Queue).unwrap_or((Presence::Away, 0));
        let (now, known) = (self.cluster.time, self.receivers.full_queues.by_name.get(&name).copied());
        let since = match (known, presence) {
            (Some(full), _) if full.taken == taken => full.since,
            (_, Presence::Connected) => now,
            (_, Presence::Left(at)) => at,
            (known, Presence::Away) => known.map_or(now, |full| full.since),
        };
        let (full, waits) = (FullQueue { since, taken }, now < since.plus_seconds(MAX_WAIT_SECONDS));
        if known != Some(full) {
            if known.is_none() && !(waits && self.ensure_tracking_slot(name)) {
                return false;
            }
            self.receivers.full_queues.by_name.insert(name, full);
        }
        waits
    }

    /// Returns whether the queue has a connected consumer, and a counter that grows as messages are consumed. `None` if there is no such
    /// queue.
    fn presence(&self, name: QueueName) -> Option<(Presence, u64)> {
        match name {
            QueueName::Session(slot) => self.receivers.sessions.get(slot).map(|session| {
                let boot_ended_at = session
                    .connection
                    .and_then(|connection| self.cluster.ended_boots.get(&connection.origin()));
                let presence = match (self.cluster.live(session), session.left_at.or(boot_ended_at.copied()))
                {
                    (Some(_), _) => Presence::Connected,
                    (None, Some(at)) => Presence::Left(at),
                    (None, None) => Presence::Away,
                };
                (presence, session.outbound.next_sequence())
            }),
            QueueName::Group(id) => self.receivers.groups.get(id).map(|group| {
                let presence = if self.receivers.has_attached_consumer(self.cluster, id) {
                    Presence::Connected
                } else {
                    Presence::Away
                };
                (presence, group.queue().head_position())
            }),
        }
    }

    /// Finds space in the bounded table of full queues that publishers wait for, and returns whether there is any. If the table is full,
    /// tries to remove the entry after `name`. That entry's wait must be over, and forgetting it must not restart the wait.
    fn ensure_tracking_slot(&mut self, name: QueueName) -> bool {
        let queues = &self.receivers.full_queues.by_name;
        if queues.len() < MAX_AWAITED {
            return true;
        }
        let neighbour = queues.range(name..).next().or_else(|| queues.first_key_value());
        let Some((neighbour, full)) = neighbour.map(|(name, full)| (*name, *full)) else {
            return false;
        };
        let found = self.presence(neighbour);
        let begins_again = match self.counts.faults.expect(found, FaultKind::Queue) {
            Some((Presence::Connected, taken)) => taken == full.taken,
            Some((Presence::Left(at), _)) => self.cluster.time < at.plus_seconds(MAX_WAIT_SECONDS),
            Some((Presence::Away, _)) | None => true,
        };
        let is_over = full.since.plus_seconds(MAX_WAIT_SECONDS) <= self.cluster.time && !begins_again;
        if is_over {
            self.receivers.full_queues.by_name.remove(&neighbour);
        }
        is_over
    }

    /// Counts a message that was rejected because a queue was full.
    pub(crate) fn count_refused(&mut self, limit: Limit) {
        self.counts.counters.newer.refused_for_full_queue += 1;
        self.counts.at_quotas.refused += u64::from(limit == Limit::TenantStorage);
        self.counts.counters.reached.count(limit);
    }
}
