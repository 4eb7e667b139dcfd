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

    /// An encoded message; `None` if it was swept. Damage is noted, so that it is repaired. Blocks.
    pub(crate) fn get(&mut self, number: u64) -> Result<Option<Bytes>, Damage> {
        if let Some(message) = self.block.as_ref().and_then(|block| block.get(number)) {
            return Ok(Some(message));
        }
        let files = self.files;
        // Both before the search: a repaired file is listed first, and then its damage is forgotten.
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
