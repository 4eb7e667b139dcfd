//! A small fake MQTT broker that runs in the test process. It can have one deliberate bug, which the chaos checker must find.
//!
//! ```text
//!   sockets of several "nodes" ──► one state: sessions, subscriptions, handshakes
//!                                    kill(node)   closes the node's connections and its port
//! ```
//!
//! The fake broker routes a message when its PUBLISH arrives, keeps open handshakes in sessions, and ignores the old connection of a
//! session that was taken over.

mod session;
mod state;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use quartet_chaos::{Abilities, BrokerAction, Brokers};
use quartet_packet::{Decoder, DecoderRole, Packet, Version, encode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};

use state::{Connection, State};

/// A deliberate bug in the fake broker, which the chaos checker must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlantedBug {
    /// No bug.
    None,
    /// Drops one delivery in a hundred.
    Loses,
    /// Delivers one message in a hundred twice, under two identifiers.
    Doubles,
    /// Sometimes puts a message at the front of the queue, ahead of older ones.
    Reorders,
    /// Sometimes loses the session of a client whose messages are not delivered yet.
    ForgetsSessions,
    /// Forgets a publisher's unreleased packet identifiers when it reconnects, so retransmissions are routed as new messages.
    ForgetsIncoming,
    /// Forgets the handshakes in flight to a subscriber when it reconnects, and resends those messages under new packet identifiers.
    ForgetsOutgoing,
    /// Still takes packets from a connection whose session was taken over.
    DoesNotFence,
    /// Acknowledges messages a moment before it stores and delivers them, so that a kill loses them.
    AcknowledgesBeforeStoring,
    /// Uses an identifier for a second message while the first one is not released.
    ReusesIdentifiers,
    /// Sometimes changes a byte of a payload.
    Alters,
    /// Never answers PUBREL for every seventh identifier.
    NeverAnswers,
    /// Removes a subscription when the client subscribes again.
    ForgetsSubscriptions,
    /// Skips the last stored message of a stream when a reader switches from stored to live messages.
    SkipsTheSeam,
    /// Replays a stream from its beginning whenever its reader subscribes again.
    RestartsReadings,
    /// Gives two messages of a stream one position.
    RepeatsPositions,
    /// Hands a job to a worker while another job with the same key is still in progress.
    IgnoresKeys,
    /// Sometimes publishes a delayed message at once.
    PublishesEarly,
}

/// A fake broker for tests, with one port for each simulated node.
pub(crate) struct BrokerDouble {
    state: Arc<Mutex<State>>,
    nodes: Vec<NodePort>,
}

struct NodePort {
    address: SocketAddr,
    /// Whether the node runs. Its listener and connections end with it.
    alive: watch::Sender<bool>,
}

/// The capacity of a connection's queue of outgoing packets. It is far above any in-flight window in these tests.
const OUTBOX: usize = 4096;

impl BrokerDouble {
    /// Starts the fake broker, with one listening port for each of `nodes` nodes.
    pub(crate) async fn start(nodes: usize, bug: PlantedBug) -> Self {
        let state = Arc::new(Mutex::new(State::new(bug)));
        let mut all = Vec::new();
        for number in 0..nodes {
            let listener = TcpListener::bind(quartet_test_ports::free_address()).await.expect("a free port");
            let address = listener.local_addr().expect("bound");
            let alive = watch::Sender::new(true);
            tokio::spawn(serve(listener, Arc::clone(&state), number, alive.subscribe()));
            all.push(NodePort { address, alive });
        }
        if bug == PlantedBug::AcknowledgesBeforeStoring {
            let state = Arc::clone(&state);
            tokio::spawn(async move {
                loop {
                    tokio::time::sleep(Duration::from_millis(300)).await;
                    state.lock().store();
                }
            });
        }
        let timed = Arc::downgrade(&state);
        tokio::spawn(async move {
            while let Some(state) = timed.upgrade() {
                state.lock().pass_on();
                drop(state);
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        Self { state, nodes: all }
    }
}

impl Brokers for BrokerDouble {
    fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address.to_string()).collect()
    }

    fn abilities(&self) -> Abilities {
        Abilities { kill: true, stop: true, ..Abilities::default() }
    }

    fn kill(&self, node: usize) -> BrokerAction<'_> {
        self.nodes[node].alive.send_replace(false);
        self.state.lock().killed(node);
        Box::pin(async { Ok(()) })
    }

    fn stop(&self, node: usize) -> BrokerAction<'_> {
        self.kill(node)
    }

    fn start(&self, node: usize) -> BrokerAction<'_> {
        let node_state = (Arc::clone(&self.state), &self.nodes[node]);
        Box::pin(async move {
            let (state, NodePort { address, alive }) = node_state;
            // Retry the bind, because the killed node's sockets may still hold the port.
            let listener = loop {
                match TcpListener::bind(address).await {
                    Ok(listener) => break listener,
                    Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            };
            alive.send_replace(true);
            tokio::spawn(serve(listener, state, node, alive.subscribe()));
            Ok(())
        })
    }

    fn pause(&self, _node: usize) -> BrokerAction<'_> {
        Box::pin(async { Ok(()) })
    }

    fn resume(&self, _node: usize) -> BrokerAction<'_> {
        Box::pin(async { Ok(()) })
    }
}

async fn serve(listener: TcpListener, state: Arc<Mutex<State>>, node: usize, alive: watch::Receiver<bool>) {
    let mut dead = alive.clone();
    let accept = async {
        while let Ok((stream, _)) = listener.accept().await {
            let (state, mut dead) = (Arc::clone(&state), alive.clone());
            tokio::spawn(async move {
                tokio::select! {
                    () = connection(stream, state, node) => {}
                    _dead = dead.wait_for(|alive| !*alive) => {}
                }
            });
        }
    };
    tokio::select! {
        () = accept => {}
        _dead = dead.wait_for(|alive| !*alive) => {}
    }
}

/// Serves one connection.
async fn connection(mut stream: TcpStream, state: Arc<Mutex<State>>, node: usize) {
    let mut decoder = Decoder::new(DecoderRole::Server);
    let mut input = BytesMut::new();
    let (outbox, mut waiting) = mpsc::channel::<Packet>(OUTBOX);
    let mut own: Option<Connection> = None;
    let (mut read, mut write) = stream.split();
    loop {
        tokio::select! {
            count = read.read_buf(&mut input) => {
                if !matches!(count, Ok(1..)) {
                    break;
                }
                while let Ok(Some(packet)) = decoder.decode(&mut input) {
                    let state = &mut *state.lock();
                    let stays_open = match (&own, packet) {
                        (None, Packet::Connect(connect)) => {
                            decoder.set_maximum_packet_size(1 << 20);
                            own = Some(state.connect(&connect, node, outbox.clone()));
                            true
                        }
                        (None, _) | (Some(_), Packet::Disconnect(_)) => false,
                        (Some(own), packet) => state.receive(own, packet),
                    };
                    if !stays_open {
                        return;
                    }
                }
            }
            packet = waiting.recv() => {
                let Some(packet) = packet else { break };
                let mut output = BytesMut::new();
                let version = decoder.version().unwrap_or(Version::V5);
                let last = matches!(packet, Packet::Disconnect(_));
                if (last && !version.is_v5()) || encode(&packet, version, &mut output).is_err() {
                    break;
                }
                if write.write_all(&output).await.is_err() || last {
                    break;
                }
            }
        }
    }
}
