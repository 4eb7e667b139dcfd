//! Topic names, to which messages are published (MQTT 5.0 section 4.7).

use core::borrow::Borrow;
use core::fmt;

use bytes::Bytes;

use crate::utf8_string::{self, StringProblem, Utf8String};

/// The maximum number of levels in a topic name or filter, the same on every node. Each level costs a step and a node in the subscription
/// trie and in the store of retained messages; without a bound, one 64 KiB string of slashes would create 65 536 of them. Public brokers
/// allow between 7 and 200.
pub const MAX_LEVELS: usize = 128;

/// A topic name: not empty, no wildcard, no U+0000, at most [`MAX_LEVELS`] levels. It may have [disallowed code points](Self::disallowed).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Topic(Utf8String);

/// Why a string is not a topic name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TopicProblem {
    /// Not a valid MQTT string.
    #[error(transparent)]
    String(#[from] StringProblem),
    /// An empty string `[MQTT-4.7.3-1]`.
    #[error("empty topic name")]
    Empty,
    /// `+` or `#` in a name `[MQTT-3.3.2-2]`.
    #[error("wildcard in a topic name at byte {0}")]
    Wildcard(usize),
    /// More than [`MAX_LEVELS`] levels: a limit of this broker.
    #[error("{0} topic levels are over the limit of {MAX_LEVELS}")]
    TooManyLevels(usize),
}

impl Topic {
    /// Checks the bytes and takes them as a topic name without copying.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, TopicProblem> {
        // Fast path, because every node validates every topic: a short name of plain ASCII characters needs only one pass.
        let is_special = |byte: &u8| matches!(byte, 0 | b'+' | b'#' | 0x80..);
        if (1..MAX_LEVELS).contains(&bytes.len())
            && !bytes.iter().fold(false, |found, byte| found | is_special(byte))
        {
            return Ok(Self(Utf8String::from_checked(bytes)));
        }
        utf8_string::check_length_and_encoding(&bytes)?;
        if bytes.is_empty() {
            return Err(TopicProblem::Empty);
        }
        // Use `fold` instead of `any`: without an early exit, the compiler can vectorize the loop.
        if bytes.iter().fold(false, |found, byte| found | matches!(byte, 0 | b'+' | b'#')) {
            return Err(special_problem(&bytes));
        }
        // A short name cannot have too many levels.
        if bytes.len() >= MAX_LEVELS {
            let levels = 1 + bytes.iter().filter(|&&byte| byte == b'/').count();
            if levels > MAX_LEVELS {
                return Err(TopicProblem::TooManyLevels(levels));
            }
        }
        Ok(Self(Utf8String::from_checked(bytes)))
    }

    /// The levels, split at `/`; at least one, any of them may be empty.
    pub fn levels(&self) -> impl Iterator<Item = &str> {
        self.as_str().split('/')
    }

    /// Whether the topic begins with `$`. Filters that begin with a wildcard do not match it `[MQTT-4.7.2-1]`.
    pub fn is_dollar(&self) -> bool {
        self.as_bytes().first() == Some(&b'$')
    }

    /// Whether the broker keeps this topic for itself: see [`RESERVED_LEVELS`](crate::RESERVED_LEVELS).
    pub fn is_reserved(&self) -> bool {
        crate::is_reserved(self.as_bytes().iter().copied())
    }

    /// Returns the topic as `&str`. This is not free; see [`Utf8String::as_str`].
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// The bytes of the text.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns the first control character or non-character in the topic; see [`Utf8String::disallowed`].
    pub fn disallowed(&self) -> Option<char> {
        self.0.disallowed()
    }

    /// The name as a plain string.
    pub fn as_utf8(&self) -> &Utf8String {
        &self.0
    }

    /// A copy in a buffer of its own, for callers that keep the topic longer than the packet.
    pub fn detach(&self) -> Self {
        Self(self.0.detach())
    }
}

/// Returns the error for a topic that contains U+0000, `+` or `#`. U+0000 takes precedence over a wildcard.
#[cold]
fn special_problem(bytes: &[u8]) -> TopicProblem {
    let at = bytes.iter().position(|b| matches!(b, 0 | b'+' | b'#'));
    let at = at.unwrap_or_default();
    if bytes.contains(&0) { utf8_string::nul(bytes).into() } else { TopicProblem::Wildcard(at) }
}

impl TryFrom<&str> for Topic {
    type Error = TopicProblem;

    fn try_from(text: &str) -> Result<Self, TopicProblem> {
        Self::from_bytes(Bytes::copy_from_slice(text.as_bytes()))
    }
}

impl TryFrom<Utf8String> for Topic {
    type Error = TopicProblem;

    fn try_from(text: Utf8String) -> Result<Self, TopicProblem> {
        Self::from_bytes(text.bytes().clone())
    }
}

impl Borrow<[u8]> for Topic {
    fn borrow(&self) -> &[u8] {
        self.as_bytes()
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}
