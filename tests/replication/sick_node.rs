//! Tests a node that runs but has a slow or full disk. It closes its clients and logs why, the other nodes continue, and it recovers by
//! itself once the fault is gone.

use std::fs;

use anyhow::Result;
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, LIMIT, Publisher, SOON, Traffic, Version, http, story, unique,
    until,
};

/// Injects a fault into one node (the leader if `leads`) by changing the test switch `switch` from `well` to `sick`. Checks that the node
/// stops serving and logs `reason`, and that it recovers when the value is restored.
async fn leaves_and_returns(switch: &str, [well, sick]: [&str; 2], leads: bool, reason: &str) -> Result<()> {
    let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
    for node in 0..3 {
        let file = cluster.node_directory(node).join(switch);
        fs::write(&file, well)?;
        cluster.node(node).set_environment(vec![(switch.to_owned(), file.display().to_string())]);
        cluster.restart(node)?;
    }
    cluster.healthy().await?;
    let node = (cluster.leader().await? + usize::from(!leads)) % 3;
    let file = cluster.node_directory(node).join(switch);
    let mut traffic = Traffic::start(cluster.addresses_from(node)).await?;
    traffic.load(cluster.addresses_from(node), Publisher::new(Connect::kept(Version::V311, unique("p"))), 4);
    let mut idle =
        Client::connect(cluster.address(node), &Connect::clean(Version::V5, unique("idle"))).await?;
    traffic.goes_on(20).await?;

    fs::write(&file, sick)?;
    idle.closed_within(SOON).await?;
    until("it is not ready", || async {
        Ok(http::get(cluster.http_address(node), "/readyz").await?.status == 503)
    })
    .await?;
    traffic.goes_on(100).await?;
    cluster.logs(node, &[reason]).await?;
    cluster
        .run((node + 1) % 3, &["status"])
        .await?
        .expect_code(1)?
        .says(&[&format!("{} does not serve", Cluster::name(node))])?;
    until("another leads", || async { Ok(cluster.leader().await? != node) }).await?;

    fs::write(&file, well)?;
    cluster.node_serves(node).await?;
    traffic.end(cluster.address(node)).await.map(drop)
}

#[test]
fn follower_with_a_slow_disk_stops_serving_until_the_disk_recovers() -> Result<()> {
    story(
        LIMIT,
        leaves_and_returns("QUARTET_TEST_SYNC_DELAY", ["0", "8000"], false, "far slower than the leader"),
    )
}

#[test]
fn leader_with_a_full_disk_steps_down_and_serves_again_when_space_is_freed() -> Result<()> {
    story(
        LIMIT,
        leaves_and_returns(
            "QUARTET_TEST_DISK_ROOM",
            ["9000000000", "1000"],
            true,
            "the others go on without it",
        ),
    )
}
