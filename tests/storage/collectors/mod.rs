//! End-to-end tests of streams, work queues and delayed messages. Their detailed rules are tested in `crates/core/broker/scripts`, and
//! `load/chaos.rs` tests them under faults.

mod delayed;
mod jobs;
mod queues;
mod streams;
mod together;

use anyhow::Result;
use quartet_tests::{Client, ClusterOptions, Connect, Publish, Publisher, Version, unique};

use crate::restarts::values;
use crate::security::users::Plant;

async fn one_node() -> Result<Plant> {
    Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await
}

/// Connects an MQTT 5.0 client and subscribes it to `filter`. Fails unless `qos` is granted.
async fn subscribed(plant: &Plant, node: usize, client_id: &str, filter: &str, qos: u8) -> Result<Client> {
    let mut client = plant.connect(node, &Connect::kept(Version::V5, client_id)).await?;
    let codes = client.subscribe(1, &[(filter, qos)]).await?;
    anyhow::ensure!(codes == [qos], "{filter}: {codes:02x?}");
    Ok(client)
}

/// Publishes each (topic, payload) at QoS 2 through node 0, and waits for all acknowledgements.
pub(crate) async fn publish(
    plant: &Plant,
    messages: impl IntoIterator<Item = (String, String)>,
) -> Result<()> {
    let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("publisher")));
    publisher.join(plant.cluster.address(0)).await?;
    for (topic, payload) in messages {
        publisher.publish(&topic, payload, 2).await?;
        publisher.finish_down_to(500).await?;
    }
    publisher.finish_down_to(0).await
}

fn messages<const N: usize>(all: [(&str, &str); N]) -> [(String, String); N] {
    all.map(|(topic, payload)| (topic.to_owned(), payload.to_owned()))
}

fn property<'a>(publish: &'a Publish, wanted: &str) -> &'a str {
    values(&publish.properties, wanted).pop().unwrap_or_default()
}
