//! Measures the cost of a large state: building it, checkpoints, memory, the next start, and sending it to a peer.
//!
//! ```text
//!   cargo run --release --example large_state [sessions] [messages]
//! ```
//!
//! By default there are 50,000 sessions and 50,000 queued messages of 1 KiB; with `QUARTET_LONG=1` a million of each. One process builds
//! the state in a single replica, with fsync, and exits without a shutdown. The next one starts from checkpoint and log, and reads a
//! queue from disk. Then three replicas in one process (with half the size) show a snapshot: one node is down while the log is purged.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "a program that prints its result")]

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use quartet_broker::{
    Ack, AckKind, Acknowledge, Connect, ConnectionCommand, ConnectionId, Disconnect, FilterRequest, LogIndex,
    Message, Principal, Publish, PublishVerdict, ServerPacket, SessionSlot, Subscribe,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
    Version,
};
use quartet_replica::{
    CloseAllReason, Config, ConnectionEffect, DeliveryContent, QoS0Message, Replica, Seed, Sink,
};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

/// Messages in one queue: fewer than the default limit of a session.
const QUEUE: u64 = 50_000;
const PAYLOAD: usize = 1024;

/// A sink that collects the CONNACKs and PUBLISHes sent to clients.
#[derive(Default)]
struct Told(Mutex<Vec<ConnectionEffect>>);

impl Sink for Told {
    fn perform(&self, _: LogIndex, deliveries: Vec<ConnectionEffect>) {
        let wanted = |delivery: &ConnectionEffect| {
            matches!(
                delivery,
                ConnectionEffect::Send {
                    packet: ServerPacket::ConnAck { .. } | ServerPacket::Publish { .. },
                    ..
                }
            )
        };
        self.0.lock().extend(deliveries.into_iter().filter(wanted));
    }

    fn close_all(&self, _: CloseAllReason) {}

    fn qos0(&self, _: Vec<QoS0Message>) {}
}

struct Node {
    replica: Replica,
    told: Arc<Told>,
    serials: u64,
}

fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1024
}

fn text(text: String) -> Utf8String {
    Utf8String::from_bytes(Bytes::from(text)).unwrap()
}

fn seeds(count: usize) -> Vec<Seed> {
    let free: Vec<_> = (0..count).map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let seed = |(at, listener): (usize, &std::net::TcpListener)| Seed {
        name: format!("node-{}", at + 1),
        peer_address: listener.local_addr().unwrap().to_string(),
        client_address: String::new(),
    };
    free.iter().enumerate().map(seed).collect()
}

impl Node {
    async fn start(seeds: &[Seed], at: usize, dir: &Path) -> Self {
        let told = Arc::new(Told::default());
        let mut config = Config::new(seeds[at].name.clone(), dir.join(&seeds[at].name), seeds.to_vec());
        config.log_kept = 0;
        config.settings.maximum_sessions = 2_000_000;
        config.limits.message_memory = 64 << 20;
        let sink: Arc<dyn Sink> = Arc::clone(&told) as Arc<dyn Sink>;
        let replica = tokio::task::spawn_blocking(|| Replica::start(config, sink)).await.unwrap().unwrap();
        let service = replica.peer_service();
        let address = seeds[at].peer_address.clone();
        replica.runtime().spawn(async move {
            let listener = tokio::net::TcpListener::bind(address).await.unwrap();
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            Server::builder().add_service(service).serve_with_incoming(incoming).await.ok();
        });
        Self { replica, told, serials: 0 }
    }

    async fn serving(&self) {
        self.replica.serving().wait_for(|serving| serving.is_yes()).await.unwrap();
    }

    async fn propose(&self, command: ConnectionCommand) {
        let mut permit = self.replica.permit(PAYLOAD + 256).await;
        self.replica.propose(&mut permit, &command);
    }

    async fn connect(&mut self, client: String) -> ConnectionId {
        let origin = self.replica.origin().borrow().unwrap();
        self.serials += 1;
        let connection = ConnectionId { node: origin.node, boot: origin.boot, serial: self.serials };
        let connect = Connect {
            connection,
            read_at: self.replica.applied(),
            client_id: text(client),
            principal: Principal(text(String::new())),
            version: Version::V5,
            clean_start: false,
            session_expiry: u32::MAX,
            receive_maximum: 1000,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
        };
        self.propose(ConnectionCommand::Connect(connect)).await;
        connection
    }

    /// Waits for `count` CONNACKs. Returns the sessions in the order of the connections.
    async fn connacks(&self, count: u64) -> Vec<SessionSlot> {
        let mut sessions = Vec::new();
        while (sessions.len() as u64) < count {
            tokio::time::sleep(Duration::from_millis(5)).await;
            for delivery in self.told.0.lock().drain(..) {
                if let ConnectionEffect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } = delivery
                {
                    sessions.push(session);
                }
            }
        }
        sessions
    }

    async fn subscribe(&self, connection: ConnectionId, session: SessionSlot, filter: &str) {
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..SubscriptionOptions::default() };
        let filters = vec![FilterRequest::Admit(TopicFilter::try_from(filter).unwrap(), options)];
        let (packet_id, subscription_identifier) = (PacketId::MIN, None);
        let subscribe = Subscribe { connection, session, packet_id, subscription_identifier, filters };
        self.propose(ConnectionCommand::Subscribe(subscribe)).await;
    }

    async fn until(&self, what: impl Fn(&quartet_replica::Status) -> bool) {
        while !what(&self.replica.status()) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Creates `sessions` sessions with one subscription each, and queues `messages` messages for additional offline sessions.
    async fn build(&mut self, sessions: u64, messages: u64) {
        let begun = Instant::now();
        let mut connections = Vec::new();
        for client in 0..sessions {
            connections.push(self.connect(format!("client-{client:08}")).await);
        }
        let slots = self.connacks(sessions).await;
        for ((connection, session), client) in connections.iter().zip(&slots).zip(0..) {
            let filter = format!("site/{}/sensor/{client}/command", client % 100);
            self.subscribe(*connection, *session, &filter).await;
        }
        self.until(|status| status.statistics.subscriptions >= sessions).await;
        assert_eq!(self.replica.status().statistics.sessions, sessions, "none was refused");
        self.say("sessions", begun);
        let begun = Instant::now();
        let queues = messages.div_ceil(QUEUE);
        for queue in 0..queues {
            let connection = self.connect(format!("away-{queue}")).await;
            let session = self.connacks(1).await[0];
            self.subscribe(connection, session, &format!("queue/{queue}")).await;
            let disconnect = Disconnect {
                connection,
                session,
                session_expiry: None,
                will_due: false,
                reason: None,
                by_client: false,
            };
            self.propose(ConnectionCommand::Disconnect(disconnect)).await;
        }
        let connection = self.connect("publisher".to_owned()).await;
        let session = self.connacks(1).await[0];
        for number in 0..messages {
            let mut payload = vec![0; PAYLOAD];
            payload[..8].copy_from_slice(&(number / queues).to_be_bytes());
            let message = Message {
                topic: Topic::try_from(format!("queue/{}", number % queues).as_str()).unwrap(),
                qos: QoS::AtLeastOnce,
                retain: false,
                message_expiry: None,
                properties: PublishProperties::default(),
                payload: payload.into(),
                published_by: None,
                id: None,
            };
            let (packet_id, verdict) = (PacketId::MIN, PublishVerdict::Admit);
            self.propose(ConnectionCommand::Publish(Publish {
                connection,
                session,
                packet_id: Some(packet_id),
                message,
                verdict,
                dup: false,
                key: None,
                marks: Default::default(),
            }))
            .await;
        }
        self.until(|status| status.statistics.queued_messages >= messages).await;
        self.say("queued messages", begun);
    }

    fn say(&self, what: &str, begun: Instant) {
        let status = self.replica.status();
        let counted = &status.counters;
        println!(
            "{what}: {:.1} s; {} sessions, {} messages ({} in memory); {} MiB resident; {} checkpoints, {} rows, \
             {} MiB, {:.1} s in all; apply waited {:.1} ms in all, {:.2} ms at most",
            begun.elapsed().as_secs_f64(),
            status.statistics.sessions,
            status.sizes.messages,
            status.sizes.messages_in_memory,
            resident(),
            counted.checkpoints_written,
            counted.checkpoint_rows,
            counted.checkpoint_bytes >> 20,
            counted.checkpoint_microseconds as f64 / 1e6,
            counted.checkpoint_pause_microseconds as f64 / 1e3,
            counted.checkpoint_longest_pause_microseconds as f64 / 1e3,
        );
    }

    /// Reconnects one offline client, receives all its queued messages, and prints the time taken.
    async fn drain(&mut self, messages: u64) {
        let begun = Instant::now();
        let connection = self.connect("away-0".to_owned()).await;
        let queues = messages.div_ceil(QUEUE);
        let wanted = messages.div_ceil(queues);
        let (mut next, mut session) = (0, SessionSlot(0));
        while next < wanted {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let taken: Vec<ConnectionEffect> = self.told.0.lock().drain(..).collect();
            let mut acks = Vec::new();
            for delivery in taken {
                match delivery {
                    ConnectionEffect::Send {
                        packet: ServerPacket::ConnAck { session: given, .. }, ..
                    } => session = given,
                    ConnectionEffect::Send {
                        packet: ServerPacket::Publish { packet_id: Some(packet_id), .. },
                        content,
                        ..
                    } => {
                        let message = match content {
                            DeliveryContent::OnDisk(handle) => {
                                self.replica.read_messages(&[handle]).remove(0).unwrap()
                            }
                            DeliveryContent::InMemory(message) => message,
                            DeliveryContent::None => panic!("a message is missing"),
                        };
                        assert_eq!(message.payload[..8], next.to_be_bytes(), "in order, none missing");
                        next += 1;
                        acks.push(Ack { kind: AckKind::PubAck, packet_id, reason: ReasonCode::Success });
                    }
                    ConnectionEffect::Send { .. } | ConnectionEffect::Close { .. } => {}
                }
            }
            if !acks.is_empty() {
                self.propose(ConnectionCommand::Acknowledge(Acknowledge {
                    connection,
                    session,
                    acks,
                    reader_window: None,
                }))
                .await;
            }
        }
        let read = self.replica.status().counters.messages_on_disk;
        self.say(&format!("one queue of {wanted} taken, {read} read from disk"), begun);
    }
}

async fn build(dir: &Path, sessions: u64, messages: u64) {
    let mut node = Node::start(&seeds(1), 0, dir).await;
    node.serving().await;
    node.build(sessions, messages).await;
    let begun = Instant::now();
    node.replica.checkpoint().await.unwrap();
    node.say("one more checkpoint", begun);
    std::process::exit(0);
}

async fn restart(dir: &Path, messages: u64) {
    let begun = Instant::now();
    let mut node = Node::start(&seeds(1), 0, dir).await;
    node.say("state loaded", begun);
    node.serving().await;
    node.say("serving again", begun);
    node.drain(messages).await;
    std::process::exit(0);
}

async fn snapshot(dir: &Path, sessions: u64, messages: u64) {
    let seeds = seeds(3);
    let mut nodes = Vec::new();
    for at in 0..3 {
        nodes.push(Node::start(&seeds, at, dir).await);
    }
    for node in &nodes {
        node.serving().await;
    }
    let away = nodes.pop().unwrap();
    away.replica.abort().await;
    drop(away);
    nodes[0].until(|status| status.leader.is_some_and(|leader| leader.0 != 3)).await;
    nodes[0].build(sessions, messages).await;
    for node in &nodes {
        node.replica.checkpoint().await.unwrap();
        node.until(|status| status.purged == status.checkpoint).await;
    }
    let begun = Instant::now();
    let back = Node::start(&seeds, 2, dir).await;
    back.until(|status| status.counters.snapshots_installed > 0).await;
    let bytes = back.replica.status().counters.snapshot_bytes_received >> 20;
    back.say(&format!("snapshot of {bytes} MiB sent, received, checked and installed"), begun);
    std::process::exit(0);
}

fn main() {
    let mut arguments = std::env::args().skip(1).peekable();
    let long = std::env::var_os("QUARTET_LONG").is_some();
    let default = if long { 1_000_000 } else { 50_000 };
    let part = arguments.next_if(|argument| argument.parse::<u64>().is_err());
    let dir = part.as_ref().map(|_| PathBuf::from(arguments.next().unwrap()));
    let sessions = arguments.next().map_or(default, |count| count.parse().unwrap());
    let messages = arguments.next().map_or(default, |count| count.parse().unwrap());
    let runtime =
        || tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    match (part.as_deref(), dir) {
        (Some("build"), Some(dir)) => runtime().block_on(build(&dir, sessions, messages)),
        (Some("restart"), Some(dir)) => runtime().block_on(restart(&dir, messages)),
        (Some("snapshot"), Some(dir)) => runtime().block_on(snapshot(&dir, sessions / 2, messages / 2)),
        _ => {
            let base = std::env::temp_dir().join(format!("large-state-{}", std::process::id()));
            for (part, dir) in [("build", "one"), ("restart", "one"), ("snapshot", "three")] {
                println!("-- {part}");
                let program = std::env::current_exe().unwrap();
                let counts = [sessions.to_string(), messages.to_string()];
                let mut child = std::process::Command::new(program);
                let ended = child.arg(part).arg(base.join(dir)).args(counts).status().unwrap();
                assert!(ended.success(), "{part} failed");
            }
            std::fs::remove_dir_all(base).unwrap();
        }
    }
}
