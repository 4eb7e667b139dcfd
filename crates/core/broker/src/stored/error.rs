//! Errors in a stored state. Nothing else in the core fails: commands answer with effects.

use quartet_packet::Topic;

use crate::values::connection_id::{Boot, NodeId};
use crate::values::receiver::{GroupId, SessionSlot};
use crate::values::timestamp::LogIndex;

/// Why stored parts are not a valid state. The node must not serve: the copy is damaged, or belongs to another log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Two sessions have the same slot, or one client id has two sessions that have not ended.
    #[error(
        "session slot {} comes twice or its client id has two sessions; \
         the stored state is damaged: rebuild this node from its peers",
        slot.0
    )]
    SessionTwice {
        /// The slot of the second session.
        slot: SessionSlot,
    },
    /// The rows do not begin with a header, or have a second one.
    #[error("the stored state has no header, or two; it is damaged: rebuild this node from its peers")]
    NoHeader,
    /// An item of a session's queue is out of order, or its session is missing.
    #[error(
        "place {position} of the queue of session slot {} does not follow the one before it; \
         the stored state is damaged: rebuild this node from its peers",
        slot.0
    )]
    QueuePosition {
        /// The session.
        slot: SessionSlot,
        /// The item's position in the queue.
        position: u64,
    },
    /// An item of a shared subscription's queue is out of order, or its group is missing.
    #[error(
        "place {position} of the queue of group {} does not follow the one before it; \
         the stored state is damaged: rebuild this node from its peers",
        id.0
    )]
    WaitingPosition {
        /// The group.
        id: GroupId,
        /// The item's position in the queue.
        position: u64,
    },
    /// Two groups have the same id, or one shared subscription has two active groups.
    #[error(
        "group {} comes twice or its filter has two groups; \
         the stored state is damaged: rebuild this node from its peers",
        id.0
    )]
    GroupTwice {
        /// The id of the second group.
        id: GroupId,
    },
    /// Two retained messages of one topic.
    #[error(
        "{topic} has two retained messages; the stored state is damaged: rebuild this node from its peers"
    )]
    RetainedTwice {
        /// The topic.
        topic: Topic,
    },
    /// A node is listed twice.
    #[error(
        "node {} is listed twice, again with boot {}; \
         the stored state is damaged: rebuild this node from its peers",
        node.0, boot.0
    )]
    NodeTwice {
        /// The node.
        node: NodeId,
        /// The boot number in the node's second entry.
        boot: Boot,
    },
    /// The state that was read is not the state that was written.
    #[error(
        "the state at index {} has digest {found:016x} where {expected:016x} was written with it; \
         the stored state is damaged: rebuild this node from its peers",
        index.0
    )]
    Digest {
        /// The log index at which the state was stored.
        index: LogIndex,
        /// The digest that was written with the state.
        expected: u64,
        /// The digest computed from the state.
        found: u64,
    },
}
