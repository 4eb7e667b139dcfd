//! Checks for what changed with cluster version 3: large packets are accepted, and topics with control characters are rejected.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, Connect, Version, frame, http, unique};

use super::handshakes::{for_ever, leave};

/// The largest packet, in bytes, that a 0.2.0 node accepts with the configuration `NARROW`: a 2 MiB batch minus a packet's overhead in the
/// log.
const UNTIL_THEN: u32 = (2 << 20) - (128 << 10);

/// Limits messages between nodes to the size that 0.2.0 accepts. The line is appended to `[cluster]`, the configuration's last section.
pub(super) const NARROW: &str = "maximum_message_size = \"3 MiB\"\n";

const REFUSED_TOPIC: &str = "fan/7\r";

async fn connect(address: SocketAddr, name: &str) -> Result<Client> {
    Client::connect(address, &Connect::clean(Version::V5, unique(name))).await
}

/// Checks that CONNACK announces the Maximum Packet Size `limit`, and that a payload of `size` bytes is delivered. Returns the publisher.
async fn pass(from: SocketAddr, to: SocketAddr, limit: u32, size: u32) -> Result<Client> {
    let mut reader = connect(to, "reader").await?;
    reader.subscribe(1, &[("large", 1)]).await?;
    let mut writer = connect(from, "writer").await?;
    let told = writer.connack().and_then(|connack| connack.connack_number(0x27));
    ensure!(told.context("CONNACK does not tell it")? == limit, "it tells {told:?}");
    let payload = vec![b'x'; usize::try_from(size)?];
    writer.publish("large", &payload, 1, 1).await?;
    ensure!(reader.receive_publish().await?.payload == payload);
    Ok(writer)
}

pub(super) async fn large_packets_wait(address: SocketAddr) -> Result<()> {
    let mut writer = pass(address, address, UNTIL_THEN, UNTIL_THEN - 100).await?;
    writer.send(&frame::publish(Version::V5, "large", vec![b'x'; 4 << 20], 1, Some(2), false)).await?;
    ensure!(writer.closed().await? == Some(0x95), "a packet that is too large for an old node is taken");
    Ok(())
}

pub(super) async fn large_packets_pass(from: SocketAddr, to: SocketAddr) -> Result<()> {
    pass(from, to, 10 << 20, 10_000_000).await.map(drop)
}

/// Makes an old node store a topic with a control character, which newer releases reject: in a queue, as a retained message, and as a
/// subscription.
pub(super) async fn leave_refused_topics(address: SocketAddr) -> Result<()> {
    let mut away = Client::connect(address, &for_ever(Version::V5, "away")).await?;
    away.subscribe(1, &[("fan/#", 1), (REFUSED_TOPIC, 1)]).await?;
    leave(away).await?;
    let mut publisher = connect(address, "publisher").await?;
    publisher
        .send(&frame::publish_with(Version::V5, REFUSED_TOPIC, "21.5", 1, Some(1), false, true, &[]))
        .await?;
    publisher.receive_ack(AckKind::PubAck, 1).await?;
    publisher.publish("fan/8", "21.5", 1, 2).await
}

/// Checks that a new node delivers no stored message whose topic has a control character, and that such a subscription can still be
/// removed.
pub(super) async fn refused_topics_are_held_back(cluster: &Cluster) -> Result<()> {
    let mut away = Client::connect(cluster.address(0), &for_ever(Version::V5, "away")).await?;
    ensure!(away.session_present(), "the session is gone");
    let publish = away.receive_publish().await?;
    ensure!(publish.topic == "fan/8", "{publish} was passed on");
    let mut watcher = connect(cluster.address(0), "watcher").await?;
    watcher.subscribe(1, &[("fan/#", 1)]).await?;
    watcher.silence().await?;
    let metrics = http::get(cluster.http_address(0), "/metrics").await?.body;
    ensure!(metrics.contains("disallowed_character"), "it is not counted");
    let codes = away.unsubscribe(9, &[REFUSED_TOPIC]).await?;
    ensure!(codes == [0], "a subscription of an old node cannot be ended: {codes:02x?}");
    Ok(())
}
