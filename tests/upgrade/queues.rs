//! Tests a session queue that the last release filled to its limit. It must survive an upgrade and a rollback, and can grow onto disk
//! afterwards.

use anyhow::{Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Publisher, Subscriber, Version, numbered,
    story,
};

use super::{last_release, start, stop, upgrade};

async fn publish(cluster: &Cluster, name: &str, count: u64) -> Result<()> {
    let mut publisher = Publisher::new(Connect::clean(Version::V5, name));
    publisher.join(cluster.address(0)).await?;
    for number in 1..=count {
        publisher.publish("t", numbered(name, number, 100), 2).await?;
        publisher.finish_down_to(50).await?;
    }
    publisher.finish_down_to(0).await
}

#[test]
fn full_session_queue_survives_upgrade_and_rollback_and_keeps_its_limit() -> Result<()> {
    story(LIMIT, async {
        let (_, old) = last_release()?;
        let toml = "[storage]\ncheckpoint_after = \"64 KiB\"\n[settings]\nmaximum_queued_messages = 1000\n"
            .to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { toml, ..ClusterOptions::default() })?;
        for node in 0..3 {
            start(&mut cluster, node, Some(old.clone()))?;
        }
        cluster.serves().await?;
        let mut reader = Subscriber::new(Connect::kept(Version::V5, "away"));
        reader.join(cluster.address(0)).await?;
        reader.subscribe("t", 2).await?;
        drop(reader.detach());
        cluster.until_left("away").await?;
        publish(&cluster, "before", 1000).await?;

        for binary in [None, Some(old), None] {
            for node in 0..3 {
                stop(&mut cluster, node).await?;
                start(&mut cluster, node, binary.clone())?;
                cluster.node_serves(node).await?;
            }
        }
        upgrade(&cluster).await?;
        publish(&cluster, "dropped", 10).await?;
        ensure!(
            cluster.session("away").await?["queue"]["messages"] == 1000,
            "the cluster has lost its limit"
        );
        let change = ["settings", "set", "maximum_queued_messages=unlimited", "queued_in_memory=64"];
        cluster.run(0, &change).await?.expect_code(0)?;
        publish(&cluster, "after", 1000).await?;
        cluster.kill_all()?;
        cluster.restart_all().await?;

        reader.join(cluster.address(1)).await?;
        reader.drain(2000).await?;
        let history = History::of(reader.delivered());
        ["before", "after"]
            .into_iter()
            .try_for_each(|name| history.judge(name, Expected::ExactlyOnce(1000)))?;
        cluster.agrees_and_is_drained().await
    })
}
