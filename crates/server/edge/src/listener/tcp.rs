//! Listening TCP sockets.
//!
//! A client that waits in the system's backlog may have connected to another node in the meantime, and closed after its last packet. So
//! each accepted socket comes with the index of an entry that was applied here before the client can have connected: the last one at which
//! the backlog was empty.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use quartet_broker::LogIndex;
use quartet_replica::Replica;
use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

use super::keepalive;
use crate::system;

/// The size of the system's backlog. All clients of a cluster may connect at once after a failover. Linux limits this to
/// `net.core.somaxconn`.
const BACKLOG: i32 = 4096;

/// Pause between an applied entry and the next look at the backlog. A client that reconnects to another node within this time, sends
/// everything in one write and closes, may be taken for a superseded one.
const LOOK: Duration = Duration::from_millis(5);

/// The most clients accepted in one turn: a storm must not occupy a thread of the runtime.
const TURN: usize = 128;

/// An address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("{what} {address}: {source}; end the process that uses it, or choose another address")]
pub struct ListenError {
    /// The kind of port.
    pub what: &'static str,
    /// The address.
    pub address: SocketAddr,
    /// The error of the system.
    pub source: io::Error,
}

/// Binds a non-blocking socket.
///
/// # Errors
/// The error of the system: the address is in use, or not an address of this machine.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        // Independent of the system's default: `[::]` and `0.0.0.0` can use the same port, and IPv4 clients never appear with mapped
        // addresses.
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Bytes that wait in the kernel for a slow client. Behind a balancer it would take megabytes, and PINGRESP would wait behind them all.
const MOST_UNSENT: u32 = 128 << 10;

/// A listening socket, and the last entry that was applied here while its backlog was empty.
#[derive(Debug)]
pub struct TcpAcceptor {
    socket: TcpListener,
    /// A handle to `socket` that bypasses the runtime, because the runtime may learn of new clients late.
    direct: std::net::TcpListener,
    /// Each client that is accepted from now on has connected after this entry.
    pub backlog_empty_at: LogIndex,
    /// Clients accepted since the last yield.
    accepted: usize,
    /// The keepalive for each accepted socket. Zero where they inherit it.
    keepalive: Duration,
}

impl TcpAcceptor {
    /// Uses a non-blocking socket.
    ///
    /// # Errors
    /// The error of the system.
    pub fn new(socket: std::net::TcpListener) -> io::Result<Self> {
        system::limit_unsent(&socket, MOST_UNSENT);
        let direct = socket.try_clone()?;
        Ok(Self {
            socket: TcpListener::from_std(socket)?,
            direct,
            backlog_empty_at: LogIndex(0),
            accepted: 0,
            keepalive: Duration::ZERO,
        })
    }

    /// Connections that are silent for this time are probed; zero: never.
    pub fn set_keepalive(&mut self, after: Duration) {
        if system::INHERITS_KEEPALIVE {
            keepalive::set(&self.socket, after);
        } else {
            self.keepalive = after;
        }
    }

    /// Waits for the next client.
    pub async fn accept(&mut self, replica: &Replica) -> io::Result<(TcpStream, SocketAddr)> {
        self.next_client(replica).await.inspect(|(socket, _)| keepalive::set(socket, self.keepalive))
    }

    async fn next_client(&mut self, replica: &Replica) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            if self.accepted >= TURN {
                self.accepted = 0;
                tokio::task::yield_now().await;
            }
            let applied = replica.applied();
            match self.direct.accept() {
                Ok((socket, peer)) => {
                    self.accepted += 1;
                    socket.set_nonblocking(true)?;
                    return Ok((TcpStream::from_std(socket)?, peer));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.backlog_empty_at = applied,
                Err(error) => return Err(error),
            }
            let goes_on = async {
                replica.wait_until_applied(LogIndex(applied.0 + 1)).await;
                tokio::time::sleep(LOOK).await;
            };
            tokio::select! {
                accepted = self.socket.accept() => return accepted,
                () = goes_on => {}
            }
        }
    }
}
