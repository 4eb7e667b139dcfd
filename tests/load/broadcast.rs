//! Fairness during broadcasts. A node paces a publisher whose messages have many subscribers, so that its other clients need not wait for
//! the whole broadcast.

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt};
use quartet_tests::{AckKind, Client, Cluster, Connect, LIMIT, Version, frame, story};

use crate::security::users::Plant;
use crate::storage::collectors::publish;

const DEVICES: usize = 500;
const NOTICES: u16 = 1000;

#[test]
fn later_message_of_another_client_overtakes_a_long_broadcast() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let client =
            async |name: &str| Client::connect(cluster.address(0), &Connect::kept(Version::V311, name)).await;
        for device in 0..DEVICES {
            client(&format!("device-{device}")).await?.subscribe(1, &[("n", 1)]).await?;
        }
        let (mut backend, mut other, mut reader) =
            (client("backend").await?, client("other").await?, client("reader").await?);
        reader.subscribe(1, &[("#", 1)]).await?;
        backend
            .send(&Vec::from_iter(
                (1..=NOTICES)
                    .flat_map(|id| frame::publish(Version::V311, "n", id.to_string(), 1, Some(id), false)),
            ))
            .await?;
        backend.receive_ack(AckKind::PubAck, 1).await?;
        other.publish("other", "other", 1, 1).await?;
        let mut came = Vec::new();
        for _ in 0..=NOTICES {
            came.push(String::from_utf8(reader.take().await?.payload)?);
        }
        ensure!(came.last() == Some(&NOTICES.to_string()), "it has waited for the whole broadcast");
        ensure!(came.iter().filter_map(|number| number.parse::<u16>().ok()).eq(1..=NOTICES), "{came:?}");
        ensure!(cluster.metric(0, "quartet_turn_waits_total").await? > 0.0);
        Ok(())
    })
}

#[test]
fn broadcasts_from_a_link_are_spread_over_many_log_entries_and_stay_in_order() -> Result<()> {
    story(2 * LIMIT, async {
        let plant = Plant::start().await?;
        add_absent(&plant).await?;
        plant.run("link add relay --filter erp --to local:// --topic n").await?;
        plant.run("link pause relay").await?;
        publish(&plant, (0..NOTICES).map(|number| ("erp".to_owned(), number.to_string()))).await?;
        let mut reader = plant.connect(0, &Connect::kept(Version::V311, "reader")).await?;
        reader.subscribe(1, &[("n", 0)]).await?;
        let before = plant.cluster.status_number(0, "applied").await?;
        plant.run("link resume relay").await?;
        for number in 0..NOTICES {
            ensure!(reader.take().await?.payload == number.to_string().as_bytes());
        }
        let entries = plant.cluster.status_number(0, "applied").await? - before;
        ensure!(entries >= 30, "500,000 copies in {entries} entries");
        Ok(())
    })
}

async fn add_absent(plant: &Plant) -> Result<()> {
    let add = |device| async move {
        let connect = Connect::kept(Version::V311, format!("device-{device}"));
        plant.connect(0, &connect).await?.subscribe(1, &[("n", 1)]).await.map(drop)
    };
    futures::stream::iter(0..DEVICES).map(add).buffer_unordered(100).try_collect().await
}
