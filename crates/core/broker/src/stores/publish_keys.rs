//! Idempotency keys: a message whose key was used before is acknowledged, and not published again.
//!
//! `gate/idempotency.rs` checks a message's key. `table.rs` decides how long a key is kept. `slots.rs` stores the keys in memory, and
//! `batch.rs` on disk.

pub(crate) mod batch;
mod compat;
mod slots;
pub(crate) mod table;

use alloc::vec::Vec;
use core::num::NonZeroU64;

use crate::stores::publish_keys::compat::EarlierKeys;
use crate::stores::publish_keys::table::KeyTable;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// How long an idempotency key is kept if memory allows, in seconds. Programs retry a request within minutes, and job queues within hours.
pub(crate) const MAX_KEY_LIFETIME: u32 = 24 * 60 * 60;

/// The minimum time for which an idempotency key is kept, in seconds. If the table is full of younger keys, a new key is rejected.
pub(crate) const MIN_KEY_LIFETIME: u32 = 10 * 60;

/// The record of an idempotency key that a message has used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct UsedKey {
    /// The hash of the message that was published with the key. It distinguishes a retry from a different message that reuses the key.
    pub content: u64,
    /// When the message was published.
    pub at: Timestamp,
    /// The hash of the publisher's user name. `None` if the publisher has no user.
    pub user: Option<NonZeroU64>,
}

/// Counters of the outcomes of idempotency checks, since cluster version 6.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyCounts {
    /// Duplicates: messages that were acknowledged but not published again.
    pub repeated: u64,
    /// Messages whose idempotency key had already been used for a different message.
    pub conflicts: u64,
    /// How often a new key was rejected because the table was full.
    pub refused: u64,
}

/// The changes that the next checkpoint must write for idempotency keys in the format before cluster version 6, oldest first. `None`
/// deletes the key.
pub(crate) type KeyChanges = Vec<(PublishKey, Option<UsedKey>)>;

/// All idempotency keys that the cluster remembers.
#[derive(Clone, Debug, Default)]
pub(crate) struct PublishKeys {
    pub(crate) table: KeyTable,
    pub(crate) earlier: EarlierKeys,
    pub(crate) counts: KeyCounts,
}

impl UsedKey {
    /// The idempotency key's contribution to the hash by which replicas compare their states. `holder` identifies the client that used the
    /// key, and is `None` for a key from before cluster version 6.
    pub(crate) fn digest_part(self, key: PublishKey, holder: Option<NonZeroU64>) -> u64 {
        let Self { content, at, user } = self;
        let mixer = DigestHasher::new(DigestKind::PublishKey).bytes(&key.0).word(content).word(at.0);
        user.into_iter().chain(holder).map(NonZeroU64::get).fold(mixer, DigestHasher::word).finish()
    }
}

impl PartialEq for PublishKeys {
    fn eq(&self, other: &Self) -> bool {
        let Self { table, earlier, counts } = self;
        table.iter().eq(other.table.iter())
            && earlier.iter().eq(other.earlier.iter())
            && *counts == other.counts
    }
}

impl PublishKeys {
    /// The number of rows that the next checkpoint must write or delete.
    pub(crate) fn changed(&self) -> usize {
        self.table.changed.0.len() + self.earlier.changed.len()
    }

    /// The keys' part of the hash by which replicas compare their states. It is 0 without keys and counts, to match older releases.
    pub(crate) fn digest(&self) -> u64 {
        let Self { table, earlier, counts: _ } = self;
        table.digest() ^ earlier.digest() ^ self.digest_of_counts()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let earlier = self.earlier.iter().map(|(key, used)| used.digest_part(key, None));
        let all =
            earlier.chain(self.table.iter().map(|(key, used, holder)| used.digest_part(key, Some(holder))));
        all.fold(self.digest_of_counts(), |digest, element| digest ^ element)
    }

    fn digest_of_counts(&self) -> u64 {
        let KeyCounts { repeated, conflicts, refused } = self.counts;
        match self.counts == KeyCounts::default() {
            true => 0,
            false => DigestHasher::new(DigestKind::PublishKey)
                .word(repeated)
                .word(conflicts)
                .word(refused)
                .finish(),
        }
    }
}
