//! Listening sockets.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::task::Poll;

use socket2::{Domain, SockRef, Socket, Type};

use super::TcpStream;
use crate::simulator::{Listener, installed};

/// The length of the kernel's accept queue. It is large because all clients of a cluster may connect at once after a failover. Linux caps
/// it at `net.core.somaxconn`.
const BACKLOG: i32 = 4096;

/// Binds a non-blocking socket of the operating system.
pub fn bind_real(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    bind_beside(address, false)
}

fn bind_beside(address: SocketAddr, shares_port: bool) -> io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        // Always use IPv6 only, whatever the system's default. Then `[::]` and `0.0.0.0` can use the same port, and IPv4 clients never
        // appear with mapped addresses.
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    if shares_port {
        socket.set_reuse_port(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    if shares_port {
        socket.set_reuse_port(false)?;
    }
    Ok(socket.into())
}

/// A bound port that belongs to no runtime yet.
#[derive(Debug)]
pub enum Port {
    /// A non-blocking socket of the operating system.
    Real(std::net::TcpListener),
    /// A socket of the simulator.
    Simulated(Box<dyn Listener>),
}

/// A second handle of a port's socket, for [`Port::bind_in_place_of`]. The port stays bound until both are dropped.
#[derive(Debug)]
pub struct PortHandle(std::net::TcpListener);

impl Port {
    /// Fails if the address is in use, or is not an address of this machine.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        match installed() {
            None => bind_real(address).map(Self::Real),
            Some(simulator) => simulator.listen(address).map(Self::Simulated),
        }
    }

    /// Binds an address whose port this process has open already, as when `0.0.0.0:1883` replaces `127.0.0.1:1883`. The sockets in `own`
    /// share the port only during this call, so a socket of another process still makes it fail.
    pub fn bind_in_place_of(address: SocketAddr, own: &[&PortHandle]) -> io::Result<Self> {
        let share =
            |shares| own.iter().try_for_each(|socket| SockRef::from(&socket.0).set_reuse_port(shares));
        let bound = share(true).and_then(|()| bind_beside(address, true));
        share(false)?;
        bound.map(Self::Real)
    }

    /// `None` in a simulation.
    pub fn handle(&self) -> io::Result<Option<PortHandle>> {
        match self {
            Self::Real(socket) => Ok(Some(PortHandle(socket.try_clone()?))),
            Self::Simulated(_) => Ok(None),
        }
    }

    /// Gives the port to the current runtime.
    pub fn listen(self) -> io::Result<TcpListener> {
        match self {
            Self::Real(socket) => tokio::net::TcpListener::from_std(socket).map(TcpListener::Real),
            Self::Simulated(socket) => Ok(TcpListener::Simulated(socket)),
        }
    }
}

/// A listening socket.
#[derive(Debug)]
pub enum TcpListener {
    /// A socket of the operating system.
    Real(tokio::net::TcpListener),
    /// A socket of the simulator.
    Simulated(Box<dyn Listener>),
}

impl TcpListener {
    /// Waits for the next connection.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|context| match self {
            Self::Real(socket) => {
                socket.poll_accept(context).map_ok(|(socket, peer)| (TcpStream::Real(socket), peer))
            }
            Self::Simulated(socket) => {
                socket.wake_on_arrival(context);
                self.accept_now().map_or(Poll::Pending, |accepted| Poll::Ready(Ok(accepted)))
            }
        })
        .await
    }

    /// Takes a waiting connection, or fails with `WouldBlock`. It asks the kernel, because the runtime may learn of connections late.
    pub fn accept_now(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Self::Real(socket) => {
                let (socket, peer) = SockRef::from(socket).accept()?;
                socket.set_nonblocking(true)?;
                Ok((TcpStream::from_std(socket.into())?, peer.as_socket().ok_or(ErrorKind::InvalidData)?))
            }
            Self::Simulated(socket) => {
                let (socket, peer) = socket.accept_now().ok_or(ErrorKind::WouldBlock)?;
                Ok((TcpStream::Simulated(socket), peer))
            }
        }
    }
}
