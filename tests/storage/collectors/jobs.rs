//! Tests the operator commands for work-queue jobs that have failed or are stalled.

use anyhow::{Context, Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, frame, story, until};
use serde_json::{Value, json};

use super::{messages, one_node, property, publish, subscribed};
use crate::security::users::Plant;

#[test]
fn failed_jobs_survive_a_restart_and_can_be_listed_retried_and_purged() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        plant
            .run("queue add jobs --filter jobs/# --key topic.2 --attempts 1 --dead-letters nobody/listens")
            .await?;
        publish(&plant, (1..=300).map(|number| ("jobs/a".to_owned(), number.to_string()))).await?;
        let mut worker = subscribed(&plant, 1, "worker", "$queue/jobs", 1).await?;
        for _ in 0..300 {
            let [high, low] = worker.receive_publish().await?.id.context("QoS 0")?.to_be_bytes();
            worker.send(&frame::packet(0x40, &[high, low, 0x80])).await?;
        }
        plant.cluster.metric_becomes(0, "quartet_work_queue_failed_jobs{work_queue=\"jobs\"}", 300).await?;
        plant.tries("status").await?.says(&["quartet queue jobs jobs --failed"])?;
        // A backup forces a checkpoint, so that the restart loads the failed jobs from the stored state and not from the log.
        plant
            .run(&format!("backup create {}", plant.cluster.node_directory(0).join("backup").display()))
            .await?;
        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;

        plant.tries("queue remove jobs").await?.expect_code(1)?.says(&["300 failed jobs"])?;
        plant
            .tries("queue purge jobs failed-2 failed-301 --force")
            .await?
            .expect_code(1)?
            .says(&["nothing is changed"])?;
        ensure!(plant.run("queue purge jobs failed-2 --force").await? == "deleted 1 job");
        plant.tries("queue jobs jobs --limit 2").await?.says(&[
            "failed-1",
            "failed-3",
            "refused",
            "--from failed-4",
        ])?;
        let page = plant.ask(0, "GET queues/jobs/jobs?from=failed-300", Value::Null, 200).await?;
        ensure!(
            page["next"].is_null() && page["jobs"][0]["payload"] == "300" && page["jobs"][0]["key"] == "a",
            "{page}"
        );
        for wrong in [
            json!({}),
            json!({ "failed": true, "all": true }),
            json!({ "ids": ["7"] }),
            json!({ "faild": true }),
        ] {
            plant.ask(0, "POST queues/jobs/purge", wrong, 400).await?;
        }
        ensure!(plant.run("queue retry jobs failed-7").await? == "repeated 1 job");
        ensure!(plant.run("queue retry jobs --failed").await? == "repeated 298 jobs");
        let mut worker = plant.connect(2, &Connect::kept(Version::V5, "worker")).await?;
        for number in [7, 1, 3, 4, 5, 6, 8] {
            let job = worker.take().await?;
            ensure!(
                job.payload == number.to_string().as_bytes() && property(&job, "attempt") == "1",
                "{job:?}"
            );
        }
        let open = worker.receive_publish().await?;
        ensure!(
            plant.ask(2, "POST queues/jobs/purge?force=true", json!({ "all": true }), 200).await?["jobs"]
                == 291
        );
        worker.finish(&open).await?;
        plant.cluster.metric_becomes(0, "quartet_backlog_used_bytes", 0).await?;
        plant.tries("audit").await?.says(&["queue retry", "queue purge"]).map(drop)
    })
}

#[test]
fn job_stalled_at_an_offline_worker_is_reported_and_can_be_retried_on_another() -> Result<()> {
    story(2 * LIMIT, async {
        let plant = one_node().await?;
        plant.run("queue add jobs --filter jobs/# --key topic.2").await?;
        publish(&plant, messages([("jobs/order-17", "first"), ("jobs/order-17", "second")])).await?;
        let mut old = subscribed(&plant, 0, "old", "$queue/jobs", 2).await?;
        old.receive_publish().await?;
        let listed = plant.ask(0, "GET queues/jobs/jobs", Value::Null, 200).await?;
        let retry = format!("queue retry jobs {}", listed["jobs"][0]["id"].as_str().context("no job")?);
        plant.tries(&retry).await?.expect_code(1)?.says(&["stop that worker first"])?;
        drop(old);
        let mut new = subscribed(&plant, 0, "new", "$queue/jobs", 2).await?;
        let stalled = "quartet_work_queue_stalled_jobs{work_queue=\"jobs\"}";
        plant.cluster.metric_becomes(0, stalled, 1).await?;
        let words = ["\"order-17\"", "offline worker \"old\"", &retry];
        plant.tries("queue show jobs").await?.says(&words)?;
        // `quartet status` reports the stalled job only after the worker has been offline for 30 s.
        until("the status names it", || async { Ok(plant.tries("status").await?.says(&words).is_ok()) })
            .await?;
        plant.run(&retry).await?;
        ensure!(new.take().await?.payload == b"first" && new.take().await?.payload == b"second");
        plant.cluster.metric_becomes(0, stalled, 0).await
    })
}
