//! Reads the files that a run is given.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Enough for the logins of a million users, and far more than a result.
const LARGEST: u64 = 128 << 20;

pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(LARGEST + 1);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::Error::other("it has more than the 128 MiB that such a file may have"));
    }
    Ok(bytes)
}
