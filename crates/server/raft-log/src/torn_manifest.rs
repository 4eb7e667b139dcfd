//! Opens a database whose last write to its MANIFEST was torn by a power cut.
//!
//! ext4 can extend a file before the new page is written, so that the last record ends in zeros. RocksDB rejects that, but it ignores a
//! truncated record, so this module cuts the zeros off. Such a record was never synced, so nothing that it replaces was deleted. If the
//! zeros overwrote synced records instead, the loss is detected: in the log by `chain.rs` and `mark.rs`, and in a checkpoint by its digest
//! and index.

use std::fs;
use std::path::Path;

use rocksdb::{Error, ErrorKind};

use crate::consistent_open::manifest;

/// The smallest unit that a disk writes.
const SECTOR: usize = 512;

/// Calls `open`. If that reports corruption and the MANIFEST ends in sectors of zeros, cuts the zeros off and calls `open` again.
///
/// # Errors
/// Returns the error of the last call of `open`.
pub fn open_past_torn_manifest<T>(database: &Path, open: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    match open() {
        // RocksDB's C interface has no codes. If this text changes, the database is refused as damaged, and a test fails.
        Err(error)
            if error.kind() == ErrorKind::Corruption
                && error.as_ref().contains("checksum mismatch")
                && cut_zeros(database).is_some() =>
        {
            open()
        }
        opened => opened,
    }
}

fn cut_zeros(database: &Path) -> Option<()> {
    let path = database.join(manifest(database)?.0.trim_end());
    let bytes = fs::read(&path).ok()?;
    let written = (bytes.iter().rposition(|byte| *byte != 0)? + 1).next_multiple_of(SECTOR);
    let zeros = bytes.len().checked_sub(written).filter(|zeros| *zeros > 0)?;
    fs::File::options().write(true).open(&path).ok()?.set_len(written.try_into().ok()?).ok()?;
    tracing::warn!(
        "{} ended in {zeros} bytes of zeros, as after a power cut: they are cut off",
        path.display()
    );
    Some(())
}

#[cfg(test)]
mod tests {
    use rocksdb::DB;

    use super::*;

    #[test]
    fn manifest_ending_in_zeros_opens_but_other_corruption_is_rejected() {
        for (rest, opens) in [(0, true), (7, false)] {
            let dir = tempfile::tempdir().unwrap();
            let open = || DB::open_default(dir.path());
            open().unwrap().put("key", "value").unwrap();
            let path = dir.path().join(manifest(dir.path()).unwrap().0.trim_end());
            let mut bytes = fs::read(&path).unwrap();
            // The header of a whole record of 1,024 bytes: checksum, length and type.
            bytes.extend([1, 2, 3, 4, 0, 4, 1]);
            let end = bytes.len() + 1024;
            bytes.resize(bytes.len().next_multiple_of(SECTOR), 1);
            bytes.resize(end, rest);
            fs::write(&path, bytes).unwrap();
            assert!(open().is_err());
            let value = open_past_torn_manifest(dir.path(), open)
                .ok()
                .and_then(|database| database.get("key").unwrap());
            assert_eq!(value, opens.then(|| b"value".to_vec()));
        }
    }
}
