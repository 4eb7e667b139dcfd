//! Decides how long SUBACKs wait for one peer. A dead or slow peer may delay the first ones briefly, but not each one again.

use std::collections::VecDeque;
use std::time::Duration;

use quartet_broker::LogIndex;
use tokio::time::Instant;

/// The longest wait for an answer. While an older question is open, nobody waits for this peer.
const PATIENCE: Duration = Duration::from_millis(500);

/// An answer after this time is slow. It is more than a round trip between the voters of one cluster should take.
const SLOW: Duration = Duration::from_millis(250);

/// After the peer has been slow this often, nobody waits for it until it has recovered. Less may be the slow syncs of a healthy node.
const SLOW_TIMES: u8 = 3;

/// A peer has recovered if it answers quickly, and has not been slow for this long. A node that stutters has quick moments too.
const RECOVERY: Duration = Duration::from_secs(5);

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
    slow_times: u8,
    /// When the last slow answer came. The questions that were open then have shared one delay, which counts once.
    was_slow_at: Option<Instant>,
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
        let mut first_asked = None;
        while let Some(question) = self.open.pop_front_if(|question| question.entry <= self.settled) {
            first_asked.get_or_insert(question.until - PATIENCE);
        }
        let Some(asked) = first_asked.filter(|_| !self.is_broken) else { return };
        if now - asked > SLOW {
            let is_new_delay = self.was_slow_at.replace(now).is_none_or(|before| before <= asked);
            self.slow_times = self.slow_times.saturating_add(is_new_delay.into());
        } else if self.was_slow_at.is_some_and(|at| now - at >= RECOVERY) {
            (self.slow_times, self.was_slow_at) = (0, None);
        }
    }

    /// The first entry that the peer may lack, and the end of the wait for it. `None` if nobody should wait for this peer now.
    pub(super) fn awaited(&self, now: Instant) -> Option<Question> {
        let is_working = !self.is_broken && self.slow_times < SLOW_TIMES;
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
    fn slow_or_stuttering_peer_is_waited_for_three_times_and_again_when_it_has_recovered() {
        let (slow, quick) = (Some(300), Some(1));
        assert_eq!(waits(&[slow; 5]), [true, true, true, false, false]);
        let stutters = waits(&[[slow, quick].repeat(4), vec![quick; 6]].concat());
        assert_eq!(stutters, [vec![true; 5], vec![false; 8], vec![true]].concat());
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
