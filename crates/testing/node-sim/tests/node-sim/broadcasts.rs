//! A client that reconnects while its broadcasts still wait for their turns at the old node.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt};
use quartet_node_sim::faults::Fault;
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_tests::{Client, Connect, Event, Packet, SOON, Version, frame};

const KEYS: &str = "settings.queue_qos0_messages = true";

#[test]
fn reconnect_at_any_node_waits_for_the_old_connections_pending_broadcasts() {
    on_stage(1, KEYS, async |cluster| -> Result<()> {
        make_broadcasts_slow(cluster).await?;
        for node in [0, 1] {
            let (backend, last) = broadcast_and_reconnect(cluster, 500, 0, node).await?;
            expect_retained(backend, &last).await?;
        }
        Ok(())
    })
}

#[test]
fn reconnect_keeps_waiting_for_pending_broadcasts_if_its_node_stalls() {
    on_stage(1, KEYS, async |cluster| -> Result<()> {
        make_broadcasts_slow(cluster).await?;
        let [leader, follower, _] = cluster.roles();
        let (backend, last) = broadcast_and_reconnect(cluster, 1500, leader, follower).await?;
        // By then the follower has heard that the old connection's node is busy.
        tokio::time::sleep(Duration::from_secs(1)).await;
        cluster.pause(follower);
        // The stall is longer than a CONNECT's usual wait.
        tokio::time::sleep(Duration::from_millis(2100)).await;
        cluster.go_on(follower);
        expect_retained(backend, &last).await
    })
}

/// Afterwards 500 broadcasts take longer than a CONNECT usually waits for the old connection's last commands.
async fn make_broadcasts_slow(cluster: &Stage) -> Result<()> {
    let add = async |device| {
        let connect = Connect::kept(Version::V311, format!("device-{device}"));
        Client::connect(cluster.address(0), &connect).await?.subscribe(1, &[("n", 1)]).await.map(drop)
    };
    futures::stream::iter(0..500).map(add).buffer_unordered(100).try_collect::<()>().await?;
    (0..3).for_each(|node| {
        cluster.cluster().inject(Fault::SlowDisk(machine(node), Duration::from_millis(300)))
    });
    Ok(())
}

/// Sends retained updates and DISCONNECT to node `from`, then CONNECT to node `to`. Returns the new connection and the last payload.
async fn broadcast_and_reconnect(
    cluster: &Stage,
    updates: usize,
    from: usize,
    to: usize,
) -> Result<(Client, String)> {
    let connect = Connect::clean(Version::V311, format!("backend-{to}"));
    let mut backend = Client::connect(cluster.address(from), &connect).await?;
    let update =
        |number| frame::publish_with(Version::V311, "n", format!("{to} {number}"), 0, None, false, true, &[]);
    backend.send(&Vec::from_iter((1..=updates).flat_map(update).chain(frame::disconnect()))).await?;
    let mut again = Client::open(cluster.address(to), Version::V311, "again").await?;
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
