//! Tells a slow network from a stuck one. While the bytes of a large message arrive, nothing is applied, but there is progress. Another
//! leader or a resend would only begin the transfer anew. A *line* is the network path between two nodes.
//!
//! That is different if only the leader's lines are slow. So a follower that has waited for a while sends some bytes to the other voters.
//! If those lines are far faster, it stops counting bytes as progress, and the leader gives way as if it were stuck.
//!
//! Times are in *beats* of one second by default (see `Config::beat`).

use alloc::collections::VecDeque;
use core::time::Duration;

use quartet_broker::{LogIndex, NodeId};

use crate::serving::sickness::{SLOW_FACTOR, Since};
use crate::{Moment, Output};

/// A message of fewer bytes passes even a line of 128 kbit/s within half a second, so its arrival shows the progress.
pub const LARGE_BYTES: u64 = 8 << 10;

/// Bytes count as arriving for this many beats. That bridges a pause of TCP after a lost packet.
const RECENT_BEATS: u32 = 2;

/// The most bytes of a comparison. That is enough to tell 20 Mbit/s from a fast network.
const MAX_COMPARED_BYTES: u64 = 4 << 20;

/// The least and the most beats between two comparisons. The pause doubles, because each one takes bandwidth from the transfer.
const PAUSE_BEATS: [u32; 2] = [4, 64];

/// Faster lines count for this many beats, which is enough for the leader to give way.
const FASTER_BEATS: u32 = 10;

/// The bytes of unfinished large messages that have lately come from each peer. Each check adds one item for each peer at most.
#[derive(Debug, Default)]
pub(crate) struct Arrivals(VecDeque<(Moment, NodeId, u64)>);

impl Arrivals {
    pub(crate) fn note_arrived_bytes(&mut self, now: Moment, beat: Duration, arrived: &[(NodeId, u64)]) {
        self.0.retain(|(at, ..)| now - *at < beat * RECENT_BEATS);
        self.0.extend(arrived.iter().map(|(node, bytes)| (now, *node, *bytes)));
    }

    pub(crate) fn recent_bytes_from(&self, node: NodeId) -> u64 {
        self.0.iter().filter(|(_, from, _)| *from == node).map(|(.., bytes)| bytes).sum()
    }
}

/// Times the one entry that a follower is receiving.
#[derive(Debug, Default)]
pub(crate) struct Download {
    arriving: Since,
    applied: LogIndex,
}

impl Download {
    /// Returns how long bytes have been arriving since an entry was last applied.
    pub(crate) fn track_time_arriving(
        &mut self,
        now: Moment,
        is_arriving: bool,
        applied: LogIndex,
    ) -> Duration {
        if self.applied != applied {
            *self = Self { arriving: Since::default(), applied };
        }
        self.arriving.update(is_arriving, now).unwrap_or_default()
    }
}

/// A follower's comparison of its line to the leader with its lines to the other voters. It begins anew with each leader.
#[derive(Debug, Default)]
pub(crate) struct LineComparison {
    slow: Since,
    next_due: Moment,
    pause_beats: u32,
    faster_until: Option<Moment>,
}

impl LineComparison {
    /// Whether this node would do better with another leader. If so, bytes from and to this one are no progress.
    pub(crate) fn has_faster_path_to_other_voters(&self) -> bool {
        self.faster_until.is_some()
    }

    /// Returns a comparison if one is due. `moved` is what the line to the leader has carried in the recent beats, and `delay` is how long
    /// commands have waited for it.
    pub(crate) fn begin_comparison_if_due(
        &mut self,
        now: Moment,
        beat: Duration,
        moved: u64,
        delay: Duration,
    ) -> Option<Output> {
        self.faster_until.take_if(|until| *until <= now);
        let slow_for = self.slow.update(moved > 0 && delay >= beat, now);
        if delay < beat {
            self.pause_beats = 0;
        }
        if slow_for < Some(beat) || now < self.next_due {
            return None;
        }
        self.pause_beats = (self.pause_beats * 2).clamp(PAUSE_BEATS[0], PAUSE_BEATS[1]);
        self.next_due = now + beat * self.pause_beats;
        let in_one_beat = moved * u64::from(SLOW_FACTOR) / u64::from(RECENT_BEATS);
        let bytes = in_one_beat.clamp(LARGE_BYTES * u64::from(SLOW_FACTOR), MAX_COMPARED_BYTES);
        let thousandths = (bytes * 1000 / in_one_beat).min(1000);
        Some(Output::CompareLines { bytes, within: beat * u32::try_from(thousandths).ok()? / 1000 })
    }

    pub(crate) fn note_result(&mut self, now: Moment, beat: Duration, are_faster: bool) {
        if are_faster {
            self.faster_until = Some(now + beat * FASTER_BEATS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEAT: Duration = Duration::from_secs(1);

    #[test]
    fn bytes_count_for_their_sender_for_two_beats() {
        let mut arrivals = Arrivals::default();
        let seen = [&[(NodeId(1), 10), (NodeId(2), 5)][..], &[(NodeId(1), 20)], &[], &[]];
        let sums = Vec::from_iter((0..).zip(seen).map(|(second, arrived)| {
            arrivals.note_arrived_bytes(Moment(BEAT * second), BEAT, arrived);
            arrivals.recent_bytes_from(NodeId(1))
        }));
        assert_eq!(sums, [10, 30, 20, 0]);
    }

    #[test]
    fn download_is_timed_anew_after_each_entry_and_each_pause() {
        let mut download = Download::default();
        let seen = [(true, 1), (true, 1), (true, 1), (true, 2), (true, 2), (false, 2)];
        let times = (0..).zip(seen).map(|(second, (is_arriving, applied))| {
            download.track_time_arriving(Moment(BEAT * second), is_arriving, LogIndex(applied)).as_secs()
        });
        assert_eq!(Vec::from_iter(times), [0, 1, 2, 0, 1, 0]);
    }

    /// The comparisons during a transfer that moves so many bytes in two seconds.
    fn comparisons(moved: u64, seconds: u32) -> Vec<(u32, Output)> {
        let mut comparison = LineComparison::default();
        let check = |second| {
            Some((
                second,
                comparison.begin_comparison_if_due(Moment(BEAT * second), BEAT, moved, BEAT * second)?,
            ))
        };
        (0..seconds).filter_map(check).collect()
    }

    #[test]
    fn other_lines_must_be_four_times_as_fast() {
        let first = |moved| comparisons(moved, 3).pop().map(|(_, output)| output);
        assert_eq!(first(250_000), Some(Output::CompareLines { bytes: 500_000, within: BEAT }));
        assert_eq!(first(8 << 20), Some(Output::CompareLines { bytes: 4 << 20, within: BEAT / 4 }));
        assert_eq!(first(0), None, "nothing arrives");
    }

    #[test]
    fn comparisons_grow_rare_during_a_long_transfer() {
        let seconds = Vec::from_iter(comparisons(250_000, 200).into_iter().map(|(second, _)| second));
        assert_eq!(seconds, [2, 6, 14, 30, 62, 126, 190]);
    }

    #[test]
    fn faster_lines_are_forgotten_after_a_while() {
        let mut comparison = LineComparison::default();
        comparison.note_result(Moment::START, BEAT, true);
        let holds = [9, 10].map(|second| {
            comparison.begin_comparison_if_due(Moment(BEAT * second), BEAT, 0, Duration::ZERO);
            comparison.has_faster_path_to_other_voters()
        });
        assert_eq!(holds, [true, false]);
    }
}
