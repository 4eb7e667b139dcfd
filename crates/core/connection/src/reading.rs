//! How to treat the socket and the read buffer between two inputs.

use core::time::Duration;

/// When to read, and when to pass [`Bytes`](crate::Input::Bytes) on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reading {
    /// Read, and pass the bytes on.
    Open,
    /// The buffer may hold complete packets: take a permit and pass it on again before reading more.
    Buffered,
    /// CONNACK or the authentication mechanism is awaited, and nothing in the buffer is processed yet. Read up to [`MAX_PIPELINED`] bytes,
    /// only to detect that the client closes. If nothing follows its CONNECT, the connection is over. Otherwise the bytes are processed
    /// after CONNACK, and the close is an input once the buffer is empty.
    Ahead,
    /// Do not read: too many answers are owed, or the client publishes too fast.
    Paused,
    /// Nothing will be read any more.
    Closed,
}

/// How long a client that has sent its CONNECT waits while it cannot be served. Most problems that pass (an election, a start, a rate
/// limit) are over by then, and no known client library gives up earlier (the shortest time-outs are 10 s).
pub const CONNECT_PATIENCE: Duration = Duration::from_secs(8);

/// Most bytes to buffer from a client without CONNACK: enough for a first burst of packets, but a bound on the memory that an unknown
/// client can use.
pub const MAX_PIPELINED: usize = 64 << 10;
