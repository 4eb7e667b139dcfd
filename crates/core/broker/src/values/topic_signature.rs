//! A 12-byte hash of a topic that can be tested against a topic filter. Each item of a stream has such a signature, so a reader with a
//! narrow filter loads only the messages that may match.

use core::hash::{Hash, Hasher};

use quartet_packet::{Topic, TopicFilter};

use crate::values::digest::{DigestHasher, DigestKind};

/// The number of topic levels that are hashed individually. Deeper levels affect only the hash of the whole topic.
const LEVELS: u32 = 8;

/// A topic's compact hash uses this many low bits for its number of levels, minus one. The other bits are divided among the levels' hashes.
const COUNT_BITS: u32 = 3;

/// Short hashes of a topic and of its levels, with which a stream is filtered without loading its messages. Two different topics have the
/// same signature with a probability below 2^-32.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicSignature {
    /// The number of topic levels, and a short hash of each. The `u64` is split in two to lower its alignment, which keeps the metadata of
    /// each queue item (`Mark`) at 16 bytes.
    levels: [u32; 2],
    /// The hash of the whole topic.
    pub whole: u32,
}

/// A topic filter that is compiled to be tested against hashes of topics, so that a stream reader can skip messages without loading them.
/// The test can give false positives, but no false negatives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureFilter {
    /// For topics with 1 to 8 levels: which hash bits the filter's literal levels determine, and the value that they must have. `None` if
    /// no topic of that depth matches.
    by_count: [Option<(u64, u64)>; 8],
}

/// One word, all of whose bits differ from topic to topic. Those of the levels alone are mostly the same in a stream.
impl Hash for TopicSignature {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let whole = u64::from(self.whole);
        state.write_u64(self.levels() ^ (whole << 32 | whole));
    }
}

impl TopicSignature {
    /// Rebuilds a signature that was read from storage: the packed hashes of the topic's levels, and the hash of the whole topic.
    #[must_use]
    pub fn new(levels: u64, whole: u32) -> Self {
        Self { levels: [low(levels >> 32), low(levels)], whole }
    }

    /// Hashes a topic and each of its first eight levels. `seed` is the cluster-wide hash seed.
    #[must_use]
    pub fn of(seed: u64, topic: &Topic) -> Self {
        let levels = || (0..LEVELS).zip(topic.as_bytes().split(|byte| *byte == b'/'));
        let count = levels().last().map_or(1, |(depth, _)| depth + 1);
        let bits = levels()
            .fold(u64::from(count - 1), |bits, (depth, level)| bits | hash(seed, level) & mask(count, depth));
        Self::new(bits, low(hash(seed, topic.as_bytes())))
    }

    /// The level count and a few hash bits for each level, packed into one word.
    #[must_use]
    pub fn levels(self) -> u64 {
        u64::from(self.levels[0]) << 32 | u64::from(self.levels[1])
    }
}

impl SignatureFilter {
    /// Compiles `filter`. `seed` must be the hash seed with which the signatures were computed.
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

    /// Returns false if the filter certainly does not match the topic. After true, the caller must still check the topic itself.
    #[must_use]
    #[inline]
    pub fn may_match(&self, signature: TopicSignature) -> bool {
        let bits = self.by_count[usize::from(signature.levels[1].to_le_bytes()[0] & 7)];
        bits.is_some_and(|(mask, value)| signature.levels() & mask == value)
    }
}

/// The levels of a topic share one 64-bit hash equally. Returns the bits that belong to the level at `depth`, out of `count` levels.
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
        fn filtering_by_topic_hash_never_rejects_a_matching_topic(topic in "[ab](/[ab]?){0,10}", wild in proptest::collection::vec(any::<bool>(), 11), cut in 0_usize..14) {
            let levels = topic.split('/').zip(wild).map(|(level, is_wild)| if is_wild { "+" } else { level });
            let open = (cut <= topic.split('/').count()).then_some("#");
            let filter = levels.take(cut).chain(open).collect::<alloc::vec::Vec<_>>().join("/");
            let (filter, topic) = (TopicFilter::try_from(filter.as_str()).expect("valid"), Topic::try_from(topic.as_str()).expect("valid"));
            prop_assert!(quartet_packet::matches(&filter, &topic));
            prop_assert!(SignatureFilter::new(7, &filter).may_match(TopicSignature::of(7, &topic)));
        }
    }

    #[test]
    fn filtering_by_topic_hash_has_few_false_positives() {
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
