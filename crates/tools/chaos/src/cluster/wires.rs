//! The wires between the nodes: a proxy before each node's peer port, which can cut each direction of each wire.
//!
//! ```text
//!   node 1 ──► proxy of node 2 ──► node 2        bytes 1 → 2 pass while the direction 1 → 2 is open,
//!          ◄──                 ◄──               answers 2 → 1 while the direction 2 → 1 is open
//! ```
//!
//! All nodes know each other by the proxies' addresses, so the proxy asks the kernel which process opened a connection.
//! Nodes need no code for tests and partitions need no privileges, but this works only on Linux and on one machine.
//! Connections of other processes (the command line) are never cut. A silent direction holds bytes back like a network that
//! drops packets: TCP delivers them after the cut, if the connection is still open.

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

/// Bytes read at once.
const CHUNK: usize = 16 << 10;

/// Most chunks held in one direction: about as much as the kernel buffers for a connection over a long wire.
const CHUNKS_IN_FLIGHT: usize = 1024;

/// How long a node may take to accept from its proxy.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Late chunks of a hundred in a lossy direction, as after a lost packet.
const LATE_CHUNKS: u32 = 8;

/// The delay of a late chunk: TCP's first retransmissions.
const LATE_MILLISECONDS: std::ops::Range<u64> = 200..1_500;

/// Wait after a failed bind or accept.
const RETRY_WAIT: Duration = Duration::from_millis(20);

/// The state of one direction of a wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireState {
    /// Bytes pass.
    Open,
    /// Bytes are held back.
    Silent,
    /// Connections are reset, new ones too.
    Refused,
    /// Bytes are held back in the connections that the sender has opened, as by a firewall with a one-way rule.
    NoCalls,
    /// Bytes pass after this delay.
    Slow(Duration),
    /// Bytes pass, some of them much later.
    Lossy,
}

/// States by sender and receiver.
type WireStates = Vec<Vec<WireState>>;

/// The wires of a cluster.
#[derive(Debug)]
pub struct Wires {
    states: watch::Sender<WireStates>,
    proxies: Vec<tokio::task::JoinHandle<()>>,
}

/// The process id of each node; none without a process.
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

    /// Sets all directions, by sender and receiver.
    pub fn set(&self, state: impl Fn(usize, usize) -> WireState) {
        self.states.send_modify(|states| {
            for (from, row) in states.iter_mut().enumerate() {
                for (to, cell) in row.iter_mut().enumerate() {
                    *cell = if from == to { WireState::Open } else { state(from, to) };
                }
            }
        });
    }

    /// Opens all directions.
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

/// The proxy before one node. It listens only while the node has a process, so that connections to a dead node are refused as
/// without a proxy.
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
        // An error means that the cluster is gone.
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
                // For example no file descriptors: the nodes try again, and so does the proxy.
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
        // Opening a connection takes packets in both directions.
        sleep(there.delay() + back.delay()).await;
        if !(there.passes().await && back.passes().await) {
            return reset(&stream);
        }
        let Ok(Ok(node)) = timeout(ACCEPT_TIMEOUT, TcpStream::connect(self.node)).await else {
            return reset(&stream);
        };
        for socket in [&stream, &node] {
            let _delayed = socket.set_nodelay(true);
            // Dropping the sockets must reset a refused connection. Without this option that happens only with unread bytes.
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
        // Reading files would block the clients on this thread.
        tokio::task::spawn_blocking(find).await.unwrap_or(Source::Closed)
    }
}

/// The process that opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// A node.
    Node(usize),
    /// Another process, for example the command line.
    Other,
    /// Unknown, because it has closed the connection already.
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

    /// Waits while the direction is silent; false if it is refused.
    async fn passes(&mut self) -> bool {
        loop {
            match self.state() {
                WireState::Silent => {}
                WireState::NoCalls if self.is_call => {}
                WireState::Refused => return false,
                WireState::Open | WireState::NoCalls | WireState::Slow(_) | WireState::Lossy => return true,
            }
            // An error means that the cluster is gone.
            if self.states.changed().await.is_err() {
                return false;
            }
        }
    }

    /// Waits until the direction is refused.
    async fn refused(&mut self) {
        while self.state() != WireState::Refused && self.states.changed().await.is_ok() {}
    }

    /// The delay of the next bytes.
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

/// Carries bytes until one end closes or the direction is refused. Late chunks do not delay the reading of the next ones, as on
/// a long wire.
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
        // Chunks in flight still arrive.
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
