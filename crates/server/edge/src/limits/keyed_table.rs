//! Remembers a value for each of many keys that clients choose, in bounded memory.
//!
//! Only a keyed hash of each key is stored: a client id may be 64 KiB long, and clients cannot produce collisions.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// The maximum number of keys in a table. A full table removes its obsolete entries, and ignores new keys if there are none to remove.
pub const MOST: usize = 65_536;

/// The minimum time between two sweeps for obsolete entries, because each sweep scans the whole table.
const SWEEP: Duration = Duration::from_secs(1);

/// A bounded table whose keys are hashes.
#[derive(Debug)]
pub struct KeyedTable<V> {
    hasher: RandomState,
    table: Mutex<KeyedEntries<V>>,
}

/// The entries of a `KeyedTable`, accessed under its lock.
#[derive(Debug)]
pub struct KeyedEntries<V> {
    by_key: HashMap<u64, V>,
    swept: Option<Instant>,
}

impl<V> Default for KeyedTable<V> {
    fn default() -> Self {
        let table = KeyedEntries { by_key: HashMap::new(), swept: None };
        Self { hasher: RandomState::new(), table: Mutex::new(table) }
    }
}

impl<V> KeyedTable<V> {
    /// The hash under which a key is stored.
    pub fn key(&self, key: impl Hash) -> u64 {
        self.hasher.hash_one(key)
    }

    /// Locks the table. Callers hold the lock only for a short time.
    pub fn lock(&self) -> MutexGuard<'_, KeyedEntries<V>> {
        self.table.lock()
    }
}

impl<V> KeyedEntries<V> {
    /// The value under this hash.
    pub fn get(&self, key: u64) -> Option<&V> {
        self.by_key.get(&key)
    }

    /// Returns the value of `key`, inserting `fresh` if there is none. A full table first tries to remove the values for which `matters` is
    /// false. Returns `None` if it is still full.
    pub fn remember(
        &mut self,
        key: u64,
        fresh: V,
        now: Instant,
        matters: impl Fn(&V) -> bool,
    ) -> Option<&mut V> {
        if !self.by_key.contains_key(&key) && self.by_key.len() >= MOST {
            if self.swept.is_none_or(|at| now.saturating_duration_since(at) >= SWEEP) {
                self.swept = Some(now);
                self.by_key.retain(|_, value| matters(value));
            }
            if self.by_key.len() >= MOST {
                return None;
            }
        }
        Some(self.by_key.entry(key).or_insert(fresh))
    }

    /// Removes the value under this hash.
    pub fn forget(&mut self, key: u64) {
        self.by_key.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_table_removes_obsolete_entries_or_rejects_new_keys() {
        let keyed_table = KeyedTable::default();
        let mut table = keyed_table.lock();
        let mut now = Instant::now();
        let remembered = |table: &mut KeyedEntries<usize>, value: usize, now| {
            table.remember(keyed_table.key(value), value, now, |value| value % 2 == 1).is_some()
        };
        assert!((0..MOST).all(|value| remembered(&mut table, value, now)));
        assert!(remembered(&mut table, MOST, now), "those that matter no more are forgotten");
        assert_eq!(table.by_key.len(), MOST / 2 + 1);
        assert!((0..MOST / 2 - 1).all(|value| remembered(&mut table, MOST + 1 + 2 * value, now)));
        assert!(!remembered(&mut table, 4 * MOST, now), "it was swept just now");
        assert!(remembered(&mut table, MOST + 1, now), "a known one has its place");
        now += SWEEP;
        assert!(remembered(&mut table, 4 * MOST, now));
        assert_eq!(table.by_key.len(), MOST);
        let one = keyed_table.key(1_usize);
        assert_eq!(table.get(one), Some(&1));
        table.forget(one);
        assert_eq!(table.get(one), None);
    }
}
