//! Several clients send hostile packets to three real nodes, while a well-behaved publisher and subscriber (the healthy pair) exchange QoS
//! 2 messages.
//!
//! Each hostile client connects to some node, sends packets with wrong or changed fields, reads or does not, closes,
//! resets or is taken over, and connects again. No node may panic or skip a command; the healthy pair gets each message
//! once and keeps its connections; memory and descriptors stay bounded; the nodes agree in the end.
//!
//! The test runs for some seconds, or for minutes with `QUARTET_LONG`; `QUARTET_STORM_SECONDS` sets the duration. Setting
//! `QUARTET_STORM_SEED` to the printed seed repeats the same packets, but not the same interleaving.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_fuzz_support::hostile_packet;
use quartet_tests::{Cluster, HealthyPair, resident, size, story, tell, until};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The number of hostile clients that run concurrently. They both publish and subscribe.
const CLIENTS: u64 = 6;

/// How much a node's memory may grow: the queues of the hostile sessions fill up to their limits.
const MOST_GROWTH: u64 = 384 << 20;

/// Settings with limits that the hostile clients reach within seconds, so that their enforcement is tested too. The well-behaved clients
/// have one message in flight and stay far below them. Full queues drop, since a hostile session that subscribes to `#` and leaves would
/// otherwise make them wait. The hostile clients still wait for the retained store.
const SMALL: &str = "[settings]\nmaximum_queued_messages = 500\nwhen_queue_full = \"drop-newest\"\n\
                     maximum_retained_messages = 20\nmaximum_subscriptions = 20\n\
                     maximum_shared_subscriptions = 4\nmaximum_session_expiry = \"1h\"\n";

fn number(name: &str) -> Result<Option<u64>> {
    let Some(text) = std::env::var_os(name) else { return Ok(None) };
    let text = text.into_string().ok().with_context(|| format!("{name} is no text"))?;
    Ok(Some(text.parse().with_context(|| format!("{name}={text} is no number"))?))
}

#[test]
fn hostile_packets_neither_crash_nodes_nor_disturb_other_clients() -> Result<()> {
    let seconds = number("QUARTET_STORM_SECONDS")?.unwrap_or_else(|| size(6, 180));
    let seed = number("QUARTET_STORM_SEED")?.unwrap_or_else(rand::random);
    tell(format!("storm: QUARTET_STORM_SEED={seed} QUARTET_STORM_SECONDS={seconds}"));
    story(Duration::from_secs(seconds + 240), async {
        let options = quartet_tests::ClusterOptions { toml: SMALL.to_owned(), ..Default::default() };
        let cluster = Cluster::start_with(options).await?;
        let addresses: Vec<SocketAddr> = (0..cluster.size()).map(|node| cluster.address(node)).collect();
        let sizes = |cluster: &Cluster| -> Result<Vec<(u64, usize)>> {
            let one = |node| Ok((resident(cluster.pid(node)?)?, cluster.descriptors(node)?));
            (0..cluster.size()).map(one).collect()
        };
        let before = sizes(&cluster)?;
        let pair = HealthyPair::start(addresses[0], addresses[1]).await?;

        let ends = Instant::now() + Duration::from_secs(seconds);
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let random = SmallRng::seed_from_u64(seed.wrapping_add(client));
            clients.spawn(storm(random, addresses.clone(), ends));
        }
        let mut sent = Sent::default();
        while let Some(ended) = clients.join_next().await {
            let one = ended??;
            sent.connections += one.connections;
            sent.packets += one.packets;
        }
        let report = pair.stop().await?;
        ensure!(sent.connections > CLIENTS && sent.packets > sent.connections, "no storm: {sent:?}");

        for node in 0..cluster.size() {
            let log = cluster.log(node)?;
            for word in ["panicked", "poisoned", "skipped a command"] {
                ensure!(!log.contains(word), "{}: `{word}` in its log", Cluster::name(node));
            }
        }
        until("the hostile sockets are closed", || async {
            let after = sizes(&cluster)?;
            let closed = before.iter().zip(&after).all(|(before, after)| after.1 <= before.1 + 4);
            Ok(closed)
        })
        .await?;
        for (node, (before, after)) in before.iter().zip(sizes(&cluster)?).enumerate() {
            let grown = after.0.saturating_sub(before.0);
            ensure!(grown < MOST_GROWTH, "{}: memory grew by {} MiB", Cluster::name(node), grown >> 20);
        }
        cluster.healthy().await?;
        tell(format!(
            "storm: {sent:?}; the pair exchanged {} messages, the slowest {:?}",
            report.messages, report.longest
        ));
        Ok(())
    })
}

/// How many connections the hostile clients opened, and how many packets they sent.
#[derive(Debug, Default)]
struct Sent {
    connections: u64,
    packets: u64,
}

/// Opens hostile connections to random nodes, one after another, until the deadline `until`.
async fn storm(mut random: SmallRng, addresses: Vec<SocketAddr>, until: Instant) -> Result<Sent> {
    let mut sent = Sent::default();
    while Instant::now() < until {
        let address = addresses[random.random_range(0..addresses.len())];
        let Ok(Ok(stream)) = timeout(Duration::from_secs(5), TcpStream::connect(address)).await else {
            continue;
        };
        sent.connections += 1;
        sent.packets += one_connection(&mut random, stream).await;
        // Pause briefly, so that some connections get past the rate limit on connects per client id.
        sleep(Duration::from_millis(random.random_range(0..40))).await;
    }
    Ok(sent)
}

/// Sends random hostile packets on one connection, then closes or resets it. Returns the number of packets sent.
async fn one_connection(random: &mut SmallRng, mut stream: TcpStream) -> u64 {
    let level = random.random_range(3..=5);
    let reads = random.random_ratio(3, 4);
    let resets = random.random_ratio(1, 3);
    let packets = random.random_range(1..200);
    let mut ignored = vec![0; 16 << 10];
    for packet in 0..packets {
        let mut choices = [0; 64];
        random.fill_bytes(&mut choices);
        if packet == 0 {
            // The first packet is a CONNECT, which is left intact seven times out of eight.
            (choices[0], choices[2]) = (0, if random.random_ratio(1, 8) { 64 } else { 2 });
        }
        let bytes = hostile_packet(&choices, level, packet > 0);
        // Write the packet in two pieces, split at random. Stop if the node has closed the socket or no longer reads it.
        let (front, back) = bytes.split_at(random.random_range(0..=bytes.len()));
        for piece in [front, back] {
            match timeout(Duration::from_millis(500), stream.write_all(piece)).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) | Err(_) => return packet,
            }
        }
        if reads {
            // Discard whatever the node has sent so far.
            while stream.try_read(&mut ignored).is_ok_and(|count| count > 0) {}
        }
        if random.random_ratio(1, 8) {
            sleep(Duration::from_millis(random.random_range(0..20))).await;
        }
    }
    if resets && stream.set_zero_linger().is_ok() {
        return packets;
    }
    drop(stream);
    packets
}
