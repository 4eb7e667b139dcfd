//! Tests the queue limit of sessions and shared subscriptions. Expired messages do not count against it, even after all nodes restart, and
//! a full queue can reject publishers.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, story, unique, until};

/// The value of `maximum_queued_messages` in these tests.
const PLACES: u16 = 10;

async fn away(cluster: &Cluster, connect: &Connect, filter: &str) -> Result<()> {
    let mut client = Client::connect(cluster.address(0), connect).await?;
    ensure!(client.subscribe(1, &[(filter, 1)]).await? == [1]);
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    cluster.until_left(&connect.client_id).await
}

async fn publish(client: &mut Client, topic: &str, payload: &str, id: u16, expiry: &[u8]) -> Result<u8> {
    let version = client.version();
    client.send(&frame::publish_with(version, topic, payload, 1, Some(id), false, false, expiry)).await?;
    client.receive_ack(quartet_tests::AckKind::PubAck, id).await
}

#[test]
fn expired_messages_do_not_count_against_the_queue_limit() -> Result<()> {
    story(LIMIT, async {
        let toml = format!("[settings]\nmaximum_queued_messages = {PLACES}\n");
        let mut cluster = Cluster::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        let (topic, name) = (unique("t"), unique("away"));
        let own = Connect::kept(Version::V5, &name);
        away(&cluster, &own, &topic).await?;
        let member = Connect::kept(Version::V5, unique("member"));
        away(&cluster, &member, &format!("$share/g/{topic}")).await?;

        let mut publisher =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("p"))).await?;
        // The first message never expires, so the expired ones must be removed although they are not at the front of the queue.
        publish(&mut publisher, &topic, "first", 1, &[]).await?;
        for id in 2..=PLACES {
            publish(&mut publisher, &topic, "old", id, &frame::message_expiry(1)).await?;
        }
        until("only what lives is shown", || async {
            let queue = &cluster.session(&name).await?["queue"];
            Ok(queue["messages"] == 1 && queue["overflowed"] == 0)
        })
        .await?;
        for node in 0..cluster.size() {
            cluster.metric_becomes(node, "quartet_queued_messages", 2).await?;
        }

        // The removal must survive a crash, after which the nodes load an older checkpoint and replay the log.
        cluster.kill_all()?;
        cluster.restart_all().await?;
        let mut publisher =
            Client::connect(cluster.address(2), &Connect::clean(Version::V5, unique("p"))).await?;
        for id in 2..=PLACES {
            publish(&mut publisher, &topic, &format!("new {id}"), id, &[]).await?;
        }
        for connect in [&own, &member] {
            let mut back = Client::connect(cluster.address(1), connect).await?;
            ensure!(back.take().await?.payload == b"first");
            for id in 2..=PLACES {
                let publish = back.take().await?;
                ensure!(publish.payload == format!("new {id}").as_bytes(), "{publish} in place of {id}");
            }
            back.silence().await?;
        }
        cluster.agrees_and_is_drained().await
    })
}
