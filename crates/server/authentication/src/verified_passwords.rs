//! Remembers verified passwords, so that a client that reconnects does not cost another expensive hash.
//!
//! The cache holds a salted digest of the password together with the stored hash, so changing the hash invalidates the entry. Such digests
//! are fast to brute-force, so they are kept only in memory. Nodes share their entries (`operators/admin/verified.rs`), so that a client
//! that fails over is accepted immediately.

use std::collections::BTreeMap;
use std::ops::Bound;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::keyed_digest::{Digest, KeyedDigest};
use quartet_metrics::CountGauge;

/// Maximum number of cached passwords, at about 100 bytes each. A full cache evicts an arbitrary entry.
const MOST: usize = 500_000;

/// Maximum number of entries waiting to be sent to the other nodes. Entries arise no faster than passwords are hashed, and are sent several
/// times a second.
const MOST_UNTOLD: usize = 65_536;

/// The cache key: a digest of a user name and one of that user's password hashes.
type Key = [u8; 16];
type Salt = [u8; 16];

/// A cache entry as sent between nodes: 16 bytes of key, 16 of salt and 32 of digest.
pub type Verified = [u8; 64];

/// A cache of right passwords, which saves hashing them again.
#[derive(Default)]
pub struct VerifiedPasswords {
    digests: Mutex<BTreeMap<Key, (Salt, Digest)>>,
    /// Entries verified on this node that have not been sent to the other nodes yet.
    untold: Mutex<Vec<Verified>>,
    /// Signals that there are entries which the other nodes do not have yet.
    pub has_untold: Notify,
    count: CountGauge,
}

impl VerifiedPasswords {
    pub(super) fn new(count: CountGauge) -> Self {
        Self { count, ..Self::default() }
    }

    /// Whether this password was verified for this hash.
    pub(super) fn knows(&self, user: &str, hash: &str, password: &[u8]) -> bool {
        let kept = self.digests.lock().get(&key(user, hash)).copied();
        kept.is_some_and(|(salt, kept)| {
            verify_slices_are_equal(&kept, &digest(salt, user, hash, password)).is_ok()
        })
    }

    pub(super) fn keep(&self, user: &str, hash: &str, password: &[u8]) {
        let salt = rand::random();
        let verified = join(&key(user, hash), &(salt, digest(salt, user, hash, password)));
        self.learn(&[verified]);
        let mut untold = self.untold.lock();
        if untold.len() < MOST_UNTOLD {
            untold.push(verified);
        }
        self.has_untold.notify_one();
    }

    /// Adds entries to the cache, such as those received from another node.
    pub fn learn(&self, all: &[Verified]) {
        let mut digests = self.digests.lock();
        for verified in all {
            let key = part(verified, 0);
            if digests.insert(key, (part(verified, 16), part(verified, 32))).is_none() && digests.len() > MOST
            {
                // Evict the next key in order. Keys are hashes, so this is effectively a random choice.
                let next = digests.range((Bound::Excluded(key), Bound::Unbounded)).chain(&*digests).next();
                if let Some(next) = next.map(|(key, _)| *key) {
                    digests.remove(&next);
                }
            }
        }
        self.count.set(digests.len() as u64);
    }

    /// Takes the entries that the other nodes do not have yet.
    pub fn take_untold(&self) -> Vec<Verified> {
        std::mem::take(&mut self.untold.lock())
    }

    /// Returns up to `most` cache entries, starting after `last`, or at the beginning if that is `None`.
    pub fn page(&self, last: Option<&Verified>, most: usize) -> Vec<Verified> {
        let from = last.map_or(Bound::Unbounded, |last| Bound::Excluded(part::<16>(last, 0)));
        self.digests
            .lock()
            .range((from, Bound::Unbounded))
            .take(most)
            .map(|(key, value)| join(key, value))
            .collect()
    }
}

fn key(user: &str, hash: &str) -> Key {
    part(&KeyedDigest::with_key(&[]).of(&[user.as_bytes(), hash.as_bytes()]), 0)
}

fn digest(salt: Salt, user: &str, hash: &str, password: &[u8]) -> Digest {
    KeyedDigest::with_key(&salt).of(&[user.as_bytes(), hash.as_bytes(), password])
}

fn join(key: &Key, (salt, digest): &(Salt, Digest)) -> Verified {
    part(&[&key[..], salt, digest].concat(), 0)
}

fn part<const N: usize>(bytes: &[u8], from: usize) -> [u8; N] {
    std::array::from_fn(|place| bytes[from + place])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_shared_between_nodes_is_valid_only_for_its_user_and_hash() {
        let (here, there, later) =
            (VerifiedPasswords::default(), VerifiedPasswords::default(), VerifiedPasswords::default());
        here.keep("ann", "hash", b"secret");
        here.keep("bob", "hash", b"other");
        there.learn(&here.take_untold());
        assert!(here.take_untold().is_empty() && there.take_untold().is_empty());
        let first = there.page(None, 1);
        later.learn(&first);
        later.learn(&there.page(first.last(), 10));
        for node in [there, later] {
            assert!(node.knows("ann", "hash", b"secret") && node.knows("bob", "hash", b"other"));
            assert!(!node.knows("ann", "hash", b"other") && !node.knows("ann", "new hash", b"secret"));
        }
    }
}
