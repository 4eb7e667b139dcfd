//! The 64-bit digest of the state, updated with every change, so that nodes can compare their states.
//!
//! The digest is the XOR of one hash per element of the state, such as an in-flight message or a subscription. A change removes the old
//! element's hash and adds the new one, so it costs the same however large the state is. The order of the elements does not matter. Fields
//! are hashed by hand in a fixed order, because a derived `Hash` may differ between compilers.
//!
//! A function that hashes, compares or stores a value destructures it without `..`, so that the compiler finds a forgotten field.
//!
//! The hash detects accidental divergence, not attacks. Payloads are not hashed: checksums in the log and in checkpoints protect them.

use alloc::boxed::Box;
use core::net::IpAddr;

/// The multiplier of the hash function: an odd constant with well-mixed bits, taken from the golden ratio.
const MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;

/// The kind of a hashed element. It seeds the hash, so that elements of different kinds with equal fields do not cancel out in the XOR.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DigestKind {
    Header,
    Settings,
    Stream,
    EndedBoot,
    EndedSession,
    Vote,
    Session,
    Identity,
    Unreleased,
    Inflight,
    Queued,
    Subscription,
    Will,
    Group,
    Returned,
    Retained,
    Replay,
    System,
    Access,
    Repetitions,
    FullQueue,
    Link,
    PublishKey,
    Deduplication,
    Backlog,
    Room,
    QueueRules,
    Registry,
    Collector,
    Delayed,
    LinkNote,
    Sites,
    Wait,
    Flapping,
    DeadLetter,
}

impl DigestKind {
    fn word(self) -> u64 {
        match self {
            Self::Header => 1,
            Self::Settings => 2,
            Self::Stream => 3,
            Self::EndedBoot => 4,
            Self::EndedSession => 5,
            Self::Vote => 6,
            Self::Session => 7,
            Self::Identity => 8,
            Self::Unreleased => 9,
            Self::Inflight => 10,
            Self::Queued => 11,
            Self::Subscription => 12,
            Self::Will => 13,
            Self::Group => 14,
            Self::Returned => 15,
            Self::Retained => 16,
            Self::Replay => 17,
            Self::System => 18,
            Self::Access => 19,
            Self::Repetitions => 20,
            Self::FullQueue => 21,
            Self::Link => 22,
            Self::PublishKey => 23,
            Self::Deduplication => 24,
            Self::Backlog => 25,
            Self::Room => 26,
            Self::QueueRules => 27,
            Self::Registry => 28,
            Self::Collector => 29,
            Self::Delayed => 30,
            Self::LinkNote => 31,
            Self::Sites => 32,
            Self::Wait => 33,
            Self::Flapping => 34,
            Self::DeadLetter => 35,
        }
    }
}

/// Computes the hash of one element of the state, one 64-bit word at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DigestHasher(u64);

impl DigestHasher {
    pub(crate) fn new(kind: DigestKind) -> Self {
        Self(MULTIPLIER).word(kind.word())
    }

    #[must_use]
    pub(crate) fn word(self, word: u64) -> Self {
        let mixed = (self.0 ^ word).wrapping_mul(MULTIPLIER);
        Self((mixed ^ (mixed >> 29)).wrapping_add(MULTIPLIER))
    }

    #[must_use]
    pub(crate) fn flag(self, flag: bool) -> Self {
        self.word(u64::from(flag))
    }

    /// Hashes an optional word, with a tag that distinguishes `None` from every `Some`.
    #[must_use]
    pub(crate) fn optional(self, word: Option<u64>) -> Self {
        match word {
            Some(word) => self.word(1).word(word),
            None => self.word(0),
        }
    }

    /// Hashes `bytes` with their length, so that adjacent fields such as `"ab", "c"` and `"a", "bc"` hash differently.
    #[must_use]
    pub(crate) fn bytes(self, bytes: &[u8]) -> Self {
        let mut mixer = self.word(length(bytes.len()));
        let (chunks, rest) = bytes.as_chunks::<8>();
        for chunk in chunks {
            mixer = mixer.word(u64::from_le_bytes(*chunk));
        }
        let mut last = [0_u8; 8];
        for (to, from) in last.iter_mut().zip(rest) {
            *to = *from;
        }
        mixer.word(u64::from_le_bytes(last))
    }

    #[must_use]
    pub(crate) fn texts(self, texts: &[Box<str>]) -> Self {
        texts.iter().fold(self.word(length(texts.len())), |mixer, text| mixer.bytes(text.as_bytes()))
    }

    #[must_use]
    pub(crate) fn address(self, address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => self.bytes(&address.octets()),
            IpAddr::V6(address) => self.bytes(&address.octets()),
        }
    }

    pub(crate) fn finish(self) -> u64 {
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        word ^ (word >> 31)
    }
}

/// Converts a length to `u64`, so that it has the same width on every machine.
pub(crate) fn length(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

/// A 64-bit hash of a text, the same on every node.
#[must_use]
pub fn text_digest(text: &str) -> u64 {
    DigestHasher::new(DigestKind::Access).bytes(text.as_bytes()).finish()
}
