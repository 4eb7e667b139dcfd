//! [`WorkRules`]: the configuration of a work queue, and [`JobKey`], its ordering key.

use alloc::string::ToString;

use quartet_packet::{Topic, TopicFilter};

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::timestamp::{NEVER, Timestamp};

/// The retry pause doubles after each failed attempt, up to this many times.
pub(crate) const MAX_DOUBLINGS: u32 = 6;

/// The configuration of a work queue, as set by an operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WorkRules {
    /// The work queue takes the messages that match this filter.
    pub filter: TopicFilter,
    /// The ordering key. Jobs with the same key are processed in order.
    pub key: JobKey,
    /// The maximum number of unacknowledged jobs per worker. Clients before MQTT 5.0 have no Receive Maximum to set such a limit
    /// themselves.
    pub window: u16,
    /// Limits a worker without a persistent session to one QoS 2 job at a time, because the outcome of its open jobs is unknown if it
    /// disconnects. True unless an operator has set `window` explicitly.
    pub one_in_doubt: bool,
    /// The number of failed attempts after which a job fails permanently. `u32::MAX` means no limit.
    pub attempts: u32,
    /// The seconds to wait before the first retry. The pause doubles for later retries.
    pub pause: u32,
    /// The seconds within which a worker must acknowledge a QoS 1 job. `u32::MAX` means no timeout.
    pub timeout: u32,
    /// The topic to which permanently failed jobs are published. `None` if they are not published.
    pub dead_letters: Option<Topic>,
}

/// Selects the ordering key of a job. Jobs with the same key are processed in order, one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JobKey {
    /// Each job has a separate key, so no order is guaranteed.
    None,
    /// All jobs have the same key. The worker that has been connected longest gets them.
    All,
    /// The key is the publisher's client id.
    Publisher,
    /// The key is the whole topic.
    Topic,
    /// The key is this level of the topic, counted from 1. All topics with fewer levels share one key.
    Level(u8),
}

impl JobKey {
    /// The hash of a job's ordering key, or `None` if jobs are unordered. A collision is harmless: the jobs of both keys are then processed
    /// in one sequence.
    pub(crate) fn of(self, seed: u64, topic: &Topic, publisher: &[u8]) -> Option<u64> {
        Some(Self::hash(seed, self.text(topic, publisher)?))
    }

    pub(crate) fn hash(seed: u64, text: &[u8]) -> u64 {
        DigestHasher::new(DigestKind::Collector).word(seed).bytes(text).finish()
    }

    /// The ordering key of a job with this topic and this publisher's client id. `None` if jobs are unordered.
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

    /// Parses the text that `Display` writes, such as `publisher` or `topic.2`. Returns `None` for invalid text.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let level =
            || Some(Self::Level(text.strip_prefix("topic.")?.parse().ok().filter(|level| *level > 0)?));
        [Self::None, Self::All, Self::Publisher, Self::Topic]
            .into_iter()
            .find(|key| key.to_string() == text)
            .or_else(level)
    }

    /// A unique key for an unordered job: the number of its message.
    pub(crate) fn unique(handle: MessageHandle) -> u64 {
        handle.number()
    }

    /// The number that encodes this value in storage and in the digest.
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

    /// Decodes the result of [`number`](Self::number). Returns `None` for an unknown number.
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
    /// The time at which a job is retried if its attempt number `attempt` (counted from 1) fails at `now`.
    pub(crate) fn next_attempt(&self, attempt: u32, now: Timestamp) -> Timestamp {
        now.plus_seconds(self.pause.saturating_mul(1 << attempt.saturating_sub(1).min(MAX_DOUBLINGS)))
    }

    /// The time at which an attempt that starts at `now` times out. `None` if the work queue has no timeout.
    pub(crate) fn deadline(&self, now: Timestamp) -> Option<Timestamp> {
        (self.timeout != NEVER).then(|| now.plus_seconds(self.timeout))
    }

    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { filter, key, window, one_in_doubt, attempts, pause, timeout, dead_letters } = self;
        let mixer = mixer.bytes(filter.as_bytes()).bytes(dead_letters.as_ref().map_or(&[], Topic::as_bytes));
        // The flag is hashed only when it is set, so that older releases get the same digest.
        let mixer = if *one_in_doubt { mixer.flag(true) } else { mixer };
        [key.number().into(), (*window).into(), *attempts, *pause, *timeout]
            .map(u64::from)
            .into_iter()
            .fold(mixer, DigestHasher::word)
    }
}
