//! Load averages: events per minute, averaged over 1, 5 and 15 minutes with fading weights, as Unix computes its own.
//!
//! ```text
//!   load ← rate + e^(−t/T) · (load − rate)      t: time since the last update;  T: 1, 5, 15 minutes
//! ```
//!
//! Only integers are used, so that every node computes the same bits: rates in millionths, factors in 2⁻⁶⁰.

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// The number of loads.
pub(crate) const LOADS: usize = 9;

/// The factor 1.
const ONE: u128 = 1 << 60;

/// e^(−1 ms ⁄ T) for 1, 5 and 15 minutes.
const FADES: [u128; 3] = [1_152_902_289_408_563_959, 1_152_917_661_541_570_065, 1_152_920_223_583_664_648];

/// Shorter intervals, in milliseconds, are too short for a rate: their events count the next time.
const SHORTEST: u64 = 500;

/// All load averages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadAverages {
    /// When the averages were last updated; `None` if never.
    pub at: Option<Timestamp>,
    /// The counters at that time.
    pub counts: [u64; LOADS],
    /// Millionths per minute, averaged over 1, 5 and 15 minutes.
    pub per_minute: [[u64; 3]; LOADS],
}

impl LoadAverages {
    /// Updates the averages with the current counters.
    pub(crate) fn advance(&mut self, now: Timestamp, counts: [u64; LOADS]) {
        let Some(at) = self.at else {
            (self.at, self.counts) = (Some(now), counts);
            return;
        };
        let elapsed = now.0.saturating_sub(at.0);
        if elapsed < SHORTEST {
            return;
        }
        let fades = FADES.map(|fade| power(fade, elapsed));
        for ((before, now), loads) in self.counts.iter().zip(counts).zip(&mut self.per_minute) {
            let counted = u128::from(now.saturating_sub(*before));
            let rate = counted * 60_000_000_000 / u128::from(elapsed);
            for (load, fade) in loads.iter_mut().zip(fades) {
                *load = faded(u128::from(*load), rate, fade);
            }
        }
        (self.at, self.counts) = (Some(now), counts);
    }

    pub(crate) fn mix(&self, mut mixer: DigestHasher) -> DigestHasher {
        mixer = mixer.optional(self.at.map(|at| at.0));
        let words = self.counts.iter().chain(self.per_minute.iter().flatten());
        words.fold(mixer, |mixer, word| mixer.word(*word))
    }
}

/// The load, moved towards the rate.
fn faded(load: u128, rate: u128, fade: u128) -> u64 {
    // Far above real rates, and low enough that no product overflows.
    let rate = rate.min(u128::from(u64::MAX));
    let load = if load >= rate {
        rate + (((load - rate) * fade) >> 60)
    } else {
        rate - (((rate - load) * fade) >> 60)
    };
    u64::try_from(load).unwrap_or(u64::MAX)
}

/// A factor to an integer power, by squaring.
fn power(mut base: u128, mut exponent: u64) -> u128 {
    let mut result = ONE;
    while exponent > 0 {
        if exponent & 1 == 1 {
            result = (result * base) >> 60;
        }
        base = (base * base) >> 60;
        exponent >>= 1;
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(loads: &mut LoadAverages, seconds: u64, counted: u64) -> [u64; 3] {
        let at = loads.at.map_or(0, |at| at.0);
        let counts = loads.counts.map(|count| count + counted);
        loads.advance(Timestamp(at + seconds * 1000), counts);
        loads.per_minute[3]
    }

    #[test]
    fn a_steady_rate_is_reached_from_below_and_fades_away() {
        let mut loads = LoadAverages::default();
        after(&mut loads, 0, 0);
        // 100 in ten seconds are 600 a minute. After one minute the average is 1 − 1/e of it.
        for _ in 0..6 {
            after(&mut loads, 10, 100);
        }
        let [one, five, fifteen] = loads.per_minute[3];
        assert_eq!([one / 10_000, five / 10_000, fifteen / 10_000], [37_927, 10_876, 3_869]);
        for _ in 0..600 {
            after(&mut loads, 10, 100);
        }
        assert!(loads.per_minute[3].iter().all(|load| (599_000_000..=600_000_000).contains(load)));
        assert_eq!(after(&mut loads, 60, 0)[0] / 10_000, 22_072, "600/e");
        assert_eq!(after(&mut loads, 36_000, 0), [0, 0, 0], "ten hours later");
    }

    #[test]
    fn steps_add_up() {
        let (mut one, mut two) = (LoadAverages::default(), LoadAverages::default());
        for loads in [&mut one, &mut two] {
            after(loads, 0, 0);
            after(loads, 10, 1_000_000);
        }
        for _ in 0..60 {
            after(&mut one, 1, 0);
        }
        let (stepped, leaped) = (one.per_minute[3], after(&mut two, 60, 0));
        for (stepped, leaped) in stepped.into_iter().zip(leaped) {
            assert!(stepped.abs_diff(leaped) < 1000, "{stepped} and {leaped}");
        }
    }

    #[test]
    fn short_intervals_wait_and_extremes_stay_in_range() {
        let mut loads = LoadAverages::default();
        after(&mut loads, 0, 0);
        loads.advance(Timestamp(100), [50; LOADS]);
        assert_eq!(loads, LoadAverages { at: Some(Timestamp(0)), ..LoadAverages::default() });
        loads.advance(Timestamp(500), [u64::MAX; LOADS]);
        assert!(loads.per_minute[0][0] > u64::MAX / 200);
        loads.advance(Timestamp(u64::MAX), [0; LOADS]);
        assert_eq!(loads.per_minute, [[0; 3]; LOADS], "counts that go back count as nothing");
    }
}
