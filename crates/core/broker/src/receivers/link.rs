//! Links: sessions that a node serves itself, to carry their messages to a database, to Kafka or to another broker.
//!
//! A link's session has the client id `$link/NAME` and never expires. It differs from a client's session in these ways:
//!
//! - Operators create and end the session ([`ChangeLink`](crate::commands::link::ChangeLink)).
//! - Its owner is a *runner*: the task on one node that talks to the other system ([`TakeLink`](crate::commands::link::TakeLink)).
//! - Every message must be acknowledged, even if it was published at QoS 0.
//! - Each message has a time and a *position*, which numbers the session's messages from 1 in sending order. A resend changes neither.
//! - The ACL does not apply.
//!
//! A link's definition (its target and options) is opaque text to this crate.

pub(crate) mod epoch;
pub(crate) mod isolation;
pub(crate) mod notes;
pub(crate) mod restored;
pub(crate) mod spans;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use quartet_packet::Utf8String;

use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::receiver::ReceiverKind;
use crate::values::tenant::link_tenants::LinkTenants;
use crate::values::timestamp::LogIndex;

/// The maximum number of links in a cluster. Each link costs a connection to its target, metrics, and a window of messages in memory.
pub const MAX_LINKS: usize = 128;

/// The maximum number of Kafka partitions that one link reads, because each checkpoint writes all their offsets.
pub const MAX_PARTITIONS: usize = 4096;

/// The task that runs a link gets no more messages while this many bytes are unacknowledged, because it holds them in memory.
pub const LINK_WINDOW_BYTES: u64 = 16 << 20;
/// The enlarged send window, in messages, of a link (a bridge to another system) whose target has rejected a whole normal window. The link
/// then looks further ahead for one accepted message, which shows that the target works. This exceeds every normal window, and the byte
/// limit lets at least two messages through.
pub const SEARCH_WINDOW: u16 = 10_000;
/// The limit on unacknowledged bytes while a link looks past rejected messages for one that its target accepts (`SEARCH_WINDOW`). It fits a
/// hundred consecutive messages that are slightly too large for Kafka.
pub(crate) const SEARCH_WINDOW_BYTES: u64 = 128 << 20;

/// The extra state of a link: a session that the broker serves itself, as a bridge to a database, Kafka or another broker.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Link {
    /// The link's target and options, as text for the node that runs the link. It contains no secrets.
    pub definition: Arc<str>,
    /// Whether the link is paused. No node runs a paused link, and its messages stay queued.
    pub paused: bool,
    /// The log entry that added the link. A link that is removed and added again under the same name numbers its messages from 1 again.
    pub added_at: LogIndex,
    /// The log entry in which an operator last changed the link.
    pub changed_at: LogIndex,
    /// The progress that a node needs when it takes over the link from another node.
    pub marks: Arc<LinkMarks>,
    /// The tenants whose topics the link may read and write.
    pub tenants: LinkTenants,
}

/// The progress that a link needs after a failover, beyond its queue and send window: skipped messages, dead letters and Kafka offsets. It
/// is empty before cluster version 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LinkMarks {
    /// An operator has skipped the messages up to this position.
    pub skipped: u64,
    /// The positions of the in-flight messages that the link has already stored as dead letters or moved to side queues, so that a node
    /// that takes over knows of them. The link's send window bounds their number.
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
    /// Whether no progress is recorded.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn add_to_digest(&self, mut hasher: DigestHasher) -> DigestHasher {
        let Self { skipped, dead_letters, offsets } = self;
        hasher = hasher.word(*skipped).word(length(dead_letters.len()));
        for position in dead_letters {
            hasher = hasher.word(*position);
        }
        for (Partition { topic, number }, next) in offsets {
            hasher = hasher.bytes(topic.as_bytes()).word((*number).into()).word(*next);
        }
        hasher
    }
}

impl Link {
    /// The tenants that a receiver of this kind may reach. `None` for the kinds that only store messages, whose readers are checked.
    #[inline]
    pub(crate) fn tenants_as(&self, kind: ReceiverKind) -> Option<&LinkTenants> {
        (kind == ReceiverKind::Link).then_some(&self.tenants)
    }

    /// The link's hash in the digest. Sessions are hashed often, so `changed_at` is hashed instead of the long text of the definition.
    pub(crate) fn digest_part(&self) -> u64 {
        let Self { definition, paused, added_at, changed_at, marks, tenants } = self;
        let hasher = DigestHasher::new(DigestKind::Link).word(length(definition.len())).flag(*paused);
        let hasher = tenants.add_to_digest(hasher.word(added_at.0).word(changed_at.0));
        // The link's progress is hashed only if any is recorded, so that older releases get the same digest.
        if marks.is_empty() { hasher.finish() } else { marks.add_to_digest(hasher).finish() }
    }
}
