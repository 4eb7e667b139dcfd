//! Tests a log command that panics when it is applied. Every node hits the panic but recovers without an operator, and only the client that
//! sent the command is disconnected.
//!
//! `QUARTET_TEST_PANIC_ON_TOPIC` makes the nodes panic inside `apply` at a PUBLISH to that topic.

use anyhow::{Result, ensure};
use quartet_tests::{
    BOTH, Client, Cluster, ClusterOptions, Connect, Expected, LIMIT, Publisher, SOON, Traffic, frame,
    numbered, story, unique,
};

const POISON: &str = "poison";

#[test]
fn command_that_panics_in_apply_disconnects_its_sender_and_the_cluster_continues() -> Result<()> {
    story(LIMIT, async {
        let environment = vec![("QUARTET_TEST_PANIC_ON_TOPIC".to_owned(), POISON.to_owned())];
        let mut cluster =
            Cluster::start_with(ClusterOptions { environment, ..ClusterOptions::default() }).await?;
        let mut traffic = Traffic::start(cluster.addresses_from(2)).await?;
        for node in 0..3 {
            let publisher = Publisher::new(Connect::kept(BOTH[node % 2], unique("load")));
            traffic.load(cluster.addresses_from(node), publisher, 10);
        }
        traffic.goes_on(100).await?;
        for (round, qos) in [(0, 1), (1, 2)] {
            let connect = Connect::kept(BOTH[round], unique("poisoner"));

            let mut poisoner = Client::connect_within(cluster.address(round), &connect, SOON).await?;
            poisoner
                .publish(
                    &format!("{}/before", traffic.topic()),
                    numbered("before", 1 + round as u64, 0),
                    2,
                    1,
                )
                .await?;
            poisoner.send(&frame::publish(connect.version, POISON, "!", qos, Some(2), false)).await?;
            poisoner.closed_within(SOON).await?;
            traffic.goes_on(100).await?;
            // The client can connect again, with its session.
            let mut again = Client::connect_within(cluster.address(round), &connect, SOON).await?;
            ensure!(again.session_present(), "the poisoner's session is gone");
            again.publish("harmless", "x", 1, 3).await?;
        }
        // When the log is replayed after a restart, the panicking command must be skipped again.
        cluster.kill_all()?;
        cluster.restart_all().await?;
        traffic.goes_on(50).await?;
        let judged = traffic.end(cluster.address(0)).await?;
        judged.history.judge("before", Expected::ExactlyOnce(2))?;
        cluster.healthy().await
    })
}
