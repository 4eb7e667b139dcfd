//! Tracks which queues are full and reject publishers, and for how long.

use crate::receivers::queue::full::FullQueue;
use crate::receivers::queues::Queues;
use crate::stores::cluster::ClusterState;
use crate::values::faults::FaultKind;
use crate::values::limit::Limit;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::Timestamp;

/// Seconds that publishers wait for a client that takes nothing. A lost node is noticed within ten, and its clients need some more to
/// reconnect.
const PATIENCE: u32 = 60;

/// Most queues that publishers wait for. All of them are written with each checkpoint. Messages for further full queues are dropped.
const MAXIMUM_AWAITED: usize = 1024;

/// Whether a client can take from a queue.
enum Attendance {
    /// A client is connected.
    Connected,
    /// No client has been connected since then.
    Left(Timestamp),
    /// No client is connected and the time is unknown: for shared subscriptions, and clients that left before publishers waited.
    Away,
}

impl ClusterState {
    /// Whether publishers are refused for full queues at all.
    pub(crate) fn awaits_full_queues(&self) -> bool {
        self.settings.when_queue_full == WhenQueueFull::Refuse
    }
}

impl Queues<'_> {
    /// Whether publishers wait for this full queue.
    pub(crate) fn awaits(&mut self, name: QueueName) -> bool {
        let found = self.attendance(name);
        let (attendance, taken) =
            self.counts.faults.expect(found, FaultKind::Queue).unwrap_or((Attendance::Away, 0));
        let (now, known) = (self.cluster.time, self.receivers.full_queues.by_name.get(&name).copied());
        let since = match (known, attendance) {
            (Some(full), _) if full.taken == taken => full.since,
            (_, Attendance::Connected) => now,
            (_, Attendance::Left(at)) => at,
            (known, Attendance::Away) => known.map_or(now, |full| full.since),
        };
        let (full, waits) = (FullQueue { since, taken }, now < since.plus_seconds(PATIENCE));
        if known != Some(full) {
            if known.is_none() && !(waits && self.has_room_for(name)) {
                return false;
            }
            self.receivers.full_queues.by_name.insert(name, full);
        }
        waits
    }

    /// Whether a client that takes from the queue is connected, and a count that grows as clients take from it. `None` if there is no
    /// such queue.
    fn attendance(&self, name: QueueName) -> Option<(Attendance, u64)> {
        match name {
            QueueName::Session(slot) => self.receivers.sessions.get(slot).map(|session| {
                let over = session
                    .connection
                    .and_then(|connection| self.cluster.ended_boots.get(&connection.origin()));
                let attendance = match (self.cluster.live(session), session.left_at.or(over.copied())) {
                    (Some(_), _) => Attendance::Connected,
                    (None, Some(at)) => Attendance::Left(at),
                    (None, None) => Attendance::Away,
                };
                (attendance, session.outbound.next_sequence())
            }),
            QueueName::Group(id) => self.receivers.groups.get(id).map(|group| {
                let attendance = if self.receivers.has_attached_consumer(self.cluster, id) {
                    Attendance::Connected
                } else {
                    Attendance::Away
                };
                (attendance, group.queue().passed())
            }),
        }
    }

    /// Whether one more full queue can be kept. At the limit it replaces its neighbour, if publishers no longer wait for that one and would
    /// not wait again.
    fn has_room_for(&mut self, name: QueueName) -> bool {
        let queues = &self.receivers.full_queues.by_name;
        if queues.len() < MAXIMUM_AWAITED {
            return true;
        }
        let neighbour = queues.range(name..).next().or_else(|| queues.first_key_value());
        let Some((neighbour, full)) = neighbour.map(|(name, full)| (*name, *full)) else {
            return false;
        };
        let found = self.attendance(neighbour);
        let begins_again = match self.counts.faults.expect(found, FaultKind::Queue) {
            Some((Attendance::Connected, taken)) => taken == full.taken,
            Some((Attendance::Left(at), _)) => self.cluster.time < at.plus_seconds(PATIENCE),
            Some((Attendance::Away, _)) | None => true,
        };
        let is_over = full.since.plus_seconds(PATIENCE) <= self.cluster.time && !begins_again;
        if is_over {
            self.receivers.full_queues.by_name.remove(&neighbour);
        }
        is_over
    }

    /// A message was refused for a full queue.
    pub(crate) fn count_refused(&mut self, limit: Limit) {
        self.counts.counters.newer.refused_for_full_queue += 1;
        self.counts.counters.reached.count(limit);
    }
}
