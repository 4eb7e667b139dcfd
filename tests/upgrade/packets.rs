//! Large packets, and topics that 0.3.0 refuses, while nodes of the last release are in the cluster.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, Packet, Version, eventually, frame, http, story, tell, unique,
};

use crate::upgrade::{LIMIT, SOON, behaviour, last_release, start, stop};

/// What an old node with this configuration takes: a batch of 2 MiB, less what belongs to a packet in the log.
const UNTIL_THEN: u32 = (2 << 20) - (128 << 10);

/// Old nodes take no larger message from each other. It stands under `[cluster]`, the last section.
const NARROW: &str = "maximum_message_size = \"3 MiB\"\n";

/// The Maximum Packet Size that CONNACK tells.
fn told(client: &Client) -> Result<u32> {
    client.connack().and_then(|connack| connack.connack_number(0x27)).context("CONNACK does not tell it")
}

async fn connect(cluster: &Cluster, node: usize, name: &str) -> Result<Client> {
    Client::connect(cluster.address(node), &Connect::kept(Version::V5, unique(name))).await
}

#[test]
fn packets_that_an_old_node_cannot_take_wait_for_the_upgrade() -> Result<()> {
    story(LIMIT, async {
        let (_, old) = last_release()?;
        let options = ClusterOptions { toml: NARROW.to_owned(), ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(&options)?;
        for node in 0..3 {
            start(&mut cluster, node, Some(old.clone()))?;
        }
        cluster.serves().await?;

        // An old node keeps what a new one refuses: in a queue, as a retained message, and as a subscription.
        let topic = unique("fan");
        let (kept, bad) = (Connect::kept(Version::V5, unique("away")), format!("{topic}/7\r"));
        let mut away = Client::connect(cluster.address(2), &kept).await?;
        away.subscribe(1, &[(&format!("{topic}/#"), 1), (&bad, 1)]).await?;
        away.send(&frame::disconnect()).await?;
        away.closed().await?;
        let mut publisher = connect(&cluster, 2, "publisher").await?;
        let retained = frame::publish_with(Version::V5, &bad, "21.5", 1, Some(1), false, true, &[]);
        publisher.send(&retained).await?;
        publisher.receive_ack(quartet_tests::AckKind::PubAck, 1).await?;
        publisher.publish(&format!("{topic}/8"), "21.5", 1, 2).await?;

        for node in 0..2 {
            stop(&mut cluster, node).await?;
            start(&mut cluster, node, None)?;
            cluster.node_serves(node).await?;
        }
        let mut reader = connect(&cluster, 2, "reader").await?;
        reader.subscribe(1, &[("large", 1)]).await?;
        let mut writer = connect(&cluster, 0, "writer").await?;
        ensure!(told(&writer)? == UNTIL_THEN, "it tells {}", told(&writer)?);
        let payload = vec![b'x'; usize::try_from(UNTIL_THEN)? - 100];
        writer.publish("large", &payload, 1, 1).await?;
        ensure!(reader.receive_publish().await?.payload == payload);
        writer.send(&frame::publish(Version::V5, "large", vec![b'x'; 4 << 20], 1, Some(2), false)).await?;
        let Packet::Disconnect { code: 0x95, .. } = writer.receive().await? else {
            anyhow::bail!("a packet that is too large for an old node is taken")
        };

        // A new node passes on only what its subscriber can take.
        let mut away = Client::connect(cluster.address(0), &kept).await?;
        ensure!(away.session_present(), "the session is gone");
        let publish = away.receive_publish().await?;
        ensure!(publish.topic == format!("{topic}/8"), "{publish} was passed on");
        let mut watcher = connect(&cluster, 1, "watcher").await?;
        watcher.subscribe(1, &[(&format!("{topic}/#"), 1)]).await?;
        watcher.ping().await?;
        let metrics = http::get(cluster.http_address(0), "/metrics").await?.body;
        ensure!(metrics.contains("disallowed_character"), "it is not counted");
        let codes = away.unsubscribe(9, &[&bad]).await?;
        ensure!(codes == [0], "a subscription of an old node cannot be ended: {codes:02x?}");

        stop(&mut cluster, 2).await?;
        start(&mut cluster, 2, None)?;
        cluster.healthy().await?;
        let upgraded = cluster.command(&["upgrade"]).await?.expect_code(0)?;
        tell(format!("    {}", upgraded.stdout.trim()));
        eventually("all nodes have it", SOON, || async {
            Ok((behaviour(&cluster).await? == [3, 3, 3]).then_some(()))
        })
        .await?;
        let mut reader = connect(&cluster, 2, "reader").await?;
        reader.subscribe(1, &[("large", 1)]).await?;
        let mut writer = connect(&cluster, 0, "writer").await?;
        ensure!(told(&writer)? == 10 << 20, "it tells {}", told(&writer)?);
        let payload = vec![b'x'; 10_000_000];
        writer.publish("large", &payload, 1, 1).await?;
        ensure!(reader.receive_publish().await?.payload == payload);
        Ok(())
    })
}
