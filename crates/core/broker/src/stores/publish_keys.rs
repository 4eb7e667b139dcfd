//! Idempotency keys: a message whose key was used before is acknowledged, and not published again.
//!
//! `keyed.rs` says what a key covers, `table.rs` how long it lasts, `slots.rs` how it is kept in memory, and `batch.rs` on disk.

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

/// Seconds that a key is remembered if there is room: programs repeat a request within minutes, job queues within hours.
pub(crate) const REMEMBERED: u32 = 24 * 60 * 60;

/// Seconds before which no key is forgotten. A new key is refused instead.
pub(crate) const PROMISED: u32 = 10 * 60;

/// What is remembered of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct UsedKey {
    /// The hash of the key's message.
    pub content: u64,
    /// When the message was published.
    pub at: Timestamp,
    /// The hash of the key's user, if it has one.
    pub user: Option<NonZeroU64>,
}

/// What keys have brought about since the cluster has had version 6.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyCounts {
    /// Messages that were acknowledged and not published.
    pub repeated: u64,
    /// Messages whose key was used for other content.
    pub conflicts: u64,
    /// Times that a new key found no room.
    pub refused: u64,
}

/// Keys from before cluster version 6 that were added or forgotten, in that order.
pub(crate) type KeyChanges = Vec<(PublishKey, Option<UsedKey>)>;

/// The remembered keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct PublishKeys {
    pub(crate) table: KeyTable,
    pub(crate) earlier: EarlierKeys,
    pub(crate) counts: KeyCounts,
}

impl UsedKey {
    /// A key from before cluster version 6 has no holder.
    pub(crate) fn element(self, key: PublishKey, holder: Option<NonZeroU64>) -> u64 {
        let mixer =
            DigestHasher::new(DigestKind::PublishKey).bytes(&key.0).word(self.content).word(self.at.0);
        self.user.into_iter().chain(holder).map(NonZeroU64::get).fold(mixer, DigestHasher::word).finish()
    }
}

impl PartialEq for PublishKeys {
    fn eq(&self, other: &Self) -> bool {
        self.table.iter().eq(other.table.iter())
            && self.earlier.iter().eq(other.earlier.iter())
            && self.counts == other.counts
    }
}

impl PublishKeys {
    /// Number of rows to write or to delete.
    pub(crate) fn changed(&self) -> usize {
        self.table.changed.0.len() + self.earlier.changed.len()
    }

    /// 0 without keys, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.table.digest() ^ self.earlier.digest() ^ self.digest_of_counts()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let earlier = self.earlier.iter().map(|(key, used)| used.element(key, None));
        let all = earlier.chain(self.table.iter().map(|(key, used, holder)| used.element(key, Some(holder))));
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
