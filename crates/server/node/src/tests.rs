//! Tests of one node with real sockets: limits for clients, refusals, stop. The node is a cluster of one.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quartet_packet::{
    Connect, Decoder, DecoderRole, Packet, PacketId, PingReq, Publish, QoS, Subscribe, SubscriptionOptions,
    SubscriptionRequest, Topic, TopicFilter, UserProperties, Utf8String, Version, encode,
};
use quartet_test_ports::free_address;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;
use quartet_edge::limits::{Limits, connects};
use quartet_edge::listener::{Listener, Protocol};

/// The timeout for each step of a test: far longer than any step takes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

fn config(directory: &std::path::Path) -> NodeConfig {
    let cluster = free_address();
    let listener = free_address();
    let seed = quartet_replica::Seed {
        name: "only".into(),
        peer_address: cluster.to_string(),
        client_address: listener.to_string(),
    };
    NodeConfig {
        name: "a".to_owned(),
        system: Duration::from_secs(1),
        access_file: None,
        link_secrets: None,
        proxies: Default::default(),
        listeners: vec![Listener {
            tenant: None,
            address: listener,
            protocol: Protocol::Mqtt,
            anonymous: true,
            closes_with_first_user: false,
            system_topics: true,
            user_as_client_id: false,
            requires_tenant: false,
            overlooks_tenants: false,
            tls: None,
            proxies: None,
        }],
        authentication: authentication::Config::default(),
        insecure: false,
        cluster_certificates: None,
        server_reference: None,
        cluster,
        http: None,
        drain_wait: Duration::ZERO,
        connection: Arc::new(quartet_connection::Config::default()),
        limits: Limits {
            capacity: quartet_edge::limits::capacity::WrittenCapacity {
                connections: Some(100),
                connects_per_second: Some(0),
                connect_burst: None,
            },
            maximum_half_open: 50,
            memory_mark: None,
            disk_reserve: 0,
            connects: connects::ConnectLimits {
                of_client: (100, 100),
                takeovers: (100, 100),
                of_address: (0, 1),
                connections_of_address: 0,
            },
            write_timeout: Duration::from_secs(30),
            tcp_keepalive: Duration::from_secs(60),
            shutdown_timeout: Duration::from_secs(10),
        },
        replica: quartet_replica::Config::new("only", directory, vec![seed]),
    }
}

struct Node {
    address: SocketAddr,
    handle: Handle,
    stop: oneshot::Sender<()>,
    running: JoinHandle<Result<(), Error>>,
    _directory: tempfile::TempDir,
}

impl Node {
    /// Starts a node and waits until it serves.
    async fn start(change: impl FnOnce(&mut NodeConfig)) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut config = config(directory.path());
        change(&mut config);
        let address = config.listeners[0].address;
        let (stop, stopped) = oneshot::channel();
        let handle = Arc::new(OnceLock::new());
        let given = Arc::clone(&handle);
        let mut running = tokio::spawn(async move {
            let services = move |handle: Handle| {
                given.set(handle).ok();
                Services::default()
            };
            let stop = async {
                stopped.await.ok();
            };
            run(config, services, stop).await
        });
        let handle = timeout(PATIENCE, async {
            while handle.get().is_none() {
                assert!(!running.is_finished(), "the node ended at its start: {:?}", (&mut running).await);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            handle.get().expect("just seen").clone()
        });
        let handle = handle.await.expect("the node starts in time");
        let mut serving = handle.replica.serving();
        timeout(PATIENCE, serving.wait_for(|serving| serving.is_yes()))
            .await
            .expect("in time")
            .expect("running");
        Self { address, handle, stop, running, _directory: directory }
    }

    async fn stop(self) {
        self.stop.send(()).expect("the node runs");
        timeout(PATIENCE, self.running).await.expect("stops in time").expect("no panic").expect("in order");
    }
}

/// An MQTT client that sends and receives packets.
struct Client {
    socket: TcpStream,
    decoder: Decoder,
    buffer: BytesMut,
}

impl Client {
    async fn open(node: &Node) -> Self {
        let socket = TcpStream::connect(node.address).await.expect("the listener accepts");
        Self { socket, decoder: Decoder::new(DecoderRole::Client), buffer: BytesMut::new() }
    }

    /// Connects with this client id and returns the reason code of CONNACK.
    async fn connect(node: &Node, id: &str) -> (Self, u8) {
        let mut client = Self::open(node).await;
        client.send(&[connect(id)]).await;
        let Some(Packet::ConnAck(connack)) = client.receive().await else { panic!("no CONNACK") };
        (client, connack.reason.value())
    }

    async fn send(&mut self, packets: &[Packet]) {
        let mut bytes = BytesMut::new();
        for packet in packets {
            encode(packet, Version::V5, &mut bytes).expect("encodes");
        }
        self.socket.write_all(&bytes).await.expect("the socket takes it");
    }

    /// The next packet; `None` once the node has closed the socket.
    async fn receive(&mut self) -> Option<Packet> {
        timeout(PATIENCE, async {
            loop {
                if let Some(packet) = self.decoder.decode(&mut self.buffer).expect("a packet of ours") {
                    return Some(packet);
                }
                if self.socket.read_buf(&mut self.buffer).await.is_ok_and(|count| count > 0) {
                    continue;
                }
                return None;
            }
        })
        .await
        .expect("an answer in time")
    }

    async fn subscribe(&mut self, filter: &str, qos: QoS) {
        let request = SubscriptionRequest {
            filter: TopicFilter::from_utf8(Utf8String::try_from(filter).expect("a string")),
            options: SubscriptionOptions::new(qos),
        };
        let subscribe = Subscribe {
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![request],
            beyond: Default::default(),
            user_properties: UserProperties::default(),
        };
        self.send(&[Packet::Subscribe(subscribe)]).await;
        assert!(matches!(self.receive().await, Some(Packet::SubAck(_))));
    }
}

fn connect(id: &str) -> Packet {
    let mut connect = Connect::new(Version::V5, Utf8String::try_from(id).expect("a string"));
    connect.clean_start = false;
    connect.session_expiry = Some(300);
    Packet::Connect(connect.into())
}

fn publish(topic: &str, qos: QoS, packet_id: u16, payload: Bytes) -> Packet {
    let mut publish = Publish::new(Topic::try_from(topic).expect("a topic"), payload);
    publish.qos = qos;
    publish.packet_id = PacketId::new(packet_id);
    Packet::Publish(publish)
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    timeout(PATIENCE, async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await
    .unwrap_or_else(|_| panic!("never came: {what}"));
}

fn counted(node: &Node, line: &str) -> u64 {
    let text = node.handle.metrics_text(&node.handle.replica.status());
    let value = text.lines().find_map(|found| found.strip_prefix(line)?.strip_prefix(' '));
    value.map_or(0, |value| value.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread")]
async fn node_does_not_start_with_an_anonymous_listener_beyond_loopback() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let data = directory.path().join("data");
    let mut config = config(&data);
    config.listeners[0].address = "0.0.0.0:1883".parse().expect("an address");
    let error = run(config, |_| Services::default(), async {}).await.expect_err("refused");
    assert!(matches!(error, Error::NotLoopback { .. }), "{error}");
    assert!(error.to_string().contains("node.insecure"), "it says what to do: {error}");
    assert!(!data.exists(), "nothing on the disk was touched");
}

#[tokio::test(flavor = "multi_thread")]
async fn port_in_use_fails_the_start_before_the_disk_is_touched() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let data = directory.path().join("data");
    let config = config(&data);
    let _taken = std::net::TcpListener::bind(config.listeners[0].address).expect("it was free");
    let address = config.listeners[0].address.to_string();
    let error = run(config, |_| Services::default(), async {}).await.expect_err("refused");
    assert!(error.to_string().contains(&address), "{error}");
    assert!(!data.exists(), "nothing on the disk was touched");
}

#[tokio::test(flavor = "multi_thread")]
async fn connects_with_one_client_id_are_delayed_to_the_rate_limit() {
    let node = Node::start(|config| config.limits.connects.of_client = (1, 2)).await;
    let began = Instant::now();
    for _ in 0..4 {
        assert_eq!(Client::connect(&node, "same").await.1, 0);
    }
    assert!(began.elapsed() > Duration::from_millis(1_400), "each waits for its turn");
    assert_eq!(Client::connect(&node, "other").await.1, 0);
    assert!(counted(&node, "quartet_limits_reached_total{limit=\"connects_per_second\"}") > 0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_beyond_the_connection_limit_waits_until_another_disconnects() {
    let node = Node::start(|config| config.limits.capacity.connections = Some(1)).await;
    let (first, code) = Client::connect(&node, "a").await;
    assert_eq!(code, 0);
    let mut second = Client::open(&node).await;
    second.send(&[connect("b")]).await;
    assert!(
        timeout(Duration::from_millis(300), second.socket.readable()).await.is_err(),
        "answered beyond the bound"
    );
    drop(first);
    assert!(matches!(second.receive().await, Some(Packet::ConnAck(_))));
    node.stop().await;
}

/// Sends more QoS 0 than a mailbox and the system's buffers hold, to a client that does not read and to one that does.
async fn flood_a_deaf_subscriber(node: &Node) -> Client {
    let (mut deaf, _) = Client::connect(node, "deaf").await;
    deaf.subscribe("t", QoS::AtMostOnce).await;
    let (mut quick, _) = Client::connect(node, "quick").await;
    quick.subscribe("t", QoS::AtMostOnce).await;
    let (mut publisher, _) = Client::connect(node, "publisher").await;
    let payload = Bytes::from(vec![7; 64 << 10]);
    for _ in 0..800 {
        publisher.send(&[publish("t", QoS::AtMostOnce, 0, payload.clone())]).await;
        assert!(matches!(quick.receive().await, Some(Packet::Publish(_))), "others go on");
    }
    assert_eq!(counted(node, "quartet_mailbox_overflows_total"), 0);
    deaf
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_that_does_not_read_loses_qos_0() {
    let node = Node::start(|config| config.limits.write_timeout = Duration::from_secs(3600)).await;
    let deaf = flood_a_deaf_subscriber(&node).await;
    assert!(counted(&node, "quartet_messages_dropped_total{reason=\"mailbox_full\"}") > 0);
    drop(deaf);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn subscriber_that_does_not_read_is_disconnected_after_the_write_timeout() {
    let node = Node::start(|config| config.limits.write_timeout = Duration::from_secs(3)).await;
    let _deaf = flood_a_deaf_subscriber(&node).await;
    let ended = "quartet_connections_ended_total{reason=\"slow_peer\"}";
    until("a client that takes nothing is closed", || counted(&node, ended) == 1).await;
    node.stop().await;
}

/// At the half-open limit, the oldest socket without a CONNECT is closed. A socket whose CONNECT was read does not count towards the limit.
#[tokio::test(flavor = "multi_thread")]
async fn oldest_half_open_socket_is_evicted_for_a_new_client() {
    let node = Node::start(|config| config.limits.maximum_half_open = 3).await;
    let mut silent = Vec::new();
    for _ in 0..3 {
        silent.push(Client::open(&node).await);
    }
    until("three sockets are half open", || counted(&node, "quartet_half_open") == 3).await;
    let (mut client, code) = Client::connect(&node, "client").await;
    assert_eq!(code, 0);
    assert_eq!(silent[0].receive().await, None, "the oldest is closed without a word");
    let ended = "quartet_connections_ended_total{reason=\"half_open\"}";
    until("it is counted", || counted(&node, ended) == 1).await;
    for socket in &mut silent[1..] {
        socket.send(&[connect("late")]).await;
        assert!(matches!(socket.receive().await, Some(Packet::ConnAck(_))), "the others may still connect");
    }
    client.subscribe("t", QoS::AtMostOnce).await;
    assert_eq!(counted(&node, "quartet_half_open"), 0);
    node.stop().await;
}

/// Above `limits.memory_mark`, new clients have to wait. Far above it, QoS 0 is dropped, but QoS 2 is still delivered.
#[tokio::test(flavor = "multi_thread")]
async fn node_short_of_memory_delays_connects_and_drops_qos_0_but_delivers_qos_2() {
    /// The margin around the memory thresholds, in bytes: far more than concurrent tests in this process use.
    const STEP: u64 = 256 << 20;
    let before = quartet_edge::system::anonymous_memory().expect("a Linux system");
    let node = Node::start(|config| config.limits.memory_mark = Some(before + STEP)).await;
    let (mut subscriber, _) = Client::connect(&node, "subscriber").await;
    subscriber.subscribe("t", QoS::ExactlyOnce).await;
    let (mut publisher, _) = Client::connect(&node, "publisher").await;
    let second_mark = before + STEP + (before + STEP) / 8;

    let ballast = vec![1_u8; usize::try_from(second_mark - before + STEP).expect("it fits")];
    until("memory is measured", || counted(&node, "quartet_memory_used_bytes") > second_mark).await;
    let mut waiting = Client::open(&node).await;
    waiting.send(&[connect("waits")]).await;
    until("its CONNECT is held", || {
        counted(&node, "quartet_limits_reached_total{limit=\"memory_mark\"}") > 0
    })
    .await;
    publisher.send(&[publish("t", QoS::AtMostOnce, 0, Bytes::from_static(b"dropped"))]).await;
    let dropped = "quartet_messages_dropped_total{reason=\"memory\"}";
    until("QoS 0 is dropped", || counted(&node, dropped) == 1).await;
    publisher.send(&[publish("t", QoS::ExactlyOnce, 1, Bytes::from_static(b"kept"))]).await;
    assert!(matches!(publisher.receive().await, Some(Packet::PubRec(_))));
    let Some(Packet::Publish(kept)) = subscriber.receive().await else { panic!("QoS 2 comes") };
    assert_eq!(kept.payload, "kept");

    drop(ballast);
    until("memory is free again", || counted(&node, "quartet_memory_used_bytes") < before + STEP / 2).await;
    match waiting.receive().await {
        Some(Packet::ConnAck(connack)) => assert_eq!(connack.reason.value(), 0),
        // The CONNECT waited so long that the node closed the socket, so connect again.
        None => assert_eq!(Client::connect(&node, "waits").await.1, 0),
        other => panic!("in place of CONNACK: {other:?}"),
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn message_is_delivered_even_if_its_publisher_closed_before_connack() {
    const ROUNDS: usize = 20;
    let node = Node::start(|_| {}).await;
    let (mut watcher, _) = Client::connect(&node, "watcher").await;
    watcher.subscribe("t", QoS::AtLeastOnce).await;
    for round in 0..ROUNDS {
        let mut gone = Client::open(&node).await;
        let message = publish("t", QoS::ExactlyOnce, 1, Bytes::from_static(b"of the gone"));
        gone.send(&[connect(&format!("gone-{round}")), message]).await;
        // Close right after the message. The FIN usually arrives before the CONNECT is applied, which takes an fsync.
        gone.socket.shutdown().await.expect("open");
    }
    for _ in 0..ROUNDS {
        let Some(Packet::Publish(heard)) = watcher.receive().await else { panic!("a message is missing") };
        assert_eq!(heard.payload, "of the gone");
    }
    until("every session of a closed connection is let go of", || {
        let status = node.handle.replica.status();
        let metrics = &node.handle.metrics;
        metrics.connections() == 1 && status.sizes.window_commands == 0 && status.statistics.connected == 1
    })
    .await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connect_from_an_already_closed_socket_does_not_take_over_the_session() {
    let node = Node::start(|config| config.limits.capacity.connections = Some(2)).await;
    let (mut living, _) = Client::connect(&node, "a").await;
    let (holder, _) = Client::connect(&node, "holder").await;
    // The node is at its connection limit, so this socket stays in the accept queue until both its CONNECT and its FIN have arrived.
    let mut gone = Client::open(&node).await;
    let clean = Connect::new(Version::V5, Utf8String::try_from("a").expect("a string"));
    gone.send(&[Packet::Connect(clean.into())]).await;
    gone.socket.shutdown().await.expect("open");
    drop(holder);
    assert!(gone.receive().await.is_none(), "no CONNACK for the gone");
    living.send(&[Packet::PingReq(PingReq)]).await;
    assert!(matches!(living.receive().await, Some(Packet::PingResp(_))), "the session was taken over");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_reader_receives_all_qos_1_messages_in_order() {
    let node = Node::start(|_| {}).await;
    let (mut reader, _) = Client::connect(&node, "reader").await;
    reader.subscribe("t", QoS::AtLeastOnce).await;
    let (mut publisher, _) = Client::connect(&node, "publisher").await;
    let payload = |number: u16| Bytes::from([&number.to_be_bytes()[..], &[0; 20_000]].concat());
    for number in 1..=500 {
        publisher.send(&[publish("t", QoS::AtLeastOnce, number, payload(number))]).await;
    }
    for _ in 1..=500 {
        assert!(
            matches!(publisher.receive().await, Some(Packet::PubAck(_))),
            "the publisher waits for nobody"
        );
    }
    for number in 1..=500_u16 {
        let Some(Packet::Publish(message)) = reader.receive().await else { panic!("no message {number}") };
        assert_eq!(message.payload[..2], number.to_be_bytes());
    }
    reader.send(&[Packet::PingReq(PingReq)]).await;
    assert!(matches!(reader.receive().await, Some(Packet::PingResp(_))));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_sends_disconnect_to_clients_and_frees_the_port() {
    let node = Node::start(|_| {}).await;
    let (mut client, _) = Client::connect(&node, "a").await;
    let mut silent = Client::open(&node).await;
    until("both sockets are open", || node.handle.metrics.connections() == 2).await;
    let address = node.address;
    let Node { stop, running, handle, _directory, .. } = node;
    stop.send(()).expect("the node runs");
    let Some(Packet::Disconnect(disconnect)) = client.receive().await else { panic!("no DISCONNECT") };
    assert_eq!(disconnect.reason.value(), 0x8B);
    assert!(client.receive().await.is_none() && silent.receive().await.is_none());
    timeout(PATIENCE, running).await.expect("stops in time").expect("no panic").expect("in order");
    assert_eq!(handle.metrics.connections(), 0);
    std::net::TcpListener::bind(address).expect("the port is free again");
}

/// Tests server redirection (MQTT 5.0, 4.11). A socket without a CONNECT must not delay the shutdown.
#[tokio::test(flavor = "multi_thread")]
async fn shutdown_sends_the_server_reference_in_disconnect() {
    let node = Node::start(|config| config.server_reference = Some("b.example:1883 c.example".into())).await;
    let mut silent = Client::open(&node).await;
    let mut clients = Vec::new();
    for number in 0..3 {
        clients.push(Client::connect(&node, &format!("c{number}")).await.0);
    }
    node.stop().await;
    for mut client in clients {
        let Some(Packet::Disconnect(disconnect)) = client.receive().await else { panic!("no DISCONNECT") };
        assert_eq!(disconnect.reason.value(), 0x9C);
        let reference = disconnect.server_reference.expect("where to go");
        assert_eq!(reference.as_str(), "b.example:1883 c.example");
        assert_eq!(client.receive().await, None);
    }
    assert_eq!(silent.receive().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn panic_in_a_connection_task_disconnects_only_that_session() {
    let node = Node::start(|_| {}).await;
    let (mut alice, _) = Client::connect(&node, "alice").await;
    let (mut bob, _) = Client::connect(&node, "bob").await;
    let request = SubscriptionRequest {
        filter: TopicFilter::from_utf8(Utf8String::try_from("a").expect("a string")),
        options: SubscriptionOptions::new(QoS::AtLeastOnce),
    };
    let subscribe = Subscribe {
        packet_id: *node.handle.context.panics_at.get_or_init(|| PacketId::MAX),
        subscription_identifier: None,
        filters: vec![request],
        beyond: Default::default(),
        user_properties: UserProperties::default(),
    };
    alice.send(&[Packet::Subscribe(subscribe)]).await;
    assert_eq!(alice.receive().await, None, "closed without a word");
    let attached = |client: &'static str| {
        let replica = node.handle.replica.clone();
        async move {
            let read = move |broker: &quartet_broker::Broker| broker.inspect().session(client);
            replica.inspect(read).await.expect("kept").connection.is_some()
        }
    };
    timeout(PATIENCE, async {
        while attached("alice").await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await
    .expect("let go of in time");
    assert!(attached("bob").await);
    bob.subscribe("b", QoS::AtLeastOnce).await;
    node.stop().await;
}
