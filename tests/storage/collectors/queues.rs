//! Tests work queues: retries and dead letters, many jobs waiting under one key, and queue limits.

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Connect, LIMIT, Version, frame, story, until};
use serde_json::{Value, json};

use super::{messages, one_node, property, publish, subscribed};
use crate::security::users::Plant;

#[test]
fn a_job_is_tried_again_across_a_failover_and_ends_as_a_dead_letter() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        let rules = json!({ "filter": "jobs/#", "key": "topic.2", "attempts": 3, "timeout": "3s", "dead_letters": "failed" });
        plant.ask(0, "PUT queues/jobs", rules, 200).await?;
        publish(&plant, messages([("jobs/a", "bad"), ("jobs/a", "next")])).await?;
        let leader = plant.cluster.leader().await?;
        let other = (leader + 1) % 3;
        let mut mourner = subscribed(&plant, other, "mourner", "failed", 2).await?;
        let mut first = subscribed(&plant, leader, "first", "$queue/jobs", 1).await?;
        let [high, low] = first.receive_publish().await?.id.context("QoS 0")?.to_be_bytes();
        first.send(&frame::packet(0x40, &[high, low, 0x80])).await?;
        ensure!(property(&first.receive_publish().await?, "attempt") == "2");
        let mut second = subscribed(&plant, other, "second", "$queue/jobs", 1).await?;
        plant.cluster.kill(leader)?;
        until("the second worker has the job", || async {
            Ok(plant.ask(other, "GET queues/jobs", Value::Null, 200).await?["failed_attempts"] == 2)
        })
        .await?;
        let third = second.receive_publish().await?;
        ensure!(third.payload == b"bad" && property(&third, "attempt") == "3", "{third:?}");

        let letter = mourner.take().await?;
        let story =
            ["dead-queue", "dead-topic", "dead-reason", "dead-attempts"].map(|name| property(&letter, name));
        ensure!(letter.payload == b"bad" && story == ["jobs", "jobs/a", "timeout", "3"], "{letter:?}");
        ensure!(second.take().await?.payload == b"next");
        plant
            .cluster
            .metric_becomes(other, "quartet_work_queue_waiting_jobs{work_queue=\"jobs\"}", 0)
            .await?;
        let queue = &plant.ask(other, "GET queues", Value::Null, 200).await?["queues"][0];
        ensure!(queue["done"] == 1 && queue["dead"] == 1, "{queue}");
        plant.cluster.run(other, &["status"]).await?.says(&["jobs whose last attempt has failed"])?;
        mourner.silence().await
    })
}

#[test]
fn many_jobs_waiting_under_a_stuck_key_block_no_other_key_and_survive_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut plant = one_node().await?;
        plant.run("settings set queued_in_memory=1000").await?;
        plant.run("queue add jobs --filter jobs/# --key topic").await?;
        let slow = (0..50_000).map(|number| ("jobs/slow".to_owned(), number.to_string()));
        publish(&plant, slow.chain(messages([("jobs/quick", "quick")]))).await?;
        let mut worker = subscribed(&plant, 0, "worker", "$share/jobs/jobs/#", 1).await?;
        ensure!(worker.receive_publish().await?.payload == b"0" && worker.take().await?.payload == b"quick");
        plant.cluster.metric_becomes(0, "quartet_work_queue_done_total{work_queue=\"jobs\"}", 1).await?;
        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;
        let mut worker = plant.connect(0, &Connect::kept(Version::V5, "worker")).await?;
        for number in 0..600 {
            ensure!(worker.take().await?.payload == number.to_string().as_bytes(), "job {number}");
        }
        plant.ask(0, "DELETE queues/jobs?force=true", Value::Null, 200).await?;
        plant.cluster.metric_becomes(0, "quartet_backlog_used_bytes", 0).await
    })
}

#[test]
fn a_full_queue_holds_its_publishers_or_refuses_those_that_ask() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("queue add jobs --filter jobs/#").await?;
        plant.run("backlog limit --queue jobs --messages 2").await?;
        publish(&plant, messages([("jobs/a", "1"), ("jobs/a", "2")])).await?;
        let job = frame::publish(Version::V5, "jobs/a", "3", 1, Some(1), false);
        let mut hasty = plant.connect(0, &Connect::kept(Version::V5, "hasty").refused_when_full()).await?;
        hasty.send(&job).await?;
        ensure!(hasty.receive_ack(AckKind::PubAck, 1).await? == 0x97, "it was taken");
        let mut patient = plant.connect(0, &Connect::kept(Version::V5, "patient")).await?;
        patient.send(&job).await?;
        patient.silence().await?;

        let mut worker = plant.connect(0, &Connect::kept(Version::V5, "worker")).await?;
        worker.subscribe(1, &[("$queue/jobs", 1)]).await?;
        for payload in [b"1", b"2", b"3"] {
            ensure!(worker.take().await?.payload == payload);
        }
        ensure!(patient.receive_ack(AckKind::PubAck, 1).await? == 0);
        worker.silence().await?;
        plant.tries("backlog limits").await?.says(&["queue", "jobs"]).map(drop)
    })
}
