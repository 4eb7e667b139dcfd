//! The date on which the clocks of the voters agree. One wrong clock changes nothing (invariant 32).

use alloc::vec::Vec;

use quartet_broker::Timestamp;

/// Clocks agree if they are within this many milliseconds. Machines without NTP drift by seconds, and a wrong setting by hours.
pub const CLOCKS_AGREE: u64 = 30_000;

/// The date is corrected beyond so many milliseconds. A heartbeat that is late makes its clock seem behind.
const TOLERANCE: u64 = 2000;

/// The clocks that the leader has heard, ascending.
#[derive(Debug)]
pub(crate) struct Clocks {
    heard: Vec<Timestamp>,
    majority: usize,
}

impl Clocks {
    /// With one value for each voter.
    pub(crate) fn of(voters: Vec<Option<Timestamp>>) -> Self {
        let (majority, mut heard) = (voters.len() / 2 + 1, Vec::from_iter(voters.into_iter().flatten()));
        heard.sort_unstable();
        Self { heard, majority }
    }

    /// The date of the majority that agrees best, if one does.
    pub(crate) fn agreed(&self) -> Option<Timestamp> {
        let spread = |clocks: &&[Timestamp]| clocks[self.majority - 1].0 - clocks[0].0;
        Some(
            self.heard
                .windows(self.majority)
                .min_by_key(spread)
                .filter(|clocks| spread(clocks) <= CLOCKS_AGREE)?[(self.majority - 1) / 2],
        )
    }

    /// The agreed date, if a majority finds `date` too early, or too late.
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

    /// The earliest clock that can be right after a downtime which began at `date`. It ends the fewest sessions.
    pub(crate) fn earliest_from(&self, date: Timestamp) -> Timestamp {
        let possible = self.heard.iter().copied().find(|clock| clock.0 + CLOCKS_AGREE >= date.0);
        possible.filter(|_| self.heard.len() >= self.majority).unwrap_or(date)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In seconds; 0 for a voter that is down.
    fn clocks(seconds: &[u64]) -> Clocks {
        Clocks::of(
            seconds.iter().map(|seconds| (*seconds > 0).then_some(Timestamp(seconds * 1000))).collect(),
        )
    }

    #[test]
    fn only_a_majority_corrects_the_date() {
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
    fn without_a_majority_a_downtime_is_as_short_as_it_can_be() {
        assert_eq!(clocks(&[1, 2000, 9000]).earliest_from(Timestamp(1_000_000)), Timestamp(2_000_000));
    }
}
