//! A checkpoint is due soon after messages that are on disk have left their queues: only then can their space be given back. An idle
//! cluster, and one that refuses messages for lack of disk, would never write enough log for the next one.

use core::time::Duration;

use quartet_broker::{Broker, LogIndex};

use crate::Moment;

/// This many freed bytes are worth a checkpoint after [`SOON`]. Less waits until [`LATER`], since the sizes in flight are not known.
const MUCH: u64 = 1 << 20;
const SOON: Duration = Duration::from_secs(3);
const LATER: Duration = Duration::from_secs(20);

/// What waits in the state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waiting {
    /// Copies that are queued or in flight.
    pub messages: u64,
    /// Bytes that are queued, retained, delayed or in streams.
    pub bytes: u64,
}

impl Waiting {
    /// Measures what is waiting in the state, in constant time.
    #[must_use]
    pub fn in_state(broker: &Broker) -> Self {
        let statistics = broker.statistics();
        Self {
            messages: statistics.waiting,
            bytes: statistics.queued_bytes + statistics.retained_bytes + broker.ledger().collected_bytes(),
        }
    }

    fn or_more(self, other: Self) -> Self {
        Self { messages: self.messages.max(other.messages), bytes: self.bytes.max(other.bytes) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct FreedRule {
    /// The last look: what waited, and the newest checkpoint.
    seen: Option<(Waiting, Option<LogIndex>)>,
    /// Around the last checkpoint. Messages that came and went after it never reached the disk.
    on_disk: Waiting,
    due: Option<Moment>,
}

impl FreedRule {
    /// Returns whether a checkpoint is due.
    pub(crate) fn look(&mut self, now: Moment, waiting: Waiting, checkpoint: Option<LogIndex>) -> bool {
        match self.seen.replace((waiting, checkpoint)) {
            // The log that was replayed at the start may have freed anything.
            None => (self.on_disk, self.due) = (waiting, checkpoint.map(|_| now + LATER)),
            Some((before, earlier)) if earlier != checkpoint => {
                self.on_disk = self.on_disk.or_more(before).or_more(waiting)
            }
            Some(_) => {}
        }
        let delay = match self.on_disk.bytes.saturating_sub(waiting.bytes) {
            MUCH.. => Some(SOON),
            0 if waiting.messages >= self.on_disk.messages => None,
            _ => Some(LATER),
        };
        self.due = self.due.into_iter().chain(delay.map(|delay| now + delay)).min();
        self.due.is_some_and(|due| due <= now)
    }

    /// A checkpoint begins.
    pub(crate) fn begun(&mut self) {
        (self.on_disk, self.due) = (self.seen.map(|(waiting, _)| waiting).unwrap_or_default(), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(
        rule: &mut FreedRule,
        seconds: u64,
        (messages, mebibytes): (u64, u64),
        checkpoint: Option<u64>,
    ) -> bool {
        rule.look(
            Moment(Duration::from_secs(seconds)),
            Waiting { messages, bytes: mebibytes * MUCH },
            checkpoint.map(LogIndex),
        )
    }

    #[test]
    fn a_checkpoint_is_due_after_written_messages_have_left() {
        let rule = &mut FreedRule::default();
        for (seconds, waiting) in [(0, (0, 0)), (1, (9, 9)), (2, (5, 5)), (60, (5, 5))] {
            assert!(!look(rule, seconds, waiting, None), "they were never on disk");
        }
        rule.begun();
        assert!(!look(rule, 61, (7, 7), Some(1)), "it may have written these too");
        assert!(!look(rule, 62, (6, 6), Some(1)));
        assert!(look(rule, 65, (8, 8), Some(1)), "what came since does not undo it");
        rule.begun();
        assert_eq!(
            [66, 70, 86].map(|seconds| look(rule, seconds, (7, 8), Some(2))),
            [false, false, true],
            "one in flight"
        );
        rule.begun();
        assert_eq!([87, 200].map(|seconds| look(rule, seconds, (7, 8), Some(3))), [false, false]);
    }

    #[test]
    fn one_follows_a_start() {
        let rule = &mut FreedRule::default();
        assert_eq!([0, 20].map(|seconds| look(rule, seconds, (0, 0), Some(1))), [false, true]);
    }
}
