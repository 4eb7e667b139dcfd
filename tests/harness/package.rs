//! Locates the directory of the integration tests.

use std::path::PathBuf;

/// The directory `tests/`.
#[must_use]
pub fn package() -> PathBuf {
    env!("CARGO_MANIFEST_DIR").into()
}
