//! Derives the cluster's date from a majority of the voters' wall clocks, so that one wrong clock has no effect (invariant 32).

use alloc::vec::Vec;

use quartet_broker::Timestamp;

/// Wall clocks agree if they are within this many milliseconds. That tolerates the drift of machines without NTP (seconds), but not a clock
/// that is set wrongly (hours).
pub const MAX_CLOCK_SKEW: u64 = 30_000;

/// The cluster's date is corrected only if it is off by more than this many milliseconds, because a delayed heartbeat makes its sender's
/// clock seem slow.
const TOLERANCE: u64 = 2000;

/// The wall-clock times that the voters have reported to the leader, in ascending order.
#[derive(Debug)]
pub(crate) struct Clocks {
    heard: Vec<Timestamp>,
    majority: usize,
}

impl Clocks {
    /// `voters` has one wall-clock time per voter, or `None` for a voter that has not reported one.
    pub(crate) fn of(voters: Vec<Option<Timestamp>>) -> Self {
        let (majority, mut heard) = (voters.len() / 2 + 1, Vec::from_iter(voters.into_iter().flatten()));
        heard.sort_unstable();
        Self { heard, majority }
    }

    /// Returns the median time of the majority whose clocks are closest together. `None` if no majority is within [`MAX_CLOCK_SKEW`].
    pub(crate) fn agreed(&self) -> Option<Timestamp> {
        let spread = |clocks: &&[Timestamp]| clocks[self.majority - 1].0 - clocks[0].0;
        Some(
            self.heard
                .windows(self.majority)
                .min_by_key(spread)
                .filter(|clocks| spread(clocks) <= MAX_CLOCK_SKEW)?[(self.majority - 1) / 2],
        )
    }

    /// Returns the date that should replace `date`, if a majority of the clocks agree and differ from `date` in the same direction.
    pub(crate) fn correction(&self, date: Timestamp) -> Option<Timestamp> {
        let differing = |is_ahead| {
            self.heard
                .iter()
                .filter(|clock| clock.0.abs_diff(date.0) > TOLERANCE && (**clock > date) == is_ahead)
                .count()
        };
        self.agreed().filter(|agreed| {
            agreed.0.abs_diff(date.0) > TOLERANCE && differing(*agreed > date) >= self.majority
        })
    }

    /// Chooses the current date after a full restart if no majority of the wall clocks agree. Takes the earliest clock that is not clearly
    /// before `date`, when the cluster stopped, because that expires the fewest sessions.
    pub(crate) fn earliest_from(&self, date: Timestamp) -> Timestamp {
        let possible = self.heard.iter().copied().find(|clock| clock.0 + MAX_CLOCK_SKEW >= date.0);
        possible.filter(|_| self.heard.len() >= self.majority).unwrap_or(date)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the voters' clocks from times in seconds. 0 stands for a voter that is down.
    fn clocks(seconds: &[u64]) -> Clocks {
        Clocks::of(
            seconds.iter().map(|seconds| (*seconds > 0).then_some(Timestamp(seconds * 1000))).collect(),
        )
    }

    #[test]
    fn date_is_corrected_only_when_a_majority_of_clocks_agree() {
        let correction =
            |seconds: &[u64]| clocks(seconds).correction(Timestamp(1_000_000)).map(|date| date.0 / 1000);
        for same in [
            [1000, 1001, 9000],
            [1, 1000, 1000],
            [1000, 1020, 0],
            [9000, 0, 0],
            [5000, 7000, 9000],
            [990, 1000, 1011],
        ] {
            assert_eq!(correction(&same), None, "{same:?}");
        }
        assert_eq!(
            [correction(&[9000, 1000, 9001]), correction(&[500, 0, 500]), correction(&[1003])],
            [9000, 500, 1003].map(Some)
        );
    }

    #[test]
    fn earliest_plausible_clock_sets_the_downtime_when_clocks_disagree() {
        assert_eq!(clocks(&[1, 2000, 9000]).earliest_from(Timestamp(1_000_000)), Timestamp(2_000_000));
    }
}
