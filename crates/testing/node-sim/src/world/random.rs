//! The choices of a simulation, which all come from its seed.

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

thread_local! {
    static GENERATOR: RefCell<SmallRng> = RefCell::new(SmallRng::seed_from_u64(0));
}

pub(super) fn seed(seed: u64) {
    GENERATOR.set(SmallRng::seed_from_u64(seed));
}

/// A number in this range.
pub fn number(range: RangeInclusive<u64>) -> u64 {
    GENERATOR.with_borrow_mut(|generator| generator.random_range(range))
}

/// True in `percent` of all calls.
pub fn chance(percent: u64) -> bool {
    percent > 0 && number(1..=100) <= percent
}

/// One of `items`, which must not be empty.
pub fn pick<T: Clone>(items: &[T]) -> T {
    items[number(0..=items.len() as u64 - 1) as usize].clone()
}

/// A time in this range of milliseconds.
pub fn millis(range: RangeInclusive<u64>) -> Duration {
    Duration::from_micros(number(range.start() * 1000..=range.end() * 1000))
}

/// A time between a half and one and a half of `mean`.
pub fn around(mean: Duration) -> Duration {
    mean / 2 + Duration::from_micros(number(0..=mean.as_micros() as u64))
}
