//! Limits how many bytes of log commands a connection may propose for one `Input::Bytes`.
//!
//! The driver reserves proposal capacity (a *permit*) before it reads the socket (invariant 9), estimating the size from the number of
//! bytes. Packet processing stops before that estimate is far exceeded.

use quartet_packet::{Packet, Utf8String};

use crate::Connection;

/// The maximum [`cost`] in bytes that one `Input::Bytes` may propose, apart from its last packet. It keeps a busy client from delaying
/// others, and a read full of small packets with topic aliases from expanding to a thousand commands of 64 KiB.
pub(crate) const READ_BUDGET: usize = 64 << 10;

/// The bytes charged for each command on top of its packet's size. This exceeds the encoding overhead of any command in the log.
pub(crate) const COMMAND_COST: usize = 64;

impl Connection {
    /// Returns the proposal capacity in bytes to reserve for `buffered` bytes of input: the usual size of their commands in the log. Topic
    /// aliases can exceed it by up to [`maximum_overdraft`](Self::maximum_overdraft).
    #[must_use]
    pub fn permit_size(buffered: usize) -> usize {
        let usual = buffered.saturating_mul(2).min(READ_BUDGET).max(buffered);
        usual.saturating_add(COMMAND_COST)
    }

    /// Returns by how many bytes the commands from one read can exceed the reserved [`permit_size`](Self::permit_size).
    #[must_use]
    pub fn maximum_overdraft() -> usize {
        READ_BUDGET + Utf8String::MAX_LENGTH
    }
}

/// Estimates a packet's size in the log, in bytes: its own size, the command overhead, and the longest possible topic if it has only an
/// alias.
pub(crate) fn cost(bytes: usize, packet: &Packet) -> usize {
    let has_alias_only = matches!(packet, Packet::Publish(publish) if publish.topic.is_none());
    let alias = if has_alias_only { Utf8String::MAX_LENGTH } else { 0 };
    bytes.saturating_add(alias).saturating_add(COMMAND_COST)
}
