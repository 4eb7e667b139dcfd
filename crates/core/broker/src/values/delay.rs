//! The topic of a delayed message: `$delayed/WHEN[:KEY]/TOPIC`.

use alloc::boxed::Box;

use quartet_packet::Topic;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

pub(crate) const PREFIX: &str = "$delayed/";

/// In `$delayed/WHEN/TOPIC`, a `WHEN` of at least this value is a Unix time instead of a delay in seconds, as in EMQX.
const MIN_UNIX_TIME: u64 = 42_949_670;

/// The exclusive upper bound for a Unix time in seconds (the year 2106). Larger values are rejected: they are milliseconds by mistake.
const UNIX_TIME_LIMIT: u64 = 1 << 32;

/// A parsed `$delayed/WHEN[:KEY]/TOPIC` topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delay {
    /// Seconds from now, or a Unix time. `None` cancels the message with this key.
    when: Option<u64>,
    /// If set, the message replaces the pending delayed message with the same key and topic.
    pub key: Option<Box<str>>,
    /// The topic to which the message is published.
    pub topic: Topic,
}

impl Delay {
    /// Whether the topic cancels a pending message (`$delayed/cancel:KEY/TOPIC`) instead of scheduling a new message.
    #[must_use]
    pub fn cancels(&self) -> bool {
        self.when.is_none()
    }

    /// Parses a `$delayed/` topic. Returns `None` if the topic lacks that prefix or is malformed.
    #[must_use]
    pub fn of(topic: &Topic) -> Option<Self> {
        // Every message comes here, and `as_str` would check its UTF-8 again.
        if !topic.is_dollar() {
            return None;
        }
        let (head, real) = topic.as_str().strip_prefix(PREFIX)?.split_once('/')?;
        let (when, key) = head.split_once(':').map_or((head, None), |(when, key)| (when, Some(key.into())));
        let when = match when {
            "cancel" if key.is_some() => None,
            _ => {
                Some(when.parse().ok().filter(|number| *number < UNIX_TIME_LIMIT && !when.starts_with('+'))?)
            }
        };
        Some(Self { when, key, topic: Topic::try_from(real).ok().filter(|real| !real.is_reserved())? })
    }

    /// Returns when a message that arrives at `now` is due. `None` for a cancellation.
    #[must_use]
    pub fn due(&self, now: Timestamp) -> Option<Timestamp> {
        self.when.map(|seconds| {
            Timestamp(if seconds < MIN_UNIX_TIME { now.0 + seconds * 1000 } else { seconds * 1000 })
        })
    }

    /// Whether the topic gives an absolute Unix time instead of a relative delay.
    pub(crate) fn is_date(&self) -> bool {
        self.when >= Some(MIN_UNIX_TIME)
    }

    /// Returns the hash by which a later publish replaces or cancels this delayed message, or `None` if it has no key. The topic is hashed
    /// with the key, so that a client can affect only topics that the ACL lets it publish to.
    pub(crate) fn key_hash(&self, seed: u64) -> Option<[u64; 2]> {
        let key = self.key.as_ref()?;
        let half = |half| {
            DigestHasher::new(DigestKind::Delayed)
                .word(seed)
                .word(half)
                .bytes(key.as_bytes())
                .bytes(self.topic.as_bytes())
                .finish()
        };
        Some([0, 1].map(half))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delayed_topics_are_parsed_and_malformed_topics_rejected() {
        let of = |text: &str| Delay::of(&text.try_into().expect("valid"));
        let due = |text| of(text).expect("valid").due(Timestamp(500)).map(|at| at.0);
        assert_eq!(
            ["$delayed/60/a/b", "$delayed/1800000000:k/a", "$delayed/cancel:k/a"].map(due),
            [Some(60_500), Some(1_800_000_000_000), None]
        );
        let key = |text| of(text).expect("valid").key_hash(1);
        assert!(
            key("$delayed/1:k/a") == key("$delayed/cancel:k/a")
                && key("$delayed/1:k/a") != key("$delayed/1:k/b")
        );
        for wrong in [
            "60",
            "60/",
            "/a",
            "-1/a",
            "1.5/a",
            "1m/a",
            "cancel/a",
            "1800000000000/a",
            "1/$SYS/a",
            "1/$delayed/1/a",
        ] {
            assert_eq!(of(&alloc::format!("{PREFIX}{wrong}")), None, "{wrong}");
        }
    }
}
