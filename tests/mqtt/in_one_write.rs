//! Clients that send CONNECT, PUBLISH and DISCONNECT in one write and then close the socket, as netcat scripts, modems and sleeping sensors
//! do. [MQTT-3.1.4-5] allows clients to send before CONNACK, so every packet must be processed.

use anyhow::{Result, ensure};
use quartet_tests::{BOTH, Client, Cluster, Connect, LIMIT, Version, frame, story, unique};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// How the client ends its connection after the PUBLISH.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// The client sends DISCONNECT and closes the socket.
    Goodbye,
    /// The client closes the socket without DISCONNECT.
    Closed,
    /// The client half-closes the socket, and reads responses until the node closes it.
    Half,
}

async fn say(
    cluster: &Cluster,
    node: usize,
    version: Version,
    topic: &str,
    text: &str,
    qos: u8,
    end: End,
) -> Result<()> {
    let name = unique("once");
    say_as(cluster, node, &Connect::clean(version, name), topic, text, qos, end).await
}

async fn say_as(
    cluster: &Cluster,
    node: usize,
    connect: &Connect,
    topic: &str,
    text: &str,
    qos: u8,
    end: End,
) -> Result<()> {
    let mut bytes = connect.bytes();
    bytes.extend(frame::publish(connect.version, topic, text, qos, (qos > 0).then_some(1), false));
    if end == End::Goodbye {
        bytes.extend(frame::disconnect());
    }
    let mut socket = TcpStream::connect(cluster.address(node)).await?;
    socket.write_all(&bytes).await?;
    if end == End::Half {
        socket.shutdown().await?;
        socket.read_to_end(&mut Vec::new()).await?;
    }
    Ok(())
}

/// Each message arrives once, for each MQTT version, each QoS and each way of closing the connection.
#[test]
fn publish_sent_with_connect_in_one_write_arrives_although_the_socket_closes() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("once");
        let mut watcher =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("watcher"))).await?;
        watcher.subscribe(1, &[(&topic, 1)]).await?;
        for (turn, end) in [End::Goodbye, End::Closed, End::Half].into_iter().cycle().take(12).enumerate() {
            for version in BOTH {
                for qos in 0..=2 {
                    let text = format!("{turn} {version:?} {qos} {end:?}");
                    say(&cluster, turn % 3, version, &topic, &text, qos, end).await?;
                    let heard = watcher.receive_publish().await?;
                    watcher.finish(&heard).await?;
                    ensure!(heard.payload == text.as_bytes(), "{text} is missing, or comes twice: {heard}");
                }
            }
        }
        Ok(())
    })
}

/// One client repeatedly sends CONNECT, PUBLISH and DISCONNECT in one write, each time as soon as its previous message has arrived.
#[test]
fn repeated_single_write_connections_of_one_client_lose_no_message() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("sensor");
        let mut watcher =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("watcher"))).await?;
        watcher.subscribe(1, &[(&topic, 1)]).await?;
        let connect = Connect::clean(Version::V311, unique("sensor"));
        for number in 0..15 {
            say_as(&cluster, 0, &connect, &topic, &number.to_string(), 1, End::Goodbye).await?;
            let heard = watcher.receive_publish().await?;
            watcher.finish(&heard).await?;
            ensure!(heard.payload == number.to_string().as_bytes(), "{number} is missing: {heard}");
        }
        Ok(())
    })
}
