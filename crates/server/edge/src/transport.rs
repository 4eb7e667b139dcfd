//! Carries the bytes of MQTT: plain or in WebSocket messages, over TCP or TLS.
//!
//! ```text
//!   Task ◄──► Plain     ◄──┐             ┌── TCP
//!   Task ◄──► WebSocket ◄──┴── Stream ◄──┴── TLS ◄── TCP
//! ```
//! The connection task is compiled once for each transport, so plain TCP does not pay for the others. The only waits are for readiness of
//! the socket, and a read returns at most as many bytes as requested. So the task can take a permit before it reads. This is why rustls is
//! driven by hand: an `AsyncRead` that decrypts ahead allows neither.

mod plain;
mod stream;
mod tls;
mod websocket;

use std::future::Future;
use std::io;

use bytes::BytesMut;
use quartet_connection::DisconnectReason;

use crate::write_buffer::{WriteBuffer, WriteOutcome};
pub use plain::Plain;
pub use stream::{Stream, shut_and_read_out};
pub use tls::{HandshakeError, TlsSocket};
pub use websocket::WebSocket;

/// The result of one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// No bytes have arrived.
    Nothing,
    /// The number of bytes read from the network; 0 if they were read earlier. The MQTT data in them, possibly none, is in the buffer.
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

    /// Like [`read`](Self::read), with the state that the system has now. The runtime may be a little late.
    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome;

    /// Bytes that were read but belong to an incomplete frame, and the bytes of that frame that are still missing.
    fn unfinished(&self) -> usize {
        0
    }

    /// Whether the runtime knows that the peer has closed.
    fn has_heard_close(&self) -> bool;

    /// A count that changes whenever the peer's TCP confirms bytes, if the system tells.
    fn delivered_bytes(&self) -> Option<u64>;

    /// Whether anything has to be written, of `outgoing` or of the transport itself.
    fn has_due(&self, outgoing: &WriteBuffer) -> bool;

    /// Writes until everything is written or the stream takes no more.
    ///
    /// # Errors
    /// The error of the stream.
    fn write(&mut self, outgoing: &mut WriteBuffer) -> io::Result<WriteOutcome>;

    /// The connection has ended. After `outgoing`, only the transport's own closing message is written.
    fn close(&mut self, disconnect_reason: Option<DisconnectReason>);

    /// After the last write: closes the sending side, then discards input until the peer has closed too. `said`: the last packet came from
    /// the server, and a reset would destroy it.
    fn linger(&mut self, said: bool) -> impl Future<Output = io::Result<()>> + Send;
}
