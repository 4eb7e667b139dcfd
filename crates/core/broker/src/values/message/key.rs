//! [`PublishKey`]: the hash of an idempotency key.

/// The hash of an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublishKey(pub [u8; 16]);
