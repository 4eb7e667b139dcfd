//! Tests that upgrading fixes bugs of 0.4.0. Two are fixed as soon as the binary is replaced, still at cluster version 4. Others need
//! cluster version 5.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, story};

use super::{cluster_version, replace_all, start_all, upgrade, upgraded};
use crate::storage::backlog_budget::{
    fill_the_small_disk, finds_its_budget, nothing_is_lost, with_a_small_disk,
};
use crate::storage::backlog_operator::{publish_many, run};

const RULES: &str =
    "allow everyone publish #\nallow everyone receive jobs/%c/#\nallow client crew receive jobs/#\n";

async fn replace(cluster: &mut Cluster) -> Result<()> {
    replace_all(cluster).await?;
    ensure!(cluster_version(cluster).await? == [4; 3]);
    Ok(())
}

#[test]
fn queue_subscription_granted_by_0_4_gets_no_jobs_that_the_acl_denies() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        start_all(&mut cluster, "0.4.0").await?;
        let rules = cluster.node_directory(0).join("acl");
        std::fs::write(&rules, RULES)?;
        run(&cluster, &format!("acl load {}", rules.display()), 0).await?;
        run(&cluster, "queue add jobs --filter jobs/#", 0).await?;
        let addresses = [0, 1, 2].map(|node| cluster.address(node));
        let connect = async |node: usize, id: &str| {
            Client::connect(addresses[node], &Connect::kept(Version::V5, id)).await
        };
        let filters = [("$queue/jobs", 1), ("$share/jobs/jobs/#", 1)];
        ensure!(connect(0, "press-2").await?.subscribe(1, &filters[..1]).await? == [1]);
        replace(&mut cluster).await?;
        ensure!(connect(2, "press-1").await?.subscribe(1, &filters).await? == [0x87, 0x87]);

        // The subscription that 0.4.0 has granted stays in its session.
        let mut device = connect(2, "press-2").await?;
        let mut shop = connect(2, "shop").await?;
        shop.publish("jobs/press-1/order", "of another", 1, 1).await?;
        shop.publish("jobs/press-2/order", "its own", 1, 1).await?;
        ensure!(device.take().await?.payload == b"its own", "it reads the job of another device");
        device.silence().await?;
        let mut crew = connect(2, "crew").await?;
        ensure!(crew.subscribe(1, &filters[..1]).await? == [1]);
        ensure!(crew.take().await?.payload == b"of another");
        Ok(())
    })
}

#[test]
fn filling_disk_deletes_no_message_before_or_after_the_cluster_version_upgrade() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, disk) = with_a_small_disk()?;
        start_all(&mut cluster, "0.4.0").await?;
        finds_its_budget(&cluster).await?;
        replace(&mut cluster).await?;
        fill_the_small_disk(&cluster, &disk).await?;
        upgrade(&cluster).await?;
        ensure!(publish_many(&cluster, "other", 500, 100).await? == 0);
        nothing_is_lost(&cluster, 1000).await
    })
}

#[test]
fn full_streams_and_work_queues_of_0_4_keep_working_after_the_upgrade() -> Result<()> {
    story(2 * LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        start_all(&mut cluster, "0.4.0").await?;
        for words in [
            "settings set backlog_budget=2MiB queued_in_memory=64",
            "stream add plant --filter plant/# --keep 7d",
            "queue add jobs --filter jobs/# --key topic",
            "backlog limit --queue jobs --messages 300",
        ] {
            run(&cluster, words, 0).await?;
        }
        let connect = Connect::kept(Version::V5, "worker");
        let mut worker = Client::connect(cluster.address(0), &connect).await?;
        worker.subscribe(1, &[("$share/jobs/jobs/#", 1)]).await?;
        // The worker acknowledges nothing. In 0.4.0 the jobs that pile up under one key can then exceed the queue's limit.
        for _ in 0..3 {
            ensure!(
                publish_many(&cluster, "jobs/stuck", 200, 1000).await?
                    + publish_many(&cluster, "plant/1", 2000, 1000).await?
                    == 0
            );
        }
        replace(&mut cluster).await?;
        // The stream has dropped messages at the budget, where its publishers would wait from now on.
        cluster.command(&["upgrade"]).await?.expect_code(1)?;
        cluster.command(&["upgrade", "--force"]).await?.expect_code(0)?;
        upgraded(&cluster).await?;
        run(&cluster, "stream change plant --maximum 512KiB --force", 0).await?;
        ensure!(publish_many(&cluster, "jobs/stuck", 10, 1000).await? == 10, "the limit counts all keys now");
        ensure!(publish_many(&cluster, "plant/1", 2000, 1000).await? == 0);
        let mut worker = Client::connect(cluster.address(1), &connect).await?;
        for _ in 0..600 {
            worker.take().await?;
        }
        cluster.metric_becomes(2, "quartet_work_queue_waiting_jobs{work_queue=\"jobs\"}", 0).await?;
        cluster.metric_becomes(2, "quartet_stream_appended_total{stream=\"plant\"}", 8000).await
    })
}
