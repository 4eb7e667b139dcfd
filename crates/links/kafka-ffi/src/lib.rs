//! The calls of librdkafka that the crate rdkafka lacks. It cannot ask for the id of a topic, does not say which partition has failed
//! or ended, and panics at a header whose name is no UTF-8.
//!
//! Each function copies what it returns, so no pointer leaves it.

mod poll;
mod topics;

use std::ffi::{CStr, c_char, c_int};
use std::time::Duration;

pub use poll::{Event, Fetched, Polled, poll};
pub use topics::{TopicDescription, describe_topics};

/// An object of the library, and the function that frees it.
struct Owned<T>(*mut T, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    /// # Safety
    /// `pointer` is null, or an object that nobody else frees and that `destroy` takes.
    unsafe fn new(pointer: *mut T, destroy: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        (!pointer.is_null()).then(|| Self(pointer, destroy))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: by the contract of `new`.
        unsafe { (self.1)(self.0) }
    }
}

/// # Safety
/// `pointer` is null, or has `count` items.
unsafe fn copied<T: Copy>(pointer: *const T, count: usize) -> Option<Vec<T>> {
    // SAFETY: by the contract.
    (!pointer.is_null()).then(|| unsafe { std::slice::from_raw_parts(pointer, count) }.to_vec())
}

/// # Safety
/// `pointer` is null, or a string that ends with NUL.
unsafe fn text(pointer: *const c_char) -> String {
    if pointer.is_null() {
        return String::new();
    }
    // SAFETY: by the contract.
    unsafe { CStr::from_ptr(pointer) }.to_string_lossy().into_owned()
}

fn milliseconds(time: Duration) -> c_int {
    time.as_millis().try_into().unwrap_or(c_int::MAX)
}
