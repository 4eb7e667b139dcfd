//! Reads messages by their numbers.

use bytes::Bytes;

use super::block::Block;
use super::{Damage, MessageFiles};

/// Reads messages from backlog files and caches the last block. A queue has ascending numbers, so each block is read once.
pub(crate) struct MessageReader<'a> {
    files: &'a MessageFiles,
    block: Option<Block>,
}

impl<'a> MessageReader<'a> {
    pub(crate) fn new(files: &'a MessageFiles) -> Self {
        Self { files, block: None }
    }

    /// Reads an encoded message; `None` if it was deleted as no longer needed. Any damage is recorded for repair. Blocks the thread.
    pub(crate) fn get(&mut self, number: u64) -> Result<Option<Bytes>, Damage> {
        if let Some(message) = self.block.as_ref().and_then(|block| block.get(number)) {
            return Ok(Some(message));
        }
        let files = self.files;
        // Read the damage list and the flag before searching the files, to avoid a race: a repair first adds the new file, and then clears
        // the damage.
        let (known, is_checked) = (files.damage.within(&(number..=number)), files.is_checked());
        if let Some(file) = files.within(&(number..=number)).first() {
            let block = files.opened(file).and_then(|open| open.block(file, open.block_of(number)));
            let block = self.block.insert(block.map_err(|damage| files.found(file, damage))?);
            if let Some(message) = block.get(number) {
                return Ok(Some(message));
            }
        }
        if !is_checked {
            let damage = files.missing(number, files.end().max(number));
            files.damage.note(&damage);
            return Err(damage);
        }
        known.map_or(Ok(None), Err)
    }
}
