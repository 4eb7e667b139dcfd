//! A node that finds an inconsistency in its internal bookkeeping (a fault) reports it and keeps running. The harness fails any test in
//! which a node reports one.
//!
//! `QUARTET_TEST_FAULT_ON_TOPIC` makes the core count a fault for each PUBLISH to that topic.

use anyhow::{Result, ensure};
use quartet_tests::{BOTH, Client, Cluster, ClusterOptions, Connect, LIMIT, story, unique};

const TOPIC: &str = "fault";

async fn publish_twice() -> Result<Cluster> {
    let environment = vec![("QUARTET_TEST_FAULT_ON_TOPIC".to_owned(), TOPIC.to_owned())];
    let cluster =
        Cluster::start_with(ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() }).await?;
    let mut client = Client::connect(cluster.address(0), &Connect::clean(BOTH[1], unique("finder"))).await?;
    client.publish(TOPIC, "x", 1, 1).await?;
    client.publish(TOPIC, "x", 1, 2).await?;
    Ok(cluster)
}

#[test]
fn repeated_internal_fault_is_counted_each_time_but_logged_once() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = publish_twice().await?;
        cluster.metric_becomes(0, "quartet_faults_total{kind=\"message\"}", 2).await?;
        cluster.metric_becomes(0, "quartet_faults_total{kind=\"session\"}", 0).await?;
        let lines = cluster.node(0).faults();
        ensure!(lines.len() == 1 && lines[0].contains("message at "), "{lines:?}");
        // Clear the log, or the harness would fail this test for the fault that it injected on purpose.
        cluster.node(0).clear_log()
    })
}

#[test]
fn harness_fails_a_test_whose_node_logged_an_internal_fault() -> Result<()> {
    let failed = story(LIMIT, async { publish_twice().await.map(drop) });
    let why = failed.err().map(|error| error.to_string()).unwrap_or_default();
    ensure!(why.contains("node-1") && why.contains("message at "), "the test passed over it: {why:?}");
    Ok(())
}
