//! Tests what a bridge keeps across a pause, a slow line, and the start of a new session.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Version, frame, unique, until};
use serde_json::json;

use super::faults::Target;
use super::mqtt::mosquitto;
use super::network::Network;
use super::odd_brokers::reader;
use super::stage::{Stage, on_stage};

async fn device(stage: &Stage) -> Result<Client> {
    Client::connect(stage.port(1883), &Connect::clean(Version::V5, unique("device"))).await
}

async fn retain(client: &mut Client, topic: &str, payload: &str) -> Result<()> {
    client.send(&frame::publish_with(Version::V5, topic, payload, 1, Some(1), false, true, &[])).await?;
    client.receive_ack(AckKind::PubAck, 1).await.map(drop)
}

async fn until_both_sides_have(stage: &Stage, topic: &str, payload: &str) -> Result<()> {
    until(&format!("{topic} is {payload} on both sides"), || async {
        for mut client in [stage.client().await?, device(stage).await?] {
            client.subscribe(1, &[(topic, 1)]).await?;
            if client.take().await?.payload != payload.as_bytes() {
                return Ok(false);
            }
        }
        Ok(true)
    })
    .await
}

fn two_way(stage: &Stage, port: u16) -> String {
    format!("--filter valve/# --remote-filter valve/# --to mqtt://{}", stage.port(port))
}

#[test]
fn pause_and_change_drop_no_waiting_qos_0_message() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let mut there = reader(&stage, "up").await?;
        stage.add("hub", &format!("--filter up --rate 100 --to mqtt://{}", stage.port(1883))).await?;
        let mut here = stage.client().await?;
        for number in 0..600 {
            here.send(&frame::publish_with(
                Version::V5,
                "up",
                number.to_string(),
                0,
                None,
                false,
                false,
                &[],
            ))
            .await?;
        }
        let mut numbers: Vec<u32> = Vec::new();
        while numbers.last() != Some(&599) {
            numbers.push(String::from_utf8(there.take().await?.payload)?.parse()?);
            let commands: &[&str] = match numbers.len() {
                50 => &["link pause hub", "link resume hub"],
                300 => &["link change hub --rate 101"],
                _ => &[],
            };
            for command in commands {
                stage.run(command).await?;
            }
        }
        // Each end of a connection may cost the one or two messages that are in transit.
        ensure!(numbers.is_sorted_by(|one, next| one < next) && numbers.len() >= 596, "{numbers:?}");
        Ok(())
    })
}

#[test]
fn large_message_may_take_long_on_the_line() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let network = Network::start(stage.port(2883), vec![stage.port(1883)]).await?;
        stage.add("hub", &format!("--filter up --to mqtt://{}", stage.port(2883))).await?;
        network.hold(true, false);
        stage.send("up", ["x".repeat(100 << 10)]).await?;
        // Longer than the link waits for a small message.
        tokio::time::sleep(Duration::from_secs(25)).await;
        network.hold(false, false);
        let link = stage.drained("hub").await?;
        ensure!(link["last_error"].is_null(), "{link}");
        Ok(())
    })
}

#[test]
fn new_bridge_sends_beside_incoming_traffic_and_keeps_a_live_value() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let mut there = device(&stage).await?;
        retain(&mut there, "valve/1", "first").await?;
        stage.publish(json!({ "topic": "valve/1", "payload": "stale", "retain": true })).await?;
        stage.run(&format!("link add hub {}", two_way(&stage, 1883))).await?;
        stage.link_where("hub", |link| link["set_aside"] == 1).await?;
        retain(&mut there, "valve/1", "newest").await?;
        let chatter = async {
            loop {
                there.publish("valve/flow", "7", 1, 2).await?;
            }
        };
        tokio::select! {
            ended = chatter => return ended,
            sent = stage.link_where("hub", |link| link["position"] == 1) => sent?,
        };
        until_both_sides_have(&stage, "valve/1", "newest").await
    })
}

#[test]
fn after_a_lost_session_each_side_keeps_what_it_has_changed_meanwhile() -> Result<()> {
    on_stage(async |stage| {
        let mut server = mosquitto(&stage, "").await?;
        let set_here = async |topic: &str, payload: &str| {
            stage.publish(json!({ "topic": topic, "payload": payload, "retain": true })).await
        };
        for topic in ["valve/there", "valve/both", "valve/same"] {
            set_here(topic, "old").await?;
        }
        stage.add("hub", &two_way(&stage, 1883)).await?;
        stage.run("link pause hub").await?;
        server.kill().await?;
        fs::remove_file(stage.file("mosquitto.db"))?;
        server.restart().await?;
        let mut there = device(&stage).await?;
        retain(&mut there, "valve/there", "theirs").await?;
        retain(&mut there, "valve/both", "theirs").await?;
        set_here("valve/both", "ours").await?;
        stage.run("link resume hub").await?;
        until_both_sides_have(&stage, "valve/same", "old").await?;
        stage.drained("hub").await?;
        until_both_sides_have(&stage, "valve/there", "theirs").await?;
        until_both_sides_have(&stage, "valve/both", "ours").await?;
        ensure!(stage.set_aside("hub").await?.len() == 1);
        Ok(())
    })
}
