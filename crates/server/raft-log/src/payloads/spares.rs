//! Keeps purged files to be written again.
//!
//! Such a file has its blocks on disk and its pages in the cache. So a write costs half the processor time, and a sync has no metadata.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use super::PayloadFile;

/// The most files: those of two purges. They stay on disk until the log is quiet.
const SPARES: usize = 8;

/// Purged files. Each is deleted when it is dropped.
#[derive(Debug, Default)]
pub(super) struct Spares(Vec<Arc<PayloadFile>>);

impl Spares {
    pub(super) fn offer(&mut self, file: Arc<PayloadFile>) {
        if self.0.len() < SPARES {
            self.0.push(file);
        }
    }

    /// Moves a file that nobody reads to `path`, and opens it for writing from its start.
    pub(super) fn reuse_as(&mut self, path: &Path) -> Option<File> {
        std::iter::from_fn(|| self.0.pop()).find_map(|spare| {
            let mut spare = Arc::into_inner(spare)?;
            let file = File::options().write(true).open(&spare.path).ok()?;
            // A reader in another process has a lock, or finds after its lock that the name is gone.
            file.try_lock().ok()?;
            fs::rename(&spare.path, path).ok()?;
            *spare.is_purged.get_mut() = false;
            file.unlock().ok();
            Some(file)
        })
    }
}
