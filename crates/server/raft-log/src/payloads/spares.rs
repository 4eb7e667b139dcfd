//! Keeps payload files whose entries are purged, so that they can be reused for new payloads.
//!
//! A reused file already has its blocks on disk and its pages in the cache. So a write costs half the processor time, and a sync writes no
//! metadata.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use super::PayloadFile;

/// The maximum number of spare files: as many as two purges release. They stay on disk until the write load is low.
const SPARES: usize = 8;

/// Purged payload files that await reuse. Each is deleted from disk when it is dropped.
#[derive(Debug, Default)]
pub(super) struct Spares(Vec<Arc<PayloadFile>>);

impl Spares {
    pub(super) fn offer(&mut self, file: Arc<PayloadFile>) {
        if self.0.len() < SPARES {
            self.0.push(file);
        }
    }

    /// Renames a spare file that nobody reads to `path`, and opens it for overwriting. `None` if no spare is usable.
    pub(super) fn reuse_as(&mut self, path: &Path) -> Option<File> {
        std::iter::from_fn(|| self.0.pop()).find_map(|spare| {
            let mut spare = Arc::into_inner(spare)?;
            let file = File::options().write(true).open(&spare.path).ok()?;
            // Rename under an exclusive lock. A reader in another process either holds a lock already, and the file is skipped, or finds
            // after locking that the old name is gone.
            file.try_lock().ok()?;
            fs::rename(&spare.path, path).ok()?;
            *spare.is_purged.get_mut() = false;
            file.unlock().ok();
            Some(file)
        })
    }
}
