//! Remembers recent wrong passwords. A device with an old password repeats it for ever. That is no new guess, costs no hash, and lets no
//! other client wait.
//!
//! It stores a keyed digest of user name, password and the hash that the password did not match. For another hash it may be right.

use std::collections::HashSet;

use parking_lot::Mutex;

use super::keyed_digest::{Digest, KeyedDigest};

/// The most passwords, of 32 bytes each. Beyond it any other one is removed.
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
