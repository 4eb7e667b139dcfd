//! Tests the rollback of nodes that have written under a heavy load, when the log keeps smaller entries in payload files than the last
//! release ever did.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Publisher, Subscriber, Version, numbered,
    story,
};

use super::{last_release, replace_all, start, start_all, stop};

/// Each message has an entry of its own. That is below 256 KiB, from which every release keeps an entry in a payload file.
const PAYLOAD_BYTES: usize = 100 << 10;

/// A node that returns writes all of them at once, which is a heavy load on any machine.
const COUNT: u64 = 150;

fn has_payload_files(cluster: &Cluster, node: usize) -> bool {
    fs::read_dir(cluster.data_directory(node).join("raft-log/payloads"))
        .is_ok_and(|mut files| files.next().is_some())
}

#[test]
fn last_release_reads_the_log_that_was_written_under_a_heavy_load() -> Result<()> {
    story(LIMIT, async {
        let (_, old) = last_release()?;
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        start_all(&mut cluster).await?;
        let mut reader = Subscriber::new(Connect::kept(Version::V5, "away"));
        reader.join(cluster.address(0)).await?;
        reader.subscribe("t", 2).await?;
        drop(reader.detach());
        cluster.until_left("away").await?;
        replace_all(&mut cluster).await?;

        let leader = cluster.leader().await?;
        let returning = cluster.others(leader)[0];
        stop(&mut cluster, returning).await?;
        let mut publisher = Publisher::new(Connect::clean(Version::V5, "load"));
        publisher.join(cluster.address(leader)).await?;
        for number in 1..=COUNT {
            publisher.publish("t", numbered("load", number, PAYLOAD_BYTES), 2).await?;
            publisher.finish_down_to(0).await?;
        }
        start(&mut cluster, returning, None)?;
        cluster.healthy().await?;
        ensure!(has_payload_files(&cluster, returning), "the returning node has written no payload file");

        cluster.kill_all()?;
        (0..3).try_for_each(|node| start(&mut cluster, node, Some(old.clone())))?;
        cluster.serves().await?;
        reader.join(cluster.address(returning)).await?;
        reader.drain(COUNT.try_into()?).await?;
        History::of(reader.delivered()).judge("load", Expected::ExactlyOnce(COUNT))?;
        cluster.agrees_and_is_drained().await
    })
}
