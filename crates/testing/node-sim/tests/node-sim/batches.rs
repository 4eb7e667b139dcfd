//! A subscriber that sends PUBREC only for full batches.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quartet_node_sim::stage::on_stage;
use quartet_node_sim::world::now;
use quartet_tests::{AckKind, Client, Connect, Event, Packet, Version, frame};

use crate::SECOND;

const BATCH: usize = 500;

/// Publishes one batch, and returns how long the reader has waited for it.
async fn wait_for_batch(shop: &mut Client, reader: &mut Client) -> Result<Duration> {
    for number in 0..BATCH {
        shop.publish("orders", number.to_string(), 2, 1).await?;
    }
    let (begun, mut ids) = (now(), Vec::new());
    for number in 0..BATCH {
        let Event::Packet(Packet::Publish(message)) = reader.next(40 * SECOND).await? else {
            bail!("message {number} does not come")
        };
        ensure!(message.payload == number.to_string().as_bytes(), "{message}");
        ids.push(message.id.context("QoS 0")?);
    }
    let waited = now() - begun;
    reader.send(&Vec::from_iter(ids.iter().flat_map(|id| frame::pubrec(*id)))).await?;
    for id in ids {
        reader.receive_ack(AckKind::PubRel, id).await?;
        reader.send(&frame::pubcomp(id)).await?;
    }
    reader.catch_up().await?;
    Ok(waited)
}

#[test]
fn persistent_reader_waits_once_and_a_clean_one_never() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let without_pings = |connect| Connect { keep_alive: 0, ..connect };
        let [clean, kept] =
            [Connect::clean, Connect::kept].map(|new| without_pings(new(Version::V311, "reader")));
        let mut shop =
            Client::connect(cluster.address(0), &without_pings(Connect::clean(Version::V311, "shop")))
                .await?;
        for (node, connect, seconds) in [(1, &clean, 0..2), (1, &kept, 100..125), (2, &kept, 0..2)] {
            let mut reader = Client::connect(cluster.address(node), connect).await?;
            reader.subscribe(1, &[("orders", 2)]).await?;
            let waited = wait_for_batch(&mut shop, &mut reader).await?;
            ensure!(seconds.contains(&waited.as_secs()), "{waited:?} at node {node}");
        }
        Ok(())
    })
}
