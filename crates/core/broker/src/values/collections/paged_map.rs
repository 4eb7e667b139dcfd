//! [`PagedMap`]: an ordered map for mostly consecutive numbers, such as packet identifiers and message handles.
//!
//! ```text
//!   key / 64 ──B-tree──► page: one bit for each key that is present, and their values in order
//! ```
//!
//! Every message is added to several maps and soon removed again, which makes a plain B-tree split and merge nodes constantly. Here the
//! tree changes only once per 64 keys. Scattered keys cost a small page each, and no choice of keys makes an operation slow. The last page
//! is kept outside the tree, so most small maps need no tree at all.

use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, VecDeque};
use core::cmp::Ordering;
use core::mem;

use quartet_packet::PacketId;

use crate::values::collections::prefetch::prefetch;

/// The number of keys per page: one for each bit of the bitmap `MapPage::present`.
const PAGE_KEYS: u64 = 64;

/// A key of a [`PagedMap`].
pub trait NumberKey: Copy {
    /// The number that orders the key. Different keys have different numbers.
    fn key(self) -> u64;
}

impl NumberKey for u64 {
    fn key(self) -> u64 {
        self
    }
}

impl NumberKey for PacketId {
    fn key(self) -> u64 {
        self.get().into()
    }
}

/// An ordered map for mostly consecutive keys. Its methods work like those of a `BTreeMap`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PagedMap<K, V> {
    /// The page (a block of 64 keys) with the highest keys, and its number. It is kept outside the tree, so that small maps need no tree.
    /// In an empty map it is the empty page 0.
    last: (u64, MapPage<K, V>),
    /// All pages except `last`, by page number. Empty pages are removed.
    earlier: BTreeMap<u64, MapPage<K, V>>,
    len: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct MapPage<K, V> {
    present: u64,
    items: VecDeque<(K, V)>,
}

/// Returns the page number of `key`, and the mask of its bit in that page's bitmap.
fn locate(key: impl NumberKey) -> (u64, u64) {
    (key.key() / PAGE_KEYS, 1 << (key.key() % PAGE_KEYS))
}

impl<K, V> MapPage<K, V> {
    const EMPTY: Self = Self { present: 0, items: VecDeque::new() };

    /// Returns a key's index in `items`, which has no holes, by counting the lower keys in the page's bitmap. `bit` is the key's bit there.
    fn rank(&self, bit: u64) -> usize {
        usize::try_from((self.present & (bit - 1)).count_ones()).unwrap_or(usize::MAX)
    }

    fn find(&self, bit: u64) -> Option<usize> {
        (self.present & bit != 0).then(|| self.rank(bit))
    }

    fn remove(&mut self, bit: u64) -> Option<V> {
        let (_, value) = match self.find(bit)? {
            0 => self.items.pop_front(),
            at => self.items.remove(at),
        }?;
        self.present &= !bit;
        if self.items.len() * 8 < self.items.capacity() {
            // A few long-lived keys must not hold on to the memory of a full page.
            self.items.shrink_to_fit();
        }
        Some(value)
    }
}

impl<K, V> PagedMap<K, V> {
    pub(crate) const EMPTY: Self = Self { last: (0, MapPage::EMPTY), earlier: BTreeMap::new(), len: 0 };
}

impl<K, V> Default for PagedMap<K, V> {
    fn default() -> Self {
        Self::EMPTY
    }
}

#[expect(missing_docs, reason = "as in a BTreeMap")]
impl<K: NumberKey, V> PagedMap<K, V> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn page(&self, number: u64) -> Option<&MapPage<K, V>> {
        match number.cmp(&self.last.0) {
            Ordering::Less => self.earlier.get(&number),
            Ordering::Equal => Some(&self.last.1),
            Ordering::Greater => None,
        }
    }

    fn first_page(&self) -> &MapPage<K, V> {
        if self.len == self.last.1.items.len() {
            return &self.last.1;
        }
        self.earlier.first_key_value().map_or(&self.last.1, |(_, page)| page)
    }

    pub fn contains_key(&self, key: &K) -> bool {
        let (number, bit) = locate(*key);
        self.page(number).is_some_and(|page| page.present & bit != 0)
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        let (number, bit) = locate(*key);
        let page = self.page(number)?;
        page.items.get(page.find(bit)?).map(|(_, value)| value)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (number, bit) = locate(*key);
        let page = if number == self.last.0 { &mut self.last.1 } else { self.earlier.get_mut(&number)? };
        page.items.get_mut(page.find(bit)?).map(|(_, value)| value)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (number, bit) = locate(key);
        if self.is_empty() {
            self.last.0 = number;
        } else if number > self.last.0 {
            // After a full page, the next is likely to fill too. Growing in steps would copy its items four times.
            let full = self.last.1.items.len();
            let capacity = if self.last.1.present == u64::MAX { full } else { 0 };
            let next = MapPage { present: 0, items: VecDeque::with_capacity(capacity) };
            let (before, page) = mem::replace(&mut self.last, (number, next));
            self.earlier.insert(before, page);
        }
        let page = match number == self.last.0 {
            true => &mut self.last.1,
            false => self.earlier.entry(number).or_insert(MapPage::EMPTY),
        };
        if bit > page.present {
            page.items.push_back((key, value));
        } else if let Some(at) = page.find(bit) {
            return page.items.get_mut(at).map(|(_, old)| mem::replace(old, value));
        } else {
            page.items.insert(page.rank(bit), (key, value));
        }
        page.present |= bit;
        self.len += 1;
        None
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let (number, bit) = locate(*key);
        let value = if number == self.last.0 {
            let value = self.last.1.remove(bit)?;
            if self.last.1.present == 0 {
                self.last = self.earlier.pop_last().unwrap_or((0, MapPage::EMPTY));
            }
            value
        } else {
            let Entry::Occupied(mut page) = self.earlier.entry(number) else { return None };
            let value = page.get_mut().remove(bit)?;
            if page.get().present == 0 {
                page.remove();
            }
            value
        };
        self.len -= 1;
        Some(value)
    }

    #[must_use]
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.first_page().items.front().map(|(key, value)| (key, value))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.iter_from(0)
    }

    /// Iterates in order over the items whose key is `number` or higher.
    pub fn iter_from(&self, number: u64) -> impl Iterator<Item = (&K, &V)> {
        let (first, bit) = locate(number);
        let last = (self.last.0 >= first).then_some((&self.last.0, &self.last.1));
        let pages = self.earlier.range(first..).chain(last);
        let items = pages
            .flat_map(move |(at, page)| page.items.range(if *at == first { page.rank(bit) } else { 0 }..));
        items.map(|(key, value)| (key, value))
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        let pages = self.earlier.values_mut().chain([&mut self.last.1]);
        pages.flat_map(|page| &mut page.items).map(|(_, value)| value)
    }

    pub fn retain(&mut self, keep: impl Fn(&K, &V) -> bool) {
        let Self { last, earlier, .. } = mem::take(self);
        let items = earlier.into_values().chain([last.1]).flat_map(|page| page.items);
        *self = items.filter(|(key, value)| keep(key, value)).collect();
    }

    /// Prefetches the first item into the CPU cache.
    pub(crate) fn prefetch_first(&self) {
        self.first_page().items.front().inspect(|first| prefetch(*first));
    }

    /// Prefetches the memory that the next insert will probably write into the CPU cache.
    pub(crate) fn prefetch_next(&self) {
        self.last.1.items.back().inspect(|last| prefetch(core::ptr::from_ref(*last).wrapping_add(1)));
    }
}

impl<K: NumberKey, V> FromIterator<(K, V)> for PagedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(items: I) -> Self {
        let mut map = Self::default();
        for (key, value) in items {
            map.insert(key, value);
        }
        map
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn paged_map_matches_btree_map_for_random_operations(steps in prop::collection::vec((0..40_u8, 0..200_u64), 0..600)) {
            let (mut paged, mut tree) = (PagedMap::default(), BTreeMap::new());
            for (value, (step, key)) in steps.into_iter().enumerate() {
                // Wrap around, so that keys near `u64::MAX` are tested too.
                let key = key.wrapping_sub(10);
                match step {
                    0 => {
                        paged.retain(|other, _| *other > key);
                        tree.retain(|other, _| *other > key);
                    }
                    1..16 => assert_eq!(paged.remove(&key), tree.remove(&key)),
                    _ => assert_eq!(paged.insert(key, value), tree.insert(key, value)),
                }
                let near = key ^ 1;
                assert_eq!((paged.get(&near), paged.contains_key(&near)), (tree.get(&near), tree.contains_key(&near)));
                assert_eq!(paged.get_mut(&key), tree.get_mut(&key));
                assert_eq!((paged.len(), paged.first_key_value()), (tree.len(), tree.first_key_value()));
                assert!(paged.iter_from(key).eq(tree.range(key..)) && paged.values_mut().eq(tree.values_mut()));
            }
            assert_eq!(paged, tree.clone().into_iter().collect(), "equal contents are equal maps");
            for (key, value) in tree.into_iter().rev() {
                assert_eq!(paged.remove(&key), Some(value));
            }
            assert_eq!(paged, PagedMap::default());
        }
    }
}
