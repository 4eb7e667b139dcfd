//! Limits the commands that one call with bytes may propose.
//!
//! The permit for them is taken before the socket is read (invariant 9), and its size is estimated from the number of bytes. Processing
//! stops when the estimate would be far exceeded.

use quartet_packet::{Packet, Utf8String};

use crate::Connection;

/// Most bytes, counted by [`cost`], that one call proposes, except for the last packet. So a busy client does not delay others, and a read
/// full of small packets with topic aliases does not become a thousand commands of 64 KiB.
pub(crate) const READ_BUDGET: usize = 64 << 10;

/// The cost of a command in addition to its packet's bytes: more than any command takes in the log.
pub(crate) const COMMAND_COST: usize = 64;

impl Connection {
    /// The size of the permit for a call with `buffered` bytes: what the commands in them usually take in the log. With topic aliases they
    /// may take more, up to [`maximum_overdraft`](Self::maximum_overdraft).
    #[must_use]
    pub fn permit_size(buffered: usize) -> usize {
        let usual = buffered.saturating_mul(2).min(READ_BUDGET).max(buffered);
        usual.saturating_add(COMMAND_COST)
    }

    /// Most bytes of commands that one call proposes beyond its [`permit_size`](Self::permit_size).
    #[must_use]
    pub fn maximum_overdraft() -> usize {
        READ_BUDGET + Utf8String::MAX_LENGTH
    }
}

/// The cost of a packet: its bytes, the topic behind an alias, and the overhead of its command.
pub(crate) fn cost(bytes: usize, packet: &Packet) -> usize {
    let has_alias_only = matches!(packet, Packet::Publish(publish) if publish.topic.is_none());
    let alias = if has_alias_only { Utf8String::MAX_LENGTH } else { 0 };
    bytes.saturating_add(alias).saturating_add(COMMAND_COST)
}
