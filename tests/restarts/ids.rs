//! Tests the `message-id` user property that the broker assigns, by which consumers can detect duplicates.

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, quartet, story};

use super::{asking, id, publish_with, values};
use crate::security::users::Plant;

async fn reader(cluster: &Cluster, client_id: &str, filter: &str) -> Result<Client> {
    let mut client = Client::connect(cluster.address(1), &asking(client_id)).await?;
    ensure!(client.subscribe(1, &[(filter, 1)]).await? == [1], "{filter}");
    Ok(client)
}

#[test]
fn message_id_is_the_same_for_all_receivers_and_a_dead_letter_gets_a_new_one() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        plant.run("stream add history --filter orders/# --keep 7d").await?;
        plant.run("queue add jobs --filter orders/# --attempts 2 --dead-letters dead").await?;
        let mut live = reader(&plant.cluster, "live", "orders/#").await?;
        let mut unasked = plant.connect(2, &Connect::clean(Version::V5, "unasked")).await?;
        unasked.subscribe(1, &[("orders/#", 1)]).await?;
        let mut shop = plant.connect(0, &asking("shop")).await?;
        publish_with(&mut shop, "orders/1", "one", &[("message-id", "the shop's")]).await?;
        let message = live.receive_publish().await?;
        let first = id(&message)?;
        ensure!(values(&message.properties, "message-id") == ["the shop's", &first]);
        ensure!(values(&unasked.take().await?.properties, "message-id") == ["the shop's"]);

        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;
        ensure!(id(&plant.connect(0, &asking("live")).await?.take().await?)? == first);
        ensure!(
            id(&reader(&plant.cluster, "past", "$stream/history@earliest").await?.take().await?)? == first
        );
        let mut dead = reader(&plant.cluster, "undertaker", "dead").await?;
        let mut worker = reader(&plant.cluster, "worker", "$queue/jobs").await?;
        for _ in 0..2 {
            let job = worker.receive_publish().await?;
            ensure!(id(&job)? == first);
            let [high, low] = job.id.context("QoS 0")?.to_be_bytes();
            worker.send(&frame::packet(0x40, &[high, low, 0x80])).await?;
        }
        let letter = dead.take().await?;
        ensure!(
            id(&letter)? != first && values(&letter.properties, "dead-message-id") == [&first],
            "{letter:?}"
        );
        Ok(())
    })
}

#[test]
fn restored_cluster_keeps_the_backups_message_ids_and_never_reuses_an_id() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let mut first = reader(&plant.cluster, "books", "orders/#").await?;
        let mut shop = plant.connect(0, &asking("shop")).await?;
        shop.publish("orders/1", "saved", 1, 1).await?;
        let saved = id(&first.receive_publish().await?)?;
        let file = plant.cluster.directory().join("backup").display().to_string();
        plant.run(&format!("backup create {file}")).await?;
        shop.publish("orders/1", "lost", 1, 1).await?;
        let mut seen = vec![saved.clone(), id(&first.take().await?)?];
        for _ in 0..2 {
            let mut restored = Cluster::prepare(&ClusterOptions::default())?;
            let config = restored.node_directory(0).join("quartet.toml").display().to_string();
            quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
            restored.restart_all().await?;
            let mut books = Client::connect(restored.address(2), &asking("books")).await?;
            ensure!(id(&books.take().await?)? == saved);
            Client::connect(restored.address(0), &asking("shop"))
                .await?
                .publish("orders/1", "new", 1, 1)
                .await?;
            let new = id(&books.take().await?)?;
            ensure!(!seen.contains(&new), "{new} is among {seen:?}");
            seen.push(new);
        }
        Ok(())
    })
}

#[test]
fn stream_replaces_a_stale_stream_position_property_with_its_own() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.run("stream add copies --filter copies/# --keep 7d").await?;
        let stale = [("ts", "the sensor's"), ("stream-position", "77"), ("ts", "1")];
        publish_with(&mut plant.connect(0, &asking("copier")).await?, "copies/1", "one", &stale).await?;
        let message = reader(&plant.cluster, "reader", "$stream/copies@earliest").await?.take().await?;
        ensure!(values(&message.properties, "stream-position") == ["1"], "{message:?}");
        ensure!(
            matches!(values(&message.properties, "ts")[..], ["the sensor's", ours] if ours != "1"),
            "{message:?}"
        );
        Ok(())
    })
}
