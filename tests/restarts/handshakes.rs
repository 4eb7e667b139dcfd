//! Tests ordinary QoS 2 clients that restart and forget their open handshakes. They lose few messages, block no delivery, and are reported
//! to operators.

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, LIMIT, Packet, Version, frame, story, until};
use serde_json::Value;

use crate::security::users::Plant;
use crate::storage::collectors::publish;

async fn backlog(plant: &Plant, topic: &str, count: usize) -> Result<()> {
    publish(plant, (0..count).map(|number| (topic.to_owned(), number.to_string()))).await
}

/// Answers each PUBLISH with PUBREC at once, as paho does, until `count` PUBRELs have arrived. Sends no PUBCOMP, and returns the packet
/// identifiers.
async fn hold(client: &mut Client, count: usize) -> Result<Vec<u16>> {
    let mut released = Vec::new();
    while released.len() < count {
        match client.receive().await? {
            Packet::Publish(message) => client.send(&frame::pubrec(message.id.context("QoS 0")?)).await?,
            Packet::Ack { kind: AckKind::PubRel, id, .. } => released.push(id),
            other => anyhow::bail!("{other:?}"),
        }
    }
    Ok(released)
}

#[test]
fn subscriber_that_batches_its_qos_2_acknowledgements_gets_every_message() -> Result<()> {
    story(LIMIT, async {
        let (plant, connect) = (Plant::start().await?, Connect::kept(Version::V311, "reader"));
        plant.connect(1, &connect).await?.subscribe(1, &[("orders", 2)]).await?;
        plant.cluster.until_left("reader").await?;
        backlog(&plant, "orders", 1000).await?;
        let mut reader = plant.connect(1, &connect).await?;
        let mut batch = Vec::new();
        // A larger first batch takes minutes, so the simulation of whole nodes has one in `batches.rs`.
        for number in 0..40 {
            let message = reader.receive_publish().await?;
            ensure!(message.payload == number.to_string().as_bytes(), "{message}");
            batch.extend(frame::pubrec(message.id.context("QoS 0")?));
        }
        reader.send(&batch).await?;
        // From now on the subscriber answers each PUBLISH at once, but never sends PUBCOMP.
        hold(&mut reader, 1000).await.map(drop)
    })
}

#[test]
fn unanswered_old_pubrels_block_only_at_receive_maximum_and_the_client_is_reported() -> Result<()> {
    story(2 * LIMIT, async {
        let (plant, connect) = (Plant::start().await?, Connect::kept(Version::V5, "reader"));
        plant.run("settings set maximum_inflight=3").await?;
        let mut reader = plant.connect(0, &connect).await?;
        reader.subscribe(1, &[("orders", 2)]).await?;
        backlog(&plant, "orders", 4).await?;
        let forgotten = hold(&mut reader, 3).await?;

        let _stuck = plant.connect(1, &Connect { receive_maximum: Some(3), ..connect.clone() }).await?;
        let words = ["\"reader\" gets no messages", "Receive Maximum"];
        until("the status names it", || async { Ok(plant.tries("status").await?.says(&words).is_ok()) })
            .await?;
        let session = plant.cluster.session("reader").await?;
        ensure!(
            session["stuck"] == true
                && session["open_resumed_handshakes"] == 3
                && session["qos2_window"] == 3,
            "{session}"
        );
        plant.tries("why reader").await?.says(&["3 PUBRELs of earlier connections", "fill its window"])?;

        let mut reader = plant.connect(2, &connect).await?;
        reader
            .receive_where(
                "the last message",
                |packet| matches!(packet, Packet::Publish(message) if message.payload == b"3"),
            )
            .await?;
        reader.send(&Vec::from_iter(forgotten.into_iter().flat_map(frame::pubcomp))).await?;
        let words = ["3 QoS 2 handshakes on a later connection", "docs/restarts.md"];
        until("why counts them", || async { Ok(plant.tries("why reader").await?.says(&words).is_ok()) }).await
    })
}

#[test]
fn jobs_completed_after_a_reconnect_are_listed_as_in_doubt_and_retried_on_request() -> Result<()> {
    story(LIMIT, async {
        let (mut plant, connect) = (Plant::start().await?, Connect::kept(Version::V5, "worker"));
        plant.run("queue add jobs --filter jobs").await?;
        backlog(&plant, "jobs", 3).await?;
        let mut worker = plant.connect(0, &connect).await?;
        worker.subscribe(1, &[("$queue/jobs", 2)]).await?;
        let forgotten = hold(&mut worker, 3).await?;
        let mut worker = plant.connect(1, &connect).await?;
        worker.send(&Vec::from_iter(forgotten.into_iter().flat_map(frame::pubcomp))).await?;
        let in_doubt = "quartet_work_queue_jobs_in_doubt{work_queue=\"jobs\"}";
        plant.cluster.metric_becomes(0, in_doubt, 3).await?;
        // A backup forces a checkpoint, so that the restart loads the jobs in doubt from the stored state and not from the log.
        plant.run(&format!("backup create {}", plant.cluster.directory().join("backup").display())).await?;
        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;

        plant.tries("queue show jobs").await?.says(&["in doubt", "3 jobs"])?;
        let refusal = plant.tries("queue remove jobs").await?.expect_code(1)?.stderr;
        ensure!(refusal.contains("3 in-doubt jobs"), "{refusal}");
        plant.tries("queue jobs jobs --in-doubt").await?.says(&[
            "doubt-1",
            "doubt-3",
            "in-doubt",
            "worker (offline)",
        ])?;
        ensure!(
            plant.ask(0, "GET queues/jobs/jobs", Value::Null, 200).await?["jobs"]
                .as_array()
                .is_some_and(Vec::is_empty)
        );
        ensure!(plant.run("queue retry jobs --failed").await? == "repeated 0 jobs");
        ensure!(plant.run("queue purge jobs doubt-1 --force").await? == "deleted 1 job");
        ensure!(plant.run("queue retry jobs doubt-3").await? == "repeated 1 job");
        ensure!(plant.run("queue retry jobs --in-doubt").await? == "repeated 1 job");
        let mut worker = plant.connect(2, &connect).await?;
        let jobs = [worker.receive_publish().await?, worker.receive_publish().await?];
        ensure!(jobs[0].payload == b"2" && jobs[1].payload == b"1", "{jobs:?}");
        for job in jobs {
            worker.finish(&job).await?;
        }
        plant.cluster.metric_becomes(0, in_doubt, 0).await?;
        plant.cluster.metric_becomes(0, "quartet_backlog_used_bytes", 0).await
    })
}

#[test]
fn numbers_of_unanswered_old_pubrels_and_of_jobs_in_doubt_are_capped() -> Result<()> {
    story(2 * LIMIT, async {
        let (plant, connect) = (Plant::start().await?, Connect::kept(Version::V311, "worker"));
        plant.run("queue add jobs --filter jobs --window 1024").await?;
        backlog(&plant, "jobs", 10 * 1024).await?;
        let (mut worker, mut forgotten) = (plant.connect(0, &connect).await?, Vec::new());
        worker.subscribe(1, &[("$queue/jobs", 2)]).await?;
        // Up to 8,192 handshakes left open by earlier connections use no in-flight slot. The next 1,024 fill the window.
        for crashes in 1..=9 {
            forgotten = hold(&mut worker, crashes * 1024).await?;
            worker = plant.connect(0, &connect).await?;
        }
        hold(&mut worker, 9 * 1024).await?;
        worker.silence().await?;
        ensure!(plant.cluster.session("worker").await?["stuck"] == true);

        worker.send(&Vec::from_iter(forgotten.into_iter().flat_map(frame::pubcomp))).await?;
        let forgotten = hold(&mut worker, 1024).await?;
        let mut worker = plant.connect(0, &connect).await?;
        worker.send(&Vec::from_iter(forgotten.into_iter().flat_map(frame::pubcomp))).await?;
        until("the oldest have left the list", || async {
            let list = plant.ask(0, "GET queues/jobs/jobs?in_doubt=true&limit=1", Value::Null, 200).await?;
            Ok(list["jobs"][0]["id"] == "doubt-241")
        })
        .await?;
        plant.cluster.metric_becomes(0, "quartet_work_queue_jobs_in_doubt{work_queue=\"jobs\"}", 10_000).await
    })
}
