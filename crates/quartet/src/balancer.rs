//! The load balancer of `quartet dev`: one TCP port in front of the nodes of the local cluster.
//!
//! Each client connection goes to the next node in turn, and nodes that serve come first. If a node cannot be reached, the next one is
//! tried before a byte of the client is read. After that the connection ends with its node, because a session can only be resumed by the
//! client, when it connects again.
//!
//! ```text
//!   client ──── bytes ───► node        client's FIN   → FIN to the node, answers still pass
//!   client ◄─── bytes ──── node        node's FIN/RST → its last bytes are passed on, FIN to the client, then the end
//!                                      client's RST   → the node's socket is dropped at once
//! ```
//!
//! It does not read MQTT. Unlike a balancer for production it has no weights, health checks or PROXY headers.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// Maximum bytes on their way to a client that each socket buffers. With megabytes of buffer, a node would not notice that a slow client is
/// still reading.
const MOST_BUFFERED: u32 = 16 << 10;

/// Limit of open client connections; further clients wait in the listener's backlog. Each takes two sockets and two buffers, and larger
/// loads belong on the nodes' own ports.
const MOST_CONNECTIONS: usize = 10_000;

/// How long connecting to a node may take. Loopback answers at once or never.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a client may take to end its half of the connection after the node has ended. It can then read the last bytes of the node,
/// which a reset would destroy.
const LINGER: Duration = Duration::from_secs(1);

/// The size in bytes of the copy buffer for each direction. It holds several packets of a busy client, and is small enough for thousands of
/// idle clients.
const BUFFER: usize = 16 << 10;

/// Pause after `accept` has failed for lack of file descriptors or memory. Both come back when connections end.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A node as the balancer sees it.
#[derive(Debug)]
pub(crate) struct Backend {
    /// The node's MQTT listener.
    pub(crate) address: SocketAddr,
    /// Whether the node serves clients. Nodes that do not are tried last.
    serving: AtomicBool,
}

/// The balancer's connection counters.
#[derive(Debug, Default)]
pub(crate) struct BalancerCounts {
    pub(crate) accepted: AtomicU64,
    pub(crate) open: AtomicUsize,
    /// How often a node was skipped because it could not be reached.
    pub(crate) skipped: AtomicU64,
    /// Clients disconnected because no node could be reached.
    pub(crate) disconnected: AtomicU64,
}

/// The balancer's state, shared with the supervisor, which knows what nodes serve.
#[derive(Debug)]
pub(crate) struct Balancer {
    backends: Vec<Backend>,
    turn: AtomicUsize,
    /// [`LINGER`], except in tests.
    linger: Duration,
    pub(crate) counts: BalancerCounts,
}

impl Balancer {
    /// A balancer for nodes at these addresses. None is known to serve yet.
    pub(crate) fn new(addresses: impl IntoIterator<Item = SocketAddr>) -> Self {
        let backend = |address| Backend { address, serving: AtomicBool::new(false) };
        Self {
            backends: addresses.into_iter().map(backend).collect(),
            turn: AtomicUsize::new(0),
            linger: LINGER,
            counts: BalancerCounts::default(),
        }
    }

    /// Records whether a node serves clients. `index` is its position in the list given to `new`.
    pub(crate) fn set_serving(&self, index: usize, serving: bool) {
        if let Some(backend) = self.backends.get(index) {
            backend.serving.store(serving, Ordering::Relaxed);
        }
    }

    /// Accepts clients until its task is dropped.
    pub(crate) async fn run(self: Arc<Self>, listener: TcpListener) {
        let free = Arc::new(Semaphore::new(MOST_CONNECTIONS));
        loop {
            let Ok(permit) = Arc::clone(&free).acquire_owned().await else { return };
            match listener.accept().await {
                Ok((client, _)) => {
                    let balancer = Arc::clone(&self);
                    tokio::spawn(async move {
                        balancer.counts.accepted.fetch_add(1, Ordering::Relaxed);
                        balancer.counts.open.fetch_add(1, Ordering::Relaxed);
                        balancer.serve(client).await;
                        balancer.counts.open.fetch_sub(1, Ordering::Relaxed);
                        drop(permit);
                    });
                }
                // Neither a client that gave up in the backlog nor a lack of file descriptors ends the listener.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(_) => sleep(ACCEPT_PAUSE).await,
            }
        }
    }

    async fn serve(&self, client: TcpStream) {
        match self.connect().await {
            Some(node) => relay(client, node, self.linger).await,
            None => {
                self.counts.disconnected.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Connects to the next node in turn that can be reached.
    async fn connect(&self) -> Option<TcpStream> {
        for index in self.order() {
            let address = self.backends[index].address;
            if let Ok(Ok(node)) = timeout(CONNECT_TIMEOUT, connect(address)).await {
                return Some(node);
            }
            self.counts.skipped.fetch_add(1, Ordering::Relaxed);
        }
        None
    }

    /// The indexes of all nodes in the order in which to try them: the next in turn first, and nodes that serve before others.
    fn order(&self) -> Vec<usize> {
        let count = self.backends.len();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let serving = |index: &usize| self.backends[*index].serving.load(Ordering::Relaxed);
        let (mut serving, mut others): (Vec<usize>, Vec<usize>) = (0..count).partition(serving);
        for group in [&mut serving, &mut others] {
            let first = turn % group.len().max(1);
            group.rotate_left(first);
        }
        serving.append(&mut others);
        serving
    }
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_recv_buffer_size(MOST_BUFFERED)?;
    socket.connect(address).await
}

/// Copies bytes both ways until the connection ends.
async fn relay(mut client: TcpStream, mut node: TcpStream, linger: Duration) {
    // Disable Nagle's algorithm, so that small packets are sent at once. A failure is ignored, because the socket still works.
    let _delayed = client.set_nodelay(true).and(node.set_nodelay(true));
    quartet_edge::system::limit_unsent(&client, MOST_BUFFERED);
    let (mut from_client, mut to_client) = client.split();
    let (mut from_node, mut to_node) = node.split();
    {
        let mut up = pin!(copy(&mut from_client, &mut to_node));
        let mut down = pin!(copy(&mut from_node, &mut to_client));
        let up_first = tokio::select! {
            end = &mut up => Some(end),
            end = &mut down => match end {
                CopyEnd::Finished | CopyEnd::ReadFailed => None,
                CopyEnd::WriteFailed => return,
            },
        };
        match up_first {
            // The client has sent FIN; the node may still answer.
            Some(CopyEnd::Finished) => {
                down.await;
            }
            Some(CopyEnd::ReadFailed) => return,
            // The node is gone; its last bytes may still be on their way.
            Some(CopyEnd::WriteFailed) => {
                if timeout(linger, down).await.is_err() {
                    return;
                }
            }
            // The node has closed, and its FIN was forwarded. Give the client a moment to close too.
            None => {
                if let Ok(CopyEnd::Finished | CopyEnd::ReadFailed) = timeout(linger, up).await {
                    return;
                }
            }
        }
    }
    // Reads until the client ends too: else the kernel would reset the connection and discard what the client has not read yet.
    let mut ignored = [0; 1024];
    let drain = async { while matches!(from_client.read(&mut ignored).await, Ok(1..)) {} };
    // A client that does not close within `linger` is dropped.
    let _ended = timeout(linger, drain).await;
}

/// Why copying in one direction of a connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CopyEnd {
    /// The sender has closed its side in an orderly way (FIN).
    Finished,
    /// The sender is gone.
    ReadFailed,
    /// The receiver is gone.
    WriteFailed,
}

/// Copies bytes in one direction until the sender closes, and then sends FIN to the receiver.
async fn copy(from: &mut ReadHalf<'_>, to: &mut WriteHalf<'_>) -> CopyEnd {
    let mut buffer = vec![0; BUFFER];
    let end = loop {
        match from.read(&mut buffer).await {
            Ok(0) => break CopyEnd::Finished,
            Ok(count) => {
                if to.write_all(&buffer[..count]).await.is_err() {
                    return CopyEnd::WriteFailed;
                }
            }
            Err(_) => break CopyEnd::ReadFailed,
        }
    };
    match to.shutdown().await {
        Ok(()) => end,
        Err(_) => CopyEnd::WriteFailed,
    }
}

#[cfg(test)]
mod tests;
