//! Asks the processor for memory before it is needed.
//!
//! The sessions of a fleet do not fit the processor's cache, and a command spends most of its time waiting for them. Requests that are
//! made ahead wait side by side. They change nothing, so a wrong address does no harm.

/// Bytes of a line of the cache.
const LINE: usize = 64;

/// Requests the memory of one value at this address.
pub(crate) fn prefetch<T>(address: *const T) {
    let line = |offset| branches::prefetch_read_data::<u8, 0>(address.cast::<u8>().wrapping_add(offset));
    (0..size_of::<T>()).step_by(LINE).for_each(line);
    line(size_of::<T>().saturating_sub(1));
}
