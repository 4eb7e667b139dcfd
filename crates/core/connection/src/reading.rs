//! Tells the driver of a connection when to read from the socket, and when to pause.

use core::time::Duration;

/// Whether the driver should read the socket, and whether it should pass [`Bytes`](crate::Input::Bytes) to the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reading {
    /// Read from the socket, and pass the bytes to the connection.
    Open,
    /// The buffer may still hold complete packets, or waiting messages have their turn. Reserve proposal capacity, and pass the buffer in again before reading more.
    Buffered,
    /// CONNACK or the authentication mechanism is awaited, and nothing in the buffer is processed yet. Read up to [`MAX_PIPELINED`] bytes,
    /// only to detect that the client closes. If nothing follows its CONNECT, the connection is over. Otherwise the bytes are processed
    /// after CONNACK, and the close is an input once the buffer is empty.
    Ahead,
    /// Do not read: too many responses are pending, the client publishes too fast, or too much of it waits for room.
    Paused,
    /// Nothing will be read any more.
    Closed,
}

/// How long a client waits for CONNACK while the node cannot serve it. Most temporary problems (an election, a start, a rate limit) are
/// over by then, and no known client library gives up earlier (the shortest timeouts are 10 s).
pub const CONNECT_PATIENCE: Duration = Duration::from_secs(8);

/// The maximum number of bytes buffered from a client before CONNACK. It allows a first burst of packets, but bounds the memory that an
/// unknown client can use.
pub const MAX_PIPELINED: usize = 64 << 10;
