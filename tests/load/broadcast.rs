//! Fairness during broadcasts. A node paces a publisher whose messages have many subscribers, so that its other clients need not wait for
//! the whole broadcast.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Event, LIMIT, Packet, SOON, Version, frame, story,
    until,
};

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
fn reconnect_at_any_node_waits_for_the_old_connections_pending_broadcasts() -> Result<()> {
    story(4 * LIMIT, async {
        let plant = plant_with_slow_disks().await?;
        for node in [0, 1] {
            let (backend, last) = broadcast_and_reconnect(&plant, 500, 0, node).await?;
            expect_retained(backend, &last).await?;
        }
        Ok(())
    })
}

#[test]
fn reconnect_keeps_waiting_for_pending_broadcasts_if_its_node_stalls() -> Result<()> {
    story(4 * LIMIT, async {
        let plant = plant_with_slow_disks().await?;
        let leader = plant.cluster.leader().await?;
        let follower = (leader + 1) % 3;
        let (backend, last) = broadcast_and_reconnect(&plant, 1500, leader, follower).await?;
        // After this many slow commits, the follower has heard that the old connection's node is busy.
        let busy = plant.cluster.status_number(leader, "applied").await? + 12;
        until("the broadcast is under way", || async {
            Ok(plant.cluster.status_number(follower, "applied").await? >= busy)
        })
        .await?;
        plant.cluster.pause(follower).await?;
        // The stall is longer than a CONNECT's usual wait.
        tokio::time::sleep(Duration::from_millis(2100)).await;
        plant.cluster.go_on(follower)?;
        expect_retained(backend, &last).await
    })
}

/// Starts a cluster in which 500 broadcasts take longer than a CONNECT usually waits for the old connection's last commands.
async fn plant_with_slow_disks() -> Result<Plant> {
    let environment = vec![("QUARTET_TEST_SYNC_DELAY".to_owned(), "300".to_owned())];
    let plant = Plant::start_with(ClusterOptions { environment, ..ClusterOptions::patient() }).await?;
    plant.run("settings set queue_qos0_messages=true").await?;
    add_absent(&plant).await?;
    Ok(plant)
}

/// Sends retained updates and DISCONNECT to node `from`, then CONNECT to node `to`. Returns the new connection and the last payload.
async fn broadcast_and_reconnect(
    plant: &Plant,
    updates: usize,
    from: usize,
    to: usize,
) -> Result<(Client, String)> {
    let connect = Connect::clean(Version::V311, format!("backend-{to}"));
    let mut backend = plant.connect(from, &connect).await?;
    let update =
        |number| frame::publish_with(Version::V311, "n", format!("{to} {number}"), 0, None, false, true, &[]);
    backend.send(&Vec::from_iter((1..=updates).flat_map(update).chain(frame::disconnect()))).await?;
    let mut again = Client::open(plant.cluster.address(to), Version::V311, "again").await?;
    again.send(&connect.bytes()).await?;
    Ok((again, format!("{to} {updates}")))
}

async fn expect_retained(mut connecting: Client, payload: &str) -> Result<()> {
    ensure!(
        matches!(connecting.next(SOON).await?, Event::Packet(Packet::ConnAck { code: 0, .. })),
        "no CONNACK"
    );
    connecting.subscribe(1, &[("n", 0)]).await?;
    let retained = connecting.take().await?;
    ensure!(retained.payload == payload.as_bytes(), "{retained}");
    Ok(())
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
