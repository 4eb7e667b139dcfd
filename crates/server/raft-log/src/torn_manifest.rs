//! Opens a database whose last write to its MANIFEST was torn by a power cut.
//!
//! ext4 can make a file longer before its new page is written, so the last record ends in zeros. RocksDB refuses that, but it passes over
//! a record that is cut short. Such a record was never synced, so nothing that it replaces was deleted. If the zeros stand for synced
//! records instead, the log's chain and durable mark notice what is lost, and so do the checkpoint's digest and index.

use std::fs;
use std::path::Path;

use rocksdb::{Error, ErrorKind};

use crate::consistent_open::manifest;

/// The smallest unit that a disk writes.
const SECTOR: usize = 512;

/// Calls `open`. If that finds damage, and the MANIFEST ends in sectors of zeros, it cuts them off and calls it again.
///
/// # Errors
/// Those of `open`.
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
    fn a_torn_record_is_passed_over_and_other_damage_is_not() {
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
