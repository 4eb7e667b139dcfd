//! The topic of a delayed message: `$delayed/WHEN[:KEY]/TOPIC`.

use quartet_packet::Topic;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

pub(crate) const PREFIX: &str = "$delayed/";

/// From this number on it is a Unix time and no delay, as in EMQX.
const UNIX_TIME: u64 = 42_949_670;

/// A later time is one in milliseconds, by mistake. This is the year 2106.
const LATEST: u64 = 1 << 32;

/// What such a topic asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delay {
    /// Seconds from now, or a Unix time. `None` cancels the message with this key.
    when: Option<u64>,
    /// The message replaces the waiting message with the same key and topic.
    pub key: Option<alloc::boxed::Box<str>>,
    /// The topic to which the message is published.
    pub topic: Topic,
}

impl Delay {
    /// Whether it only cancels an earlier message.
    #[must_use]
    pub fn cancels(&self) -> bool {
        self.due(Timestamp(0)).is_none()
    }

    /// `None` if the topic is no such topic, or a malformed one.
    #[must_use]
    pub fn of(topic: &Topic) -> Option<Self> {
        let (head, real) = topic.as_str().strip_prefix(PREFIX)?.split_once('/')?;
        let (when, key) = head.split_once(':').map_or((head, None), |(when, key)| (when, Some(key.into())));
        let when = match when {
            "cancel" if key.is_some() => None,
            _ => Some(when.parse().ok().filter(|number| *number < LATEST && !when.starts_with('+'))?),
        };
        Some(Self { when, key, topic: Topic::try_from(real).ok().filter(|real| !real.is_reserved())? })
    }

    /// When a message is due that comes now.
    #[must_use]
    pub fn due(&self, now: Timestamp) -> Option<Timestamp> {
        self.when.map(|seconds| {
            Timestamp(if seconds < UNIX_TIME { now.0 + seconds * 1000 } else { seconds * 1000 })
        })
    }

    pub(crate) fn is_cancellation(&self) -> bool {
        self.when.is_none()
    }

    pub(crate) fn is_date(&self) -> bool {
        self.when >= Some(UNIX_TIME)
    }

    /// The topic is a part of it, so nobody replaces a message that the ACL does not let it publish.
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
    fn a_delay_a_time_a_key_and_what_is_none() {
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
