//! Tests links that consume from Kafka: their stored offsets, their lag, and the errors that they report for individual topics.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Reader, SOON, Version, eventually, size, until};
use serde_json::json;

use super::kafka::tool;
use crate::links::faults::{Target, judge, load};
use crate::links::server::Server;
use crate::links::stage::{Stage, on_stage, on_stage_with};

/// Starts Kafka and adds the link `out`, which writes messages on `plant/NAME/…` to the Kafka topic `t.NAME`.
async fn start(stage: &Stage) -> Result<Server> {
    let server = Server::script(stage, "kafka.sh", 9092).await?;
    stage
        .add(
            "out",
            &format!("--filter plant/# --kafka-topic t.{{topic.2}} --to kafka://{}", stage.port(9092)),
        )
        .await?;
    Ok(server)
}

fn from(stage: &Stage, topics: &str) -> String {
    format!("--from kafka://{} --kafka-topic {topics} --topic back/{{key}}", stage.port(9092))
}

async fn produce(stage: &Stage, topic: &str, numbers: Range<u32>) -> Result<()> {
    let before = stage.drained("out").await?["position"].as_u64().unwrap_or(0);
    stage.send(&format!("plant/{topic}"), numbers.clone().map(|number| number.to_string())).await?;
    stage.link_where("out", |link| link["position"] == before + numbers.len() as u64).await.map(drop)
}

async fn expect(client: &mut Client, topic: &str, numbers: Range<u32>) -> Result<()> {
    for number in numbers {
        let found = client.take().await?;
        ensure!(
            found.topic == format!("back/plant/{topic}") && found.payload == number.to_string().as_bytes(),
            "{found:?} and not {number}"
        );
    }
    Ok(())
}

async fn topic(stage: &Stage, verb: &str, name: &str) -> Result<()> {
    tool(
        stage,
        "TopicCommand",
        &format!("--{verb} --topic t.{name}{}", if verb == "create" { " --partitions 1" } else { "" }),
    )
    .await
    .map(drop)
}

async fn delete_records(stage: &Stage) -> Result<()> {
    fs::write(
        stage.file("cut.json"),
        json!({ "version": 1, "partitions": [{ "topic": "t.a", "partition": 0, "offset": -1 }] }).to_string(),
    )?;
    tool(stage, "DeleteRecordsCommand", &format!("--offset-json-file {}", stage.file("cut.json").display()))
        .await
        .map(drop)
}

#[test]
fn a_link_keeps_its_place_from_the_moment_that_it_is_added() -> Result<()> {
    on_stage(async |stage| {
        let (_server, mut client) = (start(&stage).await?, stage.client().await?);
        client.subscribe(1, &[("back/#", 1)]).await?;
        topic(&stage, "create", "a").await?;
        produce(&stage, "a/x", 0..3).await?;
        stage.add_failing("in", &from(&stage, "t.a,t.b").replace(":9092", ":1"), "check the host").await?;
        produce(&stage, "a/x", 3..6).await?;
        stage.add_failing("in", &from(&stage, "t.a,t.b"), "there is no topic t.b").await?;
        expect(&mut client, "a/x", 3..6).await?;
        produce(&stage, "b", 0..3).await?;
        expect(&mut client, "b", 0..3).await?;
        stage.drained("in").await?;

        // If Kafka deletes only the last transaction's commit marker, nothing counts as lost. An unread record plus its marker counts as
        // two lost offsets.
        for (unread, lost) in [(0..0, 0), (0..1, 2)] {
            stage.run("link pause in").await?;
            produce(&stage, "a", unread).await?;
            delete_records(&stage).await?;
            produce(&stage, "a", 6..7).await?;
            stage.run("link resume in").await?;
            expect(&mut client, "a", 6..7).await?;
            stage.link_where("in", |link| link["lost"] == lost && link["waiting_messages"] == 0).await?;
        }

        for verb in ["pause", "resume"] {
            stage.run(&format!("link {verb} in")).await?;
            stage.run("link pause out").await?;
            topic(&stage, "delete", "a").await?;
            topic(&stage, "create", "a").await?;
            stage.run("link resume out").await?;
            produce(&stage, "a", 100..150).await?;
            stage.run("link resume in").await?;
            expect(&mut client, "a", 100..150).await?;
        }
        stage
            .link_where("in", |link| link["last_loss"].to_string().contains("t.a was made anew"))
            .await
            .map(drop)
    })
}

#[test]
fn full_queue_blocks_only_one_kafka_partition_and_its_record_can_be_skipped() -> Result<()> {
    on_stage(async |stage| {
        let (_server, mut other) = (start(&stage).await?, stage.client().await?);
        other.subscribe(1, &[("back/plant/b", 1)]).await?;
        stage.add("slow", "--filter back/plant/a --to local:// --topic back/plant/b").await?;
        stage.run("link pause slow").await?;
        stage.run("backlog limit --link slow --messages 5").await?;
        stage.run(&format!("link add in {}", from(&stage, "t.a,t.b"))).await?;
        produce(&stage, "a", 0..3000).await?;
        stage
            .link_where("in", |link| {
                link["waiting_messages"].as_u64() >= Some(2995)
                    && link["oldest_milliseconds"].is_u64()
                    && link["last_error"].to_string().contains("no room")
            })
            .await?;
        produce(&stage, "b", 0..3).await?;
        expect(&mut other, "b", 0..3).await?;
        stage.run("link skip in").await?;
        stage.link_where("in", |link| link["set_aside"] == 1).await?;
        stage.run("link resume slow").await?;
        expect(&mut other, "b", 0..5).await?;
        expect(&mut other, "b", 6..3000).await?;
        stage.drained("in").await.map(drop)
    })
}

#[test]
fn retrying_an_oversized_record_fetches_it_from_kafka_again() -> Result<()> {
    on_stage_with("[limits]\nmaximum_packet_size = \"200 KiB\"\n", async |mut stage| {
        let _server = Server::script(&stage, "kafka.sh", 9092).await?;
        stage
            .add(
                "out",
                &format!(
                    "--filter plant/# --kafka-topic t.a --body .*300000 --to kafka://{}",
                    stage.port(9092)
                ),
            )
            .await?;
        stage.add("in", &from(&stage, "t.a")).await?;
        stage.send("plant/a", ["x"]).await?;
        stage.refused("in", 1).await?;
        stage.run("link retry in").await?;
        stage.refused("in", 2).await?;
        for node in 0..3 {
            let file = stage.cluster.node_directory(node).join("quartet.toml");
            fs::write(&file, fs::read_to_string(&file)?.replace("200 KiB", "1 MiB"))?;
            stage.cluster.kill(node).and_then(|()| stage.cluster.restart(node))?;
        }
        stage.cluster.serves().await?;
        let mut client = stage.client().await?;
        client.subscribe(1, &[("back/#", 1)]).await?;
        stage.drained("in").await?;
        stage.run("link retry in").await?;
        ensure!(client.take().await?.payload.len() == 300_000);
        Ok(())
    })
}

#[test]
fn three_brokers_whose_leaders_are_killed_lose_and_repeat_nothing() -> Result<()> {
    on_stage(async |stage| {
        let mut brokers = Vec::new();
        for node in 2..5 {
            brokers.push(
                Server::script_with(
                    &stage,
                    "kafka-of-three.sh",
                    9080 + node,
                    &[("KAFKA_NODE", &node.to_string())],
                )
                .await?,
            );
        }
        let kafka = format!(
            "kafka://{},{},{} --kafka-topic records",
            stage.port(9092),
            stage.port(9093),
            stage.port(9094)
        );
        until("all brokers take the topic", async || {
            tool(&stage, "TopicCommand", "--create --if-not-exists --topic records").await.map(|_| true)
        })
        .await?;
        stage.add("out", &format!("--filter plant/# --to {kafka}")).await?;
        stage.add("in", &format!("--from {kafka} --topic back/{{property.mqtt.topic}}")).await?;
        let reader =
            Reader::start(stage.cluster.addresses_from(2), Connect::kept(Version::V5, "reader"), "back/#", 2)
                .await?;
        let publisher = load(stage.cluster.addresses_from(0), "plant");
        for round in 0..size(3, 9) as usize {
            eventually("all replicas are in sync", SOON, || async {
                Ok(tool(&stage, "TopicCommand", "--describe --under-replicated-partitions")
                    .await?
                    .is_empty()
                    .then_some(()))
            })
            .await?;
            brokers[round % 3].kill().await?;
            let before = publisher.count();
            stage.link_where("out", |link| link["position"].as_u64() > Some(before + 200)).await?;
            stage.link_where("in", |link| link["state"] == "running").await?;
            brokers[round % 3].restart().await?;
        }
        let report = publisher.stop().await?;
        stage.send(&format!("plant/{}", report.name), ["last"]).await?;
        judge(&[report], reader.until("last").await?.delivered().iter().map(|delivery| &delivery.payload))?;
        stage
            .link_where("in", |link| link["waiting_messages"] == 0 && link["last_loss"].is_null())
            .await
            .map(drop)
    })
}

#[test]
fn corrupt_kafka_record_stops_the_link_until_it_is_skipped_and_counted_as_lost() -> Result<()> {
    on_stage(async |stage| {
        let (_server, mut client) = (start(&stage).await?, stage.client().await?);
        client.subscribe(1, &[("back/#", 1)]).await?;
        topic(&stage, "create", "a").await?;
        for numbers in [0..1, 77777..77778, 1..2] {
            produce(&stage, "a", numbers).await?;
        }
        let segment = stage.file("data/t.a-0/00000000000000000000.log");
        let at = fs::read(&segment)?.windows(5).position(|bytes| bytes == b"77777").unwrap_or(0);
        fs::OpenOptions::new().write(true).open(segment)?.write_all_at(b"8", at as u64)?;
        stage.add_failing("in", &format!("{} --kafka-from-beginning", from(&stage, "t.a")), "CRC").await?;
        stage.run("link skip in").await?;
        expect(&mut client, "a", 0..2).await?;
        stage.link_where("in", |link| link["lost"] == 1 && link["state"] == "running").await.map(drop)
    })
}

#[test]
fn records_that_take_the_offsets_of_lost_ones_are_read_and_the_loss_is_counted() -> Result<()> {
    on_stage(async |stage| {
        let (mut server, mut client) = (start(&stage).await?, stage.client().await?);
        client.subscribe(1, &[("back/#", 1)]).await?;
        topic(&stage, "create", "a").await?;
        produce(&stage, "a", 0..3).await?;
        stage.add("in", &format!("{} --kafka-from-beginning", from(&stage, "t.a"))).await?;
        expect(&mut client, "a", 0..3).await?;
        let segment = stage.file("data/t.a-0/00000000000000000000.log");
        let synced = fs::metadata(&segment)?.len();
        produce(&stage, "a", 3..4).await?;
        expect(&mut client, "a", 3..4).await?;
        stage.drained("in").await?;
        for link in ["in", "out"] {
            stage.run(&format!("link pause {link}")).await?;
        }
        // A power cut takes what was only in the page cache.
        server.kill().await?;
        fs::OpenOptions::new().write(true).open(segment)?.set_len(synced)?;
        server.restart().await?;
        stage
            .add(
                "later",
                &format!(
                    "--filter new/# --kafka-topic t.a --kafka-key plant/a --to kafka://{}",
                    stage.port(9092)
                ),
            )
            .await?;
        stage.send("new/a", (10..20).map(|number| number.to_string())).await?;
        stage.link_where("later", |link| link["position"] == 10).await?;
        stage.run("link resume in").await?;
        expect(&mut client, "a", 10..20).await?;
        stage.link_where("in", |link| link["lost"] == 1 && link["state"] == "running").await.map(drop)
    })
}
