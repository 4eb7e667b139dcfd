//! Tests each limit at its boundary: the last allowed request is accepted, one more gets the reason code from `docs/limits.md`, and the
//! limit's metric counts it. Meanwhile a well-behaved QoS 2 publisher and subscriber on the same nodes must be unaffected.
//!
//! Each limit is a row of `TABLE`, with a function that tests its boundary. All rows run on one cluster. Limits that need many clients,
//! much time or much memory are tested in `resources.rs`, `disk_reserve.rs` and the node crate.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, DEADLINE, Event, HealthyPair, Packet, Version, decode,
    eventually, frame, http, quartet, story, unique,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout};

use crate::security::credentials::scram;

const LIMIT: Duration = Duration::from_secs(300);

/// The time between two messages of the well-behaved background publisher. It stays far below `publishes_per_second`, so only the check of
/// that limit raises its metric.
const PACE: Duration = Duration::from_millis(50);

const QUOTA_EXCEEDED: u8 = 0x97;

/// The test's user names: one for each per-user limit, and one user who reaches no limit.
const USERS: [&str; 5] = ["queue", "retained", "sessions", "connections", "another"];

/// A configuration with limits that are small enough to reach quickly, yet large enough for the background clients and for what earlier
/// checks leave behind.
const SMALL: &str = r#"
[limits]
maximum_packet_size = "32 KiB"
receive_maximum = 5
receive_excess = "disconnect"
topic_alias_maximum = 3
maximum_properties_size = "1 KiB"
publishes_per_second = 100
connects_per_second = 1
connect_burst = 12
takeovers_per_second = 1
takeover_burst = 3
address_connects_per_second = 5
address_connect_burst = 60
maximum_connections_per_address = 30

[settings]
maximum_user_sessions = 3
maximum_user_connections = 2
maximum_user_queued_messages = 5
maximum_user_retained_messages = 2
maximum_queued_messages = 10
maximum_subscriptions = 20
maximum_subscription_bytes = "8 KiB"
maximum_shared_subscriptions = 2
"#;

/// Whether a limit is counted in the per-node metric or in the cluster-wide one.
#[derive(Clone, Copy)]
enum Of {
    Node,
    Cluster,
}

type Edge = for<'a> fn(&'a Cluster) -> Pin<Box<dyn Future<Output = Result<()>> + 'a>>;

/// One row per limit: its label in the metrics, the metric's scope, and the function that exceeds the limit.
const TABLE: &[(&str, Of, Edge)] = &[
    ("maximum_packet_size", Of::Node, |cluster| Box::pin(packet_size(cluster))),
    ("receive_maximum", Of::Node, |cluster| Box::pin(receive_maximum(cluster))),
    ("topic_alias_maximum", Of::Node, |cluster| Box::pin(topic_alias(cluster))),
    ("topic_levels", Of::Node, |cluster| Box::pin(topic_levels(cluster))),
    ("user_properties", Of::Node, |cluster| Box::pin(user_properties(cluster))),
    ("maximum_properties_size", Of::Node, |cluster| Box::pin(properties_size(cluster))),
    ("publishes_per_second", Of::Node, |cluster| Box::pin(publish_rate(cluster))),
    ("connects_per_second", Of::Node, |cluster| Box::pin(connect_rate(cluster))),
    ("takeovers_per_second", Of::Node, |cluster| Box::pin(takeovers(cluster))),
    ("maximum_connections_per_address", Of::Node, |cluster| Box::pin(connections_of_an_address(cluster))),
    ("address_connects_per_second", Of::Node, |cluster| Box::pin(connect_rate_of_an_address(cluster))),
    ("subscriptions", Of::Cluster, |cluster| Box::pin(subscriptions(cluster))),
    ("subscriptions", Of::Cluster, |cluster| Box::pin(subscription_bytes(cluster))),
    ("shared_subscriptions", Of::Cluster, |cluster| Box::pin(shared_subscriptions(cluster))),
    ("session_queue", Of::Cluster, |cluster| Box::pin(session_queue(cluster))),
    ("user_queue", Of::Cluster, |cluster| Box::pin(user_queue(cluster))),
    ("user_retained", Of::Cluster, |cluster| Box::pin(user_retained(cluster))),
    ("user_sessions", Of::Cluster, |cluster| Box::pin(user_sessions(cluster))),
    ("user_connections", Of::Cluster, |cluster| Box::pin(user_connections(cluster))),
];

#[test]
fn each_limit_is_enforced_at_its_boundary_and_counted_in_the_metrics() -> Result<()> {
    story(LIMIT, async {
        let (_keys, users) = scram::users(&USERS).await?;
        let options = ClusterOptions { toml: format!("{SMALL}{users}"), ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let pair = HealthyPair::start_paced(cluster.address(0), cluster.address(1), PACE).await?;
        for (limit, of, edge) in TABLE {
            let before = reached(&cluster, limit, *of).await?;
            edge(&cluster).await.with_context(|| format!("the limit {limit}"))?;
            eventually(&format!("the metric of {limit} moves"), Duration::from_secs(30), || async {
                Ok((reached(&cluster, limit, *of).await? > before).then_some(()))
            })
            .await?;
        }
        pair.stop().await?;
        Ok(())
    })
}

/// Returns how often `limit` was reached, according to the metrics of node 0, to which all checks connect.
async fn reached(cluster: &Cluster, limit: &str, of: Of) -> Result<u64> {
    let name = match of {
        Of::Node => "quartet_limits_reached_total",
        Of::Cluster => "quartet_cluster_limits_reached_total",
    };
    let metrics = http::get(cluster.http_address(0), "/metrics").await?.body;
    let line = format!("{name}{{limit=\"{limit}\"}} ");
    let value = metrics.lines().find_map(|text| text.strip_prefix(&line));
    Ok(value.map(str::parse).transpose()?.unwrap_or(0))
}

async fn client(cluster: &Cluster, name: &str) -> Result<Client> {
    Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique(name))).await
}

/// Sends bytes, and expects the connection to be closed.
async fn closes(mut client: Client, bytes: &[u8], wanted: u8) -> Result<()> {
    client.send_regardless(bytes).await;
    let code = client.closed().await?;
    ensure!(code == Some(wanted), "closed with {code:02x?}, expected {wanted:02x}");
    Ok(())
}

/// Publishes at QoS 1, and returns the code of the PUBACK.
async fn published(client: &mut Client, topic: &str, id: u16, retain: bool, properties: &[u8]) -> Result<u8> {
    client
        .send(&frame::publish_with(Version::V5, topic, "x", 1, Some(id), false, retain, properties))
        .await?;
    client.receive_ack(AckKind::PubAck, id).await
}

async fn packet_size(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "size").await?;
    let room = (32 << 10) - 4 - 3 - 2 - 1;
    client.publish("s", vec![b'x'; room], 1, 1).await?;
    let larger = frame::publish(Version::V5, "s", vec![b'x'; room + 1], 1, Some(2), false);
    closes(client, &larger, 0x95).await
}

/// With a Receive Maximum of 5, five unfinished QoS 2 publishes are accepted, and the sixth closes the connection.
async fn receive_maximum(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "receive").await?;
    let publish = |id| frame::publish(Version::V5, "r", "x", 2, Some(id), false);
    for id in 1..=5 {
        client.send(&publish(id)).await?;
        client.receive_ack(AckKind::PubRec, id).await?;
    }
    closes(client, &publish(6), 0x93).await
}

async fn topic_alias(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "alias").await?;
    ensure!(published(&mut client, "a", 1, false, &[0x23, 0, 3]).await? < 0x80);
    let above = frame::publish_with(Version::V5, "a", "x", 1, Some(2), false, false, &[0x23, 0, 4]);
    closes(client, &above, 0x94).await
}

/// Topics and filters may have 128 levels. A deeper filter is rejected in the SUBACK, and a deeper topic closes the connection.
async fn topic_levels(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "levels").await?;
    let (deep, deeper) = ("/".repeat(127), "/".repeat(128));
    ensure!(published(&mut client, &deep, 1, false, &[]).await? < 0x80);
    let codes = client.subscribe(2, &[(&deeper, 1), ("flat", 1)]).await?;
    ensure!(codes == [0x8f, 1], "{codes:02x?}");
    closes(client, &frame::publish(Version::V5, &deeper, "x", 1, Some(2), false), 0x90).await
}

async fn user_properties(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "properties").await?;
    let many = |count| frame::pair("", "").repeat(count);
    // 1024 user properties only exceed the size limit, which rejects the message. 1025 exceed the count limit, which closes the connection.
    ensure!(published(&mut client, "p", 1, false, &many(1024)).await? == QUOTA_EXCEEDED);
    let more = frame::publish_with(Version::V5, "p", "x", 1, Some(2), false, false, &many(1025));
    closes(client, &more, QUOTA_EXCEEDED).await
}

/// A PUBLISH with more than 1 KiB of properties is rejected, and the client stays connected.
async fn properties_size(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "properties").await?;
    let of = |size: usize| frame::pair("k", &"v".repeat(size - 6));
    ensure!(published(&mut client, "p", 1, false, &of(1024)).await? < 0x80);
    ensure!(published(&mut client, "p", 2, false, &of(1025)).await? == QUOTA_EXCEEDED);
    client.ping().await
}

/// At 100 publishes per second with a burst of 100, sending 400 messages takes three seconds. The client is slowed down, not rejected.
async fn publish_rate(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "fast").await?;
    let began = Instant::now();
    for id in 1..=400 {
        client.send(&frame::publish(Version::V5, "fast", "x", 0, None, false)).await?;
        if id % 100 == 0 {
            client.publish("fast", "x", 1, id).await?;
        }
    }
    ensure!(began.elapsed() > Duration::from_millis(2_900), "it took only {:?}", began.elapsed());
    Ok(())
}

/// Connects to node 0, and returns the client with the reason code of its CONNACK.
async fn connack(cluster: &Cluster, connect: &Connect) -> Result<(Client, u8)> {
    let mut client = Client::open(cluster.address(0), connect.version, &connect.client_id).await?;
    client.send(&connect.bytes()).await?;
    match client.receive().await? {
        Packet::ConnAck { code, .. } => Ok((client, code)),
        other => bail!("in place of CONNACK: {other}"),
    }
}

/// One client id may connect twelve times in a burst. Each further connect is delayed.
async fn connect_rate(cluster: &Cluster) -> Result<()> {
    let connect = Connect::clean(Version::V5, unique("often"));
    let began = Instant::now();
    let counted = || reached(cluster, "connects_per_second", Of::Node);
    let (before, mut turn) = (counted().await?, 0);
    // Continue until the metric rises, because on a slow machine the rate limit refills during the first connects.
    while turn < 15 || counted().await? == before {
        turn += 1;
        ensure!(turn < 100, "no limit");
        let (mut client, code) = connack(cluster, &connect).await?;
        ensure!(code == 0, "connect {turn} was refused with 0x{code:02x}");
        // A connection that ends with DISCONNECT does not count, so end it with a packet of the reserved type 0.
        client.send_regardless(&[0, 0]).await;
        client.closed().await?;
    }
    ensure!(began.elapsed() > Duration::from_millis(1_900), "it took only {:?}", began.elapsed());
    Ok(())
}

/// Two clients compete for one client id. After three takeovers the connected client keeps the session for a while, and the newcomer waits.
async fn takeovers(cluster: &Cluster) -> Result<()> {
    let connect = Connect::clean(Version::V5, unique("twins"));
    let (mut holder, code) = connack(cluster, &connect).await?;
    ensure!(code == 0);
    let counted = || reached(cluster, "takeovers_per_second", Of::Node);
    for turns in 0..12 {
        let before = counted().await?;
        let mut newcomer = Client::open(cluster.address(0), connect.version, &connect.client_id).await?;
        newcomer.send(&connect.bytes()).await?;
        let mut answer = newcomer.next(Duration::from_millis(300)).await?;
        if answer == Event::Quiet {
            // The metric distinguishes a rate-limited CONNECT from a slow machine. On a slow machine the delay may also end before the
            // ping; then the next iteration decides.
            if counted().await? > before {
                ensure!(turns >= 3, "only {turns} turns");
                if holder.ping().await.is_ok() {
                    return Ok(());
                }
            }
            answer = newcomer.next(DEADLINE).await?;
        }
        ensure!(
            matches!(answer, Event::Packet(Packet::ConnAck { code: 0, .. })),
            "in place of CONNACK: {answer:?}"
        );
        holder = newcomer;
    }
    bail!("no limit: the present client never kept its session")
}

/// Connects from the source IP `address`, and returns the socket with the reason code of the CONNACK.
async fn from_address(cluster: &Cluster, address: IpAddr) -> Result<(TcpStream, u8)> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(address, 0))?;
    let mut stream = socket.connect(cluster.address(0)).await?;
    stream.write_all(&Connect::clean(Version::V5, unique("neighbour")).bytes()).await?;
    let mut buffer = Vec::new();
    loop {
        match decode(Version::V5, &mut buffer)? {
            Some(Packet::ConnAck { code, .. }) => return Ok((stream, code)),
            Some(other) => bail!("in place of CONNACK: {other}"),
            None => {}
        }
        let read = timeout(Duration::from_secs(20), stream.read_buf(&mut buffer)).await??;
        ensure!(read > 0, "closed without a word");
    }
}

async fn connections_of_an_address(cluster: &Cluster) -> Result<()> {
    let address = IpAddr::V4(Ipv4Addr::new(127, 77, 0, 1));
    let mut clients = Vec::new();
    for number in 1..=30 {
        let (client, code) = from_address(cluster, address).await?;
        ensure!(code == 0, "connection {number} was refused with 0x{code:02x}");
        clients.push(client);
    }
    let (_, code) = from_address(cluster, address).await?;
    ensure!(code == QUOTA_EXCEEDED, "one more got 0x{code:02x}");
    clients.pop();
    eventually("there is a place again", Duration::from_secs(20), || async {
        Ok((from_address(cluster, address).await?.1 == 0).then_some(()))
    })
    .await
}

async fn connect_rate_of_an_address(cluster: &Cluster) -> Result<()> {
    let address = IpAddr::V4(Ipv4Addr::new(127, 77, 0, 2));
    let mut count = 0;
    let mut began = Instant::now();
    let counted = || reached(cluster, "address_connects_per_second", Of::Node);
    let before = counted().await?;
    // Connect until one attempt is delayed (by 200 ms) for exceeding the rate. The metric distinguishes that delay from a slow machine.
    while began.elapsed() < Duration::from_millis(90) || counted().await? == before {
        began = Instant::now();
        let (_, code) = from_address(cluster, address).await?;
        ensure!(code == 0, "connect {count} was refused with 0x{code:02x}");
        count += 1;
        ensure!(count < 2_000, "no limit");
    }
    ensure!(count >= 60, "only {count} at once");
    Ok(())
}

async fn subscriptions(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "subscriptions").await?;
    let filters: Vec<String> = (0..21).map(|number| format!("s{number}")).collect();
    let asked: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
    let codes = client.subscribe(1, &asked).await?;
    ensure!(codes[..20] == [1; 20] && codes[20] == QUOTA_EXCEEDED, "{codes:02x?}");
    ensure!(client.subscribe(2, &[("s3", 2)]).await? == [2], "one that it has can be changed");
    Ok(())
}

async fn subscription_bytes(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "subscriptions").await?;
    let long = |size: usize| "f".repeat(size);
    let codes = client.subscribe(1, &[(&long(8192 - 128), 1), ("g", 1)]).await?;
    ensure!(codes == [1, QUOTA_EXCEEDED], "{codes:02x?}");
    Ok(())
}

async fn shared_subscriptions(cluster: &Cluster) -> Result<()> {
    let mut client = client(cluster, "shared").await?;
    let codes = client.subscribe(1, &[("$share/a/t", 1), ("$share/b/t", 1), ("$share/c/t", 1)]).await?;
    ensure!(codes == [1, 1, QUOTA_EXCEEDED], "{codes:02x?}");
    Ok(())
}

/// When an offline session's queue is full, the publisher waits, and the subscriber later gets all messages.
async fn session_queue(cluster: &Cluster) -> Result<()> {
    let topic = unique("queue");
    let connect = Connect::kept(Version::V5, unique("away"));
    let mut away = Client::connect(cluster.address(0), &connect).await?;
    away.subscribe(1, &[(&topic, 1)]).await?;
    away.send(&frame::disconnect()).await?;
    away.closed().await?;
    let mut publisher = client(cluster, "publisher").await?;
    for id in 1..=10 {
        publisher.publish(&topic, id.to_string(), 1, id).await?;
    }
    publisher.send(&frame::publish(Version::V5, &topic, "11", 1, Some(11), false)).await?;
    publisher.silence().await?;
    let mut back = Client::connect(cluster.address(0), &connect).await?;
    for id in 1..=11 {
        ensure!(back.take().await?.payload == id.to_string().as_bytes());
    }
    ensure!(publisher.receive_ack(AckKind::PubAck, 11).await? == 0);
    back.silence().await?;
    back.send(&frame::disconnect_with_expiry(0)).await
}

/// Logs in as the user `who`, and returns the client with the reason code of its CONNACK. The client does not wait for room.
async fn as_user(cluster: &Cluster, who: &str, client_id: &str) -> Result<(Client, u8)> {
    let connect = Connect::kept(Version::V5, client_id).refused_when_full();
    let (client, _, code) = scram::log_in(cluster.address(0), connect, who, scram::PASSWORD).await?;
    Ok((client, code))
}

/// Disconnects the client. Its session stays on the broker.
async fn leave(mut client: Client) -> Result<()> {
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    Ok(())
}

/// The limit on a user's queued messages applies to the sum over all sessions of that user.
async fn user_queue(cluster: &Cluster) -> Result<()> {
    let topic = unique("queue");
    let ids = [unique("one"), unique("two")];
    for id in &ids {
        let (mut client, _) = as_user(cluster, "queue", id).await?;
        client.subscribe(1, &[(&topic, 1), (id, 1)]).await?;
        leave(client).await?;
        cluster.until_left(id).await?;
    }
    let hasty = Connect::clean(Version::V5, unique("publisher")).refused_when_full();
    let mut publisher = Client::connect(cluster.address(0), &hasty).await?;
    // A message to `topic` takes two places, and gets both or none.
    let mut codes = Vec::new();
    for (id, to) in (1..).zip([&topic, &topic, &topic, &ids[0], &ids[1]]) {
        codes.push(published(&mut publisher, to, id, false, &[]).await?);
    }
    ensure!(codes == [0, 0, QUOTA_EXCEEDED, 0, QUOTA_EXCEEDED], "{codes:02x?}");
    let mut queued = 0;
    for id in &ids {
        let peer = cluster.any_peer()?;
        let shown = quartet(["session", "show", id, "--json", "--address", &peer]).await?.expect_code(0)?;
        let session: serde_json::Value = serde_json::from_str(&shown.stdout)?;
        queued += session["queue"]["messages"].as_u64().context("no length of the queue")?;
    }
    ensure!(queued == 5, "{queued} were queued");
    Ok(())
}

async fn user_retained(cluster: &Cluster) -> Result<()> {
    let (mut client, _) = as_user(cluster, "retained", &unique("keeper")).await?;
    let base = unique("retained");
    let mut codes = Vec::new();
    for (id, topic) in (1..).zip(["a", "b", "c", "a"]) {
        codes.push(published(&mut client, &format!("{base}/{topic}"), id, true, &[]).await? >= 0x80);
    }
    ensure!(codes == [false, false, true, false], "refused: {codes:?}");
    Ok(())
}

async fn user_sessions(cluster: &Cluster) -> Result<()> {
    let user = "sessions";
    for _ in 0..3 {
        let (client, code) = as_user(cluster, user, &unique("device")).await?;
        ensure!(code == 0, "refused with 0x{code:02x}");
        leave(client).await?;
    }
    let (_, code) = as_user(cluster, user, &unique("device")).await?;
    ensure!(code == QUOTA_EXCEEDED, "one more got 0x{code:02x}");
    let (_, code) = as_user(cluster, "another", &unique("device")).await?;
    ensure!(code == 0, "another user was refused with 0x{code:02x}");
    Ok(())
}

async fn user_connections(cluster: &Cluster) -> Result<()> {
    let user = "connections";
    let (mut first, _) = as_user(cluster, user, &unique("device")).await?;
    let (second, _) = as_user(cluster, user, &unique("device")).await?;
    let (_, code) = as_user(cluster, user, &unique("device")).await?;
    ensure!(code == QUOTA_EXCEEDED, "one more got 0x{code:02x}");
    leave(second).await?;
    let (_, code) = as_user(cluster, user, &unique("device")).await?;
    ensure!(code == 0, "refused with 0x{code:02x} after another had gone");
    first.ping().await
}
