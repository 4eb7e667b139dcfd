//! [`Withdrawal`]: the waiting messages that an operator has chosen to delete.

use alloc::vec::Vec;
use core::ops::Range;

use crate::values::backlog::BacklogId;

/// The most messages in memory that one command withdraws, and the most that it names one by one. That takes about a millisecond.
pub const MAX_WITHDRAWN: u32 = 4096;

/// The messages that were at some positions of a queue when an operator looked. A queue reuses positions, so those alone would not do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Withdrawal {
    /// Their positions.
    pub positions: Range<u64>,
    /// Unless it is empty, only these of them, each with its size, ascending. The state does not know the size of a message on disk.
    pub only: Vec<(u64, u32)>,
    /// Messages in memory from this number on have come later.
    pub first_later_message: u64,
    /// The queue's part on disk, and its end at that time.
    pub backlog: Option<(BacklogId, u64)>,
}
