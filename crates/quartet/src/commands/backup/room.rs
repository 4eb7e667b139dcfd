//! Measures how many bytes of a backup do not fit on a full volume, so that no old backup is deleted in vain.

use std::io::{self, ErrorKind, Write};

pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// A writer that passes bytes on until the volume is full, and from then on only counts them.
pub(super) struct Measuring<W> {
    pub(super) to: W,
    /// The number of bytes that did not fit on the volume.
    pub(super) lacking: u64,
}

impl<W: Write> Write for Measuring<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.lacking == 0 {
            match self.to.write(bytes) {
                Err(error) if is_full(&error) => {}
                written => return written,
            }
        }
        self.lacking += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
