//! Tests clients that resend a QoS 2 PUBLISH after its PUBREL, because their node was killed before they read the PUBCOMP. The standard
//! says to resend the PUBREL, but two widely used libraries resend the PUBLISH.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, Connect, LIMIT, Version, frame, story, unique};

/// A QoS 2 publisher that always sends the same payload to the same topic.
struct Publisher {
    connection: Client,
    /// The topic to publish to, which is also the publisher's client id.
    topic: String,
}

impl Publisher {
    async fn new(cluster: &Cluster, node: usize, version: Version, topic: &str) -> Result<Self> {
        let connect = Connect::kept(version, topic);
        let connection = Client::connect(cluster.address(node), &connect).await?;
        Ok(Self { connection, topic: topic.to_owned() })
    }

    async fn publish(&mut self, id: u16, dup: bool) -> Result<()> {
        let publish = frame::publish(self.connection.version(), &self.topic, "the same", 2, Some(id), dup);
        self.connection.send(&publish).await?;
        self.connection.receive_ack(AckKind::PubRec, id).await?;
        // The test reads the PUBCOMP, so the message is certainly released. The client then behaves as if it had not
        // arrived.
        self.connection.send(&frame::pubrel(id)).await?;
        self.connection.receive_ack(AckKind::PubComp, id).await?;
        Ok(())
    }
}

/// A repeated message is delivered once; a new one is delivered even if identifier and content occurred before.
#[test]
fn qos_2_publish_resent_after_pubrel_and_a_failover_is_delivered_once() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut watcher =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("watcher"))).await?;
        watcher.subscribe(1, &[("#", 2)]).await?;
        let mut publishers = Vec::new();
        // The guess is not made at MQTT 5.0.
        for version in [Version::V311; 2] {
            let (counts, lowest) = (unique("counts"), unique("lowest"));
            let mut wrong = Publisher::new(&cluster, 0, version, &counts).await?;
            let mut right = Publisher::new(&cluster, 0, version, &lowest).await?;
            for id in 1..=3 {
                wrong.publish(id, false).await?;
                right.publish(1, false).await?;
            }
            publishers.push((version, wrong, right));
        }
        cluster.kill(0)?;
        let mut topics = Vec::new();
        for (version, wrong, right) in publishers {
            let (counts, lowest) = (wrong.topic.clone(), right.topic.clone());
            let mut wrong = Publisher::new(&cluster, 1, version, &counts).await?;
            wrong.publish(3, true).await?;
            wrong.publish(4, false).await?;
            let mut right = Publisher::new(&cluster, 2, version, &lowest).await?;
            right.publish(1, false).await?;
            let words = ["sent a PUBLISH again", &counts];
            cluster.logs(1, &words).await?;
            let told =
                cluster.log(1)?.lines().filter(|line| words.iter().all(|word| line.contains(word))).count();
            ensure!(told == 1, "told {told} times");
            topics.extend([counts, lowest]);
        }
        let mut came = BTreeMap::new();
        for _ in 0..4 * topics.len() {
            *came.entry(watcher.take().await?.topic).or_insert(0) += 1;
        }
        watcher.silence().await?;
        ensure!(topics.iter().all(|topic| came.get(topic) == Some(&4)), "4 of each were published: {came:?}");
        cluster.metric_becomes(1, "quartet_publishes_repeated_total", 2).await?;

        // With `recognise_repetitions` off, the resent PUBLISH is delivered as a new message.
        cluster.run(1, &["settings", "set", "recognise_repetitions=false"]).await?.expect_code(0)?;
        let topic = unique("off");
        let mut publisher = Publisher::new(&cluster, 1, Version::V311, &topic).await?;
        for id in 1..=3 {
            publisher.publish(id, false).await?;
        }
        Publisher::new(&cluster, 2, Version::V311, &topic).await?.publish(3, true).await?;
        for _ in 0..4 {
            ensure!(watcher.take().await?.topic == topic);
        }
        Ok(())
    })
}

/// A correct client can send the same bytes as a new message, and the library that repeats them does not speak MQTT 5.0.
#[test]
fn same_publish_after_pubrel_and_a_failover_is_a_new_message_at_mqtt_5() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut watcher =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, "watcher")).await?;
        watcher.subscribe(1, &[("counts", 2)]).await?;
        let mut publisher = Publisher::new(&cluster, 0, Version::V5, "counts").await?;
        for id in 1..=3 {
            publisher.publish(id, false).await?;
        }
        cluster.kill(0)?;
        Publisher::new(&cluster, 1, Version::V5, "counts").await?.publish(3, true).await?;
        for _ in 0..4 {
            ensure!(watcher.take().await?.topic == "counts");
        }
        watcher.silence().await
    })
}

/// The client has crashed and lost its state, so its new message reuses the packet identifier of an unfinished QoS 2 handshake.
#[test]
fn new_payload_under_an_unreleased_packet_id_is_published_counted_and_logged() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let mut watcher =
            Client::connect(cluster.address(2), &Connect::clean(Version::V5, "watcher")).await?;
        watcher.subscribe(1, &[("till", 2)]).await?;
        let mut crashed = Publisher::new(&cluster, 0, Version::V5, "till").await?.connection;
        crashed.send(&frame::publish(Version::V5, "till", "old", 2, Some(1), false)).await?;
        crashed.receive_ack(AckKind::PubRec, 1).await?;
        Publisher::new(&cluster, 1, Version::V5, "till").await?.publish(1, false).await?;
        for payload in ["old", "the same"] {
            ensure!(watcher.take().await?.payload == payload.as_bytes());
        }
        cluster.logs(1, &["a handshake that it never finished", "till"]).await?;
        cluster.metric_becomes(2, "quartet_held_identifiers_reused_total", 1).await
    })
}
