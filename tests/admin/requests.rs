//! `POST /api/v1/request`, and the number of receivers of a message that is published over HTTP.

use std::fs;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use quartet_tests::{Client, Connect, LIMIT, PropertyValue, Version, frame, story};
use serde_json::{Value, json};

use crate::security::users::Plant;

const RESPONSE_TOPIC: u8 = 0x08;
const CORRELATION_DATA: u8 = 0x09;

fn request(topic: &str, timeout: &str) -> Value {
    json!({ "topic": topic, "payload": "open", "response_topic": format!("{topic}/done"), "timeout": timeout })
}

/// Takes a request. Responds first as if to another caller, and then to this one.
async fn respond(device: &mut Client) -> Result<()> {
    let request = device.take().await?;
    let property =
        |id| request.properties.iter().find(|property| property.id == id).map(|property| &property.value);
    let (Some(PropertyValue::Bytes(topic)), Some(PropertyValue::Bytes(correlation))) =
        (property(RESPONSE_TOPIC), property(CORRELATION_DATA))
    else {
        anyhow::bail!("this is no request: {request:?}");
    };
    for (data, payload) in [(&b"another"[..], "wrong"), (correlation, "opened")] {
        device
            .send(&frame::publish_with(
                Version::V5,
                topic,
                payload,
                0,
                None,
                false,
                false,
                &frame::text(CORRELATION_DATA, data),
            ))
            .await?;
    }
    Ok(())
}

#[test]
fn request_gets_its_own_response_or_learns_whether_the_device_may_have_it() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let ask = async |body, status| plant.ask(0, "POST request", body, status).await;
        let publish =
            async || plant.ask(0, "POST publish", json!({ "topic": "door", "payload": "x" }), 200).await;
        ensure!(publish().await?["receivers"] == 0);
        ensure!(ask(request("door", "1s"), 404).await?["may_have_arrived"] == false);

        let mut keyed = request("door", "1s");
        keyed["key"] = json!("first");
        ensure!(ask(keyed.clone(), 404).await?.to_string().contains("use another key"));
        ensure!(ask(keyed, 504).await?["repeated"] == true);

        let connect = Connect::kept(Version::V5, "door");
        let mut door = plant.connect(1, &connect).await?;
        door.subscribe(1, &[("door", 2)]).await?;
        ensure!(publish().await?["receivers"] == 1);
        door.take().await?;
        let (answer, ()) = tokio::try_join!(ask(request("door", "20s"), 200), respond(&mut door))?;
        ensure!(answer["response"]["payload"] == "opened", "{answer}");

        let (silent, _) = tokio::try_join!(ask(request("door", "2s"), 504), door.take())?;
        ensure!(silent["may_have_arrived"] == true, "{silent}");

        drop(door);
        plant.cluster.until_left("door").await?;
        let offline = ask(request("door", "1s"), 504).await?;
        ensure!(offline["may_have_arrived"] == false, "{offline}");
        plant.connect(2, &connect).await?.silence().await?;
        let sessions = plant.ask(0, "GET sessions", Value::Null, 200).await?;
        ensure!(sessions["sessions"].as_array().context("a list")?.len() == 1, "{sessions}");
        Ok(())
    })
}

#[test]
fn request_stays_within_the_acl_and_the_tenant_of_its_user() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let acl = plant.cluster.directory().join("acl");
        fs::write(
            &acl,
            "default allow\ndeny user shop receive safe/done\nallow no-tenant user console:ops all acme/#\n",
        )?;
        plant.run(&format!("acl load {} --force", acl.display())).await?;
        let mut devices = Vec::new();
        for tenant in ["acme", "other"] {
            plant.run(&format!("tenant add {tenant} --force")).await?;
            let secret = plant.run(&format!("user add {tenant}-door --tenant {tenant} --force")).await?;
            let mut door = plant
                .connect(1, &Connect::kept(Version::V5, "door").with_login(format!("{tenant}-door"), secret))
                .await?;
            door.subscribe(1, &[("door", 1), ("safe", 1)]).await?;
            devices.push(door);
        }
        let secret = plant.run("user add shop --tenant acme").await?;
        let login = format!(
            "Authorization: Basic {}",
            base64::prelude::BASE64_STANDARD.encode(format!("shop:{secret}"))
        );
        let address = plant.cluster.http_address(0);
        let ask = async |topic| {
            quartet_tests::http::request(
                address,
                "POST",
                "/api/v1/request",
                &[&login],
                &request(topic, "20s").to_string(),
            )
            .await
        };
        let (told, ()) = tokio::try_join!(ask("door"), respond(&mut devices[0]))?;
        let answer: Value = told.body.parse()?;
        ensure!(answer["response"]["topic"] == "door/done" && answer["receivers"] == 1, "{told:?}");
        let (answer, ()) = tokio::try_join!(
            plant.ask(2, "POST request", request("acme/door", "20s"), 200),
            respond(&mut devices[0])
        )?;
        ensure!(answer["response"]["topic"] == "acme/door/done", "{answer}");
        let denied = ask("safe").await?;
        ensure!(denied.status == 403, "{denied:?}");
        for device in &mut devices {
            device.silence().await?;
        }
        Ok(())
    })
}
