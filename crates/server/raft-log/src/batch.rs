//! The payload of a log entry: one batch of commands, as opaque bytes.
//!
//! This crate neither builds nor decodes a batch. The proposing node encodes the commands once, and the same bytes reach every `apply`
//! through the log and the network. An empty batch is valid.

use std::fmt;

use bytes::Bytes;

/// The application data of one log entry. Cloning shares the bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Batch(pub Bytes);

impl Batch {
    /// Length of the encoded commands, in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the batch has no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<Bytes> for Batch {
    fn from(bytes: Bytes) -> Self {
        Self(bytes)
    }
}

// Payloads are messages of users and must not appear in logs, so both formats show only the size.
impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Batch({} bytes)", self.0.len())
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "batch of {} bytes", self.0.len())
    }
}
