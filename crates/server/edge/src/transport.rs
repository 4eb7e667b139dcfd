//! Carries the bytes of MQTT: plain or in WebSocket messages, over TCP or TLS.
//!
//! ```text
//!   Task ◄──► Plain     ◄──┐             ┌── TCP
//!   Task ◄──► WebSocket ◄──┴── Stream ◄──┴── TLS ◄── TCP
//! ```
//! The connection task is compiled once for each transport, so plain TCP does not pay for the others. A transport waits only for socket
//! readiness, and a read returns at most as many bytes as requested. So the task can reserve space in the proposal window before it reads.
//! rustls is driven by hand for this reason: an `AsyncRead` that decrypts ahead gives neither guarantee.

mod client_socket;
mod plain;
mod stream;
mod tls;
mod websocket;

use std::future::Future;
use std::io;

use bytes::BytesMut;
use quartet_connection::DisconnectReason;

use crate::write_buffer::{WriteBuffer, WriteOutcome};
pub use client_socket::ClientSocket;
pub use plain::Plain;
pub use stream::{Stream, shut_and_read_out};
pub use tls::{HandshakeError, TlsSocket};
pub use websocket::WebSocket;

/// The result of one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// No bytes have arrived.
    Nothing,
    /// The read made progress, and any MQTT data was appended to the buffer. The value is the number of bytes read from the network, which
    /// is 0 if the data was already buffered.
    Bytes(usize),
    /// The peer has closed, or the stream failed.
    Closed,
}

/// The transport of one connection.
pub trait Transport: Send {
    /// Waits until a read may succeed or report the close.
    fn readable(&self) -> impl Future<Output = ()> + Send;

    /// Waits until a write may succeed.
    fn writable(&self) -> impl Future<Output = ()> + Send;

    /// Reads once, and appends at most `most` bytes of MQTT to `into`.
    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome;

    /// Like [`read`](Self::read), but asks the kernel directly, because the runtime's cached readiness may lag behind.
    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome;

    /// The number of bytes that the transport has read but not yet returned: an incomplete WebSocket message, and the unread part of the
    /// last complete one.
    fn unfinished(&self) -> usize {
        0
    }

    /// Whether the runtime knows that the peer has closed.
    fn has_heard_close(&self) -> bool;

    /// The number of bytes that the peer's TCP has acknowledged. `None` if the operating system does not report it.
    fn delivered_bytes(&self) -> Option<u64>;

    /// Lets TCP acknowledge what has arrived at once, and not with the next write.
    fn acknowledge_input(&self);

    /// Whether there is anything to write, either in `outgoing` or in the transport's own buffer.
    fn has_due(&self, outgoing: &WriteBuffer) -> bool;

    /// Writes until everything is written or the stream takes no more.
    ///
    /// # Errors
    /// Any I/O error of the underlying stream.
    fn write(&mut self, outgoing: &mut WriteBuffer) -> io::Result<WriteOutcome>;

    /// Tells the transport that the connection has ended. After the pending output, it writes only its own closing message.
    fn close(&mut self, disconnect_reason: Option<DisconnectReason>);

    /// Called after the last write: closes the sending side, then discards input until the peer has closed too. `said` is true if the
    /// server sent a final packet, which a TCP reset could make the client lose.
    fn linger(&mut self, said: bool) -> impl Future<Output = io::Result<()>> + Send;
}
