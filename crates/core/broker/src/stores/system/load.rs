//! Load averages: events per minute, as exponential moving averages over 1, 5 and 15 minutes, like those of Unix.
//!
//! ```text
//!   load ← rate + e^(−t/T) · (load − rate)      t: time since the last update;  T: 1, 5, 15 minutes
//! ```
//!
//! The averages use fixed-point integers, so that every replica computes the same bits. Rates are in millionths, and decay factors in 2⁻⁶⁰.

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// The number of counters that have load averages.
pub(crate) const LOADS: usize = 9;

/// 1.0 in the fixed-point format of the decay factors, which has 60 fractional bits.
const ONE: u128 = 1 << 60;

/// The decay factors per millisecond, e^(−1 ms ⁄ T), for T = 1, 5 and 15 minutes.
const DECAYS: [u128; 3] = [1_152_902_289_408_563_959, 1_152_917_661_541_570_065, 1_152_920_223_583_664_648];

/// The minimum interval for computing a rate, in milliseconds. Events of a shorter interval are included in the next update.
const MIN_INTERVAL: u64 = 500;

/// All load averages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadAverages {
    /// When the averages were last updated; `None` if never.
    pub at: Option<Timestamp>,
    /// The counters at the last update.
    pub counts: [u64; LOADS],
    /// Each counter's rate in millionths of an event per minute, averaged over 1, 5 and 15 minutes.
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
        if elapsed < MIN_INTERVAL {
            return;
        }
        let decays = DECAYS.map(|decay| power(decay, elapsed));
        for ((before, now), loads) in self.counts.iter().zip(counts).zip(&mut self.per_minute) {
            let counted = u128::from(now.saturating_sub(*before));
            let rate = counted * 60_000_000_000 / u128::from(elapsed);
            for (load, decay) in loads.iter_mut().zip(decays) {
                *load = decayed(u128::from(*load), rate, decay);
            }
        }
        (self.at, self.counts) = (Some(now), counts);
    }

    pub(crate) fn add_to_digest(&self, mut mixer: DigestHasher) -> DigestHasher {
        let Self { at, counts, per_minute } = self;
        mixer = mixer.optional(at.map(|at| at.0));
        let words = counts.iter().chain(per_minute.iter().flatten());
        words.fold(mixer, |mixer, word| mixer.word(*word))
    }
}

/// Moves an average towards the current rate: returns `rate + decay · (load − rate)`.
fn decayed(load: u128, rate: u128, decay: u128) -> u64 {
    // This cap is far above real rates, and low enough that the products below cannot overflow.
    let rate = rate.min(u128::from(u64::MAX));
    let load = if load >= rate {
        rate + (((load - rate) * decay) >> 60)
    } else {
        rate - (((rate - load) * decay) >> 60)
    };
    u64::try_from(load).unwrap_or(u64::MAX)
}

/// Raises a fixed-point factor to an integer power, by squaring.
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
    fn average_converges_to_a_steady_rate_and_decays_when_idle() {
        let mut loads = LoadAverages::default();
        after(&mut loads, 0, 0);
        // 100 events in ten seconds are 600 a minute. After one minute, the one-minute average is 600 · (1 − 1/e).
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
    fn many_short_updates_decay_like_one_long_update() {
        let (mut one, mut two) = (LoadAverages::default(), LoadAverages::default());
        for loads in [&mut one, &mut two] {
            after(loads, 0, 0);
            after(loads, 10, 1_000_000);
        }
        for _ in 0..60 {
            after(&mut one, 1, 0);
        }
        let (stepped, at_once) = (one.per_minute[3], after(&mut two, 60, 0));
        for (stepped, at_once) in stepped.into_iter().zip(at_once) {
            assert!(stepped.abs_diff(at_once) < 1000, "{stepped} and {at_once}");
        }
    }

    #[test]
    fn update_too_soon_after_the_last_is_skipped_and_extreme_counts_do_not_overflow() {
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
