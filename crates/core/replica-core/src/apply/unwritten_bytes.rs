//! The bytes of the messages that no checkpoint has written, by their age. Only those that last are worth a checkpoint.

use quartet_broker::Timestamp;

/// A message that is not acknowledged within one or two such spans, in milliseconds, has a slow receiver or is retained.
const SPAN: u64 = 300;

#[derive(Debug, Default)]
pub(super) struct UnwrittenBytes {
    /// The first handle and the bytes of the present span, of the one before it, and of all earlier ones.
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

    /// A checkpoint takes all messages below the handle `next`.
    pub(super) fn clear(&mut self, next: u64) {
        self.ages = [(next, 0); 3];
    }

    pub(super) fn lasting(&mut self, now: Timestamp, next: u64) -> u64 {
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
    fn only_messages_that_stay_count() {
        let mut bytes = UnwrittenBytes::default();
        [10, 200].into_iter().for_each(|size| bytes.add(size));
        assert_eq!(bytes.lasting(Timestamp(0), 2), 0);
        bytes.remove(0, 10);
        bytes.add(3000);
        assert_eq!([SPAN - 1, SPAN].map(|now| bytes.lasting(Timestamp(now), 3)), [0, 200]);
        bytes.clear(3);
        assert_eq!(bytes.lasting(Timestamp(2000), 3), 0);
    }
}
