//! Tests ACL rules that apply to groups of users.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, LIMIT, Version, frame, story};
use serde_json::Value;

use super::{NOT_AUTHORIZED, Plant, login};

const LIST: &str = "allow group presses publish presses/%u\nallow group operators receive presses/#\nallow everyone all own/%u\n";

async fn code_of(client: &mut Client, topic: &str, payload: &str) -> Result<u8> {
    client.send(&frame::publish(Version::V5, topic, payload, 1, Some(1), false)).await?;
    client.receive_ack(AckKind::PubAck, 1).await
}

#[test]
fn changing_a_users_groups_changes_its_acl_rights_immediately() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let file = plant.cluster.directory().join("acl.txt").display().to_string();
        fs::write(&file, LIST)?;
        plant.tries(&format!("acl load {file}")).await?.expect_code(0)?.says(&["presses"])?;
        let press = login("press", "press-7", &plant.run("user add press-7 --group presses").await?);
        let desk = login("desk", "ann", &plant.run("user add ann --group operators").await?);
        ensure!(
            plant
                .run("acl test press-7 press publish presses/press-7")
                .await?
                .starts_with("allowed by line 1")
        );
        let (mut press, mut ann) = (plant.connect(1, &press).await?, plant.connect(2, &desk).await?);
        ensure!(ann.subscribe(1, &[("presses/#", 1), ("own/ann", 1)]).await? == [1, 1]);
        ensure!(code_of(&mut press, "presses/press-8", "forged").await? == NOT_AUTHORIZED);
        press.publish("presses/press-7", "first", 0, 0).await?;
        ensure!(ann.take().await?.payload == b"first");

        // Once ann has left the group `operators`, she gets neither the message already queued for her nor later ones.
        drop(ann);
        plant.cluster.until_left("desk").await?;
        press.publish("presses/press-7", "queued", 1, 2).await?;
        plant.run("user change ann --group visitors --force").await?;
        let mut ann = plant.connect(1, &desk).await?;
        press.publish("presses/press-7", "direct", 0, 0).await?;
        press.publish("presses/press-7", "later", 1, 3).await?;
        ann.publish("own/ann", "last", 1, 2).await?;
        ensure!(ann.take().await?.payload == b"last");
        plant.run("user change press-7 --group ovens --force").await?;
        ensure!(code_of(&mut press, "presses/press-7", "late").await? == NOT_AUTHORIZED);

        let version = plant.ask(0, "GET access", Value::Null, 200).await?["loaded"].clone();
        for (text, code) in [("default allow\n", 0), ("default deny\n", 1)] {
            fs::write(&file, text)?;
            plant.tries(&format!("acl load {file} --replaces {version} --force")).await?.expect_code(code)?;
        }
        ensure!(plant.run("acl show").await?.contains("default allow"));
        Ok(())
    })
}
