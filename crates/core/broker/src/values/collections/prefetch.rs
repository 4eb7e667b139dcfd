//! Prefetches memory into the CPU cache.
//!
//! The sessions of a large fleet do not fit in the cache, so a command spends most of its time on cache misses. Prefetching lets those
//! misses overlap. A prefetch is only a hint, so an invalid address does no harm.

/// The size of a CPU cache line in bytes.
const LINE: usize = 64;

/// Prefetches all cache lines of the value at `address`.
pub(crate) fn prefetch<T>(address: *const T) {
    let line = |offset| branches::prefetch_read_data::<u8, 0>(address.cast::<u8>().wrapping_add(offset));
    (0..size_of::<T>()).step_by(LINE).for_each(line);
    line(size_of::<T>().saturating_sub(1));
}
