//! Keeps the plain password from a server that has not proved who it is. The client library gives it to whoever asks, and has no option
//! against that. So the link opens the socket itself, and refuses to write the one message that has the password.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

const REFUSAL: &str = "the server asks for the plain password, and no checked certificate says who it is; add ?sslmode=verify-full to \
                       the URL, or let the server use scram-sha-256; ?sslmode=require or ?sslmode=disable sends it all the same";

/// A socket, a stream of TLS, or what makes such a stream.
pub(super) struct Guarded<T> {
    inner: T,
    /// The protocol's `PasswordMessage`, which the library writes in one piece.
    forbidden: Arc<[u8]>,
}

impl<T> Guarded<T> {
    pub(super) fn new(inner: T, password: &[u8]) -> Self {
        let length = u32::try_from(password.len() + 5).unwrap_or(u32::MAX);
        Self { inner, forbidden: [b"p", &length.to_be_bytes()[..], password, b"\0"].concat().into() }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Guarded<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(context, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Guarded<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if bytes.starts_with(&self.forbidden) {
            return Poll::Ready(Err(io::Error::new(ErrorKind::PermissionDenied, REFUSAL)));
        }
        Pin::new(&mut self.inner).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

impl<T: TlsStream + Unpin> TlsStream for Guarded<T> {
    fn channel_binding(&self) -> ChannelBinding {
        self.inner.channel_binding()
    }
}

impl<S, T: TlsConnect<S, Future: Send + 'static>> TlsConnect<S> for Guarded<T> {
    type Stream = Guarded<T::Stream>;
    type Error = T::Error;
    type Future = BoxFuture<'static, Result<Self::Stream, T::Error>>;

    fn connect(self, socket: S) -> Self::Future {
        let Self { inner, forbidden } = self;
        inner.connect(socket).map_ok(|inner| Guarded { inner, forbidden }).boxed()
    }
}
