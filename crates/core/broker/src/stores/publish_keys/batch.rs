//! [`KeyBatch`]: the row in which idempotency keys are stored.
//!
//! Idempotency keys are stored in rows ordered by time, so the database appends rows and seldom rewrites one. With one row per key, ordered
//! by hash, storing the keys would cost more processor time than their messages.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::num::NonZeroU64;

use crate::stores::publish_keys::UsedKey;
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// The database key of a [`KeyBatch`], the row with the idempotency keys that one client used in one millisecond.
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
    /// Which client used these idempotency keys, and in which millisecond.
    pub id: KeyBatchId,
    /// The hash of the client's user, if it has one.
    pub user: Option<NonZeroU64>,
    /// Each key with the hash of its message.
    pub keys: Vec<(PublishKey, u64)>,
}

/// The rows of idempotency keys that changed since the last checkpoint. `None` deletes the row.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchChanges(pub(crate) BTreeMap<KeyBatchId, Option<KeyBatch>>);

impl BatchChanges {
    pub(super) fn add(&mut self, key: PublishKey, used: UsedKey, holder: NonZeroU64) {
        let id = KeyBatchId { at: used.at, holder };
        let empty = || KeyBatch { id, user: used.user, keys: Vec::with_capacity(1) };
        self.0.entry(id).or_default().get_or_insert_with(empty).keys.push((key, used.content));
    }

    /// Takes the changed rows for a checkpoint. Keeps a copy of the rows for the current millisecond, because the next log entry may add
    /// idempotency keys to them, and they must then be rewritten in full.
    pub(crate) fn take(&mut self, now: Timestamp) -> Self {
        let open = self.0.range(KeyBatchId { at: now, holder: NonZeroU64::MIN }..);
        let open = Self(open.map(|(id, batch)| (*id, batch.clone())).collect());
        mem::replace(self, open)
    }
}
