//! One byte-stream type for all transports: TCP, TLS, WebSocket and Unix socket.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Anything that carries bytes in both directions.
pub trait Layer: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin> Layer for T {}

/// An open byte stream to a broker.
#[derive(Debug)]
pub enum Stream {
    /// Plain TCP. Load generators use this socket directly.
    Tcp(TcpStream),
    /// TLS, a WebSocket or a Unix socket. It may keep written bytes until it is flushed.
    Layered(Box<dyn Layer>),
}

impl Stream {
    pub(crate) fn tcp(socket: TcpStream) -> Self {
        // Disable Nagle's algorithm, because MQTT handshakes are round trips of small packets. A failure is ignored: the socket still
        // works.
        let _delayed = socket.set_nodelay(true);
        Self::Tcp(socket)
    }

    /// Makes a plain TCP connection end with a reset when it is dropped.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        match self {
            Self::Tcp(socket) => socket.set_zero_linger(),
            Self::Layered(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    #[inline]
    fn layer(self: Pin<&mut Self>) -> Pin<&mut dyn Layer> {
        match self.get_mut() {
            Self::Tcp(socket) => Pin::new(socket),
            Self::Layered(layer) => Pin::new(layer.as_mut()),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.layer().poll_read(context, buffer) {
            // Treat a close without TLS's `close_notify` as a normal end, because many brokers omit it. MQTT packets carry their length, so
            // a truncated packet is never mistaken for a complete one.
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            other => other,
        }
    }
}

impl AsyncWrite for Stream {
    #[inline]
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.layer().poll_write(context, bytes)
    }

    #[inline]
    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.layer().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.layer().poll_shutdown(context)
    }
}
