//! Checks that large packets pass in every cluster, and that stored topics with control characters, which 0.2.0 accepted, are held back.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, Connect, Version, frame, http, unique};

use super::handshakes::{for_ever, leave};

/// Limits messages between nodes to less than the largest packet. The line is appended to `[cluster]`, the configuration's last section.
pub(super) const NARROW: &str = "maximum_message_size = \"3 MiB\"\n";

const REFUSED_TOPIC: &str = "fan/7\r";

async fn connect(address: SocketAddr, name: &str) -> Result<Client> {
    Client::connect(address, &Connect::clean(Version::V5, unique(name))).await
}

/// Checks that CONNACK announces the default Maximum Packet Size, and that a payload of almost that size is delivered.
pub(super) async fn large_packets_pass(from: SocketAddr, to: SocketAddr) -> Result<()> {
    let mut reader = connect(to, "reader").await?;
    reader.subscribe(1, &[("large", 1)]).await?;
    let mut writer = connect(from, "writer").await?;
    let told = writer.connack().and_then(|connack| connack.connack_number(0x27));
    ensure!(told.context("CONNACK does not tell it")? == 10 << 20, "it tells {told:?}");
    let payload = vec![b'x'; 10_000_000];
    writer.publish("large", &payload, 1, 1).await?;
    ensure!(reader.receive_publish().await?.payload == payload);
    Ok(())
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
