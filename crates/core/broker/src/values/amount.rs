//! [`Amount`]: a number of messages and their bytes, and how much of a limit they use.

/// The bytes that each queued message counts towards the disk limit in addition to its own size.
pub const ITEM_BYTES: u64 = 8;

/// A number of messages, and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Amount {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Amount {
    pub(crate) fn of_equal_messages(messages: u64, size: u32) -> Self {
        Self { messages, bytes: messages.saturating_mul(size.into()) }
    }

    pub(crate) fn weight(self) -> u64 {
        weight(self.messages, self.bytes)
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self { messages: self.messages + other.messages, bytes: self.bytes + other.bytes }
    }

    /// Updates this total after one of its parts has changed from `before` to `after`.
    pub(crate) fn replace_part(&mut self, before: Self, after: Self) {
        self.messages = self.messages + after.messages - before.messages;
        self.bytes = self.bytes + after.bytes - before.bytes;
    }
}

/// Returns how many bytes queued messages count towards the disk limit of all queues: their size plus a fixed overhead each.
pub(crate) fn weight(messages: u64, bytes: u64) -> u64 {
    bytes + messages * ITEM_BYTES
}

/// Maps a size in bytes to a logarithmic bucket, with eight buckets per doubling. Queues are ranked by bucket instead of by exact size, so
/// that the ranking need not be updated for every message.
pub(crate) fn weight_class(weight: u64) -> u32 {
    let Some(doublings) = weight.checked_ilog2() else { return 0 };
    doublings * 8 + u32::try_from((weight >> doublings.saturating_sub(3)) & 7).unwrap_or(0)
}
