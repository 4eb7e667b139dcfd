//! Tests control characters in topics (also against `mosquitto_sub`), packets with very many filters, and large payloads.

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, Packet, SOON, Version, frame, http, quartet,
    resident, story, tell, unique, until,
};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// A running `mosquitto_sub` and its output, which has the received messages and a trace of its packets (`-d`).
struct Subscriber {
    _process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Subscriber {
    fn start(cluster: &Cluster, node: usize, version: &str, filter: &str) -> Result<Self> {
        let port = cluster.address(node).port().to_string();
        let host = cluster.address(node).ip().to_string();
        // `stdbuf -oL` forces line buffering, because `mosquitto_sub` buffers its output in large blocks when writing to a pipe.
        let mut command = Command::new("stdbuf");
        command.args(["-oL", "mosquitto_sub"]);
        command.args(["-h", &host, "-p", &port, "-V", version, "-i", &unique("wall"), "-q", "1", "-v", "-d"]);
        let mut process = command
            .args(["-t", filter])
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("mosquitto_sub cannot be started: is it installed?")?;
        let lines = BufReader::new(process.stdout.take().context("no stdout")?).lines();
        Ok(Self { _process: process, lines })
    }

    /// Reads lines up to one that contains `wanted`.
    async fn until(&mut self, wanted: &str) -> Result<Vec<String>> {
        let mut seen = Vec::new();
        loop {
            let line = timeout(SOON, self.lines.next_line()).await;
            let line = line.with_context(|| format!("no {wanted:?} after {seen:?}"))??;
            seen.push(line.context("mosquitto_sub has ended")?);
            if seen.last().is_some_and(|line| line.contains(wanted)) {
                return Ok(seen);
            }
        }
    }
}

/// A device's settings file with Windows line endings can yield a topic that ends in CR. The broker rejects the message, so that strict
/// subscribers, which would disconnect on such a topic, stay connected.
#[test]
fn a_control_character_in_a_topic_disturbs_no_subscriber() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let root = unique("fan");
        for version in ["mqttv311", "mqttv5"] {
            let mut wall = Subscriber::start(&cluster, 1, version, &format!("{root}/#"))?;
            wall.until("SUBACK").await?;
            let mut old =
                Client::connect(cluster.address(0), &Connect::clean(Version::V311, unique("old"))).await?;
            let bad = format!("{root}/7\r");
            old.send(&frame::publish(Version::V311, &bad, "21.5", 1, Some(1), false)).await?;
            old.closed().await?;
            let mut new =
                Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("new"))).await?;
            new.send(&frame::publish(Version::V5, &bad, "21.5", 1, Some(1), false)).await?;
            ensure!(new.receive_ack(AckKind::PubAck, 1).await? == 0x90);
            new.publish(&format!("{root}/8"), "21.5", 1, 2).await?;
            let seen = wall.until(&format!("{root}/8 21.5")).await?;
            ensure!(!seen.iter().any(|line| line.contains("CONNACK")), "it came back: {seen:?}");
        }
        Ok(())
    })
}

/// `quartet pub` exits with an error if the topic has a control character.
#[test]
fn quartet_pub_fails_for_a_topic_with_a_control_character() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let (host, port) = (cluster.address(0).ip().to_string(), cluster.address(0).port().to_string());
        let publish =
            quartet(["pub", "-h", &host, "-p", &port, "-q", "1", "-t", "fan/7\r", "-m", "x"]).await?;
        ensure!(publish.code != Some(0), "{publish:?}");
        Ok(())
    })
}

/// Each filter has its own code, however many a packet has.
#[test]
fn every_filter_of_a_large_packet_is_answered() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        for version in [Version::V311, Version::V5] {
            let mut client =
                Client::connect(cluster.address(0), &Connect::clean(version, unique("many"))).await?;
            let names: Vec<String> = (0..4_097).map(|number| format!("many/{number}")).collect();
            let filters: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
            ensure!(client.subscribe(1, &filters).await? == [1; 4_097], "4,097 filters");
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            client.unsubscribe(2, &names).await?;
            // The broker processes at most 131,072 filters per packet, so the last three are rejected.
            let codes = client.subscribe(3, &vec![("f", 0); 131_075]).await?;
            let refused = if version == Version::V5 { 0x97 } else { 0x80 };
            ensure!(codes.len() == 131_075 && codes[131_072..] == [refused; 3], "{} codes", codes.len());
            ensure!(codes[..131_072].iter().all(|code| *code == 0), "one that was looked at is refused");
            client.ping().await?;
        }
        let metrics = http::get(cluster.http_address(0), "/metrics").await?.body;
        ensure!(metrics.contains("filters_in_a_packet"), "it is not counted");
        // UNSUBACK distinguishes an invalid filter (0x8F) from one that was not subscribed (0x11).
        let mut client =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("none"))).await?;
        let codes = client.unsubscribe(1, &["a/#/b", "a\r", "a"]).await?;
        ensure!(codes == [0x8f, 0x8f, 0x11], "{codes:02x?}");
        Ok(())
    })
}

/// A picture of 10 MB reaches a subscriber on another node, at each QoS.
#[test]
fn ten_megabyte_message_arrives_at_each_qos() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let picture = vec![b'p'; 10_000_000];
        let topic = unique("photo");
        let mut reader =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("r"))).await?;
        reader.subscribe(1, &[(&topic, 2)]).await?;
        let mut camera =
            Client::connect(cluster.address(2), &Connect::clean(Version::V311, unique("c"))).await?;
        for (qos, id) in [(1, 1), (2, 2), (0, 3)] {
            let id = (qos > 0).then_some(id);
            camera.send(&frame::publish(Version::V311, &topic, &picture, qos, id, false)).await?;
            let publish = reader.receive_publish().await.with_context(|| format!("at QoS {qos}"))?;
            ensure!(publish.payload == picture, "{} bytes at QoS {qos}", publish.payload.len());
        }
        Ok(())
    })
}

/// A node reads large, incomplete packets only while they fit a shared memory budget. Small messages keep flowing meanwhile.
#[test]
fn incomplete_large_packets_share_a_memory_limit_and_do_not_block_small_ones() -> Result<()> {
    story(LIMIT, async {
        let toml = "[limits]\nmemory_mark = \"512 MiB\"\n".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let before = resident(cluster.pid(0)?)?;
        let whole = frame::publish(Version::V311, "upload", vec![b'u'; 10_000_000], 1, Some(1), false);
        let mut uploads = Vec::new();
        for _ in 0..60 {
            let connect = Connect::clean(Version::V311, unique("upload"));
            let mut socket = TcpStream::connect(cluster.address(0)).await?;
            socket.write_all(&connect.bytes()).await?;
            // Send all but the end of the packet. The write blocks unless the node reads it.
            let part = whole[..9_900_000].to_vec();
            uploads.push(tokio::spawn(async move {
                socket.write_all(&part).await.ok();
                socket
            }));
        }
        // The node's 128 MiB for incomplete packets fit thirteen of these 10 MB uploads.
        until("what has room is read", || async {
            Ok(uploads.iter().filter(|upload| upload.is_finished()).count() >= 12)
        })
        .await?;
        let mut small =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("small"))).await?;
        small.subscribe(1, &[("small", 1)]).await?;
        for id in 1..=50 {
            small.publish("small", "x", 1, id).await?;
            let Packet::Publish(_) = small.receive().await? else { anyhow::bail!("something else came") };
        }
        let grown = resident(cluster.pid(0)?)?.saturating_sub(before);
        let finished = uploads.iter().filter(|upload| upload.is_finished()).count();
        tell(format!("{finished} of 60 uploads read, the node grew by {} MiB", grown >> 20));
        ensure!(grown < 300 << 20, "it grew by {} MiB", grown >> 20);
        for upload in uploads {
            upload.abort();
        }
        Ok(())
    })
}
