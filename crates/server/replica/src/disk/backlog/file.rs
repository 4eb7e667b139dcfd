//! One file of messages: its name, its format, and how it is read.
//!
//! ```text
//!   name:  <first>-<last>.<generation>       the numbers of its first and last message, and of the file; hexadecimal
//!
//!   version(1)
//!   block …                                  (block.rs)
//!   first(8) length(4) crc32(4) …            the index: one line for each block
//!   last(8) blocks(4) crc32(4)               the checksum covers the index and these two numbers
//! ```
//!
//! Numbers are big-endian. A file that replaces others has a higher generation, which decides if a crash leaves both.

use std::fs::{self, File};
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, BufMut};

use super::Damage;
use super::block::Block;

pub(super) const VERSION: u8 = 1;

/// The size in bytes of one index record, and also of the file's trailer.
const LINE: u64 = 16;

/// The parsed name of a message file: its first and last message number, and its generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileName {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) generation: u64,
}

impl FileName {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (first, rest) = name.split_once('-')?;
        let (last, generation) = rest.split_once('.')?;
        let [first, last, generation] =
            [first, last, generation].map(|text| u64::from_str_radix(text, 16).ok());
        let parsed = Self { first: first?, last: last?, generation: generation? };
        (parsed.first <= parsed.last && parsed.last < u64::MAX && parsed.text() == name).then_some(parsed)
    }

    fn text(self) -> String {
        format!("{:016x}-{:016x}.{:x}", self.first, self.last, self.generation)
    }
}

/// A completely written message file. After `retire` is called, the file is deleted when its last user drops it.
#[derive(Debug)]
pub(crate) struct MessageFile {
    pub(crate) name: FileName,
    pub(crate) path: PathBuf,
    /// The size of the file, in bytes.
    pub(crate) bytes: u64,
    is_retired: AtomicBool,
}

impl MessageFile {
    pub(super) fn new(dir: &Path, name: FileName, bytes: u64) -> Self {
        Self { name, path: dir.join(name.text()), bytes, is_retired: AtomicBool::new(false) }
    }

    pub(crate) fn numbers(&self) -> RangeInclusive<u64> {
        self.name.first..=self.name.last
    }

    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::SeqCst)
    }

    /// Opens the file, and reads and checks its index.
    pub(super) fn open(&self) -> Result<OpenFile, Damage> {
        let file = File::open(&self.path).map_err(|error| self.damage(format!("opening it: {error}")))?;
        let blocks = self.index(&file).map_err(|why| self.damage(why))?;
        Ok(OpenFile { file, blocks })
    }

    fn index(&self, file: &File) -> Result<Vec<BlockPlace>, String> {
        let size = file.metadata().map_err(|error| format!("reading its size: {error}"))?.len();
        let short = || "it is shorter than its index".to_owned();
        let end = read(file, size.checked_sub(LINE).ok_or_else(short)?, LINE)?;
        let mut end = &end[..];
        let (last, count, checksum) = (end.get_u64(), u64::from(end.get_u32()), end.get_u32());
        let start = size.checked_sub((count + 1) * LINE).ok_or_else(short)?;
        let index = read(file, start, size - start - 4)?;
        if crc32fast::hash(&index) != checksum {
            return Err("its index has a wrong checksum".to_owned());
        }
        if read(file, 0, 1)? != [VERSION] {
            return Err("it has an unknown format version".to_owned());
        }
        let (mut lines, mut offset, mut blocks) = (&index[..], 1, Vec::new());
        for _ in 0..count {
            let place = BlockPlace {
                first: lines.get_u64(),
                length: lines.get_u32(),
                checksum: lines.get_u32(),
                offset,
            };
            offset += u64::from(place.length);
            blocks.push(place);
        }
        let first = blocks.first().map(|place| place.first);
        if offset != start || first != Some(self.name.first) || last != self.name.last {
            return Err("its index does not match its size or its name".to_owned());
        }
        Ok(blocks)
    }

    /// The file's blocks in order, from the one that would have the message `from`. Iteration continues past a damaged block.
    pub(crate) fn blocks(&self, from: u64) -> impl Iterator<Item = Result<Block, Damage>> {
        let (open, unopened) = match self.open() {
            Ok(open) => (Some(open), None),
            Err(damage) => (None, Some(Err(damage))),
        };
        let blocks = open.into_iter().flat_map(move |open| {
            (open.block_of(from)..open.blocks.len()).map(move |at| open.block(self, at))
        });
        unopened.into_iter().chain(blocks)
    }

    pub(crate) fn damage(&self, why: String) -> Damage {
        Damage { numbers: self.numbers(), path: self.path.clone(), why }
    }
}

impl Drop for MessageFile {
    fn drop(&mut self) {
        if self.is_retired() {
            // Ignore a failure to delete the file: the next start finds it again.
            fs::remove_file(&self.path).ok();
        }
    }
}

/// One record of a file's index: a block's first message number, position and checksum.
#[derive(Clone, Copy)]
pub(super) struct BlockPlace {
    pub(super) first: u64,
    pub(super) offset: u64,
    pub(super) length: u32,
    pub(super) checksum: u32,
}

/// Encodes the index and trailer that end a file. `last` is the number of the file's last message.
pub(super) fn index_bytes(blocks: &[BlockPlace], last: u64) -> Vec<u8> {
    let mut out = Vec::new();
    for place in blocks {
        out.put_u64(place.first);
        out.put_u32(place.length);
        out.put_u32(place.checksum);
    }
    out.put_u64(last);
    // The cast cannot overflow: four billion blocks would be 128 TiB.
    out.put_u32(blocks.len() as u32);
    let checksum = crc32fast::hash(&out);
    out.put_u32(checksum);
    out
}

/// An open message file, with its index of blocks in memory.
pub(super) struct OpenFile {
    file: File,
    blocks: Vec<BlockPlace>,
}

impl OpenFile {
    /// Returns the index of the block whose range covers message `number`.
    pub(super) fn block_of(&self, number: u64) -> usize {
        self.blocks.partition_point(|place| place.first <= number).saturating_sub(1)
    }

    /// Reads and checks a block.
    pub(super) fn block(&self, of: &MessageFile, at: usize) -> Result<Block, Damage> {
        let BlockPlace { offset, length, checksum, .. } = self.blocks[at];
        let bytes = read(&self.file, offset, length.into()).map_err(|why| of.damage(why))?;
        if crc32fast::hash(&bytes) != checksum {
            return Err(of.damage(format!("the block at byte {offset} has a wrong checksum")));
        }
        Block::parse(bytes.into()).map_err(|why| of.damage(format!("at byte {offset}: {why}")))
    }
}

fn read(file: &File, offset: u64, length: u64) -> Result<Vec<u8>, String> {
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, offset)
        .map_err(|error| format!("reading from byte {offset} on: {error}"))?;
    Ok(bytes)
}
