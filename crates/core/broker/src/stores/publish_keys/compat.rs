//! The idempotency keys of HTTP before cluster version 6. After the upgrade they are still recognised until they expire.

use alloc::collections::{BTreeMap, BTreeSet};
use core::num::NonZeroU64;

use crate::stores::publish_keys::{KeyChanges, MAX_KEY_LIFETIME, MIN_KEY_LIFETIME, UsedKey};
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// The maximum number of keys, for operators and for users separately. Each key costs about 100 bytes of memory on every node.
const MAX_KEYS: usize = 1_000_000;

const OF_OPERATORS: usize = 0;
const OF_USERS: usize = 1;

/// The idempotency keys that were used before cluster version 6.
#[derive(Clone, Debug, Default)]
pub(crate) struct EarlierKeys {
    by_key: BTreeMap<PublishKey, UsedKey>,
    /// Two indexes by age: the keys of operators, and the keys of users.
    by_age: [BTreeSet<(Timestamp, PublishKey)>; 2],
    count_by_user: BTreeMap<NonZeroU64, usize>,
    digest: u64,
    /// Changes since the last checkpoint.
    pub(crate) changed: KeyChanges,
}

impl EarlierKeys {
    pub(crate) fn get(&self, key: PublishKey) -> Option<UsedKey> {
        self.by_key.get(&key).copied()
    }

    /// Returns whether this user may add an idempotency key, and evicts an old key if necessary. A user's keys must not outnumber the
    /// table's free entries, so that no user fills the table.
    pub(crate) fn ensure_capacity(&mut self, user: NonZeroU64, now: Timestamp) -> bool {
        self.count_by_user.get(&user).unwrap_or(&0) + self.by_age[OF_USERS].len() < MAX_KEYS
            || self.forget_older(OF_USERS, MIN_KEY_LIFETIME, now)
    }

    /// Remembers a new key.
    pub(crate) fn insert(&mut self, key: PublishKey, used: UsedKey) {
        if used.user.is_none() && self.by_age[OF_OPERATORS].len() >= MAX_KEYS {
            self.forget_older(OF_OPERATORS, 0, used.at);
        }
        self.restore(key, used);
        self.changed.push((key, Some(used)));
    }

    /// Restores a key from its row.
    pub(crate) fn restore(&mut self, key: PublishKey, used: UsedKey) {
        self.digest ^= used.digest_part(key, None);
        self.by_key.insert(key, used);
        self.by_age[used.user.map_or(OF_OPERATORS, |_| OF_USERS)].insert((used.at, key));
        if let Some(user) = used.user {
            *self.count_by_user.entry(user).or_default() += 1;
        }
    }

    /// Removes expired idempotency keys. Each removal decrements `budget`, which limits the work of one log entry.
    pub(crate) fn expire(&mut self, now: Timestamp, budget: &mut u32) {
        while *budget > 0
            && [OF_OPERATORS, OF_USERS]
                .into_iter()
                .any(|owners| self.forget_older(owners, MAX_KEY_LIFETIME, now))
        {
            *budget -= 1;
        }
    }

    /// Removes the oldest idempotency key of either the operators or the users, as `owners` selects, if it is at least `seconds` old.
    /// Returns whether a key was removed.
    fn forget_older(&mut self, owners: usize, seconds: u32, now: Timestamp) -> bool {
        let oldest = self.by_age[owners].first().filter(|(at, _)| at.plus_seconds(seconds) <= now);
        let Some((key, used)) = oldest.and_then(|(_, key)| self.by_key.remove_entry(key)) else {
            return false;
        };
        self.by_age[owners].pop_first();
        self.digest ^= used.digest_part(key, None);
        self.changed.push((key, None));
        if let Some(user) = used.user
            && let Some(count @ 2..) = self.count_by_user.remove(&user)
        {
            self.count_by_user.insert(user, count - 1);
        }
        true
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (PublishKey, UsedKey)> {
        self.by_key.iter().map(|(key, used)| (*key, *used))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// The keys' part of the hash by which replicas compare their states. It is 0 without keys, to match older releases.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_limit_of_one_user_does_not_affect_other_users() {
        let (mut keys, busy, start) = (EarlierKeys::default(), NonZeroU64::MIN, Timestamp(0));
        let mut count = 0_u128;
        while keys.ensure_capacity(busy, start.plus_seconds(MIN_KEY_LIFETIME - 1)) {
            keys.restore(
                PublishKey(count.to_be_bytes()),
                UsedKey { content: 0, at: start, user: Some(busy) },
            );
            count += 1;
        }
        assert_eq!(count, 500_000);
        assert!(keys.ensure_capacity(NonZeroU64::MAX, start) && keys.get(PublishKey([0; 16])).is_some());
        assert!(
            keys.ensure_capacity(busy, start.plus_seconds(MIN_KEY_LIFETIME))
                && keys.get(PublishKey([0; 16])).is_none()
        );
        assert_eq!(keys.count_by_user[&busy], 499_999);
    }
}
