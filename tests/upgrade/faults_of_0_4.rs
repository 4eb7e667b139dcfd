//! Tests that what was stored at cluster version 4, with the faults of that version, does no harm after the upgrade.

use anyhow::{Result, ensure};
use quartet_tests::{Client, LIMIT, Version, story};

use super::handshakes::for_ever;
use super::stored::FOURTH;
use super::{replace_all, upgraded};
use crate::storage::backlog_operator::{publish_many, run};

const RULES: &str =
    "allow everyone publish #\nallow everyone receive jobs/%c/#\nallow client crew receive jobs/#\n";

#[test]
fn stored_queue_subscription_gets_no_jobs_that_the_acl_denies() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = FOURTH.run_in_last_release().await?;
        run(&cluster, "queue add jobs --filter jobs/#", 0).await?;
        let address = cluster.address(0);
        let connect = async |id: &str| Client::connect(address, &for_ever(Version::V5, id)).await;
        let filters = [("$queue/jobs", 1), ("$share/jobs/jobs/#", 1)];
        ensure!(connect("press-2").await?.subscribe(1, &filters[..1]).await? == [1]);
        // Release 0.4.0 granted that subscription under these rules too.
        let rules = cluster.node_directory(0).join("acl");
        std::fs::write(&rules, RULES)?;
        run(&cluster, &format!("acl load {} --force", rules.display()), 0).await?;
        replace_all(&mut cluster).await?;
        ensure!(connect("press-1").await?.subscribe(1, &filters).await? == [0x87, 0x87]);

        let mut device = connect("press-2").await?;
        let mut shop = connect("shop").await?;
        shop.publish("jobs/press-1/order", "of another", 1, 1).await?;
        shop.publish("jobs/press-2/order", "its own", 1, 1).await?;
        // A worker needs the right to all topics of its queue.
        device.silence().await?;
        let mut crew = connect("crew").await?;
        ensure!(crew.subscribe(1, &filters[..1]).await? == [1]);
        ensure!(crew.take().await?.payload == b"of another");
        ensure!(crew.take().await?.payload == b"its own");
        Ok(())
    })
}

#[test]
fn full_streams_and_work_queues_of_0_4_keep_working_after_the_upgrade() -> Result<()> {
    story(2 * LIMIT, async {
        let mut cluster = FOURTH.run_in_last_release().await?;
        for words in [
            "settings set backlog_budget=2MiB queued_in_memory=64 --force",
            "stream add plant --filter plant/# --keep 7d",
            "queue add jobs --filter jobs/# --key topic",
            "backlog limit --queue jobs --messages 300",
        ] {
            run(&cluster, words, 0).await?;
        }
        let connect = for_ever(Version::V5, "worker");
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
        replace_all(&mut cluster).await?;
        // The stream has dropped messages at the budget, where its publishers would wait from now on.
        cluster.command(&["upgrade"]).await?.expect_code(1)?;
        cluster.command(&["upgrade", "--force"]).await?.expect_code(0)?;
        upgraded(&cluster).await?;
        run(&cluster, "stream change plant --maximum 512KiB --force", 0).await?;
        ensure!(publish_many(&cluster, "jobs/stuck", 10, 1000).await? == 10, "the limit counts all keys now");
        ensure!(publish_many(&cluster, "plant/1", 2000, 1000).await? == 0);
        let mut worker = Client::connect(cluster.address(0), &connect).await?;
        for _ in 0..600 {
            worker.take().await?;
        }
        cluster.metric_becomes(0, "quartet_work_queue_waiting_jobs{work_queue=\"jobs\"}", 0).await?;
        cluster.metric_becomes(0, "quartet_stream_appended_total{stream=\"plant\"}", 8000).await
    })
}
