//! [`KeyBatch`]: the row in which idempotency keys are stored.
//!
//! Rows are ordered by time, so the database appends them and seldom rewrites one. With one row per key, ordered by hash, the keys would
//! cost more processor time than their messages.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::num::NonZeroU64;

use crate::stores::publish_keys::UsedKey;
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// Identifies a [`KeyBatch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyBatchId {
    /// When the keys were used.
    pub at: Timestamp,
    /// The hash of the publisher's user name and client id.
    pub holder: NonZeroU64,
}

/// The idempotency keys that one client has used in one millisecond. They are stored in one row and expire together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyBatch {
    /// The client and the millisecond.
    pub id: KeyBatchId,
    /// The hash of the client's user, if it has one.
    pub user: Option<NonZeroU64>,
    /// Each key with the hash of its message.
    pub keys: Vec<(PublishKey, u64)>,
}

/// The batches that changed since the last checkpoint. `None` deletes the batch's row.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchChanges(pub(crate) BTreeMap<KeyBatchId, Option<KeyBatch>>);

impl BatchChanges {
    pub(super) fn add(&mut self, key: PublishKey, used: UsedKey, holder: NonZeroU64) {
        let id = KeyBatchId { at: used.at, holder };
        let empty = || KeyBatch { id, user: used.user, keys: Vec::with_capacity(1) };
        self.0.entry(id).or_default().get_or_insert_with(empty).keys.push((key, used.content));
    }

    /// Takes the changes for a checkpoint. Keeps a copy of the current millisecond's batches, because the next log entry may add keys to
    /// them.
    pub(crate) fn take(&mut self, now: Timestamp) -> Self {
        let open = self.0.range(KeyBatchId { at: now, holder: NonZeroU64::MIN }..);
        let open = Self(open.map(|(id, batch)| (*id, batch.clone())).collect());
        mem::replace(self, open)
    }
}
