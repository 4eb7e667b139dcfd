//! Remembers recent wrong passwords, because a device with an outdated password retries it forever. Such a repeat does not count as a new
//! guess, costs no hash, and throttles no other client.
//!
//! Each entry is a keyed digest of the user name, the password, and the hash that it failed to match. The hash is included because the same
//! password may match another hash.

use std::collections::HashSet;

use parking_lot::Mutex;

use super::keyed_digest::{Digest, KeyedDigest};

/// Maximum number of remembered passwords, at 32 bytes each. A full set evicts an arbitrary entry.
const MOST: usize = 65_536;

#[derive(Default)]
pub(super) struct WrongPasswords {
    digest: KeyedDigest,
    digests: Mutex<HashSet<Digest>>,
}

impl WrongPasswords {
    /// Whether this password was wrong for this user and hash.
    pub(super) fn knows(&self, user: &str, hash: &str, password: &[u8]) -> bool {
        let digest = self.digest.of(&[user.as_bytes(), hash.as_bytes(), password]);
        self.digests.lock().contains(&digest)
    }

    pub(super) fn keep(&self, user: &str, hash: &str, password: &[u8]) {
        let digest = self.digest.of(&[user.as_bytes(), hash.as_bytes(), password]);
        let mut digests = self.digests.lock();
        if digests.len() >= MOST
            && let Some(any) = digests.iter().next().copied()
        {
            digests.remove(&any);
        }
        digests.insert(digest);
    }
}
