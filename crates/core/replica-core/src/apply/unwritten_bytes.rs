//! Counts the bytes of the messages that are not on disk yet, by age. Only long-lived messages should trigger a checkpoint, because the
//! others are released before writing them would pay off.

use quartet_broker::Timestamp;

/// Messages are grouped by age into time spans of this many milliseconds. One that is still stored after one or two spans has a slow
/// receiver or is retained, and so is worth writing to disk.
const SPAN: u64 = 300;

#[derive(Debug, Default)]
pub(super) struct UnwrittenBytes {
    /// The size of the messages that are not on disk yet, by age: stored in the current `SPAN`, in the previous one, and earlier. Each pair
    /// is (handle of the group's first message, bytes).
    ages: [(u64, u64); 3],
    span_ends: u64,
}

impl UnwrittenBytes {
    pub(super) fn add(&mut self, size: u64) {
        self.ages[0].1 += size;
    }

    pub(super) fn remove(&mut self, handle: u64, size: u64) {
        if let Some((_, bytes)) = self.ages.iter_mut().find(|(first, _)| *first <= handle) {
            *bytes = bytes.saturating_sub(size);
        }
    }

    pub(super) fn total(&self) -> u64 {
        self.ages.iter().map(|(_, bytes)| bytes).sum()
    }

    /// Resets the counts when a checkpoint starts to write all messages below the handle `next`.
    pub(super) fn clear(&mut self, next: u64) {
        self.ages = [(next, 0); 3];
    }

    pub(super) fn long_lived(&mut self, now: Timestamp, next: u64) -> u64 {
        if now.0 >= self.span_ends {
            let [young, middle, old] = self.ages;
            (self.ages, self.span_ends) = ([(next, 0), young, (old.0, old.1 + middle.1)], now.0 + SPAN);
        }
        self.ages[2].1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_lived_messages_count_towards_the_next_checkpoint() {
        let mut bytes = UnwrittenBytes::default();
        [10, 200].into_iter().for_each(|size| bytes.add(size));
        assert_eq!(bytes.long_lived(Timestamp(0), 2), 0);
        bytes.remove(0, 10);
        bytes.add(3000);
        assert_eq!([SPAN - 1, SPAN].map(|now| bytes.long_lived(Timestamp(now), 3)), [0, 200]);
        bytes.clear(3);
        assert_eq!(bytes.long_lived(Timestamp(2000), 3), 0);
    }
}
