//! An authenticated connection to the cluster port, in the form that tonic serves.

use std::io::{ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use quartet_host::net::TcpStream;
use quartet_replica::shared_key::NodeKey;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use super::caller::Connection;

/// An authenticated connection, with its caller's identity and its permit under the connection limit.
pub(super) struct GrpcSocket {
    pub(super) stream: GrpcStream,
    pub(super) connection: Connection,
    /// For a caller that has proved nothing: the key whose node admits that for now.
    pub(super) admitted_by: Option<Arc<NodeKey>>,
    pub(super) _place: OwnedSemaphorePermit,
}

/// The stream below HTTP/2.
pub(super) enum GrpcStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Connected for GrpcSocket {
    type ConnectInfo = Connection;

    fn connect_info(&self) -> Connection {
        self.connection.clone()
    }
}

/// Evaluates `$call` on the socket's pinned stream, whether that is plain TCP or TLS.
macro_rules! either {
    ($socket:expr, $stream:ident => $call:expr) => {
        match &mut $socket.get_mut().stream {
            GrpcStream::Plain($stream) => {
                let $stream = Pin::new($stream);
                $call
            }
            GrpcStream::Tls($stream) => {
                let $stream = Pin::new($stream.as_mut());
                $call
            }
        }
    };
}

impl AsyncRead for GrpcSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let before = buffer.filled().len();
        let polled = either!(self.as_mut(), stream => stream.poll_read(cx, buffer));
        let read = buffer.filled().len() - before;
        // An open connection must not outlast the upgrade that ends its right. An answer to the command for that upgrade still goes out.
        if read > 0 && self.admitted_by.as_ref().is_some_and(|key| !key.admits_unproved()) {
            buffer.set_filled(before);
            return Poll::Ready(Err(ErrorKind::PermissionDenied.into()));
        }
        self.connection.received.add(read);
        polled
    }
}

impl AsyncWrite for GrpcSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        either!(self, stream => stream.poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        either!(self, stream => stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        either!(self, stream => stream.poll_shutdown(cx))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        either!(self, stream => stream.poll_write_vectored(cx, parts))
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            GrpcStream::Plain(stream) => stream.is_write_vectored(),
            GrpcStream::Tls(stream) => stream.is_write_vectored(),
        }
    }
}
