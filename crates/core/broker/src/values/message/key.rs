//! [`PublishKey`]: the hash of an idempotency key.

use core::hash::Hasher as _;

use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::values::digest::length;

/// The hash of an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublishKey(pub [u8; 16]);

impl PublishKey {
    /// Hashes `parts` under this key. The result does not reveal the key. Other systems store such hashes, so they must never change.
    #[must_use]
    pub fn derive(self, parts: &[&[u8]]) -> Self {
        let mut hasher = SipHasher13::new_with_key(&self.0);
        for part in parts {
            hasher.write(&length(part.len()).to_le_bytes());
            hasher.write(part);
        }
        Self(hasher.finish128().as_u128().to_le_bytes())
    }
}
