//! Safe wrappers for librdkafka calls that the `rdkafka` crate lacks. That crate cannot query a topic's id, does not say which partition
//! has failed or ended, knows no leader epochs, and panics on a header name that is not UTF-8.
//!
//! Each function returns owned copies, so no pointer into librdkafka's memory reaches the caller.

mod epoch;
mod poll;
mod topics;

use std::ffi::{CStr, c_char, c_int};
use std::time::Duration;

pub use epoch::set_leader_epoch;
pub use poll::{Event, Fetched, Polled, poll};
pub use topics::{TopicDescription, describe_topics};

/// Owns a pointer to a librdkafka object, and frees it on drop with the stored destructor.
struct Owned<T>(*mut T, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    /// # Safety
    /// `pointer` must be null, or point to an object that `destroy` can free and that nothing else frees.
    unsafe fn new(pointer: *mut T, destroy: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        (!pointer.is_null()).then(|| Self(pointer, destroy))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: the caller of `new` guaranteed that this destructor fits the pointer, and that nothing else frees it.
        unsafe { (self.1)(self.0) }
    }
}

/// # Safety
/// `pointer` must be null, or point to `count` valid items.
unsafe fn copied<T: Copy>(pointer: *const T, count: usize) -> Option<Vec<T>> {
    // SAFETY: the caller guarantees that a non-null `pointer` points to `count` valid items.
    (!pointer.is_null()).then(|| unsafe { std::slice::from_raw_parts(pointer, count) }.to_vec())
}

/// # Safety
/// `pointer` must be null, or point to a NUL-terminated string.
unsafe fn text(pointer: *const c_char) -> String {
    if pointer.is_null() {
        return String::new();
    }
    // SAFETY: `pointer` is not null here, so the caller guarantees that it points to a NUL-terminated string.
    unsafe { CStr::from_ptr(pointer) }.to_string_lossy().into_owned()
}

fn milliseconds(time: Duration) -> c_int {
    time.as_millis().try_into().unwrap_or(c_int::MAX)
}
