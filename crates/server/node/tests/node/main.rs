//! Measures the heap memory per session and per connection. The allocator's statistics cover the whole process, so this file has only one
//! test.

use std::alloc::System;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quartet_broker::{
    Ack, AckKind, Acknowledge, Boot, Broker, ClusterCommand, Command, Connect, ConnectionCommand,
    ConnectionId, Disconnect, Effects, FilterRequest, LogIndex, Message, NEWEST_CLUSTER_VERSION, NodeId,
    NodeUp, Origin, Principal, Publish, PublishVerdict, SessionSlot, Settings, Subscribe, Timestamp, Upgrade,
};
use quartet_configuration::{Config, Overrides};
use quartet_packet::{PacketId, QoS, ReasonCode, SubscriptionOptions, Version};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const PATIENCE: Duration = Duration::from_secs(60);

/// The number of sessions measured. It is just below a power of two, so that vectors have little spare capacity: that would be counted,
/// although it takes no physical memory.
const SESSIONS: u32 = 4090;

/// The number of connections measured. Their client and server sockets together fit the usual limit of 1,024 open files.
const CONNECTIONS: usize = 400;

fn heap() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

/// The commands with which a device connects, subscribes, gets one message, and disconnects.
fn visit(connection: ConnectionId, session: SessionSlot, read_at: LogIndex) -> [ConnectionCommand; 5] {
    let (name, packet_id) = (format!("meter-{}", 100_000 + session.0), PacketId::MIN);
    let filter = format!("fleet/{name}/commands/#").as_str().try_into().expect("a filter");
    let filters = vec![FilterRequest::Admit(filter, SubscriptionOptions::new(QoS::AtLeastOnce))];
    let message = Message {
        topic: format!("fleet/{name}/commands/read").as_str().try_into().expect("a topic"),
        ..Message::lost()
    };
    let acks = vec![Ack { kind: AckKind::PubAck, packet_id, reason: ReasonCode::Success }];
    [
        ConnectionCommand::Connect(Connect {
            connection,
            read_at,
            client_id: name.as_str().try_into().expect("a client id"),
            principal: Principal(Default::default()),
            version: Version::V5,
            clean_start: false,
            session_expiry: u32::MAX,
            receive_maximum: 20,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        }),
        ConnectionCommand::Subscribe(Subscribe {
            connection,
            session,
            packet_id,
            subscription_identifier: None,
            filters,
        }),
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
        ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None }),
        ConnectionCommand::Disconnect(Disconnect::lost(connection, session)),
    ]
}

/// Measures the heap bytes of one offline session, in the broker's state and in its routing table.
fn absent_session() -> usize {
    let (mut broker, mut index) = (Broker::new(3, Settings::default()), LogIndex(0));
    let mut entry = |command: Command| {
        index.0 += 1;
        broker.begin_entry(index, Timestamp(0));
        broker.apply(command, &mut Effects::all());
        broker.end_entry(&mut Effects::all());
        index
    };
    let origin @ Origin { node, boot } = Origin { node: NodeId(1), boot: Boot(1) };
    entry(ClusterCommand::NodeUp(NodeUp { origin }).into());
    let mut applied =
        entry(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION }).into());
    let before = heap();
    for number in 0..SESSIONS {
        for command in visit(ConnectionId { node, boot, serial: number.into() }, SessionSlot(number), applied)
        {
            applied = entry(command.into());
        }
    }
    let routes = broker.routes();
    assert_eq!(routes.subscriptions(), SESSIONS as usize);
    (heap() - before) / SESSIONS as usize
}

/// Connects with a persistent session, and publishes at QoS 1.
fn greet(mut stream: impl Read + Write, number: usize) {
    let connect = format!("\x10\x15\0\x04MQTT\x04\0\0\0\0\x09meter-{number:03}");
    for (request, expected) in [(connect.as_bytes(), 0x20), (b"\x32\x09\0\x01t\0\x0171.5", 0x40)] {
        let mut answer = [0; 4];
        stream.write_all(request).and_then(|()| stream.read_exact(&mut answer)).expect("an answer");
        assert_eq!(answer[0], expected);
    }
}

/// Connects a client and returns only its socket, so that no client state remains on the measured heap.
fn connect(address: SocketAddr, tls: Option<&Arc<rustls::ClientConfig>>, number: usize) -> TcpStream {
    let mut socket = TcpStream::connect(address).expect("a listener");
    socket.set_nodelay(true).and_then(|()| socket.set_read_timeout(Some(PATIENCE))).expect("a socket");
    match tls
        .map(|tls| rustls::ClientConnection::new(Arc::clone(tls), address.ip().into()).expect("a client"))
    {
        Some(mut tls) => greet(rustls::Stream::new(&mut tls, &mut socket), number),
        None => greet(&mut socket, number),
    }
    socket
}

/// Measures the heap bytes of one idle connection, as the memory freed when it closes. Measuring when it opens would include the growth of
/// the Raft log.
fn idle_connection(
    runtime: &tokio::runtime::Runtime,
    address: SocketAddr,
    tls: Option<&Arc<rustls::ClientConfig>>,
) -> usize {
    let sockets = Vec::from_iter((0..CONNECTIONS).map(|number| connect(address, tls, number)));
    let (connected, tasks) = (heap(), runtime.metrics().num_alive_tasks());
    drop(sockets);
    // Wait until the connection tasks have ended, allowing for a few short-lived tasks of the node itself.
    until(|| runtime.metrics().num_alive_tasks() + CONNECTIONS <= tasks + 5);
    (connected - heap()) / CONNECTIONS
}

fn until(condition: impl Fn() -> bool) {
    let begun = Instant::now();
    while !condition() {
        assert!(begun.elapsed() < PATIENCE, "waited in vain");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Measures the heap bytes of an idle connection, first without TLS and then with TLS.
fn idle_connections() -> [usize; 2] {
    let directory = tempfile::tempdir().expect("a directory");
    let [plain, secured, cluster, http] = [(); 4].map(|()| quartet_test_ports::free_address());
    let identity = rcgen::generate_simple_self_signed([secured.ip().to_string()]).expect("a certificate");
    for (name, text) in
        [("node.pem", identity.cert.pem()), ("node.key", identity.signing_key.serialize_pem())]
    {
        std::fs::write(directory.path().join(name), text).expect("a file");
    }
    let mut roots = rustls::RootCertStore::empty();
    roots.add(identity.cert.der().clone()).expect("a root");
    let tls = Arc::new(rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth());
    let text = format!(
        "[node]\nname = 'a'\ndata_dir = 'data'\n[cluster]\naddress = '{cluster}'\nseeds = ['a={cluster}']\n[http]\naddress = '{http}'\n\
         [storage]\ndisk_reserve = '1 MiB'\n[[listener]]\naddress = '{plain}'\nanonymous = 'allow'\n\
         [[listener]]\naddress = '{secured}'\nanonymous = 'allow'\ntls = true\ncertificate = 'node.pem'\nkey = 'node.key'\n"
    );
    let config = Config::read(&directory.path().join("quartet.toml"), &text, Overrides::default())
        .expect("a configuration");
    let (runtime, stop) =
        (tokio::runtime::Runtime::new().expect("a runtime"), tokio_util::sync::CancellationToken::new());
    let node = runtime.spawn(quartet_node::run(
        config.for_node(),
        |_| Default::default(),
        stop.clone().cancelled_owned(),
    ));
    until(|| is_ready(http).unwrap_or(false));
    let costs = [idle_connection(&runtime, plain, None), idle_connection(&runtime, secured, Some(&tls))];
    stop.cancel();
    runtime.block_on(node).expect("no panic").expect("a clean stop");
    costs
}

fn is_ready(http: SocketAddr) -> std::io::Result<bool> {
    let (mut socket, mut status) = (TcpStream::connect(http)?, [0; 12]);
    socket.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    socket.read_exact(&mut status)?;
    Ok(status.ends_with(b"200"))
}

#[test]
fn offline_session_and_idle_connection_stay_within_their_memory_budgets() {
    let (session, [connection, with_tls]) = (absent_session(), idle_connections());
    assert!(
        session <= 952 && connection <= 4000 && with_tls <= 12_000,
        "an absent session has {session} bytes, an idle connection {connection}, and {with_tls} with TLS"
    );
}
