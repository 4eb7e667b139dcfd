//! A client that sends to many waits for its turns, and another client of its node does not wait for it.

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, Connect, LIMIT, Version, frame, story};

const DEVICES: usize = 500;
const NOTICES: u16 = 1000;

#[test]
fn a_later_message_of_another_client_passes_a_broadcast() -> Result<()> {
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
