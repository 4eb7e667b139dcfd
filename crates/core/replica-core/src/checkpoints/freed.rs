//! Triggers a checkpoint soon after messages on disk have left their queues, because only a checkpoint frees their disk space. Without this
//! rule, a cluster that is idle or refuses messages for lack of disk would never write enough log for its next checkpoint.

use core::time::Duration;

use quartet_broker::{Broker, LogIndex};

use crate::Moment;

/// Only a checkpoint frees the disk space of messages that have left their queues. It follows after [`SHORT_DELAY`] if it would free at
/// least this many bytes. Any smaller decrease still causes one after [`LONG_DELAY`], because the sizes of in-flight messages are unknown.
const MANY_BYTES: u64 = 1 << 20;
const SHORT_DELAY: Duration = Duration::from_secs(3);
const LONG_DELAY: Duration = Duration::from_secs(20);

/// The amount of message data that the replicated state holds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waiting {
    /// The number of messages that are queued or in flight, counted once per receiver.
    pub messages: u64,
    /// Bytes that are queued, retained, delayed or in streams.
    pub bytes: u64,
}

impl Waiting {
    /// Reads the totals from the broker's counters, in constant time.
    #[must_use]
    pub fn in_state(broker: &Broker) -> Self {
        let statistics = broker.statistics();
        Self {
            messages: statistics.waiting,
            bytes: statistics.queued_bytes
                + statistics.retained_bytes
                + broker.ledger().disk_bytes_outside_queues(),
        }
    }

    fn max(self, other: Self) -> Self {
        Self { messages: self.messages.max(other.messages), bytes: self.bytes.max(other.bytes) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct FreedRule {
    /// The amount of message data and the newest checkpoint's index at the previous check. A different index shows that a checkpoint has
    /// finished since.
    seen: Option<(Waiting, Option<LogIndex>)>,
    /// An estimate of the message data on disk: the most that the state held around the last checkpoint. Once the state holds less, a new
    /// checkpoint would free space.
    on_disk: Waiting,
    due: Option<Moment>,
}

impl FreedRule {
    /// Returns whether a checkpoint is due to free the disk space of messages that are gone.
    pub(crate) fn poll_due(&mut self, now: Moment, waiting: Waiting, checkpoint: Option<LogIndex>) -> bool {
        match self.seen.replace((waiting, checkpoint)) {
            // This is the first check after a start. Replaying the log may have removed messages that are still on disk, so schedule a
            // checkpoint to free their space.
            None => (self.on_disk, self.due) = (waiting, checkpoint.map(|_| now + LONG_DELAY)),
            Some((before, earlier)) if earlier != checkpoint => {
                self.on_disk = self.on_disk.max(before).max(waiting)
            }
            Some(_) => {}
        }
        let delay = match self.on_disk.bytes.saturating_sub(waiting.bytes) {
            MANY_BYTES.. => Some(SHORT_DELAY),
            0 if waiting.messages >= self.on_disk.messages => None,
            _ => Some(LONG_DELAY),
        };
        self.due = self.due.into_iter().chain(delay.map(|delay| now + delay)).min();
        self.due.is_some_and(|due| due <= now)
    }

    /// Called when a checkpoint begins. Cancels the timer, and takes the latest message totals as what will be on disk.
    pub(crate) fn begun(&mut self) {
        (self.on_disk, self.due) = (self.seen.map(|(waiting, _)| waiting).unwrap_or_default(), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn poll_due(
        rule: &mut FreedRule,
        seconds: u64,
        (messages, mebibytes): (u64, u64),
        checkpoint: Option<u64>,
    ) -> bool {
        rule.poll_due(
            Moment(Duration::from_secs(seconds)),
            Waiting { messages, bytes: mebibytes * MANY_BYTES },
            checkpoint.map(LogIndex),
        )
    }

    #[test]
    fn checkpoint_is_due_after_messages_on_disk_leave_their_queues() {
        let rule = &mut FreedRule::default();
        for (seconds, waiting) in [(0, (0, 0)), (1, (9, 9)), (2, (5, 5)), (60, (5, 5))] {
            assert!(!poll_due(rule, seconds, waiting, None), "they were never on disk");
        }
        rule.begun();
        assert!(!poll_due(rule, 61, (7, 7), Some(1)), "it may have written these too");
        assert!(!poll_due(rule, 62, (6, 6), Some(1)));
        assert!(poll_due(rule, 65, (8, 8), Some(1)), "what came since does not undo it");
        rule.begun();
        assert_eq!(
            [66, 70, 86].map(|seconds| poll_due(rule, seconds, (7, 8), Some(2))),
            [false, false, true],
            "one in flight"
        );
        rule.begun();
        assert_eq!([87, 200].map(|seconds| poll_due(rule, seconds, (7, 8), Some(3))), [false, false]);
    }

    #[test]
    fn checkpoint_is_due_soon_after_a_restart() {
        let rule = &mut FreedRule::default();
        assert_eq!([0, 20].map(|seconds| poll_due(rule, seconds, (0, 0), Some(1))), [false, true]);
    }
}
