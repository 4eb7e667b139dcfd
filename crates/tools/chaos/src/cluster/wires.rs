//! Network faults between local nodes. A *wire* is the path between two nodes. A proxy in front of each node's peer port can block or delay
//! each direction of each wire.
//!
//! ```text
//!   node 1 ──► proxy of node 2 ──► node 2        bytes 1 → 2 pass while the direction 1 → 2 is open,
//!          ◄──                 ◄──               answers 2 → 1 while the direction 2 → 1 is open
//! ```
//!
//! The nodes reach each other only through the proxies, and a proxy asks the kernel which process opened a connection. So nodes need no
//! test code and partitions need no privileges, but this works only on Linux and on one machine. Connections of other processes, such as
//! the command line, are never cut. `WireState::Silent` holds bytes back like a network that drops packets: they are delivered after the
//! partition, if the connection is still open.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::system;

/// The maximum number of bytes that a proxy reads from a socket at once.
const CHUNK: usize = 16 << 10;

/// The maximum number of chunks that a proxy buffers for one direction of a connection. That is about as much as the kernel buffers on a
/// high-latency link.
const CHUNKS_IN_FLIGHT: usize = 1024;

/// The timeout for a proxy's connection to its node.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);

/// The percentage of chunks that `WireState::Lossy` delays, as if a packet had been lost.
const LATE_CHUNKS: u32 = 8;

/// The range of the delay of a chunk in `WireState::Lossy`. It matches TCP's first retransmission timeouts.
const LATE_MILLISECONDS: std::ops::Range<u64> = 200..1_500;

/// Wait after a failed bind or accept.
const RETRY_WAIT: Duration = Duration::from_millis(20);

/// How a proxy treats the traffic from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireState {
    /// Bytes are forwarded without delay.
    Open,
    /// Bytes are held back until the state changes, as if packets were dropped.
    Silent,
    /// Connections are reset, new ones too.
    Refused,
    /// Bytes are held back in the connections that the sender has opened, as by a firewall with a one-way rule.
    NoCalls,
    /// Bytes pass after this delay.
    Slow(Duration),
    /// Bytes are forwarded, but some chunks are delayed as if they had been lost and retransmitted.
    Lossy,
}

/// The state of the traffic between each pair of nodes, indexed by sender and then by receiver.
type WireStates = Vec<Vec<WireState>>;

/// The proxies between the nodes of a local cluster, which can block or delay their traffic.
#[derive(Debug)]
pub struct Wires {
    states: watch::Sender<WireStates>,
    proxies: Vec<tokio::task::JoinHandle<()>>,
}

/// The process id of each node, or `None` while the node is not running.
pub(super) type Processes = watch::Sender<Vec<Option<u32>>>;

impl Wires {
    /// Starts the proxies: connections to `addresses[k]` go to the node at `nodes[k]`.
    pub(super) fn serve(addresses: &[SocketAddr], nodes: &[SocketAddr], processes: &Processes) -> Self {
        let states = watch::Sender::new(vec![vec![WireState::Open; nodes.len()]; nodes.len()]);
        let serve = |(to, address): (usize, &SocketAddr)| {
            let (processes, states) = (processes.subscribe(), states.subscribe());
            tokio::spawn(WireProxy { to, address: *address, node: nodes[to], processes, states }.serve())
        };
        let proxies = addresses.iter().enumerate().map(serve).collect();
        Self { states, proxies }
    }

    /// Sets the state of the traffic between every two nodes to `state(sender, receiver)`.
    pub fn set(&self, state: impl Fn(usize, usize) -> WireState) {
        self.states.send_modify(|states| {
            for (from, row) in states.iter_mut().enumerate() {
                for (to, cell) in row.iter_mut().enumerate() {
                    *cell = if from == to { WireState::Open } else { state(from, to) };
                }
            }
        });
    }

    /// Ends all partitions and delays between the nodes.
    pub fn heal(&self) {
        self.set(|_, _| WireState::Open);
    }
}

impl Drop for Wires {
    fn drop(&mut self) {
        for proxy in &self.proxies {
            proxy.abort();
        }
    }
}

/// The proxy in front of one node. It listens only while the node is running, so that connections to a dead node are refused as they would
/// be without a proxy.
#[derive(Clone)]
struct WireProxy {
    to: usize,
    address: SocketAddr,
    node: SocketAddr,
    processes: watch::Receiver<Vec<Option<u32>>>,
    states: watch::Receiver<WireStates>,
}

impl WireProxy {
    async fn serve(mut self) {
        let to = self.to;
        let mut ends = self.processes.clone();
        // `wait_for` fails only when the cluster has been dropped, which ends the proxy.
        while self.processes.wait_for(|processes| processes[to].is_some()).await.is_ok() {
            let Ok(listener) = TcpListener::bind(self.address).await else {
                sleep(RETRY_WAIT).await;
                continue;
            };
            tokio::select! {
                never = self.listen(&listener) => match never {},
                _ended = ends.wait_for(|processes| processes[to].is_none()) => {}
            }
        }
    }

    async fn listen(&self, listener: &TcpListener) -> Infallible {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    tokio::spawn(self.clone().carry(stream, peer));
                }
                // `accept` can fail temporarily, for example without free file descriptors. Retry, as the nodes do.
                Err(_) => sleep(RETRY_WAIT).await,
            }
        }
    }

    async fn carry(self, stream: TcpStream, peer: SocketAddr) {
        let from = match self.source(&stream, peer).await {
            Source::Node(node) => Some(node),
            Source::Other => None,
            Source::Closed => return,
        };
        let direction = |sender, to| WireDirection {
            is_call: sender == from,
            from: sender,
            to,
            states: self.states.clone(),
        };
        let (mut there, mut back) = (direction(from, Some(self.to)), direction(Some(self.to), from));
        // Apply the delays and blocks of both directions, because a TCP handshake needs both.
        sleep(there.delay() + back.delay()).await;
        if !(there.passes().await && back.passes().await) {
            return reset(&stream);
        }
        let Ok(Ok(node)) = timeout(ACCEPT_TIMEOUT, TcpStream::connect(self.node)).await else {
            return reset(&stream);
        };
        for socket in [&stream, &node] {
            let _delayed = socket.set_nodelay(true);
            // Zero linger makes dropping the socket send a reset, as `WireState::Refused` requires. Without it, only unread bytes cause a
            // reset.
            let _set = socket.set_zero_linger();
        }
        let (from_peer, to_peer) = stream.into_split();
        let (from_node, to_node) = node.into_split();
        tokio::select! {
            () = pump(from_peer, to_node, there) => {}
            () = pump(from_node, to_peer, back) => {}
        }
    }

    /// Finds the process that opened a connection.
    async fn source(&self, stream: &TcpStream, peer: SocketAddr) -> Source {
        let (Ok(SocketAddr::V4(ours)), SocketAddr::V4(peer)) = (stream.local_addr(), peer) else {
            return Source::Other;
        };
        let processes = self.processes.borrow().clone();
        let find = move || {
            let Some(inode) = system::inode(peer, ours) else { return Source::Closed };
            let owns = |pid: &Option<u32>| pid.is_some_and(|pid| system::has_socket(pid, inode));
            processes.iter().position(owns).map_or(Source::Other, Source::Node)
        };
        // Use a blocking thread, because reading `/proc` would stall the clients that run on this one.
        tokio::task::spawn_blocking(find).await.unwrap_or(Source::Closed)
    }
}

/// The process that opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The process of the node with this index.
    Node(usize),
    /// Another process, for example the command line.
    Other,
    /// The process is unknown, because it has already closed the connection.
    Closed,
}

fn reset(stream: &TcpStream) {
    let _set = stream.set_zero_linger();
}

/// One direction of one connection.
#[derive(Clone)]
struct WireDirection {
    /// Whether the sender of this direction has opened the connection.
    is_call: bool,
    from: Option<usize>,
    to: Option<usize>,
    states: watch::Receiver<WireStates>,
}

impl WireDirection {
    fn state(&mut self) -> WireState {
        let states = self.states.borrow_and_update();
        match (self.from, self.to) {
            (Some(from), Some(to)) => states[from][to],
            _ => WireState::Open,
        }
    }

    /// Waits until bytes may pass in this direction. Returns false if the connection must be reset instead.
    async fn passes(&mut self) -> bool {
        loop {
            match self.state() {
                WireState::Silent => {}
                WireState::NoCalls if self.is_call => {}
                WireState::Refused => return false,
                WireState::Open | WireState::NoCalls | WireState::Slow(_) | WireState::Lossy => return true,
            }
            // `changed` fails only when the cluster has been dropped.
            if self.states.changed().await.is_err() {
                return false;
            }
        }
    }

    /// Waits until this direction is set to `WireState::Refused`.
    async fn refused(&mut self) {
        while self.state() != WireState::Refused && self.states.changed().await.is_ok() {}
    }

    /// The delay to apply to the next chunk in this direction.
    fn delay(&mut self) -> Duration {
        match self.state() {
            WireState::Slow(delay) => delay,
            WireState::Lossy if rand::rng().random_range(0..100) < LATE_CHUNKS => {
                Duration::from_millis(rand::rng().random_range(LATE_MILLISECONDS))
            }
            WireState::Open
            | WireState::NoCalls
            | WireState::Silent
            | WireState::Refused
            | WireState::Lossy => Duration::ZERO,
        }
    }
}

/// Forwards bytes until one end closes or the direction is set to `Refused`. A delayed chunk does not hold up the reading of later ones, as
/// on a high-latency link.
async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut direction: WireDirection) {
    let (mut watched, mut entered) = (direction.clone(), direction.clone());
    let (send, mut in_flight) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_IN_FLIGHT);
    let take = async move {
        let mut bytes = vec![0; CHUNK];
        while let Ok(length @ 1..) = from.read(&mut bytes).await {
            let due = Instant::now() + entered.delay();
            if send.send((due, bytes[..length].to_vec())).await.is_err() {
                break;
            }
        }
        // The sender has closed. Keep this future pending, so that `give` can still deliver the buffered chunks.
        drop(send);
        std::future::pending::<()>().await;
    };
    let give = async {
        while let Some((due, bytes)) = in_flight.recv().await {
            sleep_until(due).await;
            if !direction.passes().await || to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = give => {}
        () = take => {}
        () = watched.refused() => {}
    }
}

#[cfg(test)]
#[path = "wires/tests.rs"]
mod tests;
