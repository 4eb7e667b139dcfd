//! Tests backlogs (the on-disk part of queues). They survive the death of nodes, and a full queue follows its `when_queue_full` policy.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Publisher, Subscriber,
    Version, frame, numbered, story,
};

async fn cluster(nodes: usize, settings: &str) -> Result<Cluster> {
    let toml =
        format!("[storage]\ncheckpoint_after = \"64 KiB\"\n[settings]\nqueued_in_memory = 64\n{settings}\n");
    Cluster::start_with(ClusterOptions { nodes, toml, ..ClusterOptions::default() }).await
}

/// Returns a subscriber with a persistent session, which has subscribed to `filter` and then disconnected.
async fn absent(cluster: &Cluster, name: &str, filter: &str) -> Result<Subscriber> {
    let mut subscriber =
        Subscriber::new(Connect { receive_maximum: Some(20), ..Connect::kept(Version::V5, name) });
    subscriber.join(cluster.address(0)).await?;
    subscriber.subscribe(filter, 2).await?;
    drop(subscriber.detach());
    cluster.until_left(name).await?;
    Ok(subscriber)
}

/// Publishes `count` numbered messages of 200 bytes at QoS 2. The payloads use the topic as the publisher's name.
async fn publish(cluster: &Cluster, topic: &str, count: u64) -> Result<()> {
    let mut publisher = Publisher::new(Connect::clean(Version::V5, format!("of-{topic}")));
    publisher.join(cluster.address(0)).await?;
    for number in 1..=count {
        publisher.publish(topic, numbered(topic, number, 200), 2).await?;
        publisher.finish_down_to(50).await?;
    }
    publisher.finish_down_to(0).await
}

async fn queued(cluster: &Cluster, name: &str) -> Result<u64> {
    cluster.session(name).await?["queue"]["messages"].as_u64().context("the session has no queue")
}

#[test]
fn queue_on_disk_is_delivered_once_and_in_order_while_nodes_are_killed() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = cluster(3, "").await?;
        let mut readers =
            [absent(&cluster, "alone", "t").await?, absent(&cluster, "member", "$share/g/t").await?];
        publish(&cluster, "t", 1500).await?;
        cluster.kill_all()?;
        cluster.restart_all().await?;
        for reader in &mut readers {
            let leader = cluster.leader().await?;
            reader.join(cluster.address(leader)).await?;
            while reader.delivered().len() < 500 {
                reader.turn().await?;
            }
            cluster.kill(leader)?;
            reader.join(cluster.address((leader + 1) % 3)).await?;
            reader.drain(1500).await?;
            History::of(reader.delivered()).judge("t", Expected::ExactlyOnce(1500))?;
            cluster.restart(leader)?;
            cluster.serves().await?;
        }
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn abandoned_queue_that_drops_and_fills_the_budget_is_evicted_in_favour_of_smaller_queues() -> Result<()> {
    story(LIMIT, async {
        let cluster = cluster(1, "backlog_budget = \"200 KiB\"\nwhen_queue_full = \"drop-newest\"").await?;
        absent(&cluster, "forgotten", "#").await?;
        let mut device = absent(&cluster, "device", "own").await?;
        publish(&cluster, "other", 1500).await?;
        let before = queued(&cluster, "forgotten").await?;
        ensure!((700..1000).contains(&before), "{before} messages are not most of the budget");
        publish(&cluster, "own", 300).await?;
        ensure!(queued(&cluster, "forgotten").await? < before, "it has not given way");
        device.join(cluster.address(0)).await?;
        device.drain(300).await?;
        History::of(device.delivered()).judge("own", Expected::ExactlyOnce(300))?;
        cluster.logs(0, &["forgotten", "queue_full"]).await.map(drop)
    })
}

#[test]
fn full_queue_with_drop_oldest_holds_exactly_the_newest_messages() -> Result<()> {
    story(LIMIT, async {
        let cluster = cluster(1, "maximum_queued_messages = 100\nwhen_queue_full = \"drop-oldest\"").await?;
        let mut reader = absent(&cluster, "reader", "t").await?;
        publish(&cluster, "t", 700).await?;
        reader.join(cluster.address(0)).await?;
        reader.drain(100).await?;
        let payloads = reader.delivered().iter().map(|delivery| delivery.payload.clone());
        ensure!(payloads.eq((601..=700).map(|number| numbered("t", number, 200))), "not the last hundred");
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn full_queue_holds_its_publishers_and_refuses_one_that_asks() -> Result<()> {
    story(LIMIT, async {
        let cluster = cluster(1, "maximum_queued_messages = 30").await?;
        let mut reader = absent(&cluster, "reader", "t").await?;
        let mut old = Client::connect(cluster.address(0), &Connect::clean(Version::V311, "old")).await?;
        for id in 1..=100 {
            old.send(&frame::publish(Version::V311, "t", numbered("old", id.into(), 20), 1, Some(id), false))
                .await?;
        }
        for id in 1..=30 {
            old.receive_ack(AckKind::PubAck, id).await?;
        }
        old.silence().await?;

        let hasty = Connect::clean(Version::V5, "new").refused_when_full();
        let mut new = Client::connect(cluster.address(0), &hasty).await?;
        new.send(&frame::publish(Version::V5, "t", b"refused", 1, Some(1), false)).await?;
        ensure!(new.receive_ack(AckKind::PubAck, 1).await? == 0x97, "it was not refused");

        reader.join_within(cluster.address(0), Duration::ZERO).await?;
        reader.drain(100).await?;
        for id in 31..=100 {
            old.receive_ack(AckKind::PubAck, id).await?;
        }
        History::of(reader.delivered()).judge("old", Expected::ExactlyOnce(100))
    })
}

/// MQTT 3.1.1 lets a client resend on the same connection. ESP32's library does so after a second without an answer.
#[test]
fn qos_2_messages_that_are_resent_while_a_queue_is_full_come_once() -> Result<()> {
    story(LIMIT, async {
        let cluster = cluster(1, "maximum_queued_messages = 5").await?;
        let mut reader = absent(&cluster, "reader", "t").await?;
        let mut device = Client::connect(cluster.address(0), &Connect::kept(Version::V311, "device")).await?;
        let message = |id: u16, dup| {
            frame::publish(Version::V311, "t", numbered("device", id.into(), 20), 2, Some(id), dup)
        };
        for dup in [false, true] {
            for id in 1..=60 {
                device.send(&message(id, dup)).await?;
            }
        }
        for id in 1..=5 {
            device.receive_ack(AckKind::PubRec, id).await?;
            device.send(&frame::pubrel(id)).await?;
        }
        // The last message comes behind any duplicate.
        device.send(&message(61, false)).await?;
        reader.join(cluster.address(0)).await?;
        reader.drain_to(numbered("device", 61, 20).as_ref()).await?;
        History::of(reader.delivered()).judge("device", Expected::ExactlyOnce(61))
    })
}
