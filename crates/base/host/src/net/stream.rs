//! Connected sockets.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice, Read};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::FutureExt;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{ToSocketAddrs, lookup_host};

use super::names::look_up;
use crate::simulator::{Socket, installed};

/// The delay before the next IP address of a host name is tried in parallel (Happy Eyeballs, RFC 8305, section 5).
const NEXT_ADDRESS: Duration = Duration::from_millis(250);

/// The silence after which a connection to a node is probed, so that no firewall forgets it.
const QUIET: Duration = Duration::from_secs(30);

/// A TCP connection.
#[derive(Debug)]
pub enum TcpStream {
    /// A socket of the operating system.
    Real(tokio::net::TcpStream),
    /// A socket of the simulator.
    Simulated(Box<dyn Socket>),
}

impl TcpStream {
    /// Opens a connection.
    pub async fn connect(address: impl ToSocketAddrs) -> io::Result<Self> {
        let Some(simulator) = installed() else {
            return tokio::net::TcpStream::connect(address).await.map(Self::Real);
        };
        let address = lookup_host(address).await?.next().ok_or(ErrorKind::NotFound)?;
        simulator.connect(address).await.map(Self::Simulated)
    }

    /// Opens a connection with `TCP_NODELAY` to the cluster port of a node. `address` is `host:port`.
    pub async fn connect_to_node(address: &str) -> io::Result<Self> {
        let socket = Self::connect_to_any(look_up(address).await?).await?;
        socket.set_nodelay(true)?;
        if let Self::Real(socket) = &socket {
            SockRef::from(socket).set_tcp_keepalive(&socket2::TcpKeepalive::new().with_time(QUIET))?;
        }
        Ok(socket)
    }

    /// Tries the addresses with staggered starts, and returns the first connection that succeeds. Some may never answer: a headless
    /// Kubernetes service also lists pods whose machines are gone.
    async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<Self> {
        let attempts = Vec::from_iter((0..).zip(addresses).map(|(nth, address)| {
            Box::pin(async move {
                if nth > 0 {
                    tokio::time::sleep(NEXT_ADDRESS * nth).await;
                }
                Self::connect(address).await
            })
        }));
        if attempts.is_empty() {
            return Err(io::Error::other("the name has no address"));
        }
        Ok(futures::future::select_ok(attempts).await?.0)
    }

    /// Gives a non-blocking socket to the current runtime.
    pub fn from_std(socket: std::net::TcpStream) -> io::Result<Self> {
        tokio::net::TcpStream::from_std(socket).map(Self::Real)
    }

    /// Sets `TCP_NODELAY`. A simulated socket always has it.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        match self {
            Self::Real(socket) => socket.set_nodelay(nodelay),
            Self::Simulated(_) => Ok(()),
        }
    }

    /// Waits until a read may succeed. Only one task may wait.
    #[inline]
    pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Real(socket) => socket.poll_read_ready(context),
            Self::Simulated(socket) => socket.poll_readable(context).map(Ok),
        }
    }

    /// Waits until a write may succeed. Only one task may wait.
    #[inline]
    pub fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Real(socket) => socket.poll_write_ready(context),
            Self::Simulated(socket) => socket.poll_writable(context).map(Ok),
        }
    }

    /// Waits for bytes, and leaves them for the next read.
    pub async fn peek(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Real(socket) => socket.peek(into).await,
            Self::Simulated(socket) => {
                poll_fn(|context| retry(|| socket.poll_readable(context), || socket.peek_now(into))).await
            }
        }
    }

    /// Reads, or fails with `WouldBlock`. It asks the kernel, because the runtime may learn of new bytes late.
    pub fn read_from_kernel(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Real(socket) => loop {
                match (&*SockRef::from(socket)).read(into) {
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    result => return result,
                }
            },
            Self::Simulated(socket) => {
                let mut into = ReadBuf::new(into);
                socket.read_now(&mut into).map(|()| into.filled().len())
            }
        }
    }

    /// Writes what the socket takes at once, or fails with `WouldBlock`.
    #[inline]
    pub fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match (self, slices) {
            // For one slice, `send` takes a shorter way through the kernel than `writev`.
            (Self::Real(socket), [slice]) => socket.try_write(slice),
            (Self::Real(socket), _) => socket.try_write_vectored(slices),
            (Self::Simulated(socket), _) => socket.write_now(slices),
        }
    }

    /// Whether the runtime knows that the peer has closed.
    pub fn is_read_closed(&self) -> bool {
        match self {
            Self::Real(socket) => match socket.ready(Interest::READABLE).now_or_never() {
                Some(Ok(ready)) => ready.is_read_closed(),
                Some(Err(_)) => true,
                None => false,
            },
            Self::Simulated(socket) => socket.has_heard_close(),
        }
    }
}

/// Makes an `attempt` whenever the socket is ready, until one does not fail with `WouldBlock`.
fn retry<T>(
    mut poll_ready: impl FnMut() -> Poll<()>,
    mut attempt: impl FnMut() -> io::Result<T>,
) -> Poll<io::Result<T>> {
    loop {
        ready!(poll_ready());
        match attempt() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            result => return Poll::Ready(result),
        }
    }
}

impl AsyncRead for TcpStream {
    #[inline]
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Real(socket) => Pin::new(socket).poll_read(context, into),
            Self::Simulated(socket) => retry(|| socket.poll_readable(context), || socket.read_now(into)),
        }
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Real(socket) => Pin::new(socket).poll_write(context, bytes),
            simulated @ Self::Simulated(_) => {
                Pin::new(simulated).poll_write_vectored(context, &[IoSlice::new(bytes)])
            }
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Real(socket) => Pin::new(socket).poll_write_vectored(context, slices),
            Self::Simulated(socket) => retry(|| socket.poll_writable(context), || socket.write_now(slices)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Real(socket) => Pin::new(socket).poll_shutdown(context),
            Self::Simulated(socket) => {
                socket.shut();
                Poll::Ready(Ok(()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn next_address_is_tried_if_the_first_does_not_answer() {
        // Make an address that never answers: Linux ignores a SYN while the listener's accept queue is full.
        let silent = TcpSocket::new_v4().expect("a socket");
        silent.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a socket");
        let (silent, open) =
            (silent.listen(0).expect("a socket"), TcpListener::bind("127.0.0.1:0").await.expect("a socket"));
        let addresses = [&silent, &open].map(|listener| listener.local_addr().expect("a socket"));
        let mut waiting = Vec::new();
        while let Ok(Ok(socket)) = tokio::time::timeout(NEXT_ADDRESS, TcpStream::connect(addresses[0])).await
        {
            waiting.push(socket);
        }
        let socket =
            tokio::time::timeout(Duration::from_secs(30), TcpStream::connect_to_any(addresses.into())).await;
        let Ok(Ok(TcpStream::Real(socket))) = socket else { panic!("not connected in time: {socket:?}") };
        assert_eq!(socket.peer_addr().expect("an address"), addresses[1]);
    }
}
