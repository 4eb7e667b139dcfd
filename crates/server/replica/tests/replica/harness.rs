//! Runs clusters of replicas in one process, over loopback and in temporary directories, with clients that send commands.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quartet_broker::{
    Ack, AckKind, Acknowledge, CloseReason, Connect, ConnectionCommand, ConnectionId, FilterRequest,
    LogIndex, Message, Origin, Principal, Publish, PublishVerdict, ServerPacket, SessionSlot, Subscribe,
    Will,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
    Version,
};
use quartet_replica::{
    CloseAllReason, Config, ConnectionEffect, DeliveryContent, QoS0Messages, Replica, Seed, Sink,
};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

/// The time limit of every wait.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Waits until `condition` returns a value.
pub async fn until<T>(what: &str, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + DEADLINE;
    loop {
        if let Some(found) = condition().await {
            return found;
        }
        assert!(Instant::now() < deadline, "waited too long until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A packet for a client, with its message.
pub type Sent = (ServerPacket, DeliveryContent);

/// Everything that a node's sink has received: packets and closes by connection, and QoS 0 messages.
#[derive(Default)]
pub struct Told {
    pub packets: BTreeMap<u64, Vec<Sent>>,
    pub closed: BTreeMap<u64, CloseReason>,
    pub all_closed: Vec<CloseAllReason>,
    /// One element for each message.
    pub qos0: Vec<QoS0Messages>,
    pub last_index: LogIndex,
}

#[derive(Default)]
pub struct Recorder(pub Mutex<Told>);

impl Sink for Recorder {
    fn perform(&self, index: LogIndex, deliveries: Vec<ConnectionEffect>) {
        let mut told = self.0.lock();
        assert!(index > told.last_index, "entries are performed in order, each once");
        told.last_index = index;
        for delivery in deliveries {
            match delivery {
                ConnectionEffect::Send { to, packet, content } => {
                    told.packets.entry(to).or_default().push((packet, content))
                }
                ConnectionEffect::Close { connection, reason } => {
                    told.closed.insert(connection, reason);
                }
            }
        }
    }

    fn close_all(&self, why: CloseAllReason) {
        self.0.lock().all_closed.push(why);
    }

    fn qos0(&self, messages: Vec<QoS0Messages>) {
        for run in messages {
            let alone = |message: &Message| QoS0Messages { messages: vec![message.clone()], ..run.clone() };
            self.0.lock().qos0.extend(run.messages.iter().map(alone));
        }
    }
}

/// A running node.
pub struct Node {
    pub replica: Replica,
    pub told: Arc<Recorder>,
    server: JoinHandle<()>,
}

impl Node {
    async fn start(config: Config, address: &str) -> Self {
        let told = Arc::new(Recorder::default());
        let sink: Arc<dyn Sink> = Arc::clone(&told) as Arc<dyn Sink>;
        let replica =
            tokio::task::spawn_blocking(move || Replica::start(config, sink)).await.unwrap().unwrap();
        let listener =
            until("the port is free", async || tokio::net::TcpListener::bind(address).await.ok()).await;
        let service = replica.peer_service();
        // Move the listener to the replica's runtime, which accepts its connections.
        let listener = listener.into_std().unwrap();
        let server = replica.runtime().spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            Server::builder().add_service(service).serve_with_incoming(incoming).await.ok();
        });
        Self { replica, told, server }
    }

    /// Waits until this node serves clients, and returns its id and boot number.
    pub async fn serving(&self) -> Origin {
        until("the node serves", async || {
            let serving = self.replica.serving().borrow().is_yes();
            let origin = *self.replica.origin().borrow();
            origin.filter(|_| serving)
        })
        .await
    }

    pub fn leads(&self) -> bool {
        let status = self.replica.status();
        status.leader.is_some() && status.leader == status.node
    }

    /// The packets that a connection was sent so far.
    pub fn packets(&self, serial: u64) -> Vec<Sent> {
        self.told.0.lock().packets.get(&serial).cloned().unwrap_or_default()
    }

    pub async fn abort(self) {
        self.replica.abort().await;
        self.server.abort();
    }

    pub async fn shutdown(self) {
        self.replica.shutdown().await;
        self.server.abort();
    }
}

/// A test cluster in one process. An element of `nodes` is `None` while that node is stopped.
pub struct Cluster {
    dirs: Vec<TempDir>,
    seeds: Vec<Seed>,
    change: Box<dyn Fn(&mut Config)>,
    pub nodes: Vec<Option<Node>>,
}

/// Stops all nodes and waits for them. A replica that is merely dropped closes its databases on another thread, and RocksDB aborts if the
/// process exits meanwhile.
impl Drop for Cluster {
    fn drop(&mut self) {
        let nodes = std::mem::take(&mut self.nodes);
        // Use a new thread and runtime, because `drop` cannot block on the test's own runtime.
        let stop = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            nodes.into_iter().flatten().for_each(|node| runtime.block_on(node.abort()));
        };
        std::thread::spawn(stop).join().expect("the nodes stop");
    }
}

impl Cluster {
    /// A cluster of `size` new nodes that all serve clients. `change` modifies the configuration at every start.
    pub async fn start(size: usize, change: impl Fn(&mut Config) + 'static) -> Self {
        let mut cluster = Self::stopped(size, change);
        for at in 0..size {
            cluster.start_node(at).await;
        }
        for at in 0..size {
            cluster.node(at).serving().await;
        }
        cluster
    }

    /// Prepares a cluster of `size` nodes without starting any of them.
    pub fn stopped(size: usize, change: impl Fn(&mut Config) + 'static) -> Self {
        let seed = |number: usize| Seed {
            name: format!("node-{number}"),
            peer_address: quartet_test_ports::free_address().to_string(),
            client_address: String::new(),
        };
        Self {
            dirs: (0..size).map(|_| TempDir::new().unwrap()).collect(),
            seeds: (1..=size).map(seed).collect(),
            change: Box::new(change),
            nodes: (0..size).map(|_| None).collect(),
        }
    }

    pub fn config(&self, at: usize) -> Config {
        let mut config = Config::new(self.seeds[at].name.clone(), self.dir(at), self.seeds.clone());
        // Each checkpoint of a test is read back.
        config.verify_checkpoints = true;
        (self.change)(&mut config);
        config
    }

    pub fn dir(&self, at: usize) -> &Path {
        self.dirs[at].path()
    }

    pub async fn start_node(&mut self, at: usize) {
        assert!(self.nodes[at].is_none());
        let config = self.config(at);
        self.nodes[at] = Some(Node::start(config, &self.seeds[at].peer_address).await);
    }

    pub fn node(&self, at: usize) -> &Node {
        self.nodes[at].as_ref().expect("the node runs")
    }

    pub async fn abort(&mut self, at: usize) {
        self.nodes[at].take().expect("the node runs").abort().await;
    }

    pub async fn shutdown(&mut self, at: usize) {
        self.nodes[at].take().expect("the node runs").shutdown().await;
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter_map(|(at, node)| node.as_ref().map(|node| (at, node)))
    }

    /// Waits for a leader, and returns its index in `nodes`.
    pub async fn leader(&self) -> usize {
        until("a node leads", async || self.running().find(|(_, node)| node.leads()).map(|(at, _)| at)).await
    }

    /// Returns the index in `nodes` of a running node that is not the leader.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        self.running().map(|(at, _)| at).find(|at| *at != leader).expect("more than one node runs")
    }

    /// Waits until all running nodes have the same state at the same entry.
    pub async fn same_state(&self) {
        until("all nodes have the same state", async || {
            let mut states = Vec::new();
            for (_, node) in self.running() {
                let state = |broker: &quartet_broker::Broker| {
                    assert_eq!(broker.digest(), broker.recompute_digest(), "the digest is kept right");
                    (broker.index(), broker.digest())
                };
                states.push(node.replica.inspect(state).await);
            }
            // Entries that advance the time keep coming, but between two of them all nodes reach the same index.
            states.windows(2).all(|pair| pair[0] == pair[1]).then_some(())
        })
        .await;
    }
}

/// A connection of a client that sends commands.
pub struct Client {
    pub connection: ConnectionId,
    pub session: SessionSlot,
    next_packet_id: u16,
}

impl Client {
    /// Connects and waits for CONNACK.
    pub async fn connect(node: &Node, serial: u64, client_id: &str) -> Self {
        Self::connect_with(node, serial, client_id, None).await
    }

    /// Like [`connect`](Self::connect), with an optional will.
    pub async fn connect_with(node: &Node, serial: u64, client_id: &str, will: Option<Will>) -> Self {
        let origin = node.serving().await;
        let connection = ConnectionId { node: origin.node, boot: origin.boot, serial };
        let connect = Connect {
            connection,
            read_at: node.replica.applied(),
            client_id: text(client_id),
            principal: Principal(text("")),
            version: Version::V5,
            clean_start: false,
            session_expiry: u32::MAX,
            receive_maximum: 60_000,
            will,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        };
        propose(node, ConnectionCommand::Connect(connect)).await;
        let session = until("CONNACK", async || {
            node.packets(serial).iter().find_map(|(packet, _)| match packet {
                ServerPacket::ConnAck { session, .. } => Some(*session),
                _ => None,
            })
        })
        .await;
        Self { connection, session, next_packet_id: 0 }
    }

    fn packet_id(&mut self) -> PacketId {
        self.next_packet_id = self.next_packet_id.checked_add(1).unwrap_or(1);
        PacketId::new(self.next_packet_id).unwrap()
    }

    /// Subscribes at QoS 1 and waits for SUBACK.
    pub async fn subscribe(&mut self, node: &Node, filter: &str) {
        let packet_id = self.packet_id();
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..SubscriptionOptions::default() };
        let subscribe = Subscribe {
            connection: self.connection,
            session: self.session,
            packet_id,
            subscription_identifier: None,
            filters: vec![FilterRequest::Admit(TopicFilter::try_from(filter).unwrap(), options)],
        };
        propose(node, ConnectionCommand::Subscribe(subscribe)).await;
        let acked = |(packet, _): &(ServerPacket, _)| matches!(packet, ServerPacket::SubAck(id, _) if *id == packet_id);
        until("SUBACK", async || node.packets(self.connection.serial).iter().any(acked).then_some(())).await;
    }

    /// Proposes a PUBLISH at QoS 1 without waiting for its PUBACK.
    pub async fn publish(&mut self, node: &Node, topic: &str, payload: impl Into<Bytes>) -> PacketId {
        let packet_id = self.packet_id();
        let (connection, session) = (self.connection, self.session);
        let message = message(topic, payload);
        propose(
            node,
            ConnectionCommand::Publish(Publish {
                connection,
                session,
                packet_id: Some(packet_id),
                message,
                verdict: PublishVerdict::Admit,
                dup: false,
                key: None,
                marks: Default::default(),
            }),
        )
        .await;
        packet_id
    }

    /// Acknowledges all QoS 1 messages until `wanted` messages have arrived. Returns their payloads in order.
    pub async fn take(&self, node: &Node, wanted: usize) -> Vec<Bytes> {
        let mut payloads = Vec::new();
        until("all messages have come", async || {
            let publishes = received(node, self.connection.serial).split_off(payloads.len());
            let acks: Vec<Ack> = publishes
                .iter()
                .map(|(packet_id, _)| Ack {
                    kind: AckKind::PubAck,
                    packet_id: *packet_id,
                    reason: ReasonCode::Success,
                })
                .collect();
            payloads.extend(publishes.into_iter().map(|(_, payload)| payload));
            if !acks.is_empty() {
                let (connection, session) = (self.connection, self.session);
                propose(
                    node,
                    ConnectionCommand::Acknowledge(Acknowledge {
                        connection,
                        session,
                        acks,
                        reader_window: None,
                    }),
                )
                .await;
            }
            (payloads.len() >= wanted).then(|| payloads.clone())
        })
        .await
    }

    /// The number of received PUBACKs.
    pub fn pubacks(&self, node: &Node) -> usize {
        let packets = node.packets(self.connection.serial);
        packets
            .iter()
            .filter(|(packet, _)| matches!(packet, ServerPacket::PubAck(_, reason) if !reason.is_error()))
            .count()
    }
}

/// Identifiers and payloads of the PUBLISH packets that a connection has received.
pub fn received(node: &Node, serial: u64) -> Vec<(PacketId, Bytes)> {
    let publish = |(packet, content): Sent| match packet {
        ServerPacket::Publish { packet_id: Some(packet_id), .. } => {
            let message = match content {
                DeliveryContent::InMemory(message) => Some(message),
                DeliveryContent::OnDisk(handle) => node.replica.read_messages(&[handle]).remove(0),
                DeliveryContent::None => None,
            };
            // A missing message gives an empty payload: a message on disk may be deleted after its acknowledgement, and tests read this
            // list repeatedly.
            Some((packet_id, message.map_or_else(Bytes::new, |message| message.payload.clone())))
        }
        _ => None,
    };
    node.packets(serial).into_iter().filter_map(publish).collect()
}

pub async fn propose(node: &Node, command: ConnectionCommand) {
    let mut permit = node.replica.permit(1024).await;
    node.replica.propose(&mut permit, &command);
}

pub fn text(text: &str) -> Utf8String {
    Utf8String::from_bytes(Bytes::copy_from_slice(text.as_bytes())).unwrap()
}

pub fn message(topic: &str, payload: impl Into<Bytes>) -> Message {
    Message {
        topic: Topic::try_from(topic).unwrap(),
        qos: QoS::AtLeastOnce,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: payload.into(),
        published_by: None,
        id: None,
    }
}
