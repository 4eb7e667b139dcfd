//! [`SignatureMap`]: a hash map whose keys are hashes already.

use core::hash::{BuildHasherDefault, Hasher};

use hashbrown::HashMap;
use quartet_broker::TopicSignature;

/// Clients cannot choose signatures that collide, since they do not know the cluster's seed.
pub(super) type SignatureMap<V> = HashMap<TopicSignature, V, BuildHasherDefault<SignatureHasher>>;

/// Passes on the one word that a signature writes.
#[derive(Default)]
pub(super) struct SignatureHasher(u64);

impl Hasher for SignatureHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = self.0.rotate_left(8) ^ word;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
