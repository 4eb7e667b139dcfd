//! A topic in 12 bytes. A reader of one device looks through the items of a stream, and reads only the messages that may match.

use quartet_packet::{Topic, TopicFilter};

use crate::values::digest::{DigestHasher, DigestKind};

/// Levels that have bits of their own. Deeper ones count only for `whole`.
const LEVELS: u32 = 8;

/// The low bits have the number of levels less one. The levels share the others.
const COUNT_BITS: u32 = 3;

/// Hashes of a topic. Two topics have the same with a chance of less than 2^-32.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicSignature {
    /// In halves, so that a [`Mark`](crate::values::mark::Mark) stays at 16 bytes.
    levels: [u32; 2],
    /// The hash of the whole topic.
    pub whole: u32,
}

/// Tells from a signature that a filter does not match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureFilter {
    /// For each number of levels: the bits that count and their value, unless no such topic matches.
    by_count: [Option<(u64, u64)>; 8],
}

impl TopicSignature {
    /// The signature with these values.
    #[must_use]
    pub fn new(levels: u64, whole: u32) -> Self {
        Self { levels: [low(levels >> 32), low(levels)], whole }
    }

    /// Computes the signature of a topic. `seed` is the state's hash seed.
    #[must_use]
    pub fn of(seed: u64, topic: &Topic) -> Self {
        let levels = || (0..LEVELS).zip(topic.as_bytes().split(|byte| *byte == b'/'));
        let count = levels().last().map_or(1, |(depth, _)| depth + 1);
        let bits = levels()
            .fold(u64::from(count - 1), |bits, (depth, level)| bits | hash(seed, level) & mask(count, depth));
        Self::new(bits, low(hash(seed, topic.as_bytes())))
    }

    /// The number of levels, and some bits of the hash of each.
    #[must_use]
    pub fn levels(self) -> u64 {
        u64::from(self.levels[0]) << 32 | u64::from(self.levels[1])
    }
}

impl SignatureFilter {
    /// For this filter, under the state's seed.
    #[must_use]
    pub fn new(seed: u64, filter: &TopicFilter) -> Self {
        let is_open = filter.levels().last() == Some("#");
        let fixed = || (0_u32..).zip(filter.levels().filter(|level| *level != "#"));
        let needed = fixed().last().map_or(0, |(depth, _)| depth + 1).min(LEVELS);
        let of_count = |count: u32| {
            let named = fixed().filter(|(depth, level)| *depth < count && *level != "+");
            let add = |(all, value), (depth, level): (u32, &str)| {
                (all | mask(count, depth), value | hash(seed, level.as_bytes()) & mask(count, depth))
            };
            (count == needed || is_open && count > needed).then(|| named.fold((0, 0), add))
        };
        Self { by_count: [1, 2, 3, 4, 5, 6, 7, 8].map(of_count) }
    }

    /// False if the filter does not match a topic with this signature.
    #[must_use]
    #[inline]
    pub fn may_match(&self, signature: TopicSignature) -> bool {
        let bits = self.by_count[usize::from(signature.levels[1].to_le_bytes()[0] & 7)];
        bits.is_some_and(|(mask, value)| signature.levels() & mask == value)
    }
}

/// The bits of one level in a topic with `count` levels.
fn mask(count: u32, depth: u32) -> u64 {
    let width = (u64::BITS - COUNT_BITS) / count;
    ((1 << width) - 1) << (COUNT_BITS + depth * width)
}

fn hash(seed: u64, text: &[u8]) -> u64 {
    DigestHasher::new(DigestKind::Collector).word(seed).bytes(text).finish()
}

fn low(word: u64) -> u32 {
    u32::try_from(word & u64::from(u32::MAX)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_passes_every_topic_that_matches(topic in "[ab](/[ab]?){0,10}", wild in proptest::collection::vec(any::<bool>(), 11), cut in 0_usize..14) {
            let levels = topic.split('/').zip(wild).map(|(level, is_wild)| if is_wild { "+" } else { level });
            let open = (cut <= topic.split('/').count()).then_some("#");
            let filter = levels.take(cut).chain(open).collect::<alloc::vec::Vec<_>>().join("/");
            let (filter, topic) = (TopicFilter::try_from(filter.as_str()).expect("valid"), Topic::try_from(topic.as_str()).expect("valid"));
            prop_assert!(quartet_packet::matches(&filter, &topic));
            prop_assert!(SignatureFilter::new(7, &filter).may_match(TopicSignature::of(7, &topic)));
        }
    }

    #[test]
    fn it_passes_few_others() {
        let filter = SignatureFilter::new(7, &"plant/press-7/#".try_into().expect("valid"));
        let signature = |number| {
            TopicSignature::of(
                7,
                &format!("plant/press-{number}/motor/heat").as_str().try_into().expect("valid"),
            )
        };
        assert!((1..4).contains(&(0..10_000).filter(|number| filter.may_match(signature(*number))).count()));
    }
}
