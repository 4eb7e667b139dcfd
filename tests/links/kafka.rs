//! Links to Kafka, read by Kafka's own consumer.

use anyhow::{Result, ensure};
use quartet_tests::package;
use serde_json::json;
use tokio::process::Command;

use crate::links::faults::{endure, judge};
use crate::links::network::Network;
use crate::links::server::{Server, output};
use crate::links::stage::{Stage, on_stage};

/// Runs one of Kafka's tools.
async fn tool(stage: &Stage, class: &str, words: &str) -> Result<String> {
    let jars = output(&mut Command::new(package().join("links/setup-kafka.sh"))).await? + "/*";
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-cp", &jars, &format!("org.apache.kafka.tools.{class}")]);
    output(java.args(["--bootstrap-server", &stage.port(9092).to_string()]).args(words.split(' '))).await
}

/// All committed records of a topic.
async fn records(stage: &Stage, topic: &str, more: &str) -> Result<String> {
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
        stage.add("records", &format!("--filter plant/# --to kafka://{}", stage.port(9095))).await?;
        let reports = endure(&mut stage, "records", &mut server, &network).await?;
        judge(&reports, records(&stage, "records", "--timeout-ms 10000").await?.lines())
    })
}

#[test]
fn templates_headers_logins_and_a_record_that_is_too_large() -> Result<()> {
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
                json!({ "topic": "plant/hall 1", "payload": r#"{"id":"m7"}"#, "properties": properties }),
            )
            .await?;
        stage.publish(json!({ "topic": "plant/hall 1", "payload": "x".repeat(5000) })).await?;
        stage.publish(json!({ "topic": "plant/hall 1", "payload": "last", "qos": 0 })).await?;
        stage.publish(json!({ "topic": "plant/new", "payload": "in a topic that Kafka creates" })).await?;
        stage.add("records", &right).await?;
        let link = stage.drained("records").await?;
        ensure!(link["refused"] == 1 && link["position"] == 4, "{link}");
        let found = records(
            &stage,
            "plant.hall_1",
            "--max-messages 2 --property print.key=true --property print.headers=true",
        )
        .await?;
        let expected = "quartet.position:1,mqtt.topic:plant/hall 1,mqtt.qos:2,mqtt.content_type:application/json,unit:C,\
                        mqtt.user.mqtt.topic:forged\tm7\t{\"id\":\"m7\"}\nquartet.position:3,mqtt.topic:plant/hall 1,mqtt.qos:0\t\tlast";
        ensure!(found == expected, "{found}");
        Ok(())
    })
}
