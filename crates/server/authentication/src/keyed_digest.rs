//! Recognises passwords without storing them: HMAC-SHA256 with a random key.

use aws_lc_rs::hmac::{Context, HMAC_SHA256, Key};

/// The length of a digest, in bytes.
const LENGTH: usize = 32;

pub(super) type Digest = [u8; LENGTH];

/// Computes HMAC-SHA256 digests under one key, which is random by default.
pub(super) struct KeyedDigest(Key);

impl Default for KeyedDigest {
    fn default() -> Self {
        Self::with_key(&rand::random::<Digest>())
    }
}

impl KeyedDigest {
    pub(super) fn with_key(key: &[u8]) -> Self {
        Self(Key::new(HMAC_SHA256, key))
    }

    pub(super) fn of(&self, parts: &[&[u8]]) -> Digest {
        let mut context = Context::with_key(&self.0);
        for part in parts {
            // Prefix each part with its length, so that different lists of parts never produce the same HMAC input.
            context.update(&u64::try_from(part.len()).unwrap_or(u64::MAX).to_le_bytes());
            context.update(part);
        }
        let mut digest = [0; LENGTH];
        digest.copy_from_slice(context.sign().as_ref());
        digest
    }
}
