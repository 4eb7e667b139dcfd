//! The snapshot stream: a checkpoint as bytes for a peer or a backup, read from one snapshot of the database.
//!
//! ```text
//!   version(1)
//!   length(4) crc32(4)  family(1) key-length(2) key value      a row; length and checksum cover the bytes after them
//!   …
//!   length(4) crc32(4)  0 rows(8)                              the end, with the number of rows
//! ```
//!
//! Rows are ordered by their family byte: 1 is the state, 2 its messages, 3 the blocks of backlog messages. Integers are big-endian. The
//! stream may be split into chunks at any byte.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::database::RowFamily;

const VERSION: u8 = 1;
const END: u8 = 0;
const BLOCKS: u8 = 3;

/// The size of a chunk in bytes: large enough to keep the disk busy, and small compared to the limit on gRPC messages.
pub(crate) const CHUNK: usize = 1 << 20;

/// Maximum length of a row from a peer. A session with all subscriptions that the settings allow is far smaller.
const MAXIMUM_ROW: usize = 512 << 20;

/// The kind of a row in a snapshot stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamFamily {
    /// A row of the database.
    Rows(RowFamily),
    /// A block of backlog messages, keyed by the number of its first message.
    Blocks,
}

impl From<RowFamily> for StreamFamily {
    fn from(family: RowFamily) -> Self {
        Self::Rows(family)
    }
}

impl StreamFamily {
    fn number(self) -> u8 {
        match self {
            Self::Rows(family) => family.number(),
            Self::Blocks => BLOCKS,
        }
    }

    fn of_number(number: u8) -> Option<Self> {
        RowFamily::of_number(number).map(Self::Rows).or((number == BLOCKS).then_some(Self::Blocks))
    }
}

/// Encodes rows as a stream.
pub(crate) struct SnapshotWriter {
    out: BytesMut,
    rows: u64,
}

impl SnapshotWriter {
    pub(crate) fn new() -> Self {
        let mut out = BytesMut::with_capacity(CHUNK + 4096);
        out.put_u8(VERSION);
        Self { out, rows: 0 }
    }

    /// Adds a row; `None` if it is too long.
    pub(crate) fn row(&mut self, family: impl Into<StreamFamily>, key: &[u8], value: &[u8]) -> Option<()> {
        let length = u16::try_from(key.len()).ok().filter(|_| value.len() <= MAXIMUM_ROW - 4096)?;
        self.rows += 1;
        put_body(&mut self.out, |out| {
            out.put_u8(family.into().number());
            out.put_u16(length);
            out.put_slice(key);
            out.put_slice(value);
        });
        Some(())
    }

    /// Takes the chunks that are full.
    pub(crate) fn full_chunks(&mut self) -> impl Iterator<Item = Bytes> {
        std::iter::from_fn(|| (self.out.len() >= CHUNK).then(|| self.out.split_to(CHUNK).freeze()))
    }

    /// Ends the stream, and returns its remaining chunks.
    pub(crate) fn finish(self) -> impl Iterator<Item = Bytes> {
        let Self { mut out, rows } = self;
        put_body(&mut out, |out| {
            out.put_u8(END);
            out.put_u64(rows);
        });
        std::iter::from_fn(move || (!out.is_empty()).then(|| out.split_to(out.len().min(CHUNK)).freeze()))
    }
}

fn put_body(out: &mut BytesMut, body: impl FnOnce(&mut BytesMut)) {
    let at = out.len();
    out.put_u64(0);
    body(out);
    let length = (out.len() - at - 8) as u32;
    let checksum = crc32fast::hash(&out[at + 8..]);
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    out[at + 4..at + 8].copy_from_slice(&checksum.to_be_bytes());
}

/// Decodes the rows of a stream.
#[derive(Default)]
pub(crate) struct SnapshotReader {
    bytes: BytesMut,
    /// The total number of bytes received so far.
    pushed: u64,
    begun: bool,
    rows: u64,
    ended: bool,
}

pub(crate) struct SnapshotRow {
    pub(crate) family: StreamFamily,
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
}

impl SnapshotReader {
    pub(crate) fn push(&mut self, chunk: &[u8]) {
        self.bytes.extend_from_slice(chunk);
        self.pushed += chunk.len() as u64;
    }

    /// The position of the next row in the stream, in bytes.
    pub(crate) fn place(&self) -> u64 {
        self.pushed - self.bytes.len() as u64
    }

    /// Decodes the next row. Returns `None` if more bytes are needed or the stream has ended, and a description if the bytes are invalid.
    pub(crate) fn next(&mut self) -> Result<Option<SnapshotRow>, String> {
        if !self.begun {
            match self.bytes.first() {
                None => return Ok(None),
                Some(&VERSION) => self.bytes.advance(1),
                Some(other) => {
                    return Err(format!("a stream of format version {other}: run a newer release"));
                }
            }
            self.begun = true;
        }
        if self.ended {
            return if self.bytes.is_empty() { Ok(None) } else { Err("bytes behind its end".to_owned()) };
        }
        let Some(front) = self.bytes.first_chunk::<8>() else { return Ok(None) };
        let [a, b, c, d, checksum @ ..] = *front;
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > MAXIMUM_ROW {
            return Err(format!("a row of {length} bytes"));
        }
        if self.bytes.len() < 8 + length {
            return Ok(None);
        }
        self.bytes.advance(8);
        let mut body = self.bytes.split_to(length).freeze();
        if crc32fast::hash(&body) != u32::from_be_bytes(checksum) {
            return Err(format!("checksum mismatch behind row {}", self.rows));
        }
        let short = || "a row ends early".to_owned();
        let family = body.try_get_u8().map_err(|_| short())?;
        if family == END {
            let rows = body.try_get_u64().map_err(|_| short())?;
            if rows != self.rows || !body.is_empty() {
                return Err(format!("it has {} rows where {rows} were sent", self.rows));
            }
            self.ended = true;
            return self.next();
        }
        let family =
            StreamFamily::of_number(family).ok_or_else(|| format!("a row of the unknown family {family}"))?;
        let length = usize::from(body.try_get_u16().map_err(|_| short())?);
        if length > body.len() {
            return Err(short());
        }
        self.rows += 1;
        let key = body.split_to(length);
        Ok(Some(SnapshotRow { family, key, value: body }))
    }

    /// Whether the whole stream was received.
    pub(crate) fn is_complete(&self) -> bool {
        self.ended && self.bytes.is_empty()
    }
}
