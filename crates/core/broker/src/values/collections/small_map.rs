//! [`SmallMap`]: an ordered map that usually has one entry, such as the subscriptions of a device. A `BTreeMap` would waste memory here: it
//! allocates space for eleven entries at once, and keeps that space when it is emptied.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::borrow::Borrow;
use core::mem;
use core::ops::{Bound, RangeBounds};

/// An ordered map that is optimised for one entry. Its methods work like those of a `BTreeMap`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum SmallMap<K, V> {
    #[default]
    Empty,
    One(K, V),
    /// Two or more entries. Clones share the map until one of them changes it (copy-on-write).
    Many(Arc<BTreeMap<K, V>>),
}

impl<K: Ord + Clone, V: Clone> SmallMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One(..) => 1,
            Self::Many(all) => all.len(),
        }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match self {
            Self::Empty => None,
            Self::One(stored_key, value) => (stored_key.borrow() == key).then_some(value),
            Self::Many(all) => all.get(key),
        }
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self {
            Self::Many(all) => return Arc::make_mut(all).insert(key, value),
            Self::One(stored_key, old) if *stored_key == key => return Some(mem::replace(old, value)),
            Self::One(stored_key, old) => {
                *self = Self::Many(Arc::new([(stored_key.clone(), old.clone()), (key, value)].into()))
            }
            Self::Empty => *self = Self::One(key, value),
        }
        None
    }

    pub(crate) fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        self.get(key)?;
        match mem::replace(self, Self::Empty) {
            Self::Empty => None,
            Self::One(stored_key, value) => Some((stored_key, value)),
            Self::Many(mut shared) => {
                let all = Arc::make_mut(&mut shared);
                let removed = all.remove_entry(key);
                *self = (all.len() == 1)
                    .then(|| all.pop_first())
                    .flatten()
                    .map_or(Self::Many(shared), |(key, value)| Self::One(key, value));
                removed
            }
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.only().into_iter().chain(self.many().into_iter().flatten())
    }

    pub(crate) fn range<'a, Q: Ord + ?Sized>(
        &'a self,
        bounds: (Bound<&Q>, Bound<&Q>),
    ) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
    where
        K: Borrow<Q>,
    {
        let only = self.only().filter(|(key, _)| RangeBounds::<Q>::contains(&bounds, (*key).borrow()));
        only.into_iter().chain(self.many().map(|all| all.range::<Q, _>(bounds)).into_iter().flatten())
    }

    fn only(&self) -> Option<(&K, &V)> {
        if let Self::One(key, value) = self { Some((key, value)) } else { None }
    }

    fn many(&self) -> Option<&BTreeMap<K, V>> {
        if let Self::Many(all) = self { Some(all) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_map_matches_btree_map_for_all_short_operation_sequences() {
        for history in 0..6_u32.pow(6) {
            let (mut small, mut plain) = (SmallMap::Empty, BTreeMap::new());
            for step in 0..6 {
                let (choice, copies) = (history / 6_u32.pow(step) % 6, (small.clone(), plain.clone()));
                let key = choice % 3;
                match choice < 3 {
                    true => assert_eq!(small.insert(key, step), plain.insert(key, step)),
                    false => assert_eq!(small.remove_entry(&key), plain.remove_entry(&key)),
                }
                assert!(small.iter().eq(&plain) && copies.0.iter().eq(&copies.1));
                assert!(small.range((Bound::Excluded(&key), Bound::Unbounded)).eq(plain.range(key + 1..)));
                assert_eq!((small.len(), small.many().is_some()), (plain.len(), plain.len() > 1));
            }
        }
    }
}
