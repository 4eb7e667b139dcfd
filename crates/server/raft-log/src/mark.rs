//! The durable mark: the number of the last synced write, stored outside RocksDB.
//!
//! After a power cut the end of RocksDB's write-ahead log may be damaged. Writes that were never synced may be lost, since nobody was
//! told that they succeeded. So RocksDB's recovery stops at the first damaged record and keeps the records before it. But a damaged bit
//! in the *middle* looks the same, and would silently remove synced entries and votes after it. A node that forgets a vote may vote twice
//! in a term, and one that forgets entries may lose a committed message.
//!
//! The number of the last write tells a lost unsynced end from lost synced data. The number is stored in the log, and after the sync also
//! in a small separate file:
//!
//! ```text
//!   write n ──► sync ──► mark := n ──► callbacks          opening:  log ends at ≥ mark   only unsynced data lost, fine
//!                        (no sync)                                  log ends at < mark   synced data lost, refused
//! ```
//!
//! The mark itself is not synced, so it costs only a write to the page cache. It may be older than the log after a power cut, by the few
//! seconds of the kernel's write-back, but never newer. So damage to the writes of these seconds is not detected. After a killed process
//! it is exact.
//!
//! The mark's file has two slots in different sectors, written in turn, so that one is intact if the other is damaged.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::codec::{decode_number, encode_number};

/// The file offsets of the mark's two slots. They are in different sectors, because no disk has sectors above 4096 bytes.
const SLOT_AT: [u64; 2] = [0, 4096];
const SLOT_LEN: usize = 13;

#[derive(Debug)]
pub(crate) struct DurableMark {
    file: File,
}

impl DurableMark {
    /// Creates a mark for write 0. Durable when this returns.
    pub(crate) fn create(path: &Path) -> io::Result<()> {
        let file = File::create(path)?;
        for at in SLOT_AT {
            file.write_all_at(&encode_number(0), at)?;
        }
        file.sync_all()
    }

    /// Opens a mark and reads the highest write number in it; `None` if both slots are damaged.
    pub(crate) fn open(path: &Path) -> io::Result<(Self, Option<u64>)> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let highest = highest(&file)?;
        Ok((Self { file }, highest))
    }

    /// Reads the highest write number without opening the mark for writing.
    pub(crate) fn read(path: &Path) -> io::Result<Option<u64>> {
        highest(&File::open(path)?)
    }

    /// Records that write `number` is on disk. Call it only after the sync.
    pub(crate) fn advance(&self, number: u64) -> io::Result<()> {
        let slot = if number.is_multiple_of(2) { 0 } else { 1 };
        self.file.write_all_at(&encode_number(number), SLOT_AT[slot])
    }
}

fn highest(file: &File) -> io::Result<Option<u64>> {
    let mut highest = None;
    for at in SLOT_AT {
        let mut slot = [0; SLOT_LEN];
        match file.read_exact_at(&mut slot, at) {
            Ok(()) => highest = highest.max(decode_number("durable mark", &slot).ok()),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) => return Err(error),
        }
    }
    Ok(highest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_slot_leaves_the_other_one_readable() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mark");
        DurableMark::create(&path).unwrap();
        let (mark, highest) = DurableMark::open(&path).unwrap();
        assert_eq!(highest, Some(0));
        mark.advance(1).unwrap();
        mark.advance(2).unwrap();
        assert_eq!(DurableMark::open(&path).unwrap().1, Some(2));
        mark.file.write_all_at(b"torn", SLOT_AT[0]).unwrap();
        assert_eq!(DurableMark::open(&path).unwrap().1, Some(1));
        mark.file.write_all_at(b"torn", SLOT_AT[1]).unwrap();
        assert_eq!(DurableMark::open(&path).unwrap().1, None);
    }
}
