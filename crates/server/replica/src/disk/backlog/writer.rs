//! Writes messages into new files. A file gets its name when it is complete and synced.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::{io, mem};

use super::block::{self, BLOCK_BYTES};
use super::file::{BlockPlace, FileName, MessageFile, VERSION, index_bytes};
use super::{MessageFiles, failed, make_directory, sync};
use crate::Error;

/// The target size of a message file: it ends with the block that reaches this size. Disk space is freed, and damage repaired, one file at
/// a time.
pub(crate) const FILE_BYTES: u64 = 16 << 20;

/// The extension of a file that is being written.
pub(super) const PART: &str = "part";

/// Writes messages, in ascending order of number, into new files. Files that were not [taken](Self::take) are deleted on drop.
pub(crate) struct FilesWriter {
    files: Arc<MessageFiles>,
    file_bytes: u64,
    part: Option<PartialFile>,
    block: Vec<u8>,
    /// The number of the first message in the block being filled.
    first: u64,
    last: Option<u64>,
    complete: Vec<Arc<MessageFile>>,
}

struct PartialFile {
    file: File,
    path: PathBuf,
    generation: u64,
    blocks: Vec<BlockPlace>,
    bytes: u64,
}

impl FilesWriter {
    /// A writer for the directory of `files`. It begins another file after `file_bytes`.
    pub(crate) fn new(files: &Arc<MessageFiles>, file_bytes: u64) -> Self {
        let (part, block, first, last, complete) = Default::default();
        Self { files: Arc::clone(files), file_bytes, part, block, first, last, complete }
    }

    /// The number of the last message pushed; `None` before the first.
    pub(crate) fn last(&self) -> Option<u64> {
        self.last
    }

    /// Adds an encoded message. After an error the writer must be dropped. Blocks.
    pub(crate) fn push(&mut self, number: u64, message: &[u8]) -> Result<(), Error> {
        if self.block.is_empty() {
            self.first = number;
        }
        let is_next = self.last.replace(number).is_none_or(|last| last < number);
        if !is_next || block::put(&mut self.block, number, message).is_none() {
            let why = format!("the message {number} is out of order or too long");
            return Err(Error::Checkpoint { path: self.files.dir().to_owned(), why, remedy: "report this" });
        }
        if self.block.len() >= BLOCK_BYTES {
            self.end_block()?;
            if self.part.as_ref().is_some_and(|part| part.bytes >= self.file_bytes) {
                self.end_file()?;
            }
        }
        Ok(())
    }

    fn end_block(&mut self) -> Result<(), Error> {
        if self.block.is_empty() {
            return Ok(());
        }
        let part = match &mut self.part {
            Some(part) => part,
            none @ None => none.insert(PartialFile::create(&self.files)?),
        };
        let (length, checksum) = (self.block.len() as u32, crc32fast::hash(&self.block));
        part.blocks.push(BlockPlace { first: self.first, offset: part.bytes, length, checksum });
        part.write(&self.block).map_err(|error| failed(&part.path, "writing it", &error))?;
        self.block.clear();
        // Shrink the buffer, so that one large message does not keep it large for all later blocks.
        self.block.shrink_to(2 * BLOCK_BYTES);
        Ok(())
    }

    /// Completes the current file: all messages so far are durable. Blocks.
    pub(crate) fn end_file(&mut self) -> Result<(), Error> {
        self.end_block()?;
        let (Some(mut part), Some(last)) = (self.part.take(), self.last) else { return Ok(()) };
        let name = FileName { first: part.blocks[0].first, last, generation: part.generation };
        let written = part.write(&index_bytes(&part.blocks, last)).and_then(|()| part.file.sync_all());
        let file = MessageFile::new(self.files.dir(), name, part.bytes);
        let named = written.and_then(|()| fs::rename(&part.path, &file.path));
        named.map_err(|error| failed(&part.path, "completing it", &error))?;
        self.complete.push(Arc::new(file));
        sync(self.files.dir())
    }

    /// Takes the files completed so far. The caller must add them to `MessageFiles`.
    pub(crate) fn take(&mut self) -> Vec<Arc<MessageFile>> {
        mem::take(&mut self.complete)
    }

    /// Completes the last file, and returns all that were not taken. Blocks.
    pub(crate) fn finish(mut self) -> Result<Vec<Arc<MessageFile>>, Error> {
        self.end_file()?;
        Ok(self.take())
    }
}

impl Drop for FilesWriter {
    fn drop(&mut self) {
        self.complete.iter().for_each(|file| file.retire());
    }
}

impl PartialFile {
    fn create(files: &MessageFiles) -> Result<Self, Error> {
        make_directory(files.dir())?;
        let generation = files.next_generation();
        let path = files.dir().join(format!("{generation:x}.{PART}"));
        let file = File::create(&path).map_err(|error| failed(&path, "creating it", &error))?;
        let mut part = Self { file, path, generation, blocks: Vec::new(), bytes: 0 };
        part.write(&[VERSION]).map_err(|error| failed(&part.path, "writing it", &error))?;
        Ok(part)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes)
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // Ignore the error: a completed file was renamed, so there is nothing to remove.
        fs::remove_file(&self.path).ok();
    }
}
