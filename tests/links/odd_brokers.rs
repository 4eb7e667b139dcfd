//! Tests links to MQTT brokers that have limited features, reject messages, or lose their data.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Version, frame};
use serde_json::json;

use crate::links::faults::Target;
use crate::links::mqtt::mosquitto;
use crate::links::network::Network;
use crate::links::stage::{Stage, on_stage};

pub(super) async fn reader(stage: &Stage, filter: &str) -> Result<Client> {
    let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?;
    there.subscribe(1, &[(filter, 1)]).await.map(|_| there)
}

#[test]
fn message_too_large_for_the_remote_broker_is_dead_lettered_in_mqtt_5_and_3() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "message_size_limit 1000\nmax_packet_size 3000").await?;
        let mut there = reader(&stage, "#").await?;
        // With MQTT 5.0 Mosquitto rejects the large message with a reason code. In the 3.1.1 case it closes the connection.
        for (name, query, size) in [("new", "", 2000), ("old", "?version=3.1.1", 4000)] {
            stage.add(name, &format!("--filter {name} --to mqtt://{}{query}", stage.port(1883))).await?;
            stage
                .send(name, ["first".to_owned(), "x".repeat(size), "second".to_owned(), "third".to_owned()])
                .await?;
            for payload in ["first", "second", "third"] {
                let found = there.take().await?;
                ensure!(found.payload == payload.as_bytes(), "{name}: {found:?}");
            }
            stage.link_where(name, |link| link["set_aside"] == 1 && link["waiting_messages"] == 0).await?;
        }
        Ok(())
    })
}

#[test]
fn link_to_broker_with_x509_v1_certificate_applies_filter_body_and_qos_limit() -> Result<()> {
    on_stage(async |stage| {
        stage.use_old_certificate().await?;
        let listener = format!(
            "listener 8443 {}\nallow_anonymous true\ncertfile server.crt\nkeyfile server.key\n",
            stage.port(0).ip()
        );
        let _server = mosquitto(&stage, &listener).await?;
        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?;
        there.subscribe(1, &[("#", 2)]).await?;
        let options = "--filter up --maximum-qos 1 --no-retain --alpn mqtt --where .n>1 --body {m:.n}";
        stage
            .add(
                "cloud",
                &format!(
                    "{options} --authority-secret old.crt --to mqtts://{}?version=3.1.1",
                    stage.port(8443)
                ),
            )
            .await?;
        for payload in [r#"{"n":1}"#, r#"{"n":2}"#] {
            stage.publish(json!({ "topic": "up", "payload": payload, "retain": true })).await?;
        }
        let found = there.take().await?;
        ensure!(found.payload == br#"{"m":2}"# && found.qos == 1, "{found:?}");
        Ok(())
    })
}

#[test]
fn link_resends_retained_messages_and_its_state_after_remote_broker_loses_data() -> Result<()> {
    on_stage(async |stage| {
        let listener = format!(
            "listener 8080 {}\nprotocol websockets\nsocket_domain ipv4\nallow_anonymous true\n",
            stage.port(0).ip()
        );
        let mut server = mosquitto(&stage, &listener).await?;
        let network = Network::start(stage.port(9080), vec![stage.port(8080)]).await?;
        stage.publish(json!({ "topic": "site/setpoint", "payload": "21", "retain": true })).await?;
        stage
            .add("hub", &format!("--filter site/# --state-topic state --to ws://{}/mqtt", stage.port(9080)))
            .await?;
        stage.link_where("hub", |link| link["position"] == 1).await?;
        server.kill().await?;
        fs::remove_file(stage.file("mosquitto.db"))?;
        server.restart().await?;
        ensure!(reader(&stage, "site/#").await?.take().await?.payload == b"21");
        let mut there = reader(&stage, "state").await?;
        ensure!(there.take().await?.payload == b"1");
        network.cut();
        ensure!(there.take().await?.payload == b"0" && there.take().await?.payload == b"1");
        Ok(())
    })
}

#[test]
fn link_says_when_the_other_broker_has_lost_its_subscriptions() -> Result<()> {
    on_stage(async |stage| {
        let mut server = mosquitto(&stage, "").await?;
        stage.add("hub", &format!("--remote-filter orders/# --to mqtt://{}", stage.port(1883))).await?;
        ensure!(stage.drained("hub").await?["last_loss"].is_null());
        server.kill().await?;
        fs::remove_file(stage.file("mosquitto.db"))?;
        server.restart().await?;
        stage
            .link_where("hub", |link| link["last_loss"].as_str().is_some_and(|text| text.contains("session")))
            .await
            .map(drop)
    })
}

#[test]
fn message_waits_for_a_broker_without_qos_2_until_that_is_accepted() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(
            &stage,
            &format!("listener 1884 {}\nmax_qos 1\nallow_anonymous true", stage.port(0).ip()),
        )
        .await?;
        let mut there = reader(&stage, "up").await?;
        let added = stage.run(&format!("link add hub --filter up --to mqtt://{}", stage.port(1884))).await?;
        ensure!(added.contains("up to QoS 1"), "{added}");
        stage.send("up", ["order"]).await?;
        stage.fails("hub", "--maximum-qos 1").await?;
        there.silence().await?;
        stage.run("link change hub --maximum-qos 1").await?;
        ensure!(there.take().await?.payload == b"order");
        ensure!(stage.drained("hub").await?["shortfall"].is_null());
        Ok(())
    })
}

#[test]
fn new_two_way_bridge_ends_with_one_retained_value_and_keeps_the_other() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "valves")).await?;
        for (topic, qos) in [("valve/0", 0), ("valve/1", 1), ("valve/same", 1), ("valve/there", 1)] {
            let payload = if topic == "valve/same" { "open" } else { "closed" };
            there
                .send(&frame::publish_with(
                    Version::V5,
                    topic,
                    payload,
                    qos,
                    (qos > 0).then_some(1),
                    false,
                    true,
                    &[],
                ))
                .await?;
            if qos > 0 {
                there.receive_ack(AckKind::PubAck, 1).await?;
            }
        }
        for topic in ["valve/0", "valve/1", "valve/same", "valve/here"] {
            stage.publish(json!({ "topic": topic, "payload": "open", "retain": true })).await?;
        }
        stage
            .add("hub", &format!("--filter valve/# --remote-filter valve/# --to mqtt://{}", stage.port(1883)))
            .await?;
        let mut here = stage.client().await?;
        here.subscribe(1, &[("valve/#", 1)]).await?;
        for mut client in [here, reader(&stage, "valve/#").await?] {
            for _ in 0..5 {
                let found = client.take().await?;
                ensure!((found.payload == b"closed") == (found.topic == "valve/there"), "{found:?}");
            }
        }
        let letters = stage.set_aside("hub").await?;
        ensure!(
            letters.len() == 2 && letters.iter().all(|letter| letter.to_string().contains("closed")),
            "{letters:?}"
        );
        Ok(())
    })
}

#[test]
fn two_way_bridge_keeps_the_retained_values_that_mosquitto_drops_at_its_subscription() -> Result<()> {
    const VALUES: u16 = 2500;
    on_stage(async |stage| {
        // Mosquitto's default. With the link's Receive Maximum, it sends 2,024 values.
        let _server = mosquitto(&stage, "max_queued_messages 1000").await?;
        let there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "valves")).await?;
        for (mut client, payload) in [(there, "closed"), (stage.client().await?, "open")] {
            for id in 1..=VALUES {
                let topic = format!("valve/{id}");
                client
                    .send(&frame::publish_with(Version::V5, &topic, payload, 1, Some(id), false, true, &[]))
                    .await?;
                client.receive_ack(AckKind::PubAck, id).await?;
            }
        }
        stage
            .add("hub", &format!("--filter valve/# --remote-filter valve/# --to mqtt://{}", stage.port(1883)))
            .await?;
        stage.refused("hub", VALUES.into()).await?;
        stage.drained("hub").await?;
        let last = format!("valve/{VALUES}");
        ensure!(reader(&stage, &last).await?.take().await?.payload == b"open");

        // No lookup is left over, so a live message comes once.
        let mut here = stage.client().await?;
        here.subscribe(1, &[(&last, 1)]).await?;
        ensure!(here.take().await?.payload == b"open");
        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "valves")).await?;
        for (id, payload) in [(1, "first"), (2, "second")] {
            there
                .send(&frame::publish_with(Version::V5, &last, payload, 1, Some(id), false, false, &[]))
                .await?;
            there.receive_ack(AckKind::PubAck, id).await?;
            ensure!(here.take().await?.payload == payload.as_bytes());
        }
        ensure!(stage.set_aside("hub").await?.len() == usize::from(VALUES));
        Ok(())
    })
}
