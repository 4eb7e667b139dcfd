//! Links: sessions that a node serves itself, to carry their messages to a database, to Kafka or to another broker.
//!
//! A link's session has the client id `$link/NAME` and never expires. It differs from a client's in this:
//!
//! - Operators create and end it ([`ChangeLink`](crate::commands::link::ChangeLink)), and a node's *runner* owns it ([`TakeLink`](crate::commands::link::TakeLink)).
//! - Every message waits for an acknowledgement, also one that was published at QoS 0.
//! - Each message has a time and a *position*: its number among the session's first sends, from 1. Both stay when it is sent again.
//! - The ACL does not apply.
//!
//! The core does not read a link's definition.

pub(crate) mod notes;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use quartet_packet::Utf8String;

use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::timestamp::LogIndex;

/// Most links of a cluster. Each has a connection to its target, metrics, and a window of messages in memory.
pub const MAXIMUM_LINKS: usize = 128;

/// Most partitions of Kafka that one link reads. Each checkpoint writes all their offsets.
pub const MAXIMUM_PARTITIONS: usize = 4096;

/// No further message is sent to a runner that has this many bytes unacknowledged: it holds them in memory.
pub const LINK_WINDOW_BYTES: u64 = 16 << 20;
/// The window of a runner that has found no good message in its usual one. It is above all usual ones, and has room for
/// two messages of any size.
pub const SEARCH_WINDOW: u16 = 10_000;
/// The bytes of that window: a run of a hundred messages that are just too large for Kafka.
pub(crate) const SEARCH_WINDOW_BYTES: u64 = 128 << 20;

/// The part of a session that makes it a link.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Link {
    /// The target and its options, for runners. It has no secrets.
    pub definition: Arc<str>,
    /// Whether no node may run the link. Its messages wait.
    pub paused: bool,
    /// The entry that added the link. A link that is added again under the same name counts its positions anew.
    pub added_at: LogIndex,
    /// The entry of the last change by an operator.
    pub changed_at: LogIndex,
    /// What each runner has to know of the ones before it.
    pub marks: Arc<LinkMarks>,
}

/// The progress of a link beside its session. It is empty before cluster version 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LinkMarks {
    /// An operator has skipped the messages up to this position.
    pub skipped: u64,
    /// Positions in flight whose messages are kept as refused. The link's window bounds them.
    pub dead_letters: BTreeSet<u64>,
    /// The next offset of each partition that the link reads.
    pub offsets: BTreeMap<Partition, u64>,
}

/// A partition of Kafka.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition {
    /// The name of the partition's topic.
    pub topic: Utf8String,
    /// The partition's number in its topic.
    pub number: u32,
}

impl LinkMarks {
    /// Whether no mark is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn mix(&self, hasher: DigestHasher) -> DigestHasher {
        let hasher = hasher.word(self.skipped).word(length(self.dead_letters.len()));
        let hasher = self.dead_letters.iter().copied().fold(hasher, DigestHasher::word);
        self.offsets.iter().fold(hasher, |hasher, (partition, next)| {
            hasher.bytes(partition.topic.as_bytes()).word(partition.number.into()).word(*next)
        })
    }
}

impl Link {
    /// The link's hash in the digest. Sessions are hashed often, so `changed_at` stands for the text of the definition.
    pub(crate) fn element(&self) -> u64 {
        let hasher =
            DigestHasher::new(DigestKind::Link).word(length(self.definition.len())).flag(self.paused);
        let hasher = hasher.word(self.added_at.0).word(self.changed_at.0);
        // Left out while empty, so that older releases get the same digest.
        if self.marks.is_empty() { hasher } else { self.marks.mix(hasher) }.finish()
    }
}
