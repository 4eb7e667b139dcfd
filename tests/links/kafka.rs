//! Tests links to Kafka, and checks the records with Kafka's own console consumer.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Reader, Version, package, size};
use serde_json::json;
use tokio::process::Command;

use crate::links::faults::{Target, endure_with_bad, judge, load};
use crate::links::network::Network;
use crate::links::server::{Server, output};
use crate::links::stage::{Stage, on_stage};

/// Runs one of Kafka's tools.
pub(super) async fn tool(stage: &Stage, class: &str, words: &str) -> Result<String> {
    let jars = output(&mut Command::new(package().join("links/setup-kafka.sh"))).await? + "/*";
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-cp", &jars, &format!("org.apache.kafka.tools.{class}")]);
    output(java.args(["--bootstrap-server", &stage.port(9092).to_string()]).args(words.split(' '))).await
}

/// All committed records of a topic.
pub(super) async fn records(stage: &Stage, topic: &str, more: &str) -> Result<String> {
    tool(
        stage,
        "consumer.ConsoleConsumer",
        &format!("--topic {topic} --from-beginning --isolation-level read_committed {more}"),
    )
    .await
}

#[test]
fn every_message_is_one_record_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        let mut server = Server::script(&stage, "kafka.sh", 9092).await?;
        let network = Network::start(stage.port(9095), vec![stage.port(9094)]).await?;
        tool(
            &stage,
            "TopicCommand",
            "--create --topic records.bad --partitions 1 --config max.message.bytes=100",
        )
        .await?;
        let topic = r#"records.{if $levels[1] == "bad" then "bad" else "good" end}"#;
        stage
            .add(
                "records",
                &format!("--filter plant/# --kafka-topic ‹{topic}› --to kafka://{}", stage.port(9095)),
            )
            .await?;
        let reports = endure_with_bad(&mut stage, "records", &mut server, &network).await?;
        // The consumer exits after an idle timeout, even if it has not joined its group yet. So retry with longer timeouts while records
        // are missing.
        let (sent, mut found) = (reports.iter().map(|report| report.sent).sum::<u64>(), String::new());
        for seconds in [10, 30, 90] {
            if (found.lines().count() as u64) < sent {
                found = records(&stage, "records.good", &format!("--timeout-ms {seconds}000")).await?;
            }
        }
        judge(&reports, found.lines())
    })
}

#[test]
fn kafka_link_logs_in_maps_topics_keys_and_headers_and_rejects_oversized_records() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "kafka.sh", 9093).await?;
        tool(
            &stage,
            "TopicCommand",
            "--create --topic plant.hall_1 --partitions 1 --config max.message.bytes=2000",
        )
        .await?;
        let templates = "--filter plant/# --kafka-topic plant.{topic.2} --kafka-key {json.id}";
        let unknown = format!("{templates} --password-secret right --to kafkas://app@{}", stage.port(9093));
        let right = format!("--authority-secret authority.crt {unknown}");
        stage.add("records", &format!("{right}?sasl=plain")).await?;
        stage
            .add_failing(
                "records",
                &format!("{templates} --to kafka://{}", stage.port(1)),
                "check the host and the port",
            )
            .await?;
        stage.add_failing("records", &unknown, "--authority-secret").await?;
        stage.add_failing("records", &right.replace("right", "wrong"), "check the user").await?;
        let properties =
            json!({ "content_type": "application/json", "user": [["unit", "C"], ["mqtt.topic", "forged"]] });
        stage
            .publish(
                json!({ "topic": "plant/hall_1", "payload": r#"{"id":"m7"}"#, "properties": properties }),
            )
            .await?;
        stage.publish(json!({ "topic": "plant/hall_1", "payload": random_text(5000) })).await?;
        stage.publish(json!({ "topic": "plant/hall_1", "payload": "last", "qos": 0 })).await?;
        stage.publish(json!({ "topic": "plant/new", "payload": "in a topic that Kafka creates" })).await?;
        // Kafka treats `plant.hall.1` as colliding with `plant.hall_1`, so the link must escape the dot.
        stage.publish(json!({ "topic": "plant/hall.1", "payload": "" })).await?;
        stage.add("records", &format!("--kafka-tombstones --kafka-compression zstd {right}")).await?;
        let link = stage.drained("records").await?;
        ensure!(link["refused"] == 1 && link["position"] == 5, "{link}");
        ensure!(records(&stage, "plant.hall-2E1", "--max-messages 1").await? == "null");
        let found = records(
            &stage,
            "plant.hall_1",
            "--max-messages 2 --property print.key=true --property print.headers=true",
        )
        .await?;
        let expected = "quartet.position:1,mqtt.topic:plant/hall_1,mqtt.qos:2,mqtt.content_type:application/json,unit:C,\
                        mqtt.user.mqtt.topic:forged\tm7\t{\"id\":\"m7\"}\nquartet.position:3,mqtt.topic:plant/hall_1,mqtt.qos:0\t\tlast";
        ensure!(found == expected, "{found}");

        stage.add("records", &right.replace("{json.id}", "{message_id}")).await?;
        let id = stage.send_for_id("plant/ids").await?;
        stage.link_where("records", |link| link["position"] == 6).await?;
        let found = records(&stage, "plant.ids", "--max-messages 1 --property print.key=true").await?;
        ensure!(found == format!("{id}\tone"), "{found}");

        // A batch whose messages are all filtered out has a position, but no record.
        stage.add("records", &format!("--where false {right}")).await?;
        stage.send("plant/ids", ["two"]).await?;
        stage.link_where("records", |link| link["position"] == 7 && link["waiting_messages"] == 0).await?;
        Ok(())
    })
}

/// Returns `length` random letters, which compression can only shrink to about half.
fn random_text(length: usize) -> String {
    (0..length).map(|_| rand::random_range('a'..='z')).collect()
}

/// Tests links to and from Kafka with only the permissions that docs/links-kafka.md lists. Long runs cover all listed Kafka releases and
/// transaction versions.
#[test]
fn every_kind_of_kafka_takes_and_gives_records() -> Result<()> {
    let all = [("", "0"), ("", "1"), ("", "2"), ("3.9.1", ""), ("3.6.2", "")];
    all.into_iter().take(size(1, 5).try_into()?).try_for_each(|(release, transactions)| {
        on_stage(async |stage| {
            output(Command::new(package().join("links/setup-kafka.sh")).arg(release)).await?;
            let variables = [("KAFKA_VERSION", release), ("KAFKA_TRANSACTIONS", transactions), ("KAFKA_RULES", "1")];
            let _server = Server::script_with(&stage, "kafka.sh", 9093, &variables).await?;
            let url = format!("kafkas://app@{} --authority-secret authority.crt --password-secret right --kafka-topic plant", stage.port(9093));
            stage.add_failing("out", &format!("--filter plant/# --to {url}"), "rights").await?;
            let rights = "--operation Read --operation Write --operation Create --topic plant --topic quartet-links";
            tool(&stage, "AclCommand", &format!("--add --allow-principal User:app {rights}")).await?;
            let prefixed = "--operation All --group quartet- --transactional-id quartet- --resource-pattern-type prefixed";
            tool(&stage, "AclCommand", &format!("--add --allow-principal User:app {prefixed}")).await?;
            stage.send("plant/a", ["one".to_owned(), "x".repeat(2 << 20), "two".to_owned()]).await?;
            stage.link_where("out", |link| link["position"] == 3 && link["set_aside"] == 1).await?;
            let mut client = stage.client().await?;
            client.subscribe(1, &[("back", 2)]).await?;
            stage.add("in", &format!("--topic back --kafka-from-beginning --from {url}")).await?;
            stage.send("plant/a", ["three"]).await?;
            for payload in ["one", "two", "three"] {
                let found = client.take().await?;
                ensure!(found.payload == payload.as_bytes(), "Kafka {release:?} with transactions {transactions:?}: {found:?}");
            }
            Ok(())
        })
    })
}

/// A second link writes the records to Kafka. The link that reads them must not deliver records of that writer's aborted transactions.
#[test]
fn each_kafka_record_becomes_exactly_one_message_while_nodes_and_kafka_are_killed() -> Result<()> {
    on_stage(async |mut stage| {
        let mut server = Server::script(&stage, "kafka.sh", 9092).await?;
        let kafka = format!("kafka://{} --kafka-topic records", stage.port(9092));
        stage.add("out", &format!("--filter plant/# --kafka-key {{topic.2}} --to {kafka}")).await?;
        stage.send("plant/old", ["before the link"]).await?;
        stage.link_where("out", |link| link["position"] == 1).await?;
        stage
            .add(
                "in",
                &format!(
                    "--from {kafka} --topic back/{{key}} --where ‹$payload != \"bad\" or error(\"bad\")›"
                ),
            )
            .await?;
        let reader =
            Reader::start(stage.cluster.addresses_from(2), Connect::kept(Version::V5, "reader"), "back/#", 2)
                .await?;
        let mut publisher = load(stage.cluster.addresses_from(0), "plant");
        let rounds = size(4, 24);
        for round in 0..rounds {
            publisher.acknowledged(publisher.count() + 200).await?;
            stage.send("plant/other", ["bad"]).await?;
            let link = stage
                .link_where("in", |link| {
                    link["state"] == "running" && link["messages_per_second"].as_f64() > Some(1.0)
                })
                .await?;
            if round % 4 == 1 {
                server.kill().await?;
                server.restart().await?;
            } else {
                let node =
                    (0..3).find(|node| link["node"] == quartet_tests::Cluster::name(*node)).unwrap_or(0);
                stage.cluster.kill(node).and_then(|()| stage.cluster.restart(node))?;
                stage.cluster.serves().await?;
            }
        }
        let report = publisher.stop().await?;
        stage.send(&format!("plant/{}", report.name), ["last"]).await?;
        let delivered = reader.until("last").await?;
        ensure!(
            delivered.delivered().len() as u64 == report.sent + 1,
            "a record from before the link has come, or another count"
        );
        judge(&[report], delivered.delivered().iter().map(|delivery| &delivery.payload))?;
        stage.link_where("in", |link| link["set_aside"] == rounds).await?;

        let mut client = stage.client().await?;
        client.subscribe(1, &[("mended/#", 2)]).await?;
        stage.add("in", &format!("--from {kafka} --topic mended/{{key}}")).await?;
        stage.run("link retry in").await?;
        let found = client.take().await?;
        ensure!(found.topic == "mended/other" && found.payload == b"bad", "{found:?}");
        Ok(())
    })
}
