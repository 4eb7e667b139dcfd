//! A WebSocket as a stream of bytes.
//!
//! If a message has more bytes than requested, the rest is kept for the next read; the size of messages is limited. The library answers
//! pings and the client's close frame at the next read or flush.

mod boundary;

use std::io::{self, ErrorKind, Read, Write};

use bytes::{Bytes, BytesMut};
use tungstenite::error::ProtocolError;
use tungstenite::protocol::frame::coding::CloseCode;
use tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, WebSocketContext};
use tungstenite::{Error, Message};

use boundary::Followed;

/// Size of one read. An idle connection keeps a buffer of this size.
const READ: usize = 4 << 10;

/// The maximum size in bytes of an outgoing message. It bounds the write buffer, and browsers deliver a message only when it is complete.
pub(crate) const WRITE: usize = 16 << 10;

/// The maximum number of frames handled in one read, so that a flood of empty frames does not delay other connections.
const FRAMES: usize = 64;

/// The maximum length in bytes of a close frame's reason (RFC 6455 section 5.5).
const REASON: usize = 123;

/// Why nothing more can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SocketEnd {
    /// The client's close frame came; the answer is not written yet.
    Closed,
    /// The client violated the protocol. Holds the close code to send, and a description of the violation.
    Broken(CloseCode, String),
    /// The stream ended or failed without a close frame.
    Gone,
}

/// A WebSocket on a non-blocking stream.
#[derive(Debug)]
pub struct Socket<S> {
    inner: WebSocketContext,
    stream: Followed<S>,
    /// Whether a large message has made `tungstenite`'s buffers grow. They never shrink by themselves.
    has_grown: bool,
    /// The unread rest of the last message.
    left: Bytes,
    /// Whether `tungstenite`'s buffer may hold more data to read.
    more: bool,
    /// Whether `tungstenite` may hold bytes that are not written to the stream yet.
    due: bool,
    end: Option<SocketEnd>,
}

impl<S: Read + Write> Socket<S> {
    /// A socket after the upgrade. Messages of more than `largest` bytes, in one frame or several, are refused.
    pub fn new(stream: S, largest: usize) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ)
            .write_buffer_size(0)
            // Leave space for one message, and for pongs queued after it.
            .max_write_buffer_size(2 * WRITE)
            .max_message_size(Some(largest))
            .max_frame_size(Some(largest));
        let inner = WebSocketContext::new(Role::Server, Some(config));
        Self {
            inner,
            stream: Followed::new(stream),
            has_grown: false,
            left: Bytes::new(),
            more: false,
            due: false,
            end: None,
        }
    }

    /// The underlying stream.
    pub fn stream(&self) -> &S {
        &self.stream.stream
    }

    /// The underlying stream, for mutation.
    pub fn stream_mut(&mut self) -> &mut S {
        &mut self.stream.stream
    }

    /// Why the connection's input has ended; `None` while it is open. `read` still returns the bytes received before the end.
    pub fn end(&self) -> Option<&SocketEnd> {
        self.end.as_ref()
    }

    /// Whether `read` may have data or the connection's end to report without new bytes from the stream.
    pub fn is_ready(&self) -> bool {
        self.end.is_some() || self.more || !self.left.is_empty()
    }

    /// Unread bytes of the last message.
    pub fn left(&self) -> usize {
        self.left.len()
    }

    /// Appends at most `most` available bytes of MQTT to `into`.
    pub fn read(&mut self, into: &mut BytesMut, most: usize) {
        let full = into.len().saturating_add(most);
        for _ in 0..FRAMES {
            let count = self.left.len().min(full - into.len());
            into.extend_from_slice(&self.left.split_to(count));
            if into.len() == full || self.end.is_some() {
                self.more = self.end.is_none();
                return;
            }
            match self.inner.read(&mut self.stream) {
                Ok(Message::Binary(bytes)) => {
                    self.has_grown |= bytes.len() > READ;
                    self.left = bytes;
                }
                Ok(Message::Text(_)) => {
                    let reason = "a text message; mqtt requires binary messages".to_owned();
                    self.end = Some(SocketEnd::Broken(CloseCode::Unsupported, reason));
                }
                // `tungstenite` has queued the pong, which still has to be flushed.
                Ok(Message::Ping(_)) => self.due = true,
                Ok(Message::Pong(_) | Message::Frame(_)) => {}
                Ok(Message::Close(_)) => {
                    self.due = true;
                    self.end = Some(SocketEnd::Closed);
                }
                Err(Error::Io(error)) if error.kind() == ErrorKind::WouldBlock => {
                    self.more = false;
                    return self.shrink();
                }
                Err(Error::Io(error)) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => self.end = Some(ended(&error)),
            }
        }
        self.more = true;
    }

    /// Frees `tungstenite`'s buffers by replacing them, if they have grown and are empty. Call it only once all data read so far has been
    /// handled.
    fn shrink(&mut self) {
        if self.has_grown && !self.due && self.stream.is_between_messages() && self.inner.can_write() {
            self.inner = WebSocketContext::new(Role::Server, Some(*self.inner.get_config()));
            (self.left, self.has_grown) = (Bytes::new(), false);
        }
    }

    /// Whether bytes are still to be written.
    pub fn has_due(&self) -> bool {
        self.due
    }

    /// Recommended maximum size of a message for [`write`](Self::write).
    pub const MESSAGE: usize = WRITE;

    /// Queues a binary message, normally of at most [`MESSAGE`](Self::MESSAGE) bytes. Call it only while `has_due` is false, and then call
    /// `flush`.
    ///
    /// # Errors
    /// The stream failed, or the WebSocket is closed.
    pub fn write(&mut self, message: Bytes) -> io::Result<()> {
        self.due = true;
        self.has_grown |= message.len() > READ;
        accepted(self.inner.write(&mut self.stream, Message::Binary(message))).map(drop)
    }

    /// Queues the close frame, to be sent after everything else. Call `flush` afterwards. A reason that is too long is truncated.
    ///
    /// # Errors
    /// Fails if writing to the underlying stream fails.
    pub fn close(&mut self, code: CloseCode, reason: &str) -> io::Result<()> {
        let reason = reason.get(..reason.floor_char_boundary(REASON)).unwrap_or_default();
        self.due = true;
        accepted(self.inner.close(&mut self.stream, Some(CloseFrame { code, reason: reason.into() })))
            .map(drop)
    }

    /// Writes the pending bytes. Returns `false` if some remain because the stream would block.
    ///
    /// # Errors
    /// Fails if writing to the underlying stream fails.
    pub fn flush(&mut self) -> io::Result<bool> {
        let all = accepted(self.inner.flush(&mut self.stream))?;
        self.due = !all;
        Ok(all)
    }
}

/// Interprets the result of a write: true if everything was written, false if the stream would block and `tungstenite` has buffered the
/// rest.
fn accepted(result: Result<(), Error>) -> io::Result<bool> {
    match result {
        Ok(()) => Ok(true),
        // Both sides have sent a close frame.
        Err(Error::ConnectionClosed | Error::AlreadyClosed) => Ok(true),
        Err(Error::Io(error)) if error.kind() == ErrorKind::WouldBlock => Ok(false),
        Err(Error::Io(error)) => Err(error),
        Err(error) => Err(io::Error::other(error)),
    }
}

fn ended(error: &Error) -> SocketEnd {
    let code = match error {
        Error::Io(_)
        | Error::ConnectionClosed
        | Error::AlreadyClosed
        | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => return SocketEnd::Gone,
        Error::Capacity(_) => CloseCode::Size,
        Error::Utf8(_) => CloseCode::Invalid,
        Error::Protocol(_) => CloseCode::Protocol,
        // Reading returns no other errors.
        _ => CloseCode::Error,
    };
    SocketEnd::Broken(code, error.to_string())
}

#[cfg(test)]
mod tests;
