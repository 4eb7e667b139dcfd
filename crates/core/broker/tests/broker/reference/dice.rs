//! A seeded random number generator, so that every test run can be reproduced.

pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    /// Returns a number in `0..end`, using the SplitMix64 algorithm.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = [(30, 0xbf58_476d_1ce4_e5b9), (27, 0x94d0_49bb_1331_11eb), (31, 1)]
            .into_iter()
            .fold(self.0, |bits, (shift, factor)| (bits ^ bits >> shift).wrapping_mul(factor));
        (mixed % end as u64) as usize
    }
}
