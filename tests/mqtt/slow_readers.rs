//! Tests that a slow subscriber is not treated as dead. While its output is backed up, the node still reads its packets, and keeps it
//! connected as long as it makes progress.
//!
//! The sleeps simulate the client's work. Each lasts a fifth of `write_timeout`, and together they exceed it.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    Authority, Client, Cluster, ClusterOptions, Connect, LIMIT, Tunnel, TunnelOptions, Version, frame, story,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::time::sleep;

const WORK: Duration = Duration::from_secs(2);
const STEPS: u16 = 7;
/// The number of queued messages. They total 19 MB, more than the socket buffers hold, even with a TLS tunnel in between.
const COUNT: u16 = 300;
const SIZE: usize = 64 << 10;

/// Starts one node, and queues `COUNT` messages for an offline session of each client in `readers`. Also returns a tunnel to the node's TLS
/// listener.
async fn with_backlogs(readers: &[&str]) -> Result<(Cluster, Tunnel)> {
    let toml = format!("[limits]\nwrite_timeout = \"{}s\"\n", 5 * WORK.as_secs());
    let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() })?;
    let (authority, ip) = (Authority::new(cluster.directory().join("ca")).await?, cluster.address(0).ip());
    let server = authority.issue("server", "/CN=node", &format!("DNS:localhost,IP:{ip}")).await?;
    let (certificate, key) = (server.certificate, server.key);
    let listener =
        format!("address = \"{ip}:8883\"\ntls = true\ncertificate = {certificate:?}\nkey = {key:?}");
    cluster.configure(0, &format!("[[listener]]\n{listener}\nanonymous = \"allow\"\n"))?;
    cluster.restart(0)?;
    cluster.serves().await?;
    for reader in readers {
        resume(cluster.address(0), reader).await?.subscribe(1, &[("reports", 1)]).await?;
        cluster.until_left(reader).await?;
    }
    let mut publisher = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "shop")).await?;
    for number in 1..=COUNT {
        publisher.publish("reports", number.to_be_bytes().repeat(SIZE / 2), 1, number).await?;
    }
    let ca = authority.certificate();
    let tunnel = Tunnel::open((ip, 1984).into(), (ip, 8883).into(), TunnelOptions::new(&ca)).await?;
    Ok((cluster, tunnel))
}

async fn resume(address: SocketAddr, client_id: &str) -> Result<Client> {
    Client::connect(address, &Connect::kept(Version::V5, client_id)).await
}

/// Reads the messages with these numbers, each once and in order.
async fn read(
    client: &mut Client,
    numbers: impl Iterator<Item = u16>,
) -> Result<Vec<quartet_tests::Publish>> {
    let mut messages = Vec::new();
    for number in numbers {
        let message = client.receive_publish().await?;
        ensure!(!message.dup && message.payload.starts_with(&number.to_be_bytes()), "{number} is not next");
        messages.push(message);
    }
    Ok(messages)
}

/// A slow client that stops reading its socket, but keeps acknowledging messages that it read earlier. It must stay connected.
async fn only_acknowledges(cluster: &Cluster, address: SocketAddr, name: &str) -> Result<()> {
    let mut watcher =
        Client::connect(cluster.address(0), &Connect::clean(Version::V5, format!("{name}-w"))).await?;
    watcher.subscribe(1, &[(name, 1)]).await?;
    let mut client = resume(address, name).await?;
    let messages = read(&mut client, 1..=STEPS).await?;
    for (step, message) in (1..).zip(&messages) {
        sleep(WORK).await;
        client.finish(message).await?;
        client.send(&frame::publish(Version::V5, name, "done", 1, Some(step), false)).await?;
        // These QoS 0 messages go through the log, because they follow an unacknowledged QoS 1 message. They exceed what one client may
        // have pending in the log.
        client.send(&frame::publish(Version::V5, name, "note", 0, None, false).repeat(100)).await?;
        for _ in 0..=100 {
            watcher.take().await?;
        }
    }
    read(&mut client, STEPS + 1..=COUNT).await.map(drop)
}

/// A slow client that sends nothing, and reads too little to make the node's socket writable. It must stay connected.
async fn only_reads(address: SocketAddr, name: &str) -> Result<()> {
    let mut client = resume(address, name).await?;
    for step in 0..STEPS {
        sleep(WORK).await;
        read(&mut client, 2 * step + 1..=2 * step + 2).await?;
    }
    read(&mut client, 2 * STEPS + 1..=COUNT).await.map(drop)
}

#[test]
fn slow_reader_that_acknowledges_or_reads_is_not_closed_by_the_write_timeout() -> Result<()> {
    story(LIMIT, async {
        let (cluster, tunnel) = with_backlogs(&["tcp", "tls", "ws", "tcp-reads", "ws-reads"]).await?;
        tokio::try_join!(
            only_acknowledges(&cluster, cluster.address(0), "tcp"),
            only_acknowledges(&cluster, tunnel.address(), "tls"),
            only_acknowledges(&cluster, cluster.websocket_address(0), "ws"),
            only_reads(cluster.address(0), "tcp-reads"),
            only_reads(cluster.websocket_address(0), "ws-reads"),
        )?;
        Ok(())
    })
}

/// A takeover must close a slow reader at once. Otherwise its acknowledgements would keep the old connection open until it had read all
/// messages in flight.
#[test]
fn a_slow_reader_is_closed_when_its_session_is_taken_over() -> Result<()> {
    story(LIMIT, async {
        let (cluster, _tunnel) = with_backlogs(&["reader"]).await?;
        let mut old = resume(cluster.address(0), "reader").await?;
        read(&mut old, 1..=1).await?;
        let mut new = resume(cluster.address(0), "reader").await?;
        for _ in 0..COUNT {
            new.take().await?;
        }
        cluster.metric_becomes(0, "quartet_connections_ended_total{reason=\"taken_over\"}", 1).await
    })
}

#[test]
fn device_that_cannot_ping_while_it_reads_may_finish_one_message() -> Result<()> {
    story(LIMIT, async {
        let (cluster, _) = with_backlogs(&["d"]).await?;
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(2048)?;
        let mut device = socket.connect(cluster.address(0)).await?;
        // Its Keep Alive runs out after 4.5 s, and a message takes it 8 s.
        device.write_all(b"\x10\x0d\0\x04MQTT\x04\0\0\x03\0\x01d").await?;
        let mut read_one = async || {
            for _ in 0..SIZE / 1024 {
                device.read_exact(&mut [0; 1024]).await?;
                sleep(Duration::from_millis(125)).await;
            }
            anyhow::Ok(())
        };
        read_one().await?;
        ensure!(cluster.metric(0, "quartet_clients").await? > 0.0, "it was closed in its first message");
        // The further messages keep it alive no longer.
        tokio::select! {
            left = cluster.until_left("d") => left,
            () = async { while read_one().await.is_ok() {} } => Ok(()),
        }
    })
}
