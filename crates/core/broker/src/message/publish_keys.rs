//! The idempotency keys of messages that were published without a session ([`PublishOnce`](crate::PublishOnce)).

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem;

use crate::Timestamp;
use crate::stored::digest::{DigestHasher, DigestKind};

/// Seconds that a key is remembered: programs repeat a request within minutes, job queues within hours.
const REMEMBERED: u32 = 24 * 60 * 60;
/// Most keys. Each costs about a hundred bytes of memory on every node. Beyond it the oldest is forgotten.
const MAXIMUM_KEYS: usize = 1_000_000;

/// The hash of an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublishKey(pub [u8; 16]);

/// What is remembered of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct UsedKey {
    /// The hash of its message.
    pub content: u64,
    /// When the message was published.
    pub at: Timestamp,
}

/// The remembered keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct PublishKeys {
    by_key: BTreeMap<PublishKey, UsedKey>,
    by_age: BTreeSet<(Timestamp, PublishKey)>,
    digest: u64,
    /// Changes since the last checkpoint.
    changed: BTreeMap<PublishKey, Option<UsedKey>>,
}

impl PublishKeys {
    pub(crate) fn get(&self, key: PublishKey) -> Option<UsedKey> {
        self.by_key.get(&key).copied()
    }

    /// Remembers a new key.
    pub(crate) fn insert(&mut self, key: PublishKey, used: UsedKey) {
        if self.by_key.len() >= MAXIMUM_KEYS {
            self.forget_oldest();
        }
        self.restore(key, used);
        self.changed.insert(key, Some(used));
    }

    /// Restores a key from its row.
    pub(crate) fn restore(&mut self, key: PublishKey, used: UsedKey) {
        self.digest ^= element((key, used));
        self.by_key.insert(key, used);
        self.by_age.insert((used.at, key));
    }

    /// Forgets keys that are too old, one unit of the budget each.
    pub(crate) fn expire(&mut self, now: Timestamp, budget: &mut u32) {
        while *budget > 0 && self.by_age.first().is_some_and(|(at, _)| at.plus_seconds(REMEMBERED) <= now) {
            *budget -= 1;
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        if let Some(entry) = self.by_age.pop_first().and_then(|(_, key)| self.by_key.remove_entry(&key)) {
            self.digest ^= element(entry);
            self.changed.insert(entry.0, None);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (PublishKey, UsedKey)> {
        self.by_key.iter().map(|(key, used)| (*key, *used))
    }

    /// Number of keys with unwritten changes.
    pub(crate) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// The unwritten changes, which count as written from now on.
    pub(crate) fn take_changed(&mut self) -> BTreeMap<PublishKey, Option<UsedKey>> {
        mem::take(&mut self.changed)
    }

    /// 0 without keys, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.iter().fold(0, |digest, entry| digest ^ element(entry))
    }
}

fn element((key, used): (PublishKey, UsedKey)) -> u64 {
    DigestHasher::new(DigestKind::PublishKey).bytes(&key.0).word(used.content).word(used.at.0).finish()
}
