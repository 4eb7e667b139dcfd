//! How a link stood when its state became that of a new cluster. The old cluster may have gone on, and written the messages that wait here.

use crate::values::timestamp::Timestamp;

/// What a link needs to know those messages again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The upper half of the old cluster's id, under which the target has the link's old position.
    pub cluster: u64,
    /// The number of the first message that the old cluster did not have.
    pub first_message: u64,
    /// The highest position that the old cluster can have given to a message from before that.
    pub last_position: u64,
    /// How many messages had left the link's queue without a position.
    pub dropped_unsent: u64,
    /// The date of the state.
    pub date: Timestamp,
}
