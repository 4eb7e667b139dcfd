//! [`LazyBox`]: a box that is allocated only while it is in use, for fields that are empty in most sessions.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, DerefMut};

/// A type with a constant empty value.
pub(crate) trait Empty: Clone + PartialEq + 'static {
    const EMPTY: &'static Self;
}

impl<T: Clone + PartialEq + 'static> Empty for Vec<T> {
    const EMPTY: &'static Self = &Self::new();
}

impl<T: Clone + PartialEq + 'static> Empty for BTreeSet<T> {
    const EMPTY: &'static Self = &Self::new();
}

impl<K: Clone + PartialEq + 'static, V: Clone + PartialEq + 'static> Empty for BTreeMap<K, V> {
    const EMPTY: &'static Self = &Self::new();
}

/// A box that is allocated at its first mutable use. Until then it reads as the empty value.
#[derive(Clone)]
pub(crate) struct LazyBox<T>(Option<Box<T>>);

impl<T: Empty> LazyBox<T> {
    pub(crate) const UNUSED: Self = Self(None);

    /// Frees the memory if the value is empty again.
    pub(crate) fn shrink(&mut self) {
        self.0.take_if(|value| **value == *T::EMPTY);
    }

    /// Returns the value for modification without allocating. `None` if the box is not allocated, and so is empty.
    pub(crate) fn if_used(&mut self) -> Option<&mut T> {
        self.0.as_deref_mut()
    }

    /// Returns the value, and frees the box.
    pub(crate) fn take(&mut self) -> T {
        self.0.take().map_or_else(|| T::EMPTY.clone(), |value| *value)
    }
}

impl<T> Default for LazyBox<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: Empty> From<T> for LazyBox<T> {
    fn from(value: T) -> Self {
        Self((value != *T::EMPTY).then(|| Box::new(value)))
    }
}

impl<T: Empty> Deref for LazyBox<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::EMPTY)
    }
}

impl<T: Empty> DerefMut for LazyBox<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(allocate)
    }
}

#[cold]
fn allocate<T: Empty>() -> Box<T> {
    Box::new(T::EMPTY.clone())
}

/// Compares only the values. Whether a box is allocated can differ between nodes with the same state, so it must not affect equality.
impl<T: Empty> PartialEq for LazyBox<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Empty + Eq> Eq for LazyBox<T> {}

impl<T: Empty + fmt::Debug> fmt::Debug for LazyBox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrink_frees_only_an_empty_box_and_equality_ignores_allocation() {
        let mut list = LazyBox::<Vec<u8>>::default();
        assert!(list.is_empty() && list.if_used().is_none());
        list.push(7);
        list.shrink();
        assert_eq!(list.pop(), Some(7));
        assert!(list == LazyBox::default() && list.if_used().is_some());
        list.shrink();
        assert!(list.if_used().is_none());
    }
}
