//! Recognises a publisher that waits for its answers, so that group commit does not slow it down.
//!
//! Such a client has a window, often of one message. It publishes as soon as an answer makes room, and so fills the window again. A client
//! that publishes by its own clock has most messages in flight just before the answers come, and not just after them.

use std::time::Duration;

use quartet_broker::ServerPacket;
use quartet_connection::MonotonicTime;

/// A PUBLISH within this time of an answer or a delivery is taken for the client's reaction. A client that reacts later loses only a
/// part of its rate.
const PROMPT: Duration = Duration::from_millis(2);

/// A client must fill its window promptly so many times in a row, since that also happens by chance.
const STREAK: u8 = 4;

/// After this time without that, a client does not count as waiting any more.
const MEMORY: Duration = Duration::from_millis(100);

/// A client's window is the most that it had in flight during the last one or two periods of this length.
const PERIOD: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct PublishPace {
    in_flight: u16,
    /// The most messages in flight during this period, and during the one before.
    peaks: [u16; 2],
    streak: u8,
    /// Whether the last PUBLISH was a prompt reaction, and has left room in the window.
    is_refilling: bool,
    period_ends: MonotonicTime,
    answered_at: MonotonicTime,
    filled_at: MonotonicTime,
}

impl PublishPace {
    /// Notes a packet that is sent to the client.
    pub(super) fn sent(&mut self, packet: &ServerPacket, now: MonotonicTime) {
        let is_last = match packet {
            ServerPacket::PubAck(..)
            | ServerPacket::PubComp(..)
            | ServerPacket::Held(_)
            | ServerPacket::Deferred { .. } => true,
            ServerPacket::PubRec(_, reason) => reason.is_error(),
            // The client may wait for the response to its message.
            ServerPacket::Publish { .. } | ServerPacket::PubRel(..) => false,
            _ => return,
        };
        self.in_flight = self.in_flight.saturating_sub(is_last.into());
        self.answered_at = now;
        self.is_refilling = false;
    }

    /// Notes a PUBLISH of the client at QoS 1 or 2.
    pub(super) fn published(&mut self, now: MonotonicTime) {
        if now >= self.period_ends {
            (self.peaks, self.period_ends) = ([0, self.peaks[0]], now.plus(PERIOD));
        }
        self.in_flight = self.in_flight.saturating_add(1);
        self.peaks[0] = self.peaks[0].max(self.in_flight);
        let is_prompt = now <= self.answered_at.plus(PROMPT);
        let is_full = self.peaks.iter().all(|peak| self.in_flight >= *peak);
        self.is_refilling = is_prompt && !is_full;
        if is_full {
            let goes_on = is_prompt && now <= self.filled_at.plus(MEMORY);
            self.streak = if goes_on { self.streak.saturating_add(1) } else { 0 };
            self.filled_at = now;
        }
    }

    pub(super) fn is_refilling(&self) -> bool {
        self.is_refilling
    }

    /// Whether the client seems to wait for its answers.
    pub(super) fn is_waiting(&self, now: MonotonicTime) -> bool {
        self.streak >= STREAK && now <= self.filled_at.plus(MEMORY)
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::{PacketId, ReasonCode};

    use super::*;

    /// Runs rounds of 5 ms. Each begins with the answers to all that is in flight, and has a PUBLISH at each of the `offsets`. Returns in
    /// how many rounds the client counted as waiting.
    fn rounds(pace: &mut PublishPace, rounds: std::ops::Range<u64>, offsets: &[u64]) -> usize {
        let waits = |round: &u64| {
            for _ in 0..pace.in_flight {
                pace.sent(
                    &ServerPacket::PubAck(PacketId::MIN, ReasonCode::Success),
                    MonotonicTime(5 * round),
                );
            }
            offsets.iter().for_each(|offset| pace.published(MonotonicTime(5 * round + offset)));
            pace.is_waiting(MonotonicTime(5 * round + 4))
        };
        rounds.filter(waits).count()
    }

    #[test]
    fn client_that_fills_its_window_after_each_answer_is_waiting() {
        for offsets in [&[0][..], &[2], &[1; 20]] {
            assert!(rounds(&mut PublishPace::default(), 0..1000, offsets) >= 995, "{offsets:?}");
        }
    }

    #[test]
    fn more_is_expected_only_of_a_prompt_client_whose_window_is_not_full() {
        let is_refilling = |window: &[u64], then: &[u64]| {
            let mut pace = PublishPace::default();
            rounds(&mut pace, 0..10, window);
            rounds(&mut pace, 10..11, then);
            pace.is_refilling()
        };
        assert!(is_refilling(&[0; 20], &[0]) && is_refilling(&[0; 20], &[1; 19]));
        assert!(
            !is_refilling(&[0; 20], &[0; 20]) && !is_refilling(&[0; 20], &[4]) && !is_refilling(&[0], &[0])
        );
    }

    #[test]
    fn client_that_publishes_by_its_own_clock_is_not_waiting() {
        for offsets in [&[3][..], &[0, 1, 2, 3, 4]] {
            assert_eq!(rounds(&mut PublishPace::default(), 0..1000, offsets), 0, "{offsets:?}");
        }
    }

    #[test]
    fn burst_is_forgotten_within_a_second_and_a_pause_ends_the_waiting() {
        let mut pace = PublishPace::default();
        rounds(&mut pace, 0..1, &[0; 1000]);
        rounds(&mut pace, 1..210, &[0]);
        assert_eq!(rounds(&mut pace, 210..220, &[0]), 10);
        assert_eq!(rounds(&mut pace, 250..251, &[0]), 0);
    }
}
