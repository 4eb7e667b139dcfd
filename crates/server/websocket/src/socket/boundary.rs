//! Detects when the incoming stream is between two WebSocket messages. Only then can `tungstenite`'s buffers be replaced, and it does not
//! expose this itself.

use std::io::{self, Cursor, Read, Write};

use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::OpCode;

/// The longest header of a frame (RFC 6455 section 5.2).
const HEADER: usize = 14;

/// Wraps a stream, and tracks the frame boundaries in the bytes read from it.
#[derive(Debug)]
pub(super) struct Followed<S> {
    pub(super) stream: S,
    /// The bytes of the next frame header that have arrived so far.
    header: Vec<u8>,
    payload_left: u64,
    is_in_fragments: bool,
}

impl<S> Followed<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, header: Vec::new(), payload_left: 0, is_in_fragments: false }
    }

    pub(super) fn is_between_messages(&self) -> bool {
        self.header.is_empty() && self.payload_left == 0 && !self.is_in_fragments
    }

    fn follow(&mut self, mut bytes: &[u8]) {
        loop {
            let payload = self.payload_left.min(bytes.len() as u64);
            self.payload_left -= payload;
            bytes = &bytes[payload as usize..];
            let had = self.header.len();
            self.header.extend(bytes.iter().take(HEADER - had));
            let mut cursor = Cursor::new(&self.header);
            // Stop at an incomplete or invalid header. On an invalid one, `tungstenite` ends the connection.
            let Ok(Some((header, length))) = FrameHeader::parse(&mut cursor) else { return };
            bytes = &bytes[cursor.position() as usize - had..];
            if let OpCode::Data(_) = header.opcode {
                self.is_in_fragments = !header.is_final;
            }
            self.payload_left = length;
            self.header.clear();
        }
    }
}

impl<S: Read> Read for Followed<S> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.stream.read(into).inspect(|count| self.follow(&into[..*count]))
    }
}

impl<S: Write> Write for Followed<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
