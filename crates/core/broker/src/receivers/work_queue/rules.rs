//! What an operator says about a work queue.

use alloc::string::ToString;

use quartet_packet::{Topic, TopicFilter};

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::timestamp::{NEVER, Timestamp};

/// The pause doubles with each attempt, so many times at most.
const DOUBLINGS: u32 = 6;

/// The rules of a work queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WorkRules {
    /// The work queue takes the messages that match this filter.
    pub filter: TopicFilter,
    /// Which jobs keep their order.
    pub key: JobKey,
    /// A worker with so many jobs gets no further one. Before 5.0 a client cannot say that itself.
    pub window: u16,
    /// Limits a worker without a persistent session to one QoS 2 job at a time. If it disconnects, the outcome of its open jobs is unknown.
    /// It is set unless an operator has named a window.
    pub one_in_doubt: bool,
    /// After so many attempts a job is dead; `u32::MAX`: never.
    pub attempts: u32,
    /// Seconds after the first attempt that fails.
    pub pause: u32,
    /// Seconds in which a worker has to answer at QoS 1; `u32::MAX`: it has all time.
    pub timeout: u32,
    /// Where dead jobs are published.
    pub dead_letters: Option<Topic>,
}

/// Jobs with the same key are worked on in order, one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JobKey {
    /// Each job has its own key.
    None,
    /// All have the same. The worker that has been connected longest gets them.
    All,
    /// The client id of the publisher.
    Publisher,
    /// The topic.
    Topic,
    /// This level of the topic, from 1. All topics that lack it have one key.
    Level(u8),
}

impl JobKey {
    /// The hash of a job's key. Two keys with one hash would only share their order.
    pub(crate) fn of(self, seed: u64, topic: &Topic, publisher: &[u8]) -> Option<u64> {
        Some(Self::hash(seed, self.text(topic, publisher)?))
    }

    pub(crate) fn hash(seed: u64, text: &[u8]) -> u64 {
        DigestHasher::new(DigestKind::Collector).word(seed).bytes(text).finish()
    }

    /// The key of a job with this topic and this publisher's client id.
    #[must_use]
    pub fn text<'a>(self, topic: &'a Topic, publisher: &'a [u8]) -> Option<&'a [u8]> {
        Some(match self {
            Self::None => return None,
            Self::All => &[],
            Self::Publisher => publisher,
            Self::Topic => topic.as_bytes(),
            Self::Level(level) => {
                topic.levels().nth(usize::from(level).saturating_sub(1)).unwrap_or_default().as_bytes()
            }
        })
    }

    /// The inverse of its `Display`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let level =
            || Some(Self::Level(text.strip_prefix("topic.")?.parse().ok().filter(|level| *level > 0)?));
        [Self::None, Self::All, Self::Publisher, Self::Topic]
            .into_iter()
            .find(|key| key.to_string() == text)
            .or_else(level)
    }

    /// The key of a job that has none.
    pub(crate) fn own(handle: MessageHandle) -> u64 {
        handle.number()
    }

    /// The key's number in stored forms.
    #[must_use]
    pub fn number(self) -> u16 {
        match self {
            Self::None => 0,
            Self::All => 1,
            Self::Publisher => 2,
            Self::Topic => 3,
            Self::Level(level) => 256 + u16::from(level),
        }
    }

    /// The inverse of [`number`](Self::number).
    #[must_use]
    pub fn of_number(number: u16) -> Option<Self> {
        let level = || Some(Self::Level(number.checked_sub(256)?.try_into().ok()?));
        [Self::None, Self::All, Self::Publisher, Self::Topic].get(usize::from(number)).copied().or_else(level)
    }
}

impl core::fmt::Display for JobKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::All => f.write_str("all"),
            Self::Publisher => f.write_str("publisher"),
            Self::Topic => f.write_str("topic"),
            Self::Level(level) => write!(f, "topic.{level}"),
        }
    }
}

impl WorkRules {
    /// When a job is tried again whose attempt with this number fails now.
    pub(crate) fn next_attempt(&self, attempt: u32, now: Timestamp) -> Timestamp {
        now.plus_seconds(self.pause.saturating_mul(1 << attempt.saturating_sub(1).min(DOUBLINGS)))
    }

    pub(crate) fn deadline(&self, now: Timestamp) -> Option<Timestamp> {
        (self.timeout != NEVER).then(|| now.plus_seconds(self.timeout))
    }

    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = mixer
            .bytes(self.filter.as_bytes())
            .bytes(self.dead_letters.as_ref().map_or(&[], Topic::as_bytes));
        // Left out while it is off, so that older releases get the same digest.
        let mixer = if self.one_in_doubt { mixer.flag(true) } else { mixer };
        [self.key.number().into(), self.window.into(), self.attempts, self.pause, self.timeout]
            .map(u64::from)
            .into_iter()
            .fold(mixer, DigestHasher::word)
    }
}
