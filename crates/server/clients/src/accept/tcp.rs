//! Listening TCP sockets.
//!
//! While a connection waits in the kernel's accept queue, its client may close it and connect to another node. To recognise such stale
//! connections, each accepted socket comes with a Raft log index that is known to precede the connection: the last index applied here while
//! the accept queue was empty. That index is compared only with entries that begin or end a session, so other entries wake no listener.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use quartet_broker::LogIndex;
use quartet_host::net::{Port, TcpListener, TcpStream};
use quartet_replica::Replica;

use super::keepalive;
use quartet_edge::limits::unsent::UnsentLimit;
use quartet_edge::system;

/// The delay between applying such an entry and checking again whether the accept queue is empty. If a client moves between nodes within this
/// time, sends everything in one write and closes, its new connection may be mistaken for a stale one.
const LOOK: Duration = Duration::from_millis(5);

/// The maximum number of clients accepted before the task yields, so that a flood of connections does not monopolize a runtime thread.
const TURN: usize = 128;

/// A listening socket. It also tracks the last Raft log index that was applied here while its accept queue was empty.
#[derive(Debug)]
pub(crate) struct TcpAcceptor {
    socket: TcpListener,
    /// The last log index applied while the accept queue was empty. Every client accepted from now on connected after that entry.
    pub(crate) backlog_empty_at: LogIndex,
    /// Clients accepted since the last yield.
    accepted: usize,
    /// The TCP keepalive idle time to set on each accepted socket. Zero on systems where sockets inherit it from the listener.
    keepalive: Duration,
}

impl TcpAcceptor {
    /// Gives a bound port to the current runtime.
    ///
    /// # Errors
    /// The error of the system.
    pub(crate) fn new(port: Port) -> io::Result<Self> {
        let socket = port.listen()?;
        if let TcpListener::Real(socket) = &socket {
            system::limit_unsent(socket, UnsentLimit::LARGEST.0);
        }
        Ok(Self { socket, backlog_empty_at: LogIndex(0), accepted: 0, keepalive: Duration::ZERO })
    }

    /// Connections that are silent for this time are probed; zero: never.
    pub(crate) fn set_keepalive(&mut self, after: Duration) {
        if system::INHERITS_KEEPALIVE
            && let TcpListener::Real(socket) = &self.socket
        {
            keepalive::set(socket, after);
        } else {
            self.keepalive = after;
        }
    }

    /// Waits for the next client.
    pub(crate) async fn accept(&mut self, replica: &Replica) -> io::Result<(TcpStream, SocketAddr)> {
        let accepted = self.next_client(replica).await?;
        if let (TcpStream::Real(socket), _) = &accepted {
            keepalive::set(socket, self.keepalive);
        }
        Ok(accepted)
    }

    async fn next_client(&mut self, replica: &Replica) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            if self.accepted >= TURN {
                self.accepted = 0;
                tokio::task::yield_now().await;
            }
            let applied = replica.applied();
            match self.socket.accept_now() {
                Ok(accepted) => {
                    self.accepted += 1;
                    return Ok(accepted);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.backlog_empty_at = applied,
                Err(error) => return Err(error),
            }
            let goes_on = async {
                replica.wait_for_change_of_owner(applied).await;
                tokio::time::sleep(LOOK).await;
            };
            tokio::select! {
                accepted = self.socket.accept() => return accepted,
                () = goes_on => {}
            }
        }
    }
}
