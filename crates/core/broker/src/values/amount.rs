//! [`Amount`]: a number of messages and their bytes, and how much of a limit they use.

/// A number of messages, and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Amount {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Amount {
    pub(crate) fn weight(self) -> u64 {
        weight(self.messages, self.bytes)
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self { messages: self.messages + other.messages, bytes: self.bytes + other.bytes }
    }

    /// Replaces a part of this sum.
    pub(crate) fn follow(&mut self, before: Self, after: Self) {
        self.messages = self.messages + after.messages - before.messages;
        self.bytes = self.bytes + after.bytes - before.bytes;
    }
}

/// The size of a queue as the budget counts it.
pub(crate) fn weight(messages: u64, bytes: u64) -> u64 {
    bytes + messages * ITEM_BYTES
}

/// Bytes that one item counts beside its message.
pub const ITEM_BYTES: u64 = 8;

/// The class of a weight, in eight steps for each doubling.
pub(crate) fn weight_class(weight: u64) -> u32 {
    let Some(doublings) = weight.checked_ilog2() else { return 0 };
    doublings * 8 + u32::try_from((weight >> doublings.saturating_sub(3)) & 7).unwrap_or(0)
}
