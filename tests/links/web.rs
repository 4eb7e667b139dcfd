//! Links to an HTTP server.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::links::faults::{endure_with_bad, judge};
use crate::links::network::Network;
use crate::links::server::Server;
use crate::links::stage::{PASSWORD, Stage, on_stage};

fn flags(stage: &Stage, port: u16) -> String {
    format!("--filter plant/# --authority-secret authority.crt --to https://{}/in?a=b", stage.port(port))
}

/// All requests that the server has got, in order.
fn requests(stage: &Stage) -> Result<Vec<Value>> {
    let mut files: Vec<_> = fs::read_dir(stage.file("requests"))?.flatten().map(|file| file.path()).collect();
    files.sort();
    files.iter().map(|file| Ok(serde_json::from_slice(&fs::read(file)?)?)).collect()
}

fn accepted(requests: &[Value]) -> impl Iterator<Item = &Value> {
    requests
        .iter()
        .filter(|request| request["status"] == 200)
        .filter_map(|request| request["messages"].as_array())
        .flatten()
}

#[test]
fn a_server_that_drops_known_keys_has_every_message_once_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        let mut server = Server::script(&stage, "receiver.py", 8443).await?;
        let network = Network::start(stage.port(9443), vec![stage.port(8443)]).await?;
        stage.add("hook", &flags(&stage, 9443)).await?;
        let reports = endure_with_bad(&mut stage, "hook", &mut server, &network).await?;
        let (requests, mut known, mut payloads) = (requests(&stage)?, BTreeMap::new(), Vec::new());
        for message in accepted(&requests) {
            match known.insert(message["idempotency_key"].as_str(), message) {
                Some(first) => ensure!(first == message, "one key for {first} and {message}"),
                None => payloads.extend(message["payload"].as_str()),
            }
        }
        judge(&reports, payloads)
    })
}

#[test]
fn retry_after_is_kept_and_a_bad_message_is_found() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage
            .add(
                "hook",
                &format!("{} --password-secret right --header-secret X-Key=wrong", flags(&stage, 8443)),
            )
            .await?;
        stage.publish(json!({ "topic": "plant/a", "payload": "busy" })).await?;
        stage
            .link_where("hook", |link| link["last_error"].as_str().is_some_and(|error| error.contains("503")))
            .await?;
        for payload in ["one", "bad", "two"] {
            stage.publish(json!({ "topic": "plant/a", "payload": payload })).await?;
        }
        stage.publish(json!({ "topic": "plant/a", "payload_base64": "/wA=" })).await?;
        stage.refused("hook", 1).await?;
        let requests = requests(&stage)?;
        let (first, again) = (&requests[0], &requests[1]);
        ensure!(again["at"].as_f64() >= first["at"].as_f64().map(|at| at + 2.0), "{first}\n{again}");
        ensure!(
            first["headers"] == again["headers"] && first["messages"] == again["messages"],
            "{first}\n{again}"
        );
        let headers = &first["headers"];
        ensure!(
            headers["authorization"] == format!("Bearer {PASSWORD}")
                && headers["x-key"] == "guessed"
                && first["path"] == "/in?a=b",
            "{first}"
        );
        let payloads: Vec<_> = accepted(&requests)
            .map(|message| message.get("payload").unwrap_or(&message["payload_base64"]))
            .collect();
        ensure!(payloads == ["busy", "one", "two", "/wA="], "{payloads:?}");
        Ok(())
    })
}

#[test]
fn a_server_that_rejects_everything_loses_nothing() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &flags(&stage, 8443)).await?;
        fs::write(stage.file("broken"), "")?;
        for payload in ["one", "bad", "two"] {
            stage.publish(json!({ "topic": "plant/a", "payload": payload })).await?;
        }
        let has_decided = |link: &Value| link["state"] == "failing" || link["refused"] != 0;
        let link = stage.link_where("hook", has_decided).await?;
        ensure!(link["refused"] == 0 && link["last_error"].to_string().contains("422"), "{link}");
        fs::remove_file(stage.file("broken"))?;
        stage.refused("hook", 1).await?;
        let requests = requests(&stage)?;
        let mut payloads: Vec<_> =
            accepted(&requests).filter_map(|message| message["payload"].as_str()).collect();
        payloads.sort_unstable();
        ensure!(payloads == ["one", "two"], "{payloads:?}");
        Ok(())
    })
}

#[test]
fn an_operator_skips_the_message_at_which_a_link_stands() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &flags(&stage, 8443)).await?;
        stage.try_run("link skip hook").await?.expect_code(1)?;
        stage.send("plant/a", ["one", "bad"]).await?;
        stage.fails("hook", "no later message has come").await?;
        stage.run("link skip hook").await?;
        stage.drained("hook").await?;
        let (_, page) = stage.api("GET", "links/hook/refused", &Value::Null).await?;
        let only = &page["messages"][0];
        ensure!(
            page["total"] == 1 && only["reason"] == "skipped" && only["message"]["payload"] == "bad",
            "{page}"
        );
        ensure!(stage.api("POST", "links/hook/retry", &Value::Null).await?.1["retried"] == 1);
        stage.fails("hook", "(position 3)").await.map(drop)
    })
}
