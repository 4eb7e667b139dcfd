//! General containers, tuned for a million sessions.

pub(crate) mod index;
pub(crate) mod lazy_box;
pub(crate) mod paged_map;
pub(crate) mod prefetch;
pub(crate) mod small_map;
