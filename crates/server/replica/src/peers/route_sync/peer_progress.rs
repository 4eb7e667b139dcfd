//! Decides how long SUBACKs wait for one peer. A dead or slow peer may delay the first ones briefly, but not each one again.

use std::collections::VecDeque;
use std::time::Duration;

use quartet_broker::LogIndex;
use tokio::time::Instant;

/// The longest wait for an answer. While an older question is open, nobody waits for this peer.
const PATIENCE: Duration = Duration::from_millis(500);

/// An answer after this time is slow. It is more than a round trip between the voters of one cluster should take.
const SLOW: Duration = Duration::from_millis(250);

/// After this many slow answers in a row, nobody waits until a quick one. A single one may be a slow sync of a healthy node.
const SLOW_IN_A_ROW: u8 = 2;

/// The most open questions that are remembered: one for each millisecond of `PATIENCE`. Later ones are covered by the last.
const MOST_OPEN: usize = 500;

/// A question that the peer has not answered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) entry: LogIndex,
    /// When the wait for its answer ends.
    pub(super) until: Instant,
}

#[derive(Debug, Default)]
pub(super) struct PeerProgress {
    open: VecDeque<Question>,
    /// The entry of the last answer, or of the last question before a call broke.
    settled: LogIndex,
    slow_in_a_row: u8,
    /// Whether the last call has broken, and no new one is answered yet.
    is_broken: bool,
}

impl PeerProgress {
    pub(super) fn ask(&mut self, entry: LogIndex, now: Instant) {
        if self.open.len() < MOST_OPEN {
            self.open.push_back(Question { entry, until: now + PATIENCE });
        } else if let Some(last) = self.open.back_mut() {
            last.entry = entry;
        }
    }

    /// Records that the peer has applied `entry`. `None` means that the call has broken.
    pub(super) fn note_answer(&mut self, entry: Option<LogIndex>, now: Instant) {
        self.is_broken = entry.is_none();
        let last_asked = self.open.back().map(|last| last.entry);
        self.settled = entry.or(last_asked).unwrap_or(self.settled);
        let mut took = None;
        while let Some(question) = self.open.pop_front_if(|question| question.entry <= self.settled) {
            took = took.or(Some((now + PATIENCE).saturating_duration_since(question.until)));
        }
        if let Some(took) = took.filter(|_| !self.is_broken) {
            self.slow_in_a_row = if took > SLOW { self.slow_in_a_row.saturating_add(1) } else { 0 };
        }
    }

    /// The first entry that the peer may lack, and the end of the wait for it. `None` if nobody should wait for this peer now.
    pub(super) fn awaited(&self, now: Instant) -> Option<Question> {
        let is_working = !self.is_broken && self.slow_in_a_row < SLOW_IN_A_ROW;
        let oldest = self.open.front().filter(|oldest| is_working && now < oldest.until)?;
        // A question may stand for several entries, since only the latest one is asked.
        Some(Question { entry: LogIndex(self.settled.0 + 1), until: oldest.until })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks one question each second, of a peer that answers after these milliseconds. Returns which ones were waited for.
    fn waits(delays: &[Option<u64>]) -> Vec<bool> {
        let (mut progress, start) = (PeerProgress::default(), Instant::now());
        let rounds = delays.iter().zip(1..).map(|(delay, round)| {
            let (entry, now) = (LogIndex(10 * round), start + Duration::from_secs(round));
            progress.ask(entry, now);
            let is_awaited = progress.awaited(now).is_some_and(|question| question.entry <= entry);
            assert_eq!(progress.awaited(now + PATIENCE), None);
            if let Some(delay) = delay {
                progress.note_answer(Some(entry), now + Duration::from_millis(*delay));
                assert_eq!(progress.awaited(now), None);
            }
            is_awaited
        });
        rounds.collect()
    }

    #[test]
    fn silent_peer_is_waited_for_once_and_again_when_it_is_back() {
        assert_eq!(waits(&[Some(1), None, None, Some(1), Some(1)]), [true, true, false, false, true]);
    }

    #[test]
    fn slow_peer_is_waited_for_twice_and_again_after_a_quick_answer() {
        assert_eq!(
            waits(&[Some(300), Some(300), Some(300), Some(1), Some(1)]),
            [true, true, false, false, true]
        );
        assert_eq!(waits(&[Some(300), Some(1), Some(300), Some(1)]), [true; 4]);
    }

    #[test]
    fn nobody_waits_between_a_broken_call_and_the_next_answer() {
        let (mut progress, now) = (PeerProgress::default(), Instant::now());
        progress.ask(LogIndex(1), now);
        progress.note_answer(None, now);
        progress.ask(LogIndex(2), now);
        assert_eq!(progress.awaited(now), None);
        progress.note_answer(Some(LogIndex(2)), now);
        progress.ask(LogIndex(5), now);
        assert_eq!(progress.awaited(now), Some(Question { entry: LogIndex(3), until: now + PATIENCE }));
    }
}
