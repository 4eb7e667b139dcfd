//! Where the files of this package are.

use std::path::PathBuf;

/// The directory `tests/`.
#[must_use]
pub fn package() -> PathBuf {
    env!("CARGO_MANIFEST_DIR").into()
}
